/** Where mirroring began in each source topic, and with which source groups. Pure. */
import type { ControlRecord, ControlRecords } from "../control/recordKind.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import { findReplay } from "./replays.ts"
import {
  InheritedStartRecord,
  LedgerGroupRecord,
  SkipToStartRecord,
  StartPositionRecord,
  type StoredStart
} from "./topicRecords.ts"
import { listReplayHistory } from "./upgrade.ts"

/**
 * The first offset of a partition that the flow must mirror, if the log still has it. Null if unknown. `offsetReset`
 * applies if no start offset is stored: an older release first saw the topic, or the brokers have no topic ids. A replay
 * replaces both.
 */
export const firstOffsetToMirror = (
  records: ControlRecords,
  offsetReset: string,
  { partition, topic = "", topicId }: { readonly topic?: string; readonly topicId: string; readonly partition: number }
): number | null => {
  const replay = findReplay(records, { topic, topicId, partition })
  if (replay !== null && replay.start !== null) return replay.from
  const start = StartPositionRecord.get(records, [topicId]) ?? offsetReset
  if (typeof start === "string") return start === "earliest" ? 0 : null
  // A partition that was added later starts at its first record.
  return partition < start.length ? start[partition] ?? null : 0
}

const toOffsets = (start: StoredStart | undefined): ReadonlyArray<number | null> =>
  typeof start === "object" ? start : []

/** By partition: where auto.offset.reset started the topic with this id. Empty for the earliest offsets. */
export const findStartOffsets = (records: ControlRecords, topicId: string): ReadonlyArray<number | null> =>
  toOffsets(StartPositionRecord.get(records, [topicId]))

/**
 * The lowest offset of a partition that the flow was ever told to mirror: its stored start, or that of a replay from before it.
 * 0 if that is not stored.
 */
export const findLowestStart = (records: ControlRecords, at: SourcePartition): number =>
  Math.min(
    findStartOffsets(records, at.topicId)[at.partition] ?? 0,
    ...listReplayHistory(findReplay(records, at)).map(({ from }) => from ?? 0)
  )

/** `findLowestStart`, if the flow has taken over a group that had read the topic. Null otherwise. */
export const findInheritedStart = (records: ControlRecords, at: SourcePartition): number | null =>
  InheritedStartRecord.get(records, [at.topicId]) === undefined ? null : findLowestStart(records, at)

export const planInheritedStart = (topicId: string): ControlRecord => InheritedStartRecord.make([topicId], true)

/** `findStartOffsets` for all topics, by id. */
export const indexStartOffsets = (records: ControlRecords): ReadonlyMap<string, ReadonlyArray<number | null>> =>
  new Map(StartPositionRecord.list(records).map(([[id], start]) => [id, toOffsets(start)]))

export const planTopicStart = (topicId: string, start: StoredStart): ControlRecord =>
  StartPositionRecord.make([topicId], start)

/** Share mode: the offset below which the lanes discard what the group delivers. */
export const findDiscardedEnd = (
  records: ControlRecords,
  groupId: string,
  { partition, topicId }: Pick<SourcePartition, "partition" | "topicId">
): number => SkipToStartRecord.get(records, [groupId, topicId])?.[partition] ?? 0

/** The share group starts before these offsets, so the lanes must discard the records up to them. */
export const planSkipToStart = (groupId: string, topicId: string, starts: ReadonlyArray<number>): ControlRecord =>
  SkipToStartRecord.make([groupId, topicId], starts)

/** The share group's start offsets, by topic id. */
type GroupStarts = ReadonlyMap<string, ReadonlyArray<{ readonly partition: number; readonly startOffset: number }>>

/** Once the group has passed a topic's start, the lanes stop skipping, so that an operator can rewind the group to before it. */
export const planEndOfSkips = (
  records: ControlRecords,
  groupId: string,
  inGroup: GroupStarts
): ReadonlyArray<ControlRecord> =>
  SkipToStartRecord.tombstonesWhere(records, ([group, topicId], starts) => {
    const isPassed = (start: number, partition: number) =>
      start === 0 || inGroup.get(topicId)?.some((at) => at.partition === partition && at.startOffset >= start)
    return group === groupId && starts.every(isPassed)
  })

/** The brokers store a partition's position with its first acknowledgement. Until then it may return to the log start. */
export const planSkipWhileUnstored = (
  records: ControlRecords,
  groupId: string,
  inGroup: GroupStarts,
  topic: { readonly sourceId: string; readonly starts: ReadonlyArray<number | null> }
): ReadonlyArray<ControlRecord> => {
  const key = [groupId, topic.sourceId] as const
  if (SkipToStartRecord.get(records, key) !== undefined) return []
  const unstored = inGroup.get(topic.sourceId)?.filter(({ startOffset }) => startOffset < 0) ?? []
  const starts = topic.starts.map((start, n) => unstored.some((at) => at.partition === n) ? start ?? 0 : 0)
  return starts.every((start) => start === 0) ? [] : [SkipToStartRecord.make(key, starts)]
}

/** The groups that the ledger has been used with, according to the control topic. */
export const listLedgerGroups = (controlRecords: ControlRecords): ReadonlyArray<string> =>
  LedgerGroupRecord.list(controlRecords).map(([[groupId]]) => groupId)

export const planLedgerGroup = (groupId: string): ControlRecord => LedgerGroupRecord.make([groupId], true)

/** Stores the group of a new ledger, and removes the groups stored for an earlier, deleted ledger. */
export const planFirstLedgerGroup = (records: ControlRecords, groupId: string): ReadonlyArray<ControlRecord> => [
  ...LedgerGroupRecord.tombstonesWhere(records, ([other]) => other !== groupId),
  planLedgerGroup(groupId)
]
