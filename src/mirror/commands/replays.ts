/**
 * The replays of a flow, read from its control records. Pure. The command writes a ReplayRecord. A process then starts the
 * replay (flow/startReplays.ts) and adds a ReplayStartRecord.
 */
import type { RangeSet } from "../../util/offsetRanges.ts"
import { partitionIndexes, type SourcePartition } from "../../wire/partitionName.ts"
import { isTopicId } from "../../wire/topicId.ts"
import { type ControlRecords, ReplayClaimRecord, ReplayRecord, ReplayStartRecord } from "../control/records.ts"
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

/** Whether the replay writes, or will write, to the target topic with this id. */
export const writesTo = ({ start }: Replay, targetId: string | undefined): boolean =>
  start === null || start.targetId === targetId

/** Below this source offset, the copies from before the replay remain the newest. 0 if their target topic is gone. */
export const keptBelow = ({ earlierTargetId, from, start }: Replay): number =>
  earlierTargetId !== null && (start === null || start.targetId === earlierTargetId) ? from : 0

/** The source offsets whose copies from before the replay are in the topic that it writes to. */
export const mirroredBefore = (replay: Replay | null): RangeSet =>
  replay !== null && writesTo(replay, replay.earlierTargetId ?? undefined) ? replay.mirrored ?? [] : []

export const describeNotReplayed = (name: string, from: number, to: number): string =>
  `${name}: the source deleted offsets ${from} to ${
    to - 1
  } during the replay. They were mirrored before it, but some may get no new copy`
