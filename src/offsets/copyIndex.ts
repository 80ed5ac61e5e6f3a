/**
 * Which offsets of each target partition hold the flow's copies, according to the offset map. Pure.
 *
 * The map is keyed by source partition, and this index turns it around. Two events limit what a run of the map shows. A replay
 * supersedes the earlier copies of its records, which remain on the target before the new ones. And the map knows a target
 * topic only by name, so the control records must show whether a run went to a topic that was deleted since.
 */
import type { IdentifiedPartition } from "../kafka/group/fetch/fetchPartition.ts"
import { intersect, type OffsetRange, type RangeSet, rangeSet, subtract, union } from "../util/offsetRanges.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { wasRecreated } from "../kafka/wire/topicId.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { findDirectTargetId, replacedBelow } from "../flow/state/routes.ts"
import { generationOf, type OffsetMap, type SourcePartitionMap } from "./offsetMap.ts"
import { type BlockReader, type FindRestored, NO_HISTORY, UNRESTORED } from "./restoreRuns.ts"
import { toTargetRanges } from "./run.ts"
import type { Runs } from "./runs.ts"
import { findReplayRequest, findReplayStart } from "../flow/state/replays.ts"

interface IndexedRuns {
  readonly entry: SourcePartitionMap
  readonly runs: Runs
  readonly isSuperseded: boolean
}

export interface CopyIndex {
  readonly records: ControlRecords
  /** By target partition name. */
  readonly partitions: ReadonlyMap<string, ReadonlyArray<IndexedRuns>>
  readonly history: BlockReader
  /** Returns runs with the exact offsets of those history blocks that were fetched (restoreSnapshot.ts). */
  readonly restored: FindRestored
}

/** Disjoint sets of target offsets. */
export interface ListedOffsets {
  readonly copies: RangeSet
  /** Copies from before a replay of their records. */
  readonly superseded: RangeSet
  /** The map has copies somewhere in these ranges, but not their exact offsets. */
  readonly approximate: RangeSet
  readonly unlisted: RangeSet
}

/** Apply the replays to the map first (generations.ts). */
export const indexCopies = (map: OffsetMap, records: ControlRecords, history = NO_HISTORY): CopyIndex => {
  const list = (entries: Iterable<SourcePartitionMap>, isSuperseded: boolean) =>
    [...entries].flatMap((entry) => [...entry.targets.values()].map((target) => ({ ...target, entry, isSuperseded })))
  const all = [...list(map.sources, false), ...list(map.superseded, true)]
  return { records, partitions: Map.groupBy(all, partitionNameOf), history, restored: UNRESTORED }
}

/** The offset below which the runs apply: 0 if they went to a deleted topic. Superseded copies precede their replay's. */
const findLimit = (records: ControlRecords, { entry, isSuperseded }: IndexedRuns, at: IdentifiedPartition): number => {
  const targetId = findDirectTargetId(records, at.topic, entry.topicId) ?? at.topicId
  if (!isSuperseded && !wasRecreated(targetId, at.topicId)) return Infinity
  const replay = { topicId: entry.topicId, partition: entry.partition, generation: generationOf(entry) }
  const start = findReplayStart(records, replay)
  // The target topic was recreated, so only a replay into the new one has copies there.
  if (!isSuperseded) return start?.targetId === at.topicId ? Infinity : 0
  const request = findReplayRequest(records, replay)
  const wasDeleted = request ? request.earlierTargetId !== at.topicId : false
  return start?.targetId === at.topicId && !wasDeleted ? start.targetOffset : 0
}

/** The offset after the flow's last copy, of any source topic. 0 if there is none. */
export const findEndOfCopies = ({ partitions, records }: CopyIndex, at: IdentifiedPartition): number =>
  (partitions.get(partitionNameOf(at)) ?? [])
    .reduce((end, one) => Math.max(end, Math.min(one.runs.targetEnd, findLimit(records, one, at))), 0)

/** Those of the target offsets about which a history block says more. */
export const selectArchived = (
  { partitions, restored }: CopyIndex,
  at: IdentifiedPartition,
  offsets: RangeSet
): RangeSet => {
  const old = (partitions.get(partitionNameOf(at)) ?? []).flatMap(({ runs }) => restored(runs).old)
  return intersect(offsets, toTargetRanges(old.filter(({ link }) => link !== undefined)))
}

/**
 * Those of the target offsets that the map has for a copy in any topic of that name. If the flow went on writing to a recreated
 * topic, the map does not show which of them are in the new one.
 */
export const selectEverMapped = (
  { partitions, restored }: CopyIndex,
  at: IdentifiedPartition,
  offsets: RangeSet
): RangeSet => {
  const from = offsets[0]?.first ?? Infinity
  const runs = (partitions.get(partitionNameOf(at)) ?? []).flatMap((one) => [...restored(one.runs).scanReaching(from)])
  return intersect(offsets, toTargetRanges(runs))
}

/** Divides target offsets by what the map says about them. `sourceBelow` leaves out the copies of later records. */
export const listCopies = (
  { partitions, records, restored }: CopyIndex,
  at: IdentifiedPartition,
  offsets: RangeSet,
  sourceBelow = Infinity
): ListedOffsets => {
  const from = offsets[0]?.first ?? Infinity
  const found: Record<"current" | "superseded" | "loose", Array<OffsetRange>> = {
    current: [],
    superseded: [],
    loose: []
  }
  for (const indexed of partitions.get(partitionNameOf(at)) ?? []) {
    const { entry, isSuperseded, runs } = indexed
    if (runs.targetEnd <= from) continue
    const limit = findLimit(records, indexed, at)
    // The copies of earlier records went to a target topic that was deleted.
    const replaced = replacedBelow(records, { target: at.topic, sourceId: entry.topicId }, entry.partition)
    for (const { high, loose, source, target } of restored(runs).scanReaching(from)) {
      const last = Math.min(high, limit - 1)
      if (last < from) continue
      if (loose) found.loose.push({ first: target, last })
      else {
        found[isSuperseded ? "superseded" : "current"].push({
          first: target + Math.max(0, replaced - source),
          last: Math.min(last, target + sourceBelow - source - 1)
        })
      }
    }
  }
  const copies = intersect(offsets, rangeSet(found.current))
  const superseded = subtract(intersect(offsets, rangeSet(found.superseded)), copies)
  const rest = subtract(offsets, union(copies, superseded))
  const approximate = intersect(rest, rangeSet(found.loose))
  return { copies, superseded, approximate, unlisted: subtract(rest, approximate) }
}
