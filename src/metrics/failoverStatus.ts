/** The part of /status that says whether a flow could fail over, and how far its clients have moved. It is public API. */
import { Schema } from "effect"
import { SEVERITIES } from "../catalog/definition.ts"

const Names = Schema.Array(Schema.String)

const Remedies = Schema.Array(Schema.Struct({
  text: Schema.String,
  command: Schema.optionalKey(Names),
  /** It is the next step of the remedy before it, and no alternative. */
  continues: Schema.optionalKey(Schema.Boolean),
  /** The entry of `failover.accept` that the text advises. */
  entry: Schema.optionalKey(Schema.String)
}))

/** A sentence, or a command that is quoted for a shell. */
const RemedyLine = Schema.Struct({ kind: Schema.Literals(["text", "command"]), text: Schema.String })
export type RemedyLine = typeof RemedyLine.Type

/** A finding's code, its message, and its remedies as they are shown. Advice that is no finding has no code. */
export const AdviceStatus = Schema.Struct({
  code: Schema.optionalKey(Schema.String),
  message: Schema.String,
  remedyLines: Schema.Array(RemedyLine)
})
export type AdviceStatus = typeof AdviceStatus.Type

/** What a problem comes from, as far as that is known. Code decides by this, and never by a message. */
export const FindingCause = Schema.Struct({
  /** A request to this cluster of the flow failed: "source" or "target". */
  cluster: Schema.optionalKey(Schema.String),
  /** The address of a broker from which there was no response. */
  broker: Schema.optionalKey(Schema.String),
  /** Why the broker cannot be used, as in onceover_broker_problems. */
  failure: Schema.optionalKey(Schema.String),
  /** A broker responded with this error code. */
  errorCode: Schema.optionalKey(Schema.Int),
  /** A process of the flow that cannot do its work. */
  process: Schema.optionalKey(Schema.String),
  /** Why group sync leaves a group alone: "ahead" or "active". */
  groupState: Schema.optionalKey(Schema.String),
  /** It began after the whole source had stopped responding, which explains it. */
  followsOutage: Schema.optionalKey(Schema.Boolean),
  /** The copy has more partitions than its original, which only a new copy can end. */
  hasExtraPartitions: Schema.optionalKey(Schema.Boolean),
  /** When the source last showed the topic or group to the mirror, in ISO 8601. */
  lastSeenAt: Schema.optionalKey(Schema.String),
  /** How many of the finding's records an operator has left out with `skip`. */
  skipped: Schema.optionalKey(Schema.Number),
  /** The task whose own problem explains this one. */
  task: Schema.optionalKey(Schema.String),
  /** The first topic in which a group has the problem. */
  topic: Schema.optionalKey(Schema.String)
})
export type FindingCause = typeof FindingCause.Type

/** A finding as the commands' `--json` has it in `findingDetails`, with its remedies laid out. */
export const FindingStatus = Schema.Struct({
  code: Schema.String,
  severity: Schema.Literals(SEVERITIES),
  subject: Schema.Struct({ kind: Schema.Literals(["flow", "topic", "group", "principal"]), name: Schema.String }),
  message: Schema.String,
  records: Schema.NullOr(Schema.Number),
  remedies: Remedies,
  /** Only for some findings. */
  cause: Schema.optionalKey(FindingCause),
  /** The remedies as they are shown. */
  remedyLines: Schema.Array(RemedyLine),
  /** Set if an earlier check found it, at this time in ISO 8601, and the checks since could not read enough to rule it out. */
  foundAt: Schema.optionalKey(Schema.String),
  /** What `promote` would do about it. */
  outcome: Schema.Literals(["stops", "allowed", "reported"]),
  allow: Schema.NullOr(Schema.String)
})

export const TopicLocation = Schema.Struct({
  /** Its name on the flow's source. */
  topic: Schema.String,
  /** "reversed": the opposite direction mirrors it. */
  state: Schema.Literals(["mirroring", "paused", "promoted", "reversed"]),
  /** Its producers belong on the flow's target. */
  moved: Schema.Boolean,
  /** The groups that still read it on the flow's source. */
  readers: Names,
  /** Another flow mirrors it straight back. */
  isTwoWay: Schema.optionalKey(Schema.Boolean)
})
export type TopicLocation = typeof TopicLocation.Type

export const GroupLocation = Schema.Struct({
  group: Schema.String,
  /** Its members belong on the flow's target. */
  moved: Schema.Boolean,
  /** The flow's topics in which it has offsets. */
  topics: Names
})
export type GroupLocation = typeof GroupLocation.Type

export const FailoverStatus = Schema.Struct({
  /** When the clusters were read, in ISO 8601. */
  at: Schema.String,
  /** No finding would stop `promote`, and the service keeps the standby up to date. Records are not compared. */
  ready: Schema.Boolean,
  /** The most severe first. */
  findings: Schema.Array(FindingStatus),
  topics: Schema.Array(TopicLocation),
  groups: Schema.Array(GroupLocation),
  /** Every group was synced at this time or later, in ISO 8601. Null if that is unknown. */
  groupsSyncedAt: Schema.NullOr(Schema.String)
})
export type FailoverStatus = typeof FailoverStatus.Type
