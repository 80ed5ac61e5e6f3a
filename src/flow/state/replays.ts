/**
 * The replays of a flow, read from its control records. Pure. The command writes a ReplayRecord, or the flow does
 * (integrity/replay/orderReplays.ts). A process then starts the replay (service/startReplays.ts) and adds a ReplayStartRecord.
 */
import { partitionIndexes, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { between, intersect, type RangeSet, size, subtract, union } from "../../util/offsetRanges.ts"
import { pluralize } from "../../util/plural.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import type { ControlRecord, ControlRecords } from "../control/recordKind.ts"
import {
  ReplayClaimRecord,
  ReplayRecord,
  type ReplayStart,
  ReplayStartRecord,
  type StoredRequest
} from "./commandRecords.ts"
import { readCommands } from "./flowCommands.ts"

/** The latest replay of a source partition. */
export interface Replay extends StoredRequest {
  /** As in the ledger: the source topic's id, or its name if the brokers have no topic ids. */
  readonly topicId: string
  readonly partition: number
  /** Null until a process has started the replay. */
  readonly start: ReplayStart | null
}

export const replayKey = ({ partition, topic, topicId }: SourcePartition): readonly [string, string] => [
  isTopicId(topicId) ? topicId : topic,
  String(partition)
]

/** One generation of a source partition, which is named as in the ledger. */
type ReplayRef = Pick<Replay, "generation" | "partition" | "topicId">

export const replayStartKey = ({ generation, partition, topicId }: ReplayRef): readonly [string, string, string] => [
  topicId,
  String(partition),
  String(generation)
]

const toReplay = (
  records: ControlRecords,
  [topicId, partition]: readonly [string, string],
  requested: StoredRequest
): Replay => ({
  ...requested,
  topicId,
  partition: Number(partition),
  start: ReplayStartRecord.get(records, [topicId, partition, String(requested.generation)]) ?? null
})

export const findReplay = (records: ControlRecords, at: SourcePartition): Replay | null => {
  const key = replayKey(at)
  const requested = ReplayRecord.get(records, key)
  return requested === undefined ? null : toReplay(records, key, requested)
}

/** Where a replay has started, even if a later one has followed it. */
export const findReplayStart = (records: ControlRecords, replay: ReplayRef): ReplayStart | undefined =>
  ReplayStartRecord.get(records, replayStartKey(replay))

/** Only the latest request and the one that it has replaced are stored. */
export const findReplayRequest = (records: ControlRecords, { generation, partition, topicId }: ReplayRef) => {
  const latest = ReplayRecord.get(records, [topicId, String(partition)])
  return [latest, latest?.replaced].find((one) => one?.generation === generation)
}

/** Changes whenever a replay of one of these topics is requested or cancelled. They are named as in the ledger. */
export const summarizeRequests = (records: ControlRecords, topicIds: ReadonlySet<string>): string =>
  ReplayRecord.list(records).filter(([[id]]) => topicIds.has(id)).map((one) => JSON.stringify(one)).sort().join()

/** 0 if none of the partitions was replayed. */
export const findLastGeneration = (records: ControlRecords, partitions: ReadonlyArray<SourcePartition>): number =>
  Math.max(0, ...partitions.map((at) => findReplay(records, at)?.generation ?? 0))

export const listReplays = (records: ControlRecords): ReadonlyArray<Replay> =>
  ReplayRecord.list(records).map(([key, requested]) => toReplay(records, key, requested))

/**
 * The paused topics that have a replay. A run of the flow that starts with such a topic never writes it, and restarts when it is
 * resumed. An operator may delete the target topic meanwhile, and only a flow without writes can determine that nothing was lost.
 */
export const listPausedReplays = (
  records: ControlRecords,
  topics: ReadonlyArray<{ readonly source: string; readonly sourceId: string; readonly partitions: number }>
): ReadonlySet<string> => {
  const { stateOf } = readCommands(records)
  const paused = topics.filter(({ partitions, source: topic, sourceId: topicId }) =>
    stateOf(topic) === "paused" &&
    partitionIndexes(partitions).some((partition) => findReplay(records, { topic, topicId, partition }) !== null)
  )
  return new Set(paused.map(({ source }) => source))
}

export const isClaimed = (records: ControlRecords, { generation, partition, start, topicId }: Replay): boolean =>
  start !== null || ReplayClaimRecord.get(records, [topicId, String(partition)]) === generation

/** The generation that lanes may have written in. A request that no process has claimed has had no effect yet. */
export const findClaimedGeneration = (records: ControlRecords, at: SourcePartition): number => {
  const replay = findReplay(records, at)
  if (replay === null) return 0
  return isClaimed(records, replay) ? replay.generation : replay.generation - 1
}

/** Whether the replay writes, or will write, to the target topic with this id. */
export const writesTo = ({ start }: Replay, targetId: string | undefined): boolean =>
  start === null || start.targetId === targetId

/** Below this source offset, the copies from before the replay remain the newest. 0 if their target topic is gone. */
export const keptBelow = ({ earlierTargetId, from, start }: Replay): number =>
  earlierTargetId !== null && (start === null || start.targetId === earlierTargetId) ? from : 0

/**
 * The source offsets whose copies from before the replay are in the topic that it writes to. Until it starts, the group is
 * still where the previous replay has put it, so that one's earlier offsets count too.
 */
export const mirroredBefore = (replay: Replay | null): RangeSet => {
  if (replay === null || !writesTo(replay, replay.earlierTargetId ?? undefined)) return []
  const { from, mirrored = [], replaced, start } = replay
  return start === null ? union(mirrored, intersect(replaced?.mirrored ?? [], between(0, from))) : mirrored
}

/** A message for each range that the source deleted between the command and the replay's start, and that the target lacks. */
export const describeExpired = (name: string, replay: Replay, firstOffset: number): ReadonlyArray<string> =>
  subtract(between(replay.from, firstOffset), mirroredBefore(replay)).map((range) => {
    const records = pluralize(size([range]), "record")
    return `${name}: the source deleted offsets ${range.first} to ${range.last} before they were mirrored by the replay, so up to ${records} may be missing on the target`
  })

export const describeNotReplayed = (name: string, from: number, to: number): string =>
  `${name}: the source deleted offsets ${from} to ${
    to - 1
  } during the replay. They were mirrored before it, but some may get no new copy`

/** `obsolete` is an earlier replay to which no cancellation can return any more. */
export const planReplayRequest = (
  at: SourcePartition,
  request: StoredRequest,
  obsolete: Pick<StoredRequest, "generation"> | null
): ReadonlyArray<ControlRecord> => [
  ReplayRecord.make(replayKey(at), request),
  ...obsolete === null ? [] : [ReplayStartRecord.tombstone([...replayKey(at), String(obsolete.generation)])]
]

/** Of the records of `planReplayRequest`, those that must be ordered (control/orderedRecords.ts). */
export const selectRequests = (changes: ReadonlyArray<ControlRecord>): ReadonlyArray<ControlRecord> =>
  changes.filter(([key]) => ReplayRecord.isKey(key))

/** Returns to the replay that this one has replaced, if there was one. */
export const planCancellation = (at: SourcePartition, { replaced = null }: Replay): ControlRecord =>
  replaced === null ? ReplayRecord.tombstone(replayKey(at)) : ReplayRecord.make(replayKey(at), replaced)

export const planReplayClaim = ({ generation, partition, topicId }: Replay): ControlRecord =>
  ReplayClaimRecord.make([topicId, String(partition)], generation)

export const planReplayStart = (replay: Replay, start: ReplayStart): ControlRecord =>
  ReplayStartRecord.make(replayStartKey(replay), start)
