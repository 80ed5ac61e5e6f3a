/**
 * Reads offsets [from, to) of a partition as a consumer would: without control records and, with read_committed, without aborted
 * records. It fetches sequentially and passes records to a callback instead of keeping them.
 */
import { Effect, type Scope, Semaphore } from "effect"
import { tryDecode } from "../../admin/internalTopic.ts"
import { type FetchRetrying, fetchRetrying, type IdentifiedPartition, type PartitionFetch } from "./fetchPartition.ts"
import { iterateRecords, type Rec } from "../../wire/batch/records.ts"
import type { Cluster } from "../../wire/cluster.ts"
import type { WireError } from "../../wire/errors.ts"
import { FetchSizeOnTimeout } from "../../wire/client/fetchSize.ts"
import { nowMs } from "../../wire/retry.ts"
import { BatchTooLarge, LARGE_BATCH_BYTES } from "../../wire/batch/compression.ts"
import { bufferBytesOf, fetchBytesOf, type MemoryShare, openMemoryShare } from "../../../util/memoryBudget.ts"
import { yieldAfterSlice } from "../../../util/timeSlices.ts"
import type { BatchView } from "../../wire/batch/recordBatch.ts"

export interface PartitionRange extends IdentifiedPartition {
  readonly from: number
  /** Exclusive. */
  readonly to: number
  /** The most records for one call of `onRecords`. Lower it if that is slow, because the event loop is blocked meanwhile. */
  readonly chunkRecords?: number
}

export const lengthOf = (ranges: ReadonlyArray<Pick<PartitionRange, "from" | "to">>): number =>
  ranges.reduce((sum, { from, to }) => sum + Math.max(0, to - from), 0)

export interface RangeReadOptions {
  readonly cluster: Cluster
  readonly committed: boolean
  /** A label for the broker connections. Requests with different labels use different connections. */
  readonly purpose: string
  readonly maxBytes: number
  /** Reports progress as a count of offsets just read. */
  readonly onProgress: (offsets: number) => void
  /** Lets a caller that reads many ranges at once schedule their fetches. */
  readonly fetch?: FetchRetrying
}

export const fetchInRange = (options: RangeReadOptions & PartitionFetch, range: PartitionRange, offset: number) =>
  (options.fetch ?? fetchRetrying)(options, range, offset)

/** Returns false to stop reading. Returns a promise only if a transform is asynchronous. */
export type OnRecords = (records: ReadonlyArray<Rec>) => boolean | Promise<boolean>

/** A small response can decompress to gigabytes, so its records are decoded and passed on in chunks. */
const CHUNK_RECORDS = 50_000

const sizeOf = ({ headers, key, value }: Rec): number =>
  headers.reduce(
    (bytes, header) => bytes + header.key.length + (header.value?.length ?? 0),
    (key?.length ?? 0) + (value?.length ?? 0)
  )

/** Yields chunks of the range's records. A batch that decompresses to more than `largeBytes` is yielded undecoded instead. */
function* decodeChunks(
  batches: ReadonlyArray<BatchView>,
  range: PartitionRange,
  memory: MemoryShare,
  largeBytes?: number
) {
  const { chunkRecords = CHUNK_RECORDS, from, to } = range
  const chunkBytes = Math.min(LARGE_BATCH_BYTES, bufferBytesOf(memory))
  let chunk: Array<Rec> = []
  let bytes = 0
  const takeChunk = (): Array<Array<Rec>> => {
    const taken = chunk
    chunk = []
    bytes = 0
    return taken.length === 0 ? [] : [taken]
  }
  for (const batch of batches) {
    if (batch.baseOffset >= to) break
    try {
      for (const record of iterateRecords(batch, largeBytes)) {
        if (record.offset < from || record.offset >= to) continue
        bytes += sizeOf(record)
        if (chunk.push(record) >= chunkRecords || bytes >= chunkBytes) yield* takeChunk()
      }
    } catch (error) {
      if (largeBytes === undefined || !(error instanceof BatchTooLarge)) throw error
      yield* takeChunk()
      yield batch
    }
  }
  yield* takeChunk()
}

/** The readers of a process decode only one large batch at a time, to bound its memory. */
const largeBatchSlot = Semaphore.makeUnsafe(1)

/** Passes the records to `onRecords`, and returns false once that has. A large batch is visited again, alone and inside the slot. */
const visitBatches: (
  batches: ReadonlyArray<BatchView>,
  range: PartitionRange,
  onRecords: OnRecords,
  memory: MemoryShare,
  largeBytes?: number
) => Effect.Effect<boolean, WireError> = Effect.fnUntraced(function*(batches, range, onRecords, memory, largeBytes) {
  const chunks = decodeChunks(batches, range, memory, largeBytes)
  while (true) {
    const { done, value } = yield* tryDecode(() => chunks.next())
    if (done === true) return true
    const wanted = Array.isArray(value)
      ? onRecords(value)
      : yield* largeBatchSlot.withPermit(visitBatches([value], range, onRecords, memory))
    if (!(wanted instanceof Promise ? yield* Effect.promise(() => wanted) : wanted)) return false
    yield* yieldAfterSlice
  }
})

/** Fails if the range cannot be read, or retention deletes it during the read. */
export const readRange = Effect.fnUntraced(function*(
  reading: RangeReadOptions,
  range: PartitionRange,
  onRecords: OnRecords
): Effect.fn.Return<void, WireError, Scope.Scope> {
  const memory = yield* openMemoryShare()
  const line = new FetchSizeOnTimeout()
  let offset = range.from
  while (offset < range.to) {
    const maxBytes = Math.min(reading.maxBytes, fetchBytesOf(memory))
    const options = { ...reading, readCommitted: reading.committed, line, maxBytes }
    const fetched = yield* fetchInRange(options, range, offset)
    // A response without batches shows that no record is left below its end offset.
    const next = fetched.next > offset ? fetched.next : fetched.end
    // The range extends past the last stable offset. Fetch again until that advances.
    if (next <= offset) continue
    memory.fetched(fetched.batches.reduce((bytes, batch) => bytes + batch.sizeInBytes, 0), false, yield* nowMs)
    reading.onProgress(Math.min(next, range.to) - offset)
    if (!(yield* visitBatches(fetched.batches, { ...range, from: offset }, onRecords, memory, LARGE_BATCH_BYTES))) {
      return
    }
    offset = next
  }
}, Effect.scoped)
