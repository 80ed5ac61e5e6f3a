/** Plans the control records that request the replay of one partition. Pure. */
import { ReplayRecord, ReplayStartRecord } from "../../flow/commands/controlRecords.ts"
import { findOpenings } from "../../flow/commands/directions.ts"
import {
  findReplay,
  isClaimed,
  keptBelow,
  listReplayHistory,
  mirroredBefore,
  replayKey
} from "../../flow/commands/replays.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import { between, endOf, intersect, union } from "../../util/offsetRanges.ts"
import { findReusedFrom } from "../gaps/storedGaps.ts"
import type { MirroredPart, ReplayTarget } from "./replayFacts.ts"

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

/** The replay never starts after an offset that lacks a copy, because all before its start count as mirrored. */
export const planRequest = (
  records: ControlRecords,
  { at, generation, isTruncated = false, omitsPartitions = false, requested, wanted }: WantedReplay,
  progress: MirroredPart,
  target: ReplayTarget
) => {
  const { partition } = at
  const previous = findReplay(records, at)
  const unmirrored = findUnmirrored(records, at, progress)
  const from = Math.min(isTruncated ? wanted : Math.max(wanted, findEndOfOtherCopies(records, at, target)), unmirrored)
  const copiedEnd = isTruncated ? wanted : findReusedFrom(records, at, previous?.generation ?? 0)
  const to = Math.min(Math.max(progress.end, previous?.to ?? 0), copiedEnd)
  // The offset map learns that earlier copies are gone only from a replay that has written something.
  const hasLostCopies = previous !== null && keptBelow(previous) < previous.from && unmirrored <= previous.from
  const earlierTargetId = target.isOriginal(partition) && !hasLostCopies ? target.id ?? null : null
  const mirrored = earlierTargetId !== null && target.hasRecords(partition)
    ? intersect(union(progress.mirrored, mirroredBefore(previous)), between(0, copiedEnd))
    : []
  // `--cancel` returns to the last replay that took effect, so only the start record of the one before that can go.
  const supersedes = previous !== null && isClaimed(records, previous)
  const replaced = supersedes ? previous : previous === null ? null : previous.replaced
  const hasHistory = generation > 1 && replaced !== undefined &&
    findGeneration(records, at, progress) === (previous?.generation ?? 0)
  const stored = {
    generation,
    requested,
    from,
    to,
    earlierTargetId,
    mirrored,
    ...omitsPartitions ? { omitsPartitions } : {},
    ...hasHistory ? { earlier: listReplayHistory(replaced) } : {}
  }
  const changes: ReadonlyArray<ControlRecord> = [
    ReplayRecord.make(replayKey(at), replaced === undefined ? stored : { ...stored, replaced }),
    ...supersedes && previous.replaced
      ? [ReplayStartRecord.tombstone([...replayKey(at), String(previous.replaced.generation)])]
      : []
  ]
  return { from, to, earlierTargetId, changes }
}
