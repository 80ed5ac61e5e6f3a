/**
 * Reports the unprocessed offsets below a partition's log start, with a lower and an upper bound of the lost records. The callers
 * differ only in where they learn the flow's position: lag.ts for a share group, the consumer's fetch, and logStartCheck.ts.
 *
 * The upper bound includes aborted and compacted offsets, and those that another process has yet to store as processed. The flow has
 * passed any offset that a processed one follows, so only the range that ends at the log start offset was certainly not read.
 */
import { Effect } from "effect"
import { pluralize } from "../../util/plural.ts"
import { EMPTY, endOf, intersect, type RangeSet, size, subtract, union } from "../../util/offsetRanges.ts"
import type { Log } from "../../util/log.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName, partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { describeNotReplayed } from "../../flow/state/replays.ts"
import { accountFor, type PartitionFacts } from "../../flow/account.ts"
import type { GapRules, StoredGap } from "../../flow/state/storedGaps.ts"
import { isPurgedByStreams } from "../../kafka/admin/streamsPurges.ts"

/** What a detector passes to the gap policy. With `isAccepted`, the gap is reported but never blocks its partition. */
export type FoundGap = Omit<StoredGap, "earlierRecords" | "foundAtMs" | "turn">

export interface SourceGap extends SourcePartition {
  readonly from: number
  /** Exclusive. */
  readonly to: number
  /** Bounds on the number of offsets that were deleted unread. */
  readonly atLeast: number
  readonly atMost: number
}

export interface GapEvidence extends Pick<PartitionFacts, "done" | "logStart" | "position"> {
  /** Offsets that are known to have held a record, because the target rejected it. */
  readonly rejected?: RangeSet | undefined
  /**
   * Present if `position` is a share group's start offset, which can be stale. The group's lag then bounds the gap, because it
   * includes the deleted offsets until the next fetch.
   */
  readonly shareGroup?: { readonly lag: number | null; readonly highWatermark: number } | undefined
}

/** For a share group, the part of its lag that the retained offsets cannot explain was certainly deleted unread. */
const findBounds = (lost: RangeSet, { logStart, rejected = EMPTY, shareGroup }: GapEvidence) => {
  if (shareGroup === undefined) {
    return { atLeast: size(endOf(lost) === logStart ? lost.slice(-1) : intersect(lost, rejected)), atMost: size(lost) }
  }
  const { highWatermark, lag } = shareGroup
  const atMost = Math.min(size(lost), lag ?? Infinity)
  return { atLeast: Math.min(atMost, Math.max(0, (lag ?? 0) - Math.max(0, highWatermark - logStart))), atMost }
}

/** If this is false, `findGap` finds none. */
export const suggestsGap = (evidence: GapEvidence): boolean =>
  findBounds(accountFor({ ...evidence, end: evidence.logStart }).gap, evidence).atMost > 0

export interface GapSource {
  readonly cluster: Cluster
  readonly gapRules?: GapRules
  /** Receives the warning about deleted offsets that only a replay needed. */
  readonly log?: Log
}

/** Finds the gap between the flow's position and the log start. Returns null if the target needs none of those offsets. */
export const findGap = Effect.fnUntraced(function*(
  { cluster, gapRules, log }: GapSource,
  at: SourcePartition,
  evidence: GapEvidence
): Effect.fn.Return<SourceGap | null, WireError> {
  const { done = EMPTY, logStart, position } = evidence
  if (position >= logStart) return null
  const { gap } = accountFor({
    position,
    logStart,
    end: logStart,
    done: union(done, gapRules?.listAccounted(at) ?? [])
  })
  if (findBounds(gap, evidence).atMost === 0 || (yield* isPurgedByStreams(cluster, { ...at, to: endOf(gap) }))) {
    return null
  }
  const unreplayed = intersect(gap, gapRules?.listMirroredBefore(at) ?? EMPTY)
  if (unreplayed[0] !== undefined) {
    log?.("warn", describeNotReplayed(partitionNameOf(at), unreplayed[0].first, endOf(unreplayed)), {
      kind: "records of a replay were already deleted",
      subject: partitionNameOf(at)
    })
  }
  const lost = subtract(gap, unreplayed)
  const { partition, topic, topicId } = at
  return lost[0] === undefined
    ? null
    : { topic, topicId, partition, from: lost[0].first, to: endOf(lost), ...findBounds(lost, evidence) }
})

/** Offsets that the flow never read may have held aborted records or markers, so the count is an upper bound. */
export const describeSourceGap = ({ atLeast, atMost, from, partition, to, topic }: SourceGap): string => {
  const deleted = `${partitionName(topic, partition)}: the source no longer has offsets ${from} to ${to - 1}`
  const records = `up to ${pluralize(atMost, "record")}`
  return atLeast > 0
    ? `${deleted}. They were deleted before the flow had read them all, so ${records} may be missing on the target`
    : `${deleted}. Whether any record there (${records}) was not mirrored could not be determined`
}

export const toFoundGap = (gap: SourceGap, isAccepted = false): FoundGap => {
  const { atLeast, atMost: records, from, partition, to, topic, topicId } = gap
  const kind = atLeast > 0 ? "deleted" : "undetermined"
  return { topic, topicId, partition, kind, from, to, records, message: describeSourceGap(gap), isAccepted }
}
