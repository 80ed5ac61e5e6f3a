/**
 * Finds the effects of topic configs that have since been changed. Kafka keeps no history of configs, but the batch headers
 * show them: only the log cleaner leaves offsets without a record, and a broker marks each batch whose timestamps it has set.
 */
import { Effect } from "effect"
import type { PartitionFetchResult } from "../../kafka/group/fetch/fetchPartition.ts"
import {
  fetchInRange,
  lengthOf,
  type PartitionRange,
  type RangeReadOptions
} from "../../kafka/group/fetch/rangeReader.ts"
import { FetchSizeOnTimeout } from "../../kafka/wire/client/fetchSize.ts"
import { between, size, subtract } from "../../util/offsetRanges.ts"
import { sum } from "../../util/sum.ts"
import type { Comparison, ComparedRange, TargetRange } from "./ranges.ts"
import { SMALL_FETCH_BYTES } from "./smallFetches.ts"

/** What one response shows, for the offsets from `from` up to `next`. */
const inspectFetched = (fetched: PartitionFetchResult, { from, to }: PartitionRange) => {
  const next = Math.max(from, Math.min(to, fetched.next > from ? fetched.next : fetched.end))
  const batches = fetched.batches.filter(({ baseOffset, recordCount }) => baseOffset < next && recordCount > 0)
  const betweenBatches = size(subtract(between(from, next), fetched.stored))
  const withinBatches = sum(batches.map(({ lastOffsetDelta, recordCount }) => lastOffsetDelta + 1 - recordCount))
  const hasAppendTime = batches.some(({ timestampType }) => timestampType === "logAppend")
  return { next, cleanedOffsets: betweenBatches + withinBatches, hasAppendTime }
}

const readHistory = Effect.fnUntraced(function*(reading: RangeReadOptions, range: PartitionRange) {
  const options = { ...reading, readCommitted: false, line: new FetchSizeOnTimeout() }
  const history = { cleanedOffsets: 0, hasAppendTime: false }
  for (let from = range.from; from < range.to;) {
    const fetched = yield* fetchInRange(options, range, from)
    const { cleanedOffsets, hasAppendTime, next } = inspectFetched(fetched, { ...range, from })
    if (next === from) break
    history.cleanedOffsets += cleanedOffsets
    history.hasAppendTime ||= hasAppendTime
    reading.onProgress(next - from)
    from = next
  }
  return history
})

/**
 * Whether the log cleaner has removed some of a range's oldest records, which it does first. Takes one small fetch, so it misses a
 * compaction that has kept all of those.
 */
export const hasCleanedStart = Effect.fnUntraced(function*(reading: RangeReadOptions, range: PartitionRange) {
  if (range.from >= range.to) return false
  const options = { ...reading, maxBytes: SMALL_FETCH_BYTES, readCommitted: false, line: new FetchSizeOnTimeout() }
  return inspectFetched(yield* fetchInRange(options, range, range.from), range).cleanedOffsets > 0
})

/**
 * A comparison begins where `reverse` has opened the direction. If a foreign config may have deleted records since, this checks the
 * target's earlier ones for gaps. Returns why the partition cannot be found equal, or null.
 */
export const findCleanedOriginals = Effect.fnUntraced(function*(
  comparison: Comparison,
  sources: ReadonlyArray<ComparedRange>,
  target: TargetRange
) {
  const to = target.plannedFrom ?? target.from
  const earlier = { ...target, from: target.startOffset ?? to, to }
  if (target.wasDeleting !== true || earlier.from >= earlier.to || sources.some(({ compacted }) => compacted)) {
    return null
  }
  comparison.onMore(lengthOf([earlier]))
  const { cleanedOffsets } = yield* readHistory(comparison.target, earlier)
  return cleanedOffsets === 0
    ? null
    : `the broker has compacted the target partition below offset ${earlier.to}, where this direction began, although the source topic is not compacted`
})

const markCleaned = <Range extends ComparedRange | TargetRange>(range: Range, cleanedOffsets: number): Range =>
  range.compacted || cleanedOffsets === 0 ? range : { ...range, compacted: true, cleanedOffsets }

/**
 * `ranges` have the configs that their logs have had, and are null if those explain nothing more than today's. `isCleanedAlone`:
 * only the target was compacted, so the records that it has removed are lost.
 */
export const applyEarlierConfigs = Effect.fnUntraced(function*(
  comparison: Comparison,
  sourcesToday: ReadonlyArray<ComparedRange>,
  targetToday: TargetRange
) {
  comparison.onMore(lengthOf([...sourcesToday, targetToday]))
  const sources = yield* Effect.forEach(
    sourcesToday,
    (source) => Effect.map(readHistory(comparison.source, source), (found) => markCleaned(source, found.cleanedOffsets))
  )
  const { cleanedOffsets, hasAppendTime } = yield* readHistory(comparison.target, targetToday)
  const timestamps = targetToday.hashing.timestamps && !hasAppendTime
  const stamped = { ...targetToday, hashing: { ...targetToday.hashing, timestamps } }
  // An earlier compaction of the source would otherwise explain whatever a foreign config has removed since.
  const isSuspect = targetToday.isDeleting === true || targetToday.wasDeleting === true
  const isCleanedAlone = cleanedOffsets > 0 &&
    [...isSuspect ? sourcesToday : sources, targetToday].every(({ compacted, retention }) =>
      !compacted && retention !== undefined
    )
  const target = isCleanedAlone ? stamped : markCleaned(stamped, cleanedOffsets)
  const wasCompacted = [...sources, target].some((range) => range.cleanedOffsets !== undefined)
  const ranges = wasCompacted || timestamps !== targetToday.hashing.timestamps ? { sources, target } : null
  return { ranges, isCleanedAlone }
})
