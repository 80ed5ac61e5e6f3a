/** The stored format in which a process tells the flow's other processes what only it knows. */
import { Schema } from "effect"
import { Text } from "../../flow/control/fields.ts"
import { FindingCause, FindingStatus } from "../../metrics/failoverStatus.ts"
import { GroupStatus } from "../../metrics/status.ts"

const { remedies, severity, subject } = FindingStatus.fields

const location = {
  subject: Schema.optionalKey(subject),
  partition: Schema.optionalKey(Schema.Int),
  isRejected: Schema.optionalKey(Schema.Boolean)
}

/** The problems that have one owner, code and cause. */
const ReportedCause = Schema.Struct({
  owner: Schema.Struct({ name: Text, shownAs: Schema.Literals(["partition", "stall", "task"]) }),
  code: Schema.optionalKey(Text),
  severity: Schema.optionalKey(severity),
  cause: Schema.optionalKey(FindingCause),
  sinceMs: Schema.Number,
  /** The oldest of them. */
  described: Schema.Array(
    Schema.Struct({ ...location, message: Text, remedies, topics: Schema.optionalKey(Schema.Array(Text)) })
  ),
  named: Schema.Array(Schema.Struct(location)),
  /** How many are neither described nor named. */
  omitted: Schema.Int
})
export type ReportedCause = typeof ReportedCause.Type

export const ProcessReport = Schema.Struct({
  causes: Schema.Array(ReportedCause),
  leftOut: Schema.Array(
    Schema.Struct({ topic: Text, records: Schema.Number, sinceMs: Schema.Number, isDeadLettered: Schema.Boolean })
  ),
  /** Only from the leader, and only if a group is notable. */
  groups: Schema.optionalKey(
    Schema.Struct({ listed: Schema.Array(GroupStatus), behindBelow: Schema.NullOr(Schema.Number) })
  )
})
export type ProcessReport = typeof ProcessReport.Type
