/** The schema of /status, which `onceover status` displays. It is public API: fields may be added but never renamed. */
import { Schema } from "effect"
import { AdviceStatus, FailoverStatus } from "./failoverStatus.ts"
import { SummaryStatus } from "./summaryStatus.ts"

export const FLOW_STATES = ["starting", "running", "blocked", "retrying", "failed", "stopping", "stopped"] as const
export const FlowState = Schema.Literals(FLOW_STATES)
export type FlowState = (typeof FLOW_STATES)[number]

export const TOPIC_STATES = ["mirroring", "paused", "promoted"] as const
export type TopicState = (typeof TOPIC_STATES)[number]

export const PARTITION_STATES = ["running", "blocked"] as const

export class PartitionStatus extends Schema.Class<PartitionStatus>("PartitionStatus")({
  /** The source topic. */
  topic: Schema.String,
  partition: Schema.Int,
  targetTopic: Schema.String,
  /** The source offset up to which everything is mirrored and acknowledged; null while unknown. */
  position: Schema.NullOr(Schema.Number),
  /** In records; null while unknown. */
  lag: Schema.NullOr(Schema.Number),
  /** Set while `lag` is null because the source has not reported it lately. */
  lastKnownLag: Schema.optionalKey(Schema.Number),
  /** The age of the oldest record that is not mirrored yet: 0 when caught up, null while unknown. */
  lagSeconds: Schema.NullOr(Schema.Number),
  /** Records per second over the last 5 to 10 seconds. While the flow has several processes, it counts source offsets. */
  rate: Schema.Number,
  /**
   * For this process's last batch: the seconds from its oldest record's timestamp to the target's acknowledgement. null before the first
   * batch. An idle partition keeps its last value.
   */
  latencySeconds: Schema.NullOr(Schema.Number),
  state: Schema.Literals(PARTITION_STATES),
  /** Why the partition is blocked, such as the offset and the target's error. */
  reason: Schema.NullOr(Schema.String),
  /** What to do about that, if it has a remedy. */
  remedyLines: Schema.optionalKey(AdviceStatus.fields.remedyLines),
  /** The instance id of the process in which it is blocked, if that is another one. */
  blockedIn: Schema.optionalKey(Schema.String),
  /** It is not known to be blocked, but may be: this process does not run the flow, cannot use the target, or knows too little. */
  isUnknown: Schema.optionalKey(Schema.Boolean)
}) {}

export const ProcessStatus = Schema.Struct({
  /** Its instance id. Null if it has not announced that. */
  instance: Schema.NullOr(Schema.String),
  /** The name or address of its machine. */
  host: Schema.String,
  /** Its status page. Null if it serves none, or has not announced it. */
  url: Schema.NullOr(Schema.String),
  isSelf: Schema.Boolean
})

export const GuaranteeStatus = Schema.Struct({
  wanted: Schema.String,
  /** null until it is known. */
  effective: Schema.NullOr(Schema.String),
  binding: Schema.NullOr(Schema.String),
  /** Why bindings were rejected, which explains an effective guarantee weaker than the configured one. */
  reasons: Schema.Array(Schema.String)
})

export const TotalsStatus = Schema.Struct({
  recordsMirrored: Schema.Number,
  bytesMirrored: Schema.Number,
  recordsAcquired: Schema.Number,
  recordsAcknowledged: Schema.Number,
  recordsReleased: Schema.Number,
  recordsRejected: Schema.Number,
  recordsRedelivered: Schema.Number,
  /** Fetched by offset and mirrored, typically after the share group archived them. */
  recordsRepaired: Schema.Number,
  /** Dropped by a transform, or skipped under errors.tolerance. Includes `loopsPrevented`. */
  recordsSkipped: Schema.Number,
  /** Records that were not mirrored because they came from the target. */
  loopsPrevented: Schema.Number,
  duplicatesPrevented: Schema.Number,
  transactionsCommitted: Schema.Number,
  transactionsAborted: Schema.Number,
  transactionsFenced: Schema.Number,
  deadLetters: Schema.Number,
  sourceGapRecords: Schema.Number
})

export const ControlStatus = Schema.Struct({
  task: Schema.String,
  /** "elsewhere" means that another process of the flow runs the task. */
  state: Schema.Literals(["ok", "problem", "elsewhere"]),
  /** The problem is that no process is known to run the task. */
  isUnknown: Schema.optionalKey(Schema.Boolean),
  /** Problems first, then informational messages. */
  reasonDetails: Schema.Array(AdviceStatus),
  /** When the task last ran, in ISO 8601. null if this process has not run it. */
  at: Schema.NullOr(Schema.String),
  /** When its last successful pass began. Only for the periodic tasks that this process runs. */
  succeededAt: Schema.optionalKey(Schema.NullOr(Schema.String))
})

export const ThrottlingStatus = Schema.Struct({
  /** The cluster's alias. */
  cluster: Schema.String,
  /** Throttle time since the process started. */
  seconds: Schema.Number,
  /** The quota that is exceeded now, such as producer_byte_rate or max.bytes.per.second; null if the throttling has ended. */
  quota: Schema.NullOr(Schema.String)
})

export const GroupStatus = Schema.Struct({
  /** A consumer group or share group on the source. */
  group: Schema.String,
  /** Whether its offsets were in sync on the target at a recent pass, so that its members could start there. */
  ready: Schema.Boolean,
  /** Records that the group would consume again on the target. */
  behindRecords: Schema.Number,
  /** True if it may consume more than that, because not all of them could be counted. */
  isBehindUnknown: Schema.optionalKey(Schema.Boolean),
  /** Set if only the leader has the count, because that is below this number. */
  behindBelow: Schema.optionalKey(Schema.Number),
  /** `ready` is false because this process has no current report of the group. */
  isUnknown: Schema.optionalKey(Schema.Boolean),
  /** The number of partitions by state, as in onceover_group_partitions. Empty if this process does not know them. */
  partitions: Schema.Record(Schema.String, Schema.Number),
  /** When its offsets were last synced, in ISO 8601. It would also read again what it has consumed since. */
  syncedAt: Schema.optionalKey(Schema.NullOr(Schema.String))
})

export const MaskStatus = Schema.Struct({
  transform: Schema.String,
  /** The target topic. */
  topic: Schema.String,
  /** The values that the transform has read in this process. */
  records: Schema.Number,
  /** By path, the number of those in which it has matched. */
  matches: Schema.Record(Schema.String, Schema.Number)
})

export class FlowStatus extends Schema.Class<FlowStatus>("FlowStatus")({
  name: Schema.String,
  /** Cluster aliases. */
  source: Schema.String,
  target: Schema.String,
  mode: Schema.Literals(["share", "consumer"]),
  guarantee: GuaranteeStatus,
  state: FlowState,
  reason: Schema.NullOr(Schema.String),
  /** The flow is blocked only in other processes, so this one is ready. */
  isBlockedElsewhere: Schema.optionalKey(Schema.Boolean),
  /** Set if a transform has failed on every record in this process, which is then not ready. */
  brokenTransform: Schema.optionalKey(Schema.String),
  /** `failover.enabled` is false, as written or inferred. `failover` then has only the findings about the copies and the service. */
  isFailoverDisabled: Schema.optionalKey(Schema.Boolean),
  /** The alias of such a flow's site, if one of its clusters is a site and the other a centre. */
  site: Schema.optionalKey(Schema.String),
  /** The site of such a flow, while none of its brokers responds. `since` is in ISO 8601. */
  offline: Schema.optionalKey(Schema.Struct({ cluster: Schema.String, since: Schema.String })),
  /** Its site may be going offline or returning, so its state does not make the process unready yet. */
  isSettling: Schema.optionalKey(Schema.Boolean),
  /** The flow has not begun to start, because the process is starting others. Nothing is known about its site yet. */
  isQueued: Schema.optionalKey(Schema.Boolean),
  /** When each cluster last responded, in ISO 8601. Null if that is unknown. */
  contacts: Schema.Array(Schema.Struct({ cluster: Schema.String, at: Schema.NullOr(Schema.String) })),
  /** When the flow entered this state, in ISO 8601. */
  since: Schema.String,
  lanes: Schema.Int,
  /** The flow's processes, this one first. Null while they are unknown. */
  processes: Schema.NullOr(Schema.Array(ProcessStatus)),
  /** This process's own. */
  totals: TotalsStatus,
  /** The control tasks that are enabled. */
  control: Schema.Array(ControlStatus),
  /** Absent until a mask has been given a value. */
  masks: Schema.optionalKey(Schema.Array(MaskStatus)),
  /** The clusters that have throttled the flow. Absent if none has. */
  throttling: Schema.optionalKey(Schema.Array(ThrottlingStatus)),
  /** The highest `lagSeconds` of its partitions, or null if one is unknown. */
  lagSeconds: Schema.NullOr(Schema.Number),
  /** Every source topic of the flow. */
  topics: Schema.Array(Schema.Struct({ topic: Schema.String, state: Schema.Literals(TOPIC_STATES) })),
  /** The synced groups. */
  groups: Schema.Array(GroupStatus),
  /** The seconds of records that an outage of the source would lose now. Null if unknown, or if every topic is promoted. */
  secondsAtRisk: Schema.NullOr(Schema.Number),
  /** Null before the first check, and from a command until the next check. Absent for a flow without topics. */
  failover: Schema.optionalKey(Schema.NullOr(FailoverStatus)),
  /** What is wrong, what a failover would lose, whether it would work, and what to run. */
  summary: SummaryStatus,
  partitions: Schema.Array(PartitionStatus)
}) {}

export class StatusDocument extends Schema.Class<StatusDocument>("StatusDocument")({
  service: Schema.Struct({ name: Schema.String, version: Schema.String }),
  /** ISO 8601. */
  startedAt: Schema.String,
  uptimeSeconds: Schema.Number,
  flows: Schema.Array(FlowStatus)
}) {}

/** The document as a plain object, for code that builds one. */
export type StatusInput = (typeof StatusDocument)["Encoded"]

export interface Readiness {
  readonly ready: boolean
  /** One message for each flow that is not running, or has a broken transform. */
  readonly reasons: ReadonlyArray<string>
}

type Flows = StatusInput["flows"]

const listSites = (flows: Flows): ReadonlySet<string> => new Set(flows.flatMap(({ site }) => site ?? []))

/** If the troubled sites outnumber the working ones, the cause is more likely this process or its file than each site. */
const omitTroubledSites = (troubled: Flows, flows: Flows): Flows => {
  const notWorking = listSites(flows.filter(({ offline, state }) => state !== "running" || offline !== undefined))
  const working = listSites(flows).difference(notWorking)
  if (working.size < listSites(troubled).size) return troubled
  return troubled.filter(({ isQueued, site }) => site === undefined || isQueued === true)
}

/**
 * The service is ready if every flow is running in this process, or waits for its site. If no flow runs and several sites seem
 * offline, the fault is more likely this process's network, and a rolling update must not spread it.
 */
export const readiness = ({ flows }: StatusInput): Readiness => {
  const stopped = flows.filter((flow) => flow.state !== "running" && flow.isBlockedElsewhere !== true)
  const offline = new Set(flows.flatMap((flow) => flow.offline?.cluster ?? []))
  const isExcusable = offline.size === 1 ||
    flows.some((flow) => flow.offline === undefined && ["running", "blocked"].includes(flow.state))
  const troubled = stopped.filter((flow) => !isExcusable || (flow.offline === undefined && flow.isSettling !== true))
  const reasons = omitTroubledSites(troubled, flows)
    .map((flow) => `flow ${flow.name} is ${flow.state}${flow.reason === null ? "" : `: ${flow.reason}`}`)
    .concat(flows.flatMap(({ brokenTransform, name }) => brokenTransform ? `flow ${name}: ${brokenTransform}` : []))
  return { ready: reasons.length === 0, reasons }
}
