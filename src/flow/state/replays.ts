/**
 * The replays of a flow, read from its control records. Pure. The command writes a ReplayRecord, or the flow does
 * (replay/orderReplays.ts). A process then starts the replay (service/startReplays.ts) and adds a ReplayStartRecord.
 */
import { partitionIndexes, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { between, intersect, type RangeSet, size, subtract, union } from "../../util/offsetRanges.ts"
import { pluralize } from "../../util/plural.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import type { ControlRecords } from "../control/recordKind.ts"
import { ReplayClaimRecord, ReplayRecord, ReplayStartRecord } from "./commandRecords.ts"
import { readCommands } from "./flowCommands.ts"

type ValueOf<Kind extends { readonly get: (...args: never) => unknown }> = NonNullable<ReturnType<Kind["get"]>>

type StoredRequest = ValueOf<typeof ReplayRecord>

/** The latest replay of a source partition. */
export interface Replay extends StoredRequest {
  /** As in the ledger: the source topic's id, or its name if the brokers have no topic ids. */
  readonly topicId: string
  readonly partition: number
  /** Null until a process has started the replay. */
  readonly start: ValueOf<typeof ReplayStartRecord> | null
}

export const replayKey = ({ partition, topic, topicId }: SourcePartition): readonly [string, string] => [
  isTopicId(topicId) ? topicId : topic,
  String(partition)
]

export const replayStartKey = ({ generation, partition, topicId }: Replay): readonly [string, string, string] => [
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

/** 0 if none of the partitions was replayed. */
export const findLastGeneration = (records: ControlRecords, partitions: ReadonlyArray<SourcePartition>): number =>
  Math.max(0, ...partitions.map((at) => findReplay(records, at)?.generation ?? 0))

/** A replay and those before it. Earlier releases stored only the latest. */
export const listReplayHistory = (latest: StoredRequest | null): NonNullable<StoredRequest["earlier"]> => {
  if (latest === null) return []
  const { earlier, from, generation } = latest
  return [...earlier ?? (generation > 1 ? [{ generation: generation - 1, from: null }] : []), { generation, from }]
}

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
