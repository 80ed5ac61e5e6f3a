/**
 * Reads offsets [from, to) of a partition as a consumer would: without control records and, with read_committed, without aborted
 * records. It fetches sequentially and passes records to a callback instead of keeping them.
 */
import { Effect } from "effect"
import { tryDecode } from "../../admin/internalTopic.ts"
import { fetchPartition, type Partition, type PartitionFetch } from "./fetchPartition.ts"
import { decodeRecords, type Rec } from "../../wire/batch/records.ts"
import type { Cluster } from "../../wire/cluster.ts"
import type { WireError } from "../../wire/errors.ts"
import { FetchSizeOnTimeout } from "../../wire/client/fetchSizeOnTimeout.ts"

export interface PartitionRange extends Partition {
  readonly from: number
  /** Exclusive. */
  readonly to: number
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
}

/** Returns false to stop reading. Returns a promise only if a transform is asynchronous. */
export type OnRecords = (records: ReadonlyArray<Rec>) => boolean | Promise<boolean>

const fetchAt = (options: PartitionFetch, range: PartitionRange, offset: number) =>
  options.cluster.retrying(
    Effect.flatMap(fetchPartition(options, range, offset), ({ batches, end, next }) =>
      tryDecode(() => {
        const records = batches.flatMap((batch) => decodeRecords(batch))
          .filter((record) => record.offset >= offset && record.offset < range.to)
        return { records, next: next > offset ? next : end }
      })),
    { topic: range.topic }
  )

/** Fails if the range cannot be read, or retention deletes it during the read. */
export const readRange = Effect.fnUntraced(function*(
  reading: RangeReadOptions,
  range: PartitionRange,
  onRecords: OnRecords
): Effect.fn.Return<void, WireError> {
  const options = { ...reading, readCommitted: reading.committed, line: new FetchSizeOnTimeout() }
  let offset = range.from
  while (offset < range.to) {
    const { next, records } = yield* fetchAt(options, range, offset)
    // The range extends past the last stable offset. Fetch again until that advances.
    if (next <= offset) continue
    reading.onProgress(Math.min(next, range.to) - offset)
    offset = next
    if (records.length === 0) continue
    const wanted = onRecords(records)
    if (!(wanted instanceof Promise ? yield* Effect.promise(() => wanted) : wanted)) return
  }
})
