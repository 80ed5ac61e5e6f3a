/**
 * The control records about which topics a flow mirrors, to which target topics, and from which offsets. Only the views in this folder
 * read and write them.
 *
 * Each comment begins with the parts of the record's key, in brackets.
 */
import { Schema } from "effect"
import { json, Text, OnePart, TwoParts, Flag, Offsets, KnownOffsets } from "../control/fields.ts"
import { defineKind, untilDeleted, type ValueOf, withFlow, withTopic } from "../control/recordKind.ts"
import { TARGET_USES } from "./topicStates.ts"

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

/** [source topic]: it is a replica of a topic on the target, and stays one after that topic is deleted. */
export const RemoteTopicRecord = defineKind("remote", OnePart, Flag, withFlow("topic"))

/** [target topic]: this flow created it, with this topic id. */
export const CreatedTopicRecord = defineKind("made", OnePart, Text, withTopic("target topic", 0))

/** [target topic]: a flow manages the topic with this id, and several flows have written different source topics to it. */
export const MergedTopicRecord = defineKind("merged", OnePart, Text, withTopic("target topic", 0))

/** [target topic]: whose it was when the flow examined the topic with this id (ownership.ts). */
export const OwnershipRecord = defineKind(
  "ownership",
  OnePart,
  json(Schema.Struct({
    id: Text,
    use: Schema.Literals(TARGET_USES),
    by: Schema.optionalKey(Text),
    groupId: Schema.optionalKey(Text),
    wasUnused: Schema.optionalKey(Schema.Boolean),
    wasSourceUnused: Schema.optionalKey(Schema.Boolean),
    hasLaterRecords: Schema.optionalKey(Schema.Boolean),
    hasMovedKeys: Schema.optionalKey(Schema.Boolean),
    cut: Schema.optionalKey(Offsets)
  })),
  withTopic("target topic", 0)
)

/**
 * [source topic id]: where mirroring started, whatever is configured later. It holds the offsets that `latest` or
 * `by_duration` meant at that time (null: unknown), or those of a group that the flow has taken over. Otherwise it holds
 * the value of auto.offset.reset.
 */
export const StartPositionRecord = defineKind(
  "beginning",
  OnePart,
  Schema.Union([json(KnownOffsets), Text]),
  withTopic("source topic id", 0)
)

/** [source topic id]: the stored start has the offsets of a group that the flow has taken over (topics/inheritedStarts.ts). */
export const InheritedStartRecord = defineKind(
  "inherited-start",
  OnePart,
  json(Schema.Literal(true)),
  withTopic("source topic id", 0)
)

/**
 * [source topic, its id]: each partition's log start offset when the flow first saw the topic, or after its last gap (null:
 * unknown; absent: 0). It matters only until the flow has mirrored from the partition.
 */
export const LogStartsRecord = defineKind("log starts", TwoParts, json(KnownOffsets), withTopic("source topic id", 1))

/**
 * [share group, source topic id]: the offsets at which mirroring starts. The group starts earlier, so the lanes discard
 * the records before these offsets.
 */
export const SkipToStartRecord = defineKind("skip to start", TwoParts, json(Offsets), withTopic("source topic id", 1))

/** [target topic, source topic id]: the id of the target topic that the flow writes to. */
export const TargetIdRecord = defineKind("target", TwoParts, Text, withTopic("source topic id", 1))

/** [target topic, source topic id]: the id of a target topic that a transform routes records to. */
export const RoutedTargetIdRecord = defineKind("routed", TwoParts, Text, withTopic("source topic id", 1))

/** [target topic, source topic]: a user's transform has sent records there (namedRoutes.ts). */
export const NamedRouteRecord = defineKind("named-route", TwoParts, Flag, withTopic("source topic", 1))

/** [target topic, source topic id]: the target topic was recreated and lacks the records below these source offsets. */
export const TargetRecreatedRecord = defineKind("replaced", TwoParts, json(Offsets), withTopic("source topic id", 1))

/** [source topic, its id]: its target topics, oldest first, each with the first source offsets that went there. */
export const TargetNamesRecord = defineKind(
  "names",
  TwoParts,
  json(Schema.NonEmptyArray(Schema.Struct({ target: Text, from: Offsets }))),
  withTopic("source topic id", 1)
)

/**
 * [target topic]: the topic with this id may have the only copy of its records below `ends`. Those offsets were read after all of
 * the `causes` (integrity/differences/onlyCopies.ts).
 */
export const OnlyCopyRecord = defineKind(
  "only-copy",
  OnePart,
  json(Schema.Struct({ id: Text, causes: Schema.Array(Text), ends: Offsets })),
  withTopic("target topic", 0)
)

/** []: the id of the source cluster, if its brokers have no topic ids (sourceCluster.ts). */
export const SourceClusterRecord = defineKind("source-cluster", Schema.Tuple([]), Text, withFlow("flow"))

/** []: the topics that the target had at the first promotion of a failover, and that the flow had never written. */
export const OwnTopicsRecord = defineKind("own-topics", Schema.Tuple([]), json(Schema.Array(Text)), withFlow("flow"))

/** The source topic with this id. */
export interface SourceRef {
  readonly source: string
  readonly sourceId: string
}

/** The target topic with this id. */
export interface TargetRef {
  readonly name: string
  readonly id: string
}

export type StoredIdentity = ValueOf<typeof SourceTopicRecord>
export type StoredOwnership = ValueOf<typeof OwnershipRecord>
export type StoredStart = ValueOf<typeof StartPositionRecord>
export type OnlyCopy = ValueOf<typeof OnlyCopyRecord>
export type TargetPeriods = ValueOf<typeof TargetNamesRecord>
