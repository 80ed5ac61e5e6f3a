/** A guard detects one way in which a flow would lose, duplicate or alter records. It only reads from the clusters. */
import type { Effect } from "effect"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import type { Facts } from "./facts.ts"
import type { Finding } from "../../flow/findings/finding.ts"

export interface GuardResult {
  /**
   * A problem at "start" refuses the flow, and `check` exits with 1. After a problem at "refresh" the flow runs, but
   * `run --until-caught-up` exits with 1. A risk marks the guard's task in `/status` as a problem, and a note does not.
   */
  readonly findings: ReadonlyArray<Finding>
  /** What a setting of the file accepts. It is only logged. */
  readonly accepted?: ReadonlyArray<Finding>
  /** True for a refusal that stale metadata could explain. The runner retries the guard for a second before it believes it. */
  readonly isProvisional?: boolean
  /** Records for the control topic. A running flow writes them after a refresh; `check` discards them. */
  readonly records?: ReadonlyArray<ControlRecord>
}

/**
 * When a guard runs. start: once, before the flow changes either cluster. refresh: after each topic refresh, including the
 * one before the first record.
 */
export type GuardPhase = "start" | "refresh"

export interface Guard {
  /** The task name in `/status`. */
  readonly task: string
  /** Completes the message "could not check ...". */
  readonly subject: string
  readonly when: GuardPhase
  /** While the flow's topics stay the same, a refresh runs the guard at most this often. Default: at every refresh. */
  readonly intervalMs?: number
  /** After this time the result is `not-checked`. Default: the retry limits of the guard's requests. */
  readonly timeoutMs?: number
  /**
   * If true, an error fails the flow's start or topic refresh instead of becoming a `not-checked` finding. Guards that can
   * report a problem at "refresh" need it, so that an error cannot hide missing records.
   */
  readonly required?: boolean
  /** Its findings are in `check` and the log, but not in `/status`, where they would outlast their cause. */
  readonly isOnlyLogged?: boolean
  /** For its problems and risks. Default: "warn". */
  readonly logLevel?: "error"
  readonly run: (facts: Facts) => Effect.Effect<GuardResult, WireError>
}

/** For guards that only warn and read topic configs: they must not delay a refresh or load the brokers. */
export const ADVISORY = { when: "refresh", intervalMs: 300_000, timeoutMs: 10_000 } as const

export const NO_FINDINGS: GuardResult = { findings: [] }
