/** The control records that the sync tasks keep between passes. Each comment begins with the parts of the record's key. */
import { Schema } from "effect"
import { json, OnePart, TwoParts, Offsets, Text } from "../flow/control/fields.ts"
import { defineKind, untilDeleted, withFlow, withTopic } from "../flow/control/recordKind.ts"

/** [group id, source topic]: the target partitions in which the group would skip records, each with an offset that skips none. */
export const AheadGroupRecord = defineKind(
  "ahead",
  TwoParts,
  json(Schema.Array(Schema.Tuple([Schema.String, Schema.Number]))),
  withTopic("source topic", 1)
)

/**
 * []: the `name` of the process or command that commits the groups' offsets on the target. Or it has stopped, and has stored all
 * that it has committed, except for the `incomplete` groups (sync/commitWatch.ts).
 */
export const GroupCommitterRecord = defineKind(
  "group-committer",
  Schema.Tuple([]),
  json(Schema.Union([Schema.Struct({ name: Text }), Schema.Struct({ incomplete: Schema.Array(Text) })])),
  withFlow("flow")
)

/**
 * [group id]: the group has a life of its own on the target, as its offset in this target partition has shown. `cut` is the version
 * of the topic's last cut at that time, or 0 (sync/localGroups.ts).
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

/** [target topic, partition]: the end of the copies of the mirror that the flow has taken over from. */
export const EarlierCopiesRecord = defineKind(
  "earlier-copies",
  TwoParts,
  json(Schema.Struct({ targetId: Text, end: Schema.Number })),
  withTopic("target topic", 0)
)

/** [group id, topic of the target]: by partition, the offset in that original which `promote` has committed (failover/originMoves.ts). */
export const OriginCommitRecord = defineKind(
  "origin-commit",
  TwoParts,
  json(Schema.Record(Text, Schema.Number)),
  withFlow("topic")
)

/** [source cluster id]: the id that its topic `__consumer_offsets` had when the flow first saw it (sync/rebuiltSource.ts). */
export const SourceStorageRecord = defineKind("source-storage", OnePart, Text, withFlow("cluster"))

/** [source topic id]: the source was not rebuilt between the topics that have the same value (sync/rebuiltSource.ts). */
export const TopicCohortRecord = defineKind("cohort", OnePart, Text, withTopic("source topic id", 0))

/**
 * [compacted source topic]: every tombstone that was written before `atMs` has been mirrored, except those of `deletedKeys`
 * keys (sync/tombstones.ts). `ends`: the source's end offsets at that time, or empty if they are unknown.
 */
export const TombstoneCheckRecord = defineKind(
  "tombstones",
  OnePart,
  json(Schema.Struct({
    /** How often the topic had been reversed. */
    turn: Schema.Number,
    atMs: Schema.Number,
    ends: Offsets,
    deletedKeys: Schema.Number,
    /** The lowest delete.retention.ms that was seen since `atMs`. */
    tombstoneMs: Schema.optionalKey(Schema.Number),
    /** The source's log start offsets when the keys were last compared, unless all were 0. */
    starts: Schema.optionalKey(Offsets)
  })),
  withTopic("source topic", 0)
)

/** [source topic, cause]: when something other than the mirror last may have changed its copy (sync/changedCopies.ts). */
export const ChangedCopyRecord = defineKind(
  "copy-changed",
  TwoParts,
  json(Schema.Struct({ atMs: Schema.Number, configs: Schema.Array(Text) })),
  withTopic("source topic", 0)
)

/** [source topic, cause]: the `atMs` of the change after which a full comparison has found the copy equal. */
export const ComparedCopyRecord = defineKind(
  "copy-compared",
  TwoParts,
  json(Schema.Number),
  withTopic("source topic", 0)
)

/** The end of the compared offsets, the last record's offset, its batch's checksum, and the leader epoch. */
const LogPosition = Schema.Tuple([Schema.Number, Schema.Number, Schema.Number, Schema.Number])

/**
 * [source topic, partition]: how far it was found equal to its partition of the target topic `topic` (src/commands/verify). `basis`
 * is a digest of the topic ids and settings. `counts`: equal, dead-lettered and skipped records, and offsets before the target's start.
 */
export const VerifiedPrefixRecord = defineKind(
  "verified",
  TwoParts,
  json(Schema.Struct({
    basis: Text,
    topic: Text,
    source: LogPosition,
    target: LogPosition,
    counts: Schema.Tuple([Schema.Number, Schema.Number, Schema.Number, Schema.Number]),
    sinceMs: Schema.Number,
    atMs: Schema.Number,
    /** The source's delete.retention.ms at `atMs`, if it was compacted. */
    tombstoneMs: Schema.optionalKey(Schema.Number),
    /** How many offsets the target had deleted, if any. */
    deletedOffsets: Schema.optionalKey(Schema.Number)
  })),
  withTopic("source topic", 0)
)
