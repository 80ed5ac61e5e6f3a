/**
 * Plans the control records that request the replay of one partition. Pure.
 *
 * Each replay of a partition is a new generation. Its request stores the source offsets to mirror again (`from` up to `to`), which
 * offsets already have a copy in the target topic, and the replay to which `--cancel` returns.
 */
import { findOpenings } from "../../flow/state/directions.ts"
import {
  findReplay,
  isClaimed,
  keptBelow,
  mirroredBefore,
  planReplayRequest,
  type Replay
} from "../../flow/state/replays.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import { between, endOf, intersect, union } from "../../util/offsetRanges.ts"
import { findReusedFrom } from "../../flow/state/storedGaps.ts"
import type { MirroredPart, ReplayTarget } from "./replayFacts.ts"
import { listReplayHistory } from "../../flow/state/upgrade.ts"

export interface WantedReplay {
  readonly at: SourcePartition
  readonly generation: number
  /** The command's --from, as text. */
  readonly requested: string
  /** The first offset to mirror again, not below the log start offset. */
  readonly wanted: number
  /** The source has lost the records that the flow has mirrored from `wanted` on, and reuses their offsets. */
  readonly isTruncated?: boolean
  readonly omitsPartitions?: boolean
}

/** The ledger counts too, in case the control topic was lost. */
export const findGeneration = (records: ControlRecords, at: SourcePartition, progress: MirroredPart): number =>
  Math.max(findReplay(records, at)?.generation ?? 0, progress.generation)

/** The first offset that lacks a copy. A replay that waits to start has yet to move the group. */
export const findUnmirrored = (records: ControlRecords, at: SourcePartition, { next }: MirroredPart): number => {
  const previous = findReplay(records, at)
  return previous?.start === null ? Math.min(next, previous.from) : next
}

/** The offset after the other direction's copies, which must not be mirrored back. */
export const findEndOfOtherCopies = (records: ControlRecords, at: SourcePartition, target: ReplayTarget): number => {
  if (!target.isOriginal(at.partition)) return 0
  return endOf(findOpenings(records, { source: at.topic, sourceId: at.topicId }, target.id)?.[at.partition]?.done)
}

/** The offsets to mirror again. From `copiedEnd` on, the source has reused its offsets, so their copies are of other records. */
const planRange = (records: ControlRecords, request: WantedReplay, progress: MirroredPart, target: ReplayTarget) => {
  const { at, isTruncated = false, wanted } = request
  const previous = findReplay(records, at)
  const earliest = isTruncated ? wanted : Math.max(wanted, findEndOfOtherCopies(records, at, target))
  const copiedEnd = isTruncated ? wanted : findReusedFrom(records, at, previous?.generation ?? 0)
  return {
    // The replay never starts after an offset that lacks a copy, because all before its start count as mirrored.
    from: Math.min(earliest, findUnmirrored(records, at, progress)),
    to: Math.min(Math.max(progress.end, previous?.to ?? 0), copiedEnd),
    copiedEnd
  }
}

/** The id of the target topic that still has the copies from before this replay, or null, and their source offsets. */
const findEarlierCopies = (
  records: ControlRecords,
  at: SourcePartition,
  progress: MirroredPart,
  target: ReplayTarget
) => {
  const previous = findReplay(records, at)
  // The offset map learns that earlier copies are gone only from a replay that has written something.
  const hasLostCopies = previous !== null && keptBelow(previous) < previous.from &&
    findUnmirrored(records, at, progress) <= previous.from
  const targetId = target.isOriginal(at.partition) && !hasLostCopies ? target.id ?? null : null
  const hasCopies = targetId !== null && target.hasRecords(at.partition)
  return { targetId, offsets: hasCopies ? union(progress.mirrored, mirroredBefore(previous)) : [] }
}

/**
 * `--cancel` returns to the last replay that took effect, which is `replaced`: null if there was none, and undefined if the previous
 * request does not name it. So only the start record of the replay before that one is `obsolete`.
 */
const planSuccession = (records: ControlRecords, previous: Replay | null) => {
  if (previous === null) return { replaced: null, obsolete: null }
  if (!isClaimed(records, previous)) return { replaced: previous.replaced, obsolete: null }
  return { replaced: previous, obsolete: previous.replaced ?? null }
}

export const planRequest = (
  records: ControlRecords,
  request: WantedReplay,
  progress: MirroredPart,
  target: ReplayTarget
) => {
  const { at, generation, omitsPartitions = false, requested } = request
  const previous = findReplay(records, at)
  const { copiedEnd, from, to } = planRange(records, request, progress, target)
  const { offsets, targetId: earlierTargetId } = findEarlierCopies(records, at, progress, target)
  const { obsolete, replaced } = planSuccession(records, previous)
  const knowsEveryGeneration = findGeneration(records, at, progress) === (previous?.generation ?? 0)
  const hasHistory = generation > 1 && replaced !== undefined && knowsEveryGeneration
  const changes = planReplayRequest(at, {
    generation,
    requested,
    from,
    to,
    earlierTargetId,
    mirrored: intersect(offsets, between(0, copiedEnd)),
    ...omitsPartitions ? { omitsPartitions } : {},
    ...hasHistory ? { earlier: listReplayHistory(replaced) } : {},
    ...replaced === undefined ? {} : { replaced }
  }, obsolete)
  return { from, to, earlierTargetId, changes }
}
