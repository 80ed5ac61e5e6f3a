/** A micro benchmark is one operation on fixed, prepared data. */
import type { Codec } from "../../src/kafka/wire/batch/recordBatch.ts"
import type { Rec } from "../../src/kafka/wire/batch/records.ts"
import { encodeBatch } from "../../test/kit/batches.ts"

export interface MicroCase {
  /** Unique; the key in baseline.json. */
  readonly name: string
  /** Unmeasured calls, enough for V8 to optimize the operation. */
  readonly warmUp: number
  /** Measured calls. Their allocations must fit into the young generation (sample.ts). */
  readonly operations: number
  /** Builds the data and returns the operation. Its result is retained, so V8 cannot eliminate the work. */
  readonly prepare: () => (n: number) => unknown
}

/** Text that compresses to about half, as logs and JSON do; the same on each run. */
const words = Array.from({ length: 4096 }, (_, n) => (n * 2_654_435_761 >>> 0).toString(36))
const valueOf = (n: number, bytes: number): Buffer => {
  let text = `${n}|`
  for (let i = n; text.length < bytes; i += 7) text += words[(i * 31) % words.length] as string
  return Buffer.from(text.slice(0, bytes), "latin1")
}

/** Each record has a key, a value of `bytes` bytes, and one header. */
export const recordsOf = (count: number, bytes: number): ReadonlyArray<Rec> =>
  Array.from({ length: count }, (_, n) => ({
    offset: n,
    timestamp: 1_700_000_000_000n + BigInt(n),
    key: Buffer.from(`key-${n}`),
    value: valueOf(n, bytes),
    headers: [{ key: Buffer.from("trace"), value: Buffer.from(`t-${n}`) }]
  }))

/** A batch from an idempotent producer. */
export const batchOf = (count: number, bytes: number, codec: Codec): Buffer =>
  encodeBatch(recordsOf(count, bytes), { codec, producerId: 7, producerEpoch: 1, baseSequence: 0 })
