/** A guard detects one way in which a flow would lose, duplicate or alter records. It only reads from the clusters. */
import type { Effect } from "effect"
import type { WireError } from "../../../kafka/wire/errors.ts"
import type { ControlRecord } from "../../state/controlTopic/recordKind.ts"
import type { Facts } from "./facts.ts"

/**
 * - refuse: the flow does not start, and `check` exits with 1. For guards that run at "start".
 * - incomplete: the flow runs, but `run --until-caught-up` exits with 1.
 * - warn: the flow runs; the log, `/status` and `check` show the message.
 * - unknown: the guard could not finish. Shown like a warning.
 * - accepted: the configuration accepts the condition. Only logged.
 */
export type Severity = "refuse" | "incomplete" | "warn" | "unknown" | "accepted"

export interface Finding {
  readonly severity: Severity
  /** What happened, to what, and the remedy. */
  readonly message: string
  /** The finding is logged again only when this changes. Default: the message. */
  readonly id?: string
  /** Default: "info" if accepted, otherwise "warn". */
  readonly logLevel?: "error"
  /**
   * True for a refusal that stale metadata could explain. The runner retries the guard for a second before it reports the
   * refusal.
   */
  readonly provisional?: boolean
}

export interface GuardResult {
  readonly findings: ReadonlyArray<Finding>
  /** Records for the control topic. A running flow writes them after a refresh; `check` discards them. */
  readonly records?: ReadonlyArray<ControlRecord>
}

/**
 * When a guard runs. start: once, before the flow changes either cluster. refresh: after each topic refresh, including the
 * one before the first record.
 */
export type Phase = "start" | "refresh"

export interface Guard {
  /** The task name in `/status`. */
  readonly task: string
  /** Completes the message "could not check ...". */
  readonly subject: string
  readonly when: Phase
  /** While the flow's topics stay the same, a refresh runs the guard at most this often. Default: at every refresh. */
  readonly intervalMs?: number
  /** After this time the result is "unknown". Default: the retry limits of the guard's requests. */
  readonly timeoutMs?: number
  /**
   * If true, an error fails the flow's start or topic refresh instead of becoming an "unknown" finding. Guards that can
   * report "incomplete" need it, so that an error cannot hide missing records.
   */
  readonly required?: boolean
  readonly run: (facts: Facts) => Effect.Effect<GuardResult, WireError>
}

/** For guards that only warn and read topic configs: they must not delay a refresh or load the brokers. */
export const ADVISORY = { when: "refresh", intervalMs: 300_000, timeoutMs: 10_000 } as const

export const NO_FINDINGS: GuardResult = { findings: [] }

export const warnings = (messages: ReadonlyArray<string>): GuardResult => ({
  findings: messages.map((message) => ({ severity: "warn", message }))
})
