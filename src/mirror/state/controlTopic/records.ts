/**
 * The shared kinds of record in a flow's control topic. A key is a JSON array of strings: the kind, then what the record is
 * about. These are stored formats: add kinds and optional fields, never change one (test/compatibility has their bytes).
 */
import { Schema } from "effect"
import { defineKind } from "./recordKind.ts"

export type { ControlRecord, ControlRecords, RecordKind } from "./recordKind.ts"

const { fromJsonString: json, String: Text } = Schema
const OnePart = Schema.Tuple([Text])
const TwoParts = Schema.Tuple([Text, Text])
const FourParts = Schema.Tuple([Text, Text, Text, Text])
const Flag = json(Schema.Literal(true))
/** One offset per partition. */
const Offsets = Schema.Array(Schema.Number)
/** One offset per partition; null if it is unknown. */
const KnownOffsets = Schema.Array(Schema.NullOr(Schema.Number))
const Ranges = Schema.Array(Schema.Struct({ first: Schema.Number, last: Schema.Number }))

/** [source topic, its id]: the suffix of its target topic ("" or ".2"), and the id of the cluster that had it. */
export const SourceTopicRecord = defineKind(
  "topic",
  TwoParts,
  json(Schema.Struct({ suffix: Text, cluster: Schema.optionalKey(Text) }))
)

/** [source topic]: it is a replica of a topic on the target, and stays one after that topic is deleted. */
export const RemoteTopicRecord = defineKind("remote", OnePart, Flag)

/** [target topic]: this flow created it, with this topic id. */
export const CreatedTopicRecord = defineKind("made", OnePart, Text)

/**
 * [source topic id]: where mirroring started, whatever is configured later. It holds the offsets that `latest` or
 * `by_duration` meant at that time (null: unknown). For other policies it holds the value of auto.offset.reset.
 */
export const StartPositionRecord = defineKind("beginning", OnePart, Schema.Union([json(KnownOffsets), Text]))

/**
 * [source topic, its id]: each partition's log start offset when the flow first saw the topic, or after its last gap (null:
 * unknown; absent: 0). It matters only until the flow has mirrored from the partition.
 */
export const LogStartsRecord = defineKind("log starts", TwoParts, json(KnownOffsets))

/**
 * [share group, source topic id]: the offsets at which mirroring starts. The group starts earlier, so the lanes discard
 * the records before these offsets.
 */
export const SkipToStartRecord = defineKind("skip to start", TwoParts, json(Offsets))

/** [target topic, source topic id]: the id of the target topic that the flow writes to. */
export const TargetIdRecord = defineKind("target", TwoParts, Text)

/** [target topic, source topic id]: the id of a target topic that a transform routes records to. */
export const RoutedTargetIdRecord = defineKind("routed", TwoParts, Text)

/** [target topic, source topic id]: the target topic was recreated and lacks the records below these source offsets. */
export const TargetRecreatedRecord = defineKind("replaced", TwoParts, json(Offsets))

/** [source topic, its id]: its target topics, oldest first, each with the first source offsets that went there. */
export const TargetNamesRecord = defineKind(
  "names",
  TwoParts,
  json(Schema.NonEmptyArray(Schema.Struct({ target: Text, from: Offsets })))
)

/** [`aclKey` of an ACL]: this flow created the ACL on the target. */
export const CopiedAclRecord = defineKind("acl", OnePart, Flag)

/** [`aclKey` of an ACL]: this flow's copy was deleted while the target was the primary, so it is not copied again. */
export const RevokedAclRecord = defineKind("acl-revoked", OnePart, Flag)

/** [the flow's cluster, topic, principal]: onceover created this DENY WRITE there (access/writeBlocks.ts). */
export const WriteBlockRecord = defineKind(
  "write-block",
  Schema.Tuple([Schema.Literals(["source", "target"]), Text, Text]),
  Flag
)

/** [target topic]: it has no write blocks, because an application was writing to it when it became the standby. */
export const WritableTopicRecord = defineKind("writable", OnePart, Flag)

/** [group id]: the ledger has tracked this source group. */
export const LedgerGroupRecord = defineKind("ledger-group", OnePart, Flag)

/** [group id, target topic]: partitions, each with the source offset that was last synced and its target offset. */
export const SyncedOffsetsRecord = defineKind(
  "synced",
  TwoParts,
  json(Schema.Array(Schema.Tuple([Schema.Number, Schema.Number, Schema.Number])))
)

/** [group id, source topic]: the target partitions in which the group would skip records, each with an offset that skips none. */
export const AheadGroupRecord = defineKind(
  "ahead",
  TwoParts,
  json(Schema.Array(Schema.Tuple([Schema.String, Schema.Number])))
)

/** []: the flow is running without its offset map, in this mode. */
export const UnmappedModeRecord = defineKind("unnoted", Schema.Tuple([]), Text)

/** [process id]: this process runs without the offset map. The value is a heartbeat counter. */
export const UnmappedProcessRecord = defineKind("unnoted by", OnePart, json(Schema.Number))

/** [source topic id], with "share" appended in share mode: the source's end offsets when the offset map resumed. */
export const UnmappedEndRecord = defineKind("unnoted", Schema.Union([OnePart, TwoParts]), json(KnownOffsets))

/** []: the id of the flow's last period of at-least-once in share mode. */
export const UnorderedPeriodRecord = defineKind("unordered", Schema.Tuple([]), Text)

/** [source topic, its id]: the source's end offsets after that period. */
export const UnorderedEndRecord = defineKind(
  "unordered-end",
  TwoParts,
  json(Schema.Struct({ period: Text, offsets: Offsets }))
)

/** [source topic]: each partition's end offset and lag, as last seen before the source went down or the topic was paused. */
export const SourceEndRecord = defineKind(
  "source-end",
  OnePart,
  json(Schema.Struct({
    atMs: Schema.Number,
    partitions: Schema.Array(Schema.Tuple([Schema.Number, Schema.NullOr(Schema.Number)]))
  }))
)

/** [source topic id, partition]: repair has reported the offsets below this one that it could no longer read. */
export const UnreadOffsetsRecord = defineKind("unread", TwoParts, json(Schema.Number))

/** [source topic id, partition, first offset, last offset]: the share group may archive these offsets before they are mirrored. */
export const RedeliveredRecord = defineKind("redelivered", FourParts, Flag)

/** [] for the whole flow, or [source topic], which overrides it: whether an operator has paused it. */
export const PauseRecord = defineKind("paused", Schema.Union([Schema.Tuple([]), OnePart]), json(Schema.Boolean))

/** [source topic]: an operator has promoted it, with the command of this version. It has a PauseRecord too. */
export const PromotedRecord = defineKind("promoted", OnePart, json(Schema.Number))

/** [version of the command, index]: a finding despite which a planned promotion went on. */
export const PromotionFindingRecord = defineKind(
  "promotion-finding",
  TwoParts,
  json(Schema.Struct({
    code: Text,
    subject: Schema.Struct({ kind: Schema.Literals(["flow", "topic", "group", "principal"]), name: Text }),
    message: Text,
    records: Schema.NullOr(Schema.Number)
  }))
)

/**
 * [group, source topic]: `promote --group` has moved the group to the target, while the topic's direction had this `turn`.
 * `offsets` are the group's last ones on the source.
 */
export const MovedGroupRecord = defineKind(
  "moved-group",
  TwoParts,
  json(Schema.Struct({ turn: Schema.Number, offsets: KnownOffsets }))
)

/** [source topic, its id, target topic, version]: a cut (cuts.ts). */
export const CutRecord = defineKind(
  "cut",
  FourParts,
  json(Schema.Struct({ targetId: Text, sourceOffsets: Offsets, targetOffsets: Offsets }))
)

/**
 * The key of a cut: group sync may pass it, because no record followed it, an operator has allowed that, or the opposite
 * direction has mirrored what followed.
 */
export const PassedCutRecord = defineKind("passed", FourParts, Schema.Literals(["empty", "allowed", "reversed"]))

/** [source topic]: it is promoted, but `reverse` copies the source's last records. */
export const StrandedRecord = defineKind("stranded", OnePart, Flag)

/**
 * [topic]: `reverse` has opened or closed this direction, for the `turn`th time in both. The other fields describe the direction
 * that opens (directions.ts). With `isDropped`, none opens: a cluster no longer has the topic that was mirrored.
 */
export const DirectionRecord = defineKind(
  "direction",
  OnePart,
  json(Schema.Struct({
    turn: Schema.Number,
    isOpen: Schema.Boolean,
    topicId: Text,
    targetId: Text,
    partitions: Schema.Array(Schema.Struct({
      done: Ranges,
      targetOffset: Schema.Number,
      backlog: Schema.optionalKey(Schema.Struct({ from: Schema.Number, to: Schema.Number }))
    })),
    isDropped: Schema.optionalKey(Schema.Literal(true)),
    /** `reverse` has opened the topic paused, and has yet to replay and resume it. */
    awaitsReplay: Schema.optionalKey(Schema.Boolean)
  }))
)

const ConfigState = Schema.Struct({ value: Schema.NullOr(Text), isOverride: Schema.Boolean })

/**
 * [topic]: its configs on both clusters after the last sync of this `turn` (topics/configBaseline.ts). A config is absent if
 * both had the same default, and null if its values are unknown.
 */
export const ConfigBaselineRecord = defineKind(
  "config-baseline",
  OnePart,
  json(Schema.Struct({
    turn: Schema.Number,
    configs: Schema.Record(Text, Schema.NullOr(Schema.Struct({ source: ConfigState, target: ConfigState })))
  }))
)

/**
 * [compacted source topic]: every tombstone that was written before `atMs` has been mirrored, except those of `deletedKeys`
 * keys (sync/tombstones.ts). `ends`: the source's end offsets at that time, or empty if they are unknown.
 */
export const TombstoneCheckRecord = defineKind(
  "tombstones",
  OnePart,
  json(Schema.Struct({ turn: Schema.Number, atMs: Schema.Number, ends: Offsets, deletedKeys: Schema.Number }))
)

/** []: `reverse` has given new topics to this direction, or taken them from it, for the `turn`th time in both. Ordered. */
export const SelectionRecord = defineKind(
  "selection",
  Schema.Tuple([]),
  json(Schema.Struct({ turn: Schema.Number, isOpen: Schema.Boolean }))
)

/** []: the topics that the target had at the first promotion of a failover, and that the flow had never written. */
export const OwnTopicsRecord = defineKind("own-topics", Schema.Tuple([]), json(Schema.Array(Text)))

/** [target topic, its id]: its end offsets at the last `resume --pass-over`. Its own records below them stay on the target. */
export const PassedOverRecord = defineKind("passed-over", TwoParts, json(Offsets))

/** [version, command id]: a proposed version of the ordered records (orderedRecords.ts). */
export const VersionRecord = defineKind(
  "version",
  TwoParts,
  json(Schema.Struct({
    commands: Schema.Array(Text),
    records: Schema.Array(Schema.Tuple([Text, Schema.NullOr(Text)]))
  }))
)

/** [source topic, its id, partition, offset]: an operator has told the flow to leave this record out. */
export const SkipRecord = defineKind("skip", FourParts, Flag)

const ReplayRequest = Schema.Struct({
  generation: Schema.Number,
  requested: Text,
  from: Schema.Number,
  to: Schema.Number,
  earlierTargetId: Schema.NullOr(Text),
  mirrored: Schema.optionalKey(Ranges),
  /** The command left out other partitions of the topic, which the flow had not mirrored up to --from. */
  omitsPartitions: Schema.optionalKey(Schema.Literal(true))
})

/**
 * [source topic id, partition]: an operator has requested that the offsets from `from` on are mirrored again. The flow had
 * mirrored up to `to`. `requested` is the command's --from. `earlierTargetId` is the id of the target topic that has the
 * earlier copies, or null if that topic was deleted. `mirrored` lists their source offsets. `--cancel` restores `replaced`.
 */
export const ReplayRecord = defineKind(
  "replay",
  TwoParts,
  json(Schema.Struct({ ...ReplayRequest.fields, replaced: Schema.optionalKey(Schema.NullOr(ReplayRequest)) }))
)

/** [source topic id, partition]: a process has begun to start this generation, so it can no longer be cancelled. Ordered. */
export const ReplayClaimRecord = defineKind("replay-claim", TwoParts, json(Schema.Number))

/** [source topic id, partition, generation]: the replay has started. Its copies are in this topic, from this offset on. */
export const ReplayStartRecord = defineKind(
  "replay-start",
  Schema.Tuple([Text, Text, Text]),
  json(Schema.Struct({ targetId: Text, targetOffset: Schema.Number }))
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
    atMs: Schema.Number
  }))
)

/** [command id]: a command waits for the processes to confirm the records before this one. The value is its start time. */
export const PendingCommandRecord = defineKind("command", OnePart, json(Schema.Number))

/** [command id, process id]: the process has applied the operator's command. */
export const ConfirmationRecord = defineKind("confirmed", TwoParts, Flag)

/** [source topic]: why the leader could not copy its schemas with `preserve-ids`. No process writes the topic meanwhile. */
export const SchemaFailureRecord = defineKind("schema-failure", OnePart, Text)

/** []: the producer id that all processes share under `offsets: equal`, in decimal. Ordered. */
export const EqualProducerRecord = defineKind("equal-producer", Schema.Tuple([]), Text)

/** [target topic id, partition, offset]: it has this source topic's records from this offset on, after any padding. */
export const EqualStartRecord = defineKind(
  "equal-start",
  Schema.Tuple([Text, Text, Text]),
  json(Schema.Struct({ topic: Text, topicId: Text, target: Text }))
)

/** [target topic id, partition]: from this offset on it may differ from its source, so it stays blocked. */
export const DivergedRecord = defineKind(
  "diverged",
  TwoParts,
  json(Schema.Struct({ offset: Schema.Number, problem: Text }))
)
