/** Reads the timestamp of the last committed record of many ranges. */
import { Effect, Result } from "effect"
import { splitIntoChunks } from "../../admin/chunkRequests.ts"
import { LARGE_BATCH_BYTES } from "../../wire/batch/compression.ts"
import { splitBatches } from "../../wire/batch/recordBatch.ts"
import { iterateRecords } from "../../wire/batch/records.ts"
import type { Cluster } from "../../wire/cluster.ts"
import type { WireError } from "../../wire/errors.ts"
import { partitionNameOf } from "../../wire/partitionName.ts"
import { fetchLogHeads, type LedRange } from "./logHeads.ts"
import { type PartitionRange, readRange } from "./rangeReader.ts"
import { visibleBatches } from "./readCommitted.ts"

const PURPOSE = "last-timestamps"
const CONCURRENCY = 8
const FETCH_BYTES = 1024 * 1024
/** Twice a producer's default batch.size. */
const TAIL_BYTES = 32 * 1024
const MAX_HELD_BYTES = 16 * 1024 * 1024
/** How many offsets before the end are read, until one is a record and not a marker or aborted. */
const WINDOWS = [2, 64, 4_096, 262_144] as const

const searchBackward = Effect.fnUntraced(function*(cluster: Cluster, range: PartitionRange) {
  const reading = { cluster, committed: true, purpose: PURPOSE, maxBytes: FETCH_BYTES, onProgress: () => undefined }
  let timestamp = -1
  let to = range.to
  for (const window of WINDOWS) {
    const from = Math.max(range.from, range.to - window)
    yield* readRange(reading, { ...range, from, to }, (records) => {
      timestamp = Number(records.at(-1)?.timestamp ?? -1)
      return true
    })
    if (timestamp >= 0) return timestamp
    to = from
  }
  return null
})

/** Reads the first window of all ranges together. Leaves out a range that this does not settle. */
const readTails = Effect.fnUntraced(function*(cluster: Cluster, ranges: ReadonlyArray<LedRange>) {
  const readable = ranges.filter(({ from, leader, to }) => from < to && leader >= 0)
  const byName = new Map(readable.map((range) => [partitionNameOf(range), range]))
  const startOf = ({ from, to }: LedRange): number => Math.max(from, to - WINDOWS[0])
  const tails = yield* fetchLogHeads(
    { cluster, purpose: PURPOSE, committed: true, headBytes: TAIL_BYTES },
    Array.from(byName.values(), (range) => ({ ...range, from: startOf(range) }))
  )
  const found = new Map<LedRange, number>()
  for (const [name, { aborted, records }] of tails) {
    const range = byName.get(name)
    if (range === undefined) continue
    const last = Result.getOrUndefined(Result.try(() => {
      const { batches, next } = visibleBatches(splitBatches(records), aborted, startOf(range), true)
      return next < range.to ? undefined : batches
        .filter(({ baseOffset }) => baseOffset < range.to)
        .flatMap((batch) => [...iterateRecords(batch, LARGE_BATCH_BYTES, startOf(range))])
        .findLast(({ offset }) => offset < range.to)
    }))
    if (last !== undefined && last.timestamp >= 0) found.set(range, Number(last.timestamp))
  }
  return found
})

/** A range without a record has no timestamp in the result. One that cannot be read has an error instead. */
export const readLastTimestamps = Effect.fnUntraced(function*(cluster: Cluster, ranges: ReadonlyArray<LedRange>) {
  const timestamps = new Map<LedRange, number>()
  const errors: Array<WireError> = []
  for (const chunk of splitIntoChunks(ranges, () => TAIL_BYTES, MAX_HELD_BYTES)) {
    for (const [range, timestamp] of yield* readTails(cluster, chunk)) timestamps.set(range, timestamp)
  }
  const readAlone = Effect.fnUntraced(function*(range: LedRange) {
    const result = yield* Effect.result(searchBackward(cluster, range))
    if (Result.isFailure(result)) errors.push(result.failure)
    else if (result.success !== null) timestamps.set(range, result.success)
  })
  yield* Effect.forEach(ranges.filter((range) => !timestamps.has(range)), readAlone, { concurrency: CONCURRENCY })
  return { timestamps, errors }
})
