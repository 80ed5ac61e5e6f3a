/** The part of /status with which the status page and `onceover status` open. It is public API, but its sentences may be reworded. */
import { Schema } from "effect"
import { AdviceStatus, FindingStatus } from "./failoverStatus.ts"

export const CauseStatus = Schema.Struct({
  /** The code of the finding that gives the headline. */
  code: Schema.String,
  /** That of its most severe finding: a problem or a risk. */
  severity: FindingStatus.fields.severity,
  headline: Schema.String,
  /** When this process first noticed it, in ISO 8601. */
  since: Schema.String,
  /** The process had only just started then. */
  mayBeOlder: Schema.Boolean,
  /** It is the outage of a site, which is an ordinary state. */
  isOffline: Schema.optionalKey(Schema.Boolean),
  /** It is the outage of a whole cluster that the flow needs. An idle flow's `state` can stay "running" in one. */
  stopsMirroring: Schema.optionalKey(Schema.Boolean),
  /** The error or finding that describes it best. */
  evidence: Schema.NullOr(AdviceStatus),
  /** The other errors and findings that follow from it. */
  symptoms: Schema.Array(AdviceStatus),
  /** What to do about it, also for the topics or groups that need other steps than the first. */
  remedyLines: AdviceStatus.fields.remedyLines
})
export type CauseStatus = typeof CauseStatus.Type

export const AnswerStatus = Schema.Struct({
  severity: Schema.Literals(["problem", "warning", "ok", "unknown"]),
  /** A few words. */
  verdict: Schema.String,
  /** Whole sentences. */
  details: Schema.Array(Schema.String)
})
export type AnswerStatus = typeof AnswerStatus.Type

export const SummaryStatus = Schema.Struct({
  /** What needs attention, the worst first. */
  causes: Schema.Array(CauseStatus),
  /** What a failover would lose. */
  loss: AnswerStatus,
  /** Whether a failover would work. */
  failover: AnswerStatus,
  /** What to do about the first cause. */
  nextSteps: AdviceStatus.fields.remedyLines,
  /** Every topic has failed over. */
  isPromoted: Schema.Boolean,
  /** It has failed over, and no flow of this process mirrors the new primary's topics. That is no cause, because a move ends so. */
  lacksStandby: Schema.optionalKey(Schema.Boolean),
  /** The findings that need no attention, the largest first, without their remedies. Absent if there are none. */
  warnings: Schema.optionalKey(Schema.Array(AdviceStatus)),
  /** The notes of the failover check, one for each cause. Absent if there are none. */
  notes: Schema.optionalKey(Schema.Array(AdviceStatus))
})
export type SummaryStatus = typeof SummaryStatus.Type
