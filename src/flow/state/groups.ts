/** What group sync knows about the applications' groups. Each kind's comment begins with the parts of its key. */
import { Schema } from "effect"
import { json, OnePart, Text, TwoParts } from "../control/fields.ts"
import {
  type ControlRecord,
  type ControlRecords,
  defineKind,
  untilDeleted,
  type ValueOf,
  withFlow,
  withTopic
} from "../control/recordKind.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { readCommands } from "./flowCommands.ts"
import { GroupHomeRecord } from "./homes.ts"

/** Both offsets of a partition in which a group is about to get its first commit. */
export const ANNOUNCED = -1

/** [group id, target topic]: partitions, each with the source offset that was last synced and its target offset. */
export const SyncedOffsetsRecord = defineKind(
  "synced",
  TwoParts,
  json(Schema.Array(Schema.Tuple([Schema.Number, Schema.Number, Schema.Number]))),
  withTopic("target topic", 1)
)

/** [group id, source topic]: the target partitions in which the group would skip records, each with an offset that skips none. */
export const AheadGroupRecord = defineKind(
  "ahead",
  TwoParts,
  json(Schema.Array(Schema.Tuple([Schema.String, Schema.Number]))),
  withTopic("source topic", 1)
)

/**
 * []: the `name` of the process or command that commits the groups' offsets on the target. Or it has stopped, and has stored all
 * that it has committed, except for the `incomplete` groups (sync/groups/commitWatch.ts).
 */
export const GroupCommitterRecord = defineKind(
  "group-committer",
  Schema.Tuple([]),
  json(Schema.Union([Schema.Struct({ name: Text }), Schema.Struct({ incomplete: Schema.Array(Text) })])),
  withFlow("flow")
)

/**
 * [group id]: the group has a life of its own on the target, as its offset in this target partition has shown. `cut` has no
 * effect and is written as 0, because 0.13.0 rejects a record without it.
 */
export const LocalGroupRecord = defineKind(
  "local-group",
  OnePart,
  json(Schema.Struct({ topic: Text, partition: Schema.Number, cut: Schema.Number })),
  untilDeleted("group")
)

/** [group id]: by target partition name, the offsets from which an operator has handed the group to group sync. */
export const AcceptedOffsetsRecord = defineKind(
  "accepted-offsets",
  OnePart,
  json(Schema.Record(Text, Schema.Number)),
  untilDeleted("group")
)

const WithheldOffset = Schema.Struct({
  /** On the source. */
  topic: Text,
  partition: Schema.Number,
  position: Schema.NullOr(Schema.Number),
  targetPartition: Schema.Number,
  /** Null if it is unknown. */
  targetPosition: Schema.NullOr(Schema.Number),
  exact: Schema.Boolean,
  metadata: Text
})
export type WithheldOffset = typeof WithheldOffset.Type

/** [group id, target topic]: translated offsets that group sync may not commit (sync/groups/withheldOffsets.ts). */
export const WithheldOffsetsRecord = defineKind(
  "withheld-offsets",
  TwoParts,
  json(Schema.Struct({
    kind: Schema.Literals(["consumer", "share"]),
    targetId: Text,
    offsets: Schema.Array(WithheldOffset)
  })),
  withTopic("target topic", 1)
)

/**
 * [group id]: the promotion with this id has handed the group to the target, or has left it alone as a local group. The flows in
 * the other direction read this (sync/groups/handOvers.ts).
 *
 * Release 0.13.0 stored no `byPromotion`, and wrote the same record for a repair with `offsets translate`, which moves no application.
 */
export const HandOverRecord = defineKind(
  "hand-over",
  OnePart,
  json(
    Schema.Struct({ command: Text, isLocal: Schema.Boolean, byPromotion: Schema.optionalKey(Schema.Literal(true)) })
  ),
  untilDeleted("group")
)

/** [group id]: the ids of the other direction's hand-overs that this flow has applied. */
export const SeenHandOversRecord = defineKind(
  "seen-hand-overs",
  OnePart,
  json(Schema.Array(Text)),
  untilDeleted("group")
)

type Position = TopicPartition & { readonly offset: number }

export type Committer = ValueOf<typeof GroupCommitterRecord>
export type GroupHandOver = Omit<ValueOf<typeof HandOverRecord>, "byPromotion">

export interface WithheldTopic extends ValueOf<typeof WithheldOffsetsRecord> {
  readonly group: string
  readonly target: string
}

/** A group's offset in a target partition, and the source offset that it was translated from. */
export interface SyncedOffset {
  readonly partition: number
  readonly sourceOffset: number
  readonly targetOffset: number
}

export interface SyncedTopic {
  readonly group: string
  readonly target: string
  readonly offsets: ReadonlyArray<SyncedOffset>
}

export interface AheadTopic {
  readonly group: string
  /** The source topic. */
  readonly topic: string
  /** By target partition name, an offset that skips no record. */
  readonly offsets: ReadonlyArray<readonly [string, number]>
}

const toSyncedOffset = ([partition, sourceOffset, targetOffset]: readonly [number, number, number]): SyncedOffset => (
  { partition, sourceOffset, targetOffset }
)

/** A move that may have been a repair does not count, because the other direction would then move a live application. */
const findHandOver = (records: ControlRecords, group: string): GroupHandOver | undefined => {
  const stored = HandOverRecord.get(records, [group])
  if (stored === undefined || !(stored.isLocal || stored.byPromotion)) return undefined
  return { command: stored.command, isLocal: stored.isLocal }
}

export const readStoredGroups = (records: ControlRecords) => ({
  listSynced: (): ReadonlyArray<SyncedTopic> =>
    SyncedOffsetsRecord.list(records).map(([[group, target], offsets]) => ({
      group,
      target,
      offsets: offsets.map(toSyncedOffset)
    })),
  findSynced: (group: string, target: string): ReadonlyArray<SyncedOffset> | undefined =>
    SyncedOffsetsRecord.get(records, [group, target])?.map(toSyncedOffset),
  listAhead: (): ReadonlyArray<AheadTopic> =>
    AheadGroupRecord.list(records).map(([[group, topic], offsets]) => ({ group, topic, offsets })),
  findAhead: (group: string, topic: string): AheadTopic["offsets"] | undefined =>
    AheadGroupRecord.get(records, [group, topic]),
  findCommitter: (): Committer | undefined => GroupCommitterRecord.get(records, []),
  findLocalVerdict: (group: string): TopicPartition | undefined => LocalGroupRecord.get(records, [group]),
  /** By group id. */
  listLocalVerdicts: (): ReadonlyMap<string, TopicPartition> =>
    new Map(LocalGroupRecord.list(records).map(([[group], verdict]) => [group, verdict])),
  listWithheld: (): ReadonlyArray<WithheldTopic> =>
    WithheldOffsetsRecord.list(records).map(([[group, target], value]) => ({ ...value, group, target })),
  findWithheld: (group: string, target: string) => WithheldOffsetsRecord.get(records, [group, target]),
  findHandOver: (group: string) => findHandOver(records, group),
  listSeenHandOvers: (group: string): ReadonlyArray<string> => SeenHandOversRecord.get(records, [group]) ?? [],
  isAccepted: (group: string, at: Position): boolean =>
    AcceptedOffsetsRecord.get(records, [group])?.[partitionNameOf(at)] === at.offset
})

export const planSynced = ({ group, offsets, target }: SyncedTopic): readonly [key: string, value: string] =>
  SyncedOffsetsRecord.make([group, target], offsets.map((at) => [at.partition, at.sourceOffset, at.targetOffset]))

/** Returns nothing if those offsets are stored already. A group without any is no longer ahead. */
export const planAhead = (
  records: ControlRecords,
  { group, offsets, topic }: AheadTopic
): ReadonlyArray<ControlRecord> => {
  const key = [group, topic] as const
  if (offsets.length === 0) {
    return AheadGroupRecord.get(records, key) === undefined
      ? []
      : [AheadGroupRecord.tombstone(key)]
  }
  const record = AheadGroupRecord.make(key, offsets)
  return records.get(record[0]) === record[1] ? [] : [record]
}

export const planCommitter = (committer: Committer): ControlRecord => GroupCommitterRecord.make([], committer)

/** Null ends the verdict. */
export const planLocalVerdict = (group: string, verdict: TopicPartition | null): ControlRecord =>
  verdict === null
    ? LocalGroupRecord.tombstone([group])
    : LocalGroupRecord.make([group], { topic: verdict.topic, partition: verdict.partition, cut: 0 })

/** Ends a group's verdict, and lets group sync move it from these offsets. */
export const planAcceptance = (group: string, positions: ReadonlyArray<Position>): ReadonlyArray<ControlRecord> => [
  AcceptedOffsetsRecord.make([group], Object.fromEntries(positions.map((at) => [partitionNameOf(at), at.offset]))),
  planLocalVerdict(group, null)
]

type GroupIds = Pick<ReadonlySet<string>, "has">

export const planWithheld = ({ group, kind, offsets, target, targetId }: WithheldTopic) =>
  WithheldOffsetsRecord.make([group, target], { kind, targetId, offsets })

export const planWithheldRemovals = (records: ControlRecords, groups: GroupIds): ReadonlyArray<ControlRecord> =>
  WithheldOffsetsRecord.tombstonesWhere(records, ([group]) => groups.has(group))

/** For groups that an operator moves to the target. */
export const planVerdictEnd = (records: ControlRecords, groups: GroupIds): ReadonlyArray<ControlRecord> => [
  ...LocalGroupRecord.tombstonesWhere(records, ([group]) => groups.has(group)),
  ...planWithheldRemovals(records, groups)
]

/** Returns nothing if that command has handed the group over already. */
export const planHandOver = (
  records: ControlRecords,
  group: string,
  handOver: GroupHandOver
): ReadonlyArray<ControlRecord> => {
  const stored = findHandOver(records, group)
  const isStored = stored?.command === handOver.command && (handOver.isLocal || !stored.isLocal)
  return isStored ? [] : [HandOverRecord.make([group], { ...handOver, byPromotion: true })]
}

export const planSeenHandOvers = (group: string, ids: ReadonlyArray<string>): ControlRecord =>
  SeenHandOversRecord.make([group], ids)

/** An operator has replaced the group's offsets. That ends its verdict in this direction, and says nothing about the other. */
export const planRelease = (
  records: ControlRecords,
  group: string,
  positions: ReadonlyArray<Position>
): ReadonlyArray<ControlRecord> => [
  ...planAcceptance(group, positions),
  ...planWithheldRemovals(records, new Set([group]))
]

/**
 * An operator has committed a group's translated offsets in these source topics. While they are promoted, that completes the move of
 * a group which the promotion has left alone. At any other time it is a repair.
 */
export const planLateMove = (
  records: ControlRecords,
  group: string,
  topics: ReadonlyArray<string>
): ReadonlyArray<ControlRecord> => {
  const handOver = findHandOver(records, group)
  if (handOver === undefined || topics.length === 0) return []
  const { stateOf } = readCommands(records)
  return topics.every((topic) => stateOf(topic) === "promoted")
    ? planHandOver(records, group, { ...handOver, isLocal: false })
    : []
}

/** The kinds that explain a group's offsets on the target. They last while either cluster has the group. */
const GROUP_KINDS = [
  SyncedOffsetsRecord,
  LocalGroupRecord,
  AcceptedOffsetsRecord,
  WithheldOffsetsRecord,
  HandOverRecord,
  SeenHandOversRecord,
  GroupHomeRecord
]

export const listStoredGroups = (records: ControlRecords): ReadonlySet<string> =>
  new Set(GROUP_KINDS.flatMap((kind) => kind.list(records).map(([[group]]) => group)))

/** `synced` are the groups that group sync follows. No other one is ahead. `gone` are those that neither cluster has. */
export const planKeptGroups = (
  records: ControlRecords,
  { gone, synced }: { readonly synced: GroupIds; readonly gone: GroupIds }
): ReadonlyArray<ControlRecord> => [
  ...AheadGroupRecord.tombstonesWhere(records, ([group]) => !synced.has(group)),
  ...GROUP_KINDS.flatMap((kind) =>
    kind.tombstonesWhere(records, ([group]: readonly [string, ...Array<string>]) => gone.has(group))
  )
]
