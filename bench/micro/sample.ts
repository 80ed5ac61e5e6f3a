/**
 * `node FLAGS sample.ts MEASURE GROUP...` measures cases and prints a line of JSON for each. measures.ts supplies the flags.
 *
 * - allocations: the growth of the heap and of buffer memory. A garbage collection would hide some, so it fails the case.
 * - instructions: counted by valgrind between two calls of os.loadavg, which nothing else calls.
 * - time: the fastest of many short rounds, relative to a reference loop, so that machine speed and load mostly cancel out.
 */
import { loadavg } from "node:os"
import { PerformanceObserver } from "node:perf_hooks"
import { casesOf } from "./cases.ts"
import type { MicroCase } from "./microCase.ts"

type Measured = { readonly name: string } & Readonly<Record<string, number | string>>
type Operation = (n: number) => unknown

/** Retains results, so that V8 cannot eliminate the work. */
const kept: { last: unknown } = { last: undefined }

const repeat = (operation: Operation, times: number): void => {
  for (let n = 0; n < times; n++) kept.last = operation(n)
}

const collect = (): void => (globalThis as { readonly gc?: () => void }).gc?.()

/* Allocations */

let collections = 0
new PerformanceObserver((list) => collections += list.getEntries().length).observe({ entryTypes: ["gc"] })

/** Yields until the observer has received all collections so far. */
const countCollections = async (): Promise<number> => {
  for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve))
  return collections
}

interface Memory {
  readonly heap: number
  readonly buffers: number
}

/**
 * Small buffers come from a pool that grows by 64 KiB at a time. The offset in the pool is included, because a short case
 * would otherwise be charged nothing or a whole pool.
 */
const memory = (): Memory => {
  const inPool = Buffer.allocUnsafe(1).byteOffset
  const { external, heapUsed } = process.memoryUsage()
  return { heap: heapUsed, buffers: external + inPool }
}

/** Each measurement starts with a new pool, because the end of a pool is wasted if the next buffer does not fit. */
const newPool = (): void => {
  let at = -1
  for (let next = 0; next > at; next = Buffer.allocUnsafe(8).byteOffset) at = next
}

const measureGrowth = (work: () => void): Memory => {
  const before = memory()
  work()
  const after = memory()
  return { heap: after.heap - before.heap, buffers: after.buffers - before.buffers }
}

const allocations = async (of: MicroCase): Promise<Measured> => {
  const operation = of.prepare()
  repeat(operation, of.warmUp)
  kept.last = undefined
  newPool()
  collect()
  // The overhead of measuring. The first call allocates more.
  measureGrowth(() => {})
  const overhead = measureGrowth(() => {})
  const before = await countCollections()
  const found = measureGrowth(() => repeat(operation, of.operations))
  if (await countCollections() > before) {
    throw new Error(`${of.name}: the heap was collected during the measurement; give the case fewer operations`)
  }
  const each = (total: number): number => Math.max(0, Math.round(total / of.operations))
  return {
    name: of.name,
    heapBytes: each(found.heap - overhead.heap),
    bufferBytes: each(found.buffers - overhead.buffers)
  }
}

/* Instructions */

/** Collect only above this heap size, because a collection is slow under valgrind. */
const FULL_BYTES = 256 * 1024 * 1024

const instructions = (of: MicroCase): Measured => {
  const operation = of.prepare()
  repeat(operation, of.warmUp)
  kept.last = undefined
  if (process.memoryUsage().heapUsed > FULL_BYTES) collect()
  loadavg()
  repeat(operation, of.operations)
  loadavg()
  return { name: of.name, operations: of.operations }
}

/* Time */

const ROUNDS = 60
/** Rounds are short, so that some run without interruption. */
const ROUND_MICROS = 1000
const noise = Uint32Array.from({ length: 16_384 }, (_, n) => Math.imul(n, 2_654_435_761))

/** The reference loop: about a microsecond of arithmetic and memory reads. */
const reference: Operation = (n) => {
  let sum = n
  for (let i = 0; i < 400; i++) sum = (sum * 31 + (noise[(sum ^ i) & 16_383] as number)) | 0
  return sum
}

const micros = (operation: Operation, times: number): number => {
  const before = process.hrtime.bigint()
  repeat(operation, times)
  return Number(process.hrtime.bigint() - before) / 1000 / times
}

const time = (of: MicroCase): Measured => {
  const operation = of.prepare()
  repeat(operation, of.warmUp)
  repeat(reference, 5_000)
  const first = Math.min(micros(operation, of.operations), micros(operation, of.operations))
  const times = Math.max(1, Math.round(ROUND_MICROS / first))
  // Slow operations get fewer rounds, or they would take minutes.
  const rounds = first > 20 * ROUND_MICROS ? 8 : ROUNDS
  let least = Infinity
  let leastReference = Infinity
  for (let round = 0; round < rounds; round++) {
    least = Math.min(least, micros(operation, times))
    leastReference = Math.min(leastReference, micros(reference, 500))
  }
  return { name: of.name, ratio: least / leastReference, micros: least }
}

const measures: Readonly<Record<string, (of: MicroCase) => Measured | Promise<Measured>>> = {
  allocations,
  instructions,
  time
}

const [what = "", ...chosen] = process.argv.slice(2)
const measure = measures[what]
if (measure === undefined) throw new Error(`"${what}" cannot be measured; allowed: ${Object.keys(measures).join(", ")}`)
for (const group of chosen) {
  for (const of of await casesOf(group)) process.stdout.write(`${JSON.stringify(await measure(of))}\n`)
}
