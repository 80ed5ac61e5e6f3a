/** The control records that several layers read. */
import { Schema } from "effect"
import { Flag, json, OnePart, Text, TwoParts } from "./fields.ts"
import { defineKind, untilDeleted, withTopic } from "./recordKind.ts"

/**
 * [source topic, its id]: the suffix of its target topic ("" or ".2"), and the id of the cluster that had it. `isKept`: the topic
 * was deleted, and deletion sync has decided to keep its copy.
 */
export const SourceTopicRecord = defineKind(
  "topic",
  TwoParts,
  json(Schema.Struct({ suffix: Text, cluster: Schema.optionalKey(Text), isKept: Schema.optionalKey(Schema.Boolean) })),
  withTopic("source topic id", 1)
)

/** [source topic]: it is named like a heartbeat topic, but is an application's (topics/applicationTopics.ts). */
export const ApplicationTopicRecord = defineKind("application-topic", OnePart, Flag, withTopic("source topic", 0))

/** [group id]: the ledger has tracked this source group. */
export const LedgerGroupRecord = defineKind("ledger-group", OnePart, Flag, untilDeleted("group"))

/** [version, command id]: a proposed version of the ordered records (orderedRecords.ts). */
export const VersionRecord = defineKind(
  "version",
  TwoParts,
  json(Schema.Struct({
    commands: Schema.Array(Text),
    records: Schema.Array(Schema.Tuple([Text, Schema.NullOr(Text)]))
  })),
  untilDeleted("command")
)
