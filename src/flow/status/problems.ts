/** The findings of a running flow, and the owners that report them to the flow's store (problemStore.ts). */
import { findDefinition } from "../../catalog/catalog.ts"
import type { ConditionLevel } from "../../util/logOnChange.ts"
import type { Finding } from "../findings/finding.ts"
import type { GroupedFinding } from "../findings/grouping.ts"

/** A part of the flow that reports findings. What a finding means, such as whether it blocks the flow, is in the catalog. */
export interface ProblemOwner {
  /** Unique in the flow. It is the label of onceover_control_problems for a task, and for an owner that blocks the flow. */
  readonly name: string
  /** It has a row in `control` of /status. */
  readonly isTask?: boolean
  /** The task has its row before its first finding, and is "elsewhere" once it is withdrawn. */
  readonly isAlwaysListed?: boolean
  /** /status does not show its findings. They are for the log, or for a check that reads them. */
  readonly isHidden?: boolean
  /** A finding is neither shown, counted nor logged until it has lasted this long. */
  readonly graceMs?: number
  /** A finding is shown at once, but logged only after this time, together with those that have joined it. */
  readonly quietMs?: number
  /** Null leaves a finding out of the log. Default: "info" for a note, and otherwise "warn". */
  readonly chooseLevel?: (finding: Finding) => ConditionLevel | null
  /** The line that is logged when a cause starts. Default: the message. */
  readonly describeStart?: (finding: Finding) => string
  /** The line that is logged when a cause ends, from the subjects that it has affected. */
  readonly describeEnd?: (subjects: string, count: number, first: Finding) => string
}

/** A finding that this process or another one has reported, and that has not ended. */
export interface OpenFinding extends GroupedFinding, Pick<Finding, "severity"> {
  readonly owner: Pick<ProblemOwner, "isTask" | "name">
  /** When its owner first reported it, on the clock of that process. */
  readonly sinceMs: number
  /** Set if an earlier failover check found it, at this time in ISO 8601. */
  readonly foundAt?: string
  /** From another process: the target has rejected a record of the partition, so a retry will not unblock it. */
  readonly isRejected?: boolean
}

export const NOT_LOGGED = (): null => null

export const isNote = ({ severity }: Pick<Finding, "severity">): boolean => severity === "note"

/** This risk needs no attention before a failover, so neither an alert nor a headline names it. */
export const raisesNoAlert = (code: string): boolean => code === "clients-unknown"

/**
 * Whether an operator should act. The headline and monitoring both use this. A warning about what the file or a team
 * has chosen never ends, and neither would its alert.
 */
export const needsAttention = ({ code, severity }: Pick<OpenFinding, "code" | "severity">): boolean =>
  severity !== "note" && severity !== "warning" && findDefinition(code)?.severity !== "warning" && !raisesNoAlert(code)

/** The findings that block the whole flow, or those that each block a partition. */
export const selectBlocking = <F extends OpenFinding>(findings: ReadonlyArray<F>, what: "flow" | "partition") =>
  findings.filter(({ code }) => findDefinition(code)?.blocks === what)
