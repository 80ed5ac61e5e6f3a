/** A problem of a running flow, and the owner that reports it to the flow's store (problemStore.ts). */
import { findDefinition } from "../../catalog/catalog.ts"
import type { ConditionLevel } from "../../util/logOnChange.ts"
import { type Advice, describeFinding, type Finding } from "../findings/finding.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"

/** A finding, or a part of one. Without a subject it is about the flow, and without a severity it is more than a note. */
export interface FlowProblem extends Partial<Omit<Finding, "code" | "message">> {
  /** Any string, because the leader may run a later release. */
  readonly code?: string
  readonly message: string
  /** Narrows a subject that is a topic. */
  readonly partition?: number
  /** The topics that a problem of the whole flow affects, the worst first. */
  readonly topics?: ReadonlyArray<string>
  /** Tells apart the causes that `cause` does not. Without both, each message is a cause of its own. */
  readonly id?: string
  /** Replaces its owner's grace period. */
  readonly graceMs?: number
  /** The log has it in full, even among many of its kind, because an operator has asked for that list. */
  readonly hasOwnLine?: boolean
  /** Monitoring does not count it, because it stays after its cause has ended. */
  readonly raisesNoAlert?: boolean
}

export interface DatedProblem extends FlowProblem {
  readonly owner: ProblemOwner
  /** When its owner first reported it. */
  readonly sinceMs: number
  /** The same on the monotonic clock, for grace periods. */
  readonly monotonicSinceMs: number
}

export interface ProblemOwner {
  /** Unique among the owners with the same `shownAs`. A task or a stall has it as its label in onceover_control_problems. */
  readonly name: string
  /**
   * - state: why the flow is not running.
   * - stall: it makes the flow blocked, and is its `reason`.
   * - partition: it blocks a partition, and is that one's `reason`.
   * - task: a row of `control`.
   * - failover: a finding of the failover check.
   * - broker: a broker that cannot be used.
   * - summary: a warning that only the summary shows.
   * - log: /status does not show it.
   */
  readonly shownAs: "state" | "stall" | "partition" | "task" | "failover" | "broker" | "summary" | "log"
  /** A problem is neither shown, counted nor logged until it has lasted this long. */
  readonly graceMs?: number
  /** A problem is shown at once, but logged only after this time, together with those that have joined it. */
  readonly quietMs?: number
  /** Null leaves a problem out of the log. Default: "info" for a note, and otherwise "warn". */
  readonly chooseLevel?: (problem: FlowProblem) => ConditionLevel | null
  /** Words the log's first line. Default: the message. */
  readonly describeStart?: (problem: FlowProblem) => string
  /** Words the log's last line, from the subjects that the cause has affected. */
  readonly describeEnd?: (subjects: string, count: number, first: FlowProblem) => string
  /** The task is in /status before its first problem, and is "elsewhere" once it is withdrawn. */
  readonly isAlwaysListed?: boolean
}

export const NOT_LOGGED = (): null => null

export const isNote = ({ severity }: FlowProblem): boolean => severity === "note"

/**
 * Whether someone should act. The headline and monitoring both go by this. A warning about what the file or a team
 * has chosen never ends, and neither would its alert.
 */
export const needsAttention = (problem: FlowProblem): boolean => {
  const { raisesNoAlert = problem.raisesNoAlert, severity } = findDefinition(problem.code ?? "") ?? {}
  return !isNote(problem) && severity !== "warning" && raisesNoAlert !== true
}

export const adviceOf = ({ message, remedies = [] }: FlowProblem): Advice => ({ message, remedies })

/** The message and its remedies on one line. */
export const formatProblem = (problem: string | FlowProblem): string =>
  typeof problem === "string" ? problem : describeFinding(adviceOf(problem))

/** Null for a problem of the whole flow. */
export const nameSubject = ({ partition, subject }: FlowProblem): string | null => {
  if (subject === undefined || subject.kind === "flow") return null
  return partition === undefined ? subject.name : partitionName(subject.name, partition)
}
