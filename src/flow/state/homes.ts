/**
 * What a flow stores about its two-way topics: that they are two-way, and where each of their groups has its home. Pure.
 *
 * A group's home is the cluster on which its application runs. Only the flow that leads away from there syncs the group. Each flow
 * can write only its own control topic, so both store the homes, and a counter orders the changes (sync/groups/homes.ts).
 */
import { Schema } from "effect"
import { json, OnePart, Text } from "../control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, type ValueOf, withTopic } from "../control/recordKind.ts"

/**
 * [source topic]: the topic is mirrored both ways. `partner` is the flow that mirrors it straight back, if one does. `obstacle` is why
 * its groups are not synced. This is for the commands that cannot read the source.
 */
export const TwoWayTopicRecord = defineKind(
  "two-way",
  OnePart,
  json(Schema.Struct({ partner: Schema.NullOr(Text), obstacle: Schema.NullOr(Text) })),
  withTopic("source topic", 0)
)

/** Group sync and commands have their own keys, so that a slow pass cannot overwrite a move. On a tie, the first counts. */
const WRITERS = ["command", "sync"] as const

/** [group id, source topic, writer]: the group's home as of this turn, which counts its changes. */
export const GroupHomeRecord = defineKind(
  "home",
  Schema.Tuple([Text, Text, Schema.Literals(WRITERS)]),
  json(Schema.Struct({ turn: Schema.Number, at: Schema.Literals(["source", "target"]) })),
  withTopic("source topic", 1)
)

export type StoredTwoWay = ValueOf<typeof TwoWayTopicRecord>
export type StoredHome = ValueOf<typeof GroupHomeRecord>

export const findTwoWay = (records: ControlRecords, topic: string): StoredTwoWay | undefined =>
  TwoWayTopicRecord.get(records, [topic])

/** Whether another flow mirrors the topic straight back. After a failover, `resume` then restores both directions. */
export const hasPartner = (records: ControlRecords, topic: string): boolean =>
  typeof findTwoWay(records, topic)?.partner === "string"

/** Null: the topic is not two-way. Returns nothing if that is stored already. */
export const planTwoWay = (
  records: ControlRecords,
  topic: string,
  twoWay: StoredTwoWay | null
): ReadonlyArray<ControlRecord> => {
  const record = twoWay === null ? TwoWayTopicRecord.tombstone([topic]) : TwoWayTopicRecord.make([topic], twoWay)
  return (records.get(record[0]) ?? null) === record[1] ? [] : [record]
}

/** As far as one flow knows. Its partner may have a later turn. */
export const findStoredHome = (records: ControlRecords, group: string, topic: string): StoredHome | undefined =>
  WRITERS.flatMap((writer) => GroupHomeRecord.get(records, [group, topic, writer]) ?? [])
    .toSorted((a, b) => b.turn - a.turn)[0]

/** The source topics in which a group has a stored home. */
export const listTopicsWithHomes = (records: ControlRecords): ReadonlySet<string> =>
  new Set(GroupHomeRecord.list(records).map(([[, topic]]) => topic))

/** For a home that group sync has found. */
export const planFoundHome = (group: string, topic: string, home: StoredHome): ControlRecord =>
  GroupHomeRecord.make([group, topic, "sync"], home)

/** For a command that moves the group to the flow's target. */
export const planMovedHome = (group: string, topic: string, turn: number): ControlRecord =>
  GroupHomeRecord.make([group, topic, "command"], { turn, at: "target" })
