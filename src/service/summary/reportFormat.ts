/** The stored format in which a process tells the flow's other processes what only it knows. */
import { Schema } from "effect"
import { CATALOG, isKnownCode } from "../../catalog/catalog.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import type { OpenFinding } from "../../flow/status/problems.ts"
import { Text } from "../../flow/control/fields.ts"
import { FindingCause, FindingStatus } from "../../metrics/failoverStatus.ts"
import { GroupStatus } from "../../metrics/status.ts"

const { remedies, severity, subject } = FindingStatus.fields

const location = {
  subject: Schema.optionalKey(subject),
  partition: Schema.optionalKey(Schema.Int),
  isRejected: Schema.optionalKey(Schema.Boolean)
}

/** The findings that have one owner, code and cause. One without a subject is about the flow. */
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

/**
 * The stored `shownAs` says what a finding blocks, so that a reader need not know its code. Each value implies a general code, which
 * is not stored. So for most findings, `shownAs` is all that a report has, and every release requires it.
 */
const GENERAL_CODES = { partition: "partition-blocked", stall: "flow-blocked", task: "task-failed" } as const

export const encodeOrigin = (
  { code, owner: { name } }: Finding & OpenFinding
): Pick<ReportedCause, "code" | "owner"> => {
  const { blocks = "task" } = CATALOG[code]
  const shownAs = blocks === "flow" ? "stall" : blocks
  return { owner: { name, shownAs }, ...code !== GENERAL_CODES[shownAs] && { code } }
}

/** The general code also replaces a code of a later release. */
export const decodeOrigin = ({ code = "", owner: { name, shownAs } }: Pick<ReportedCause, "code" | "owner">) => ({
  code: isKnownCode(code) ? code : GENERAL_CODES[shownAs],
  owner: { name, isTask: shownAs === "task" }
})

export const ProcessReport = Schema.Struct({
  causes: Schema.Array(ReportedCause),
  leftOut: Schema.Array(
    Schema.Struct({ topic: Text, records: Schema.Number, sinceMs: Schema.Number, isDeadLettered: Schema.Boolean })
  ),
  failingTransforms: Schema.optionalKey(Schema.Array(Schema.Struct({ name: Text, hasWorked: Schema.Boolean }))),
  /** Only from the leader, and only if a group is notable. */
  groups: Schema.optionalKey(
    Schema.Struct({ listed: Schema.Array(GroupStatus), behindBelow: Schema.NullOr(Schema.Number) })
  )
})
export type ProcessReport = typeof ProcessReport.Type
