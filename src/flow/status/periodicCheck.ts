/** Runs a flow's periodic checks. It reports what each finds, and reports a failed check in place of stopping the flow. */
import { Effect, Result } from "effect"
import type { FindingCode } from "../../catalog/catalog.ts"
import { rest } from "../../util/pace.ts"
import { aboutFlow, findCause, type Finding, makeFinding } from "../findings/finding.ts"
import type { FlowEnd } from "./brokerProblems.ts"
import type { FlowState } from "./flowState.ts"
import type { ProblemOwner } from "./problems.ts"

export interface PeriodicCheck<E = never, R = never> {
  /** With only a name, /status lists the check as a task once one of its problems has lasted for a minute. */
  readonly owner: ProblemOwner | string
  /** Completes "could not" in the message of a failure. */
  readonly purpose?: string
  /** Default: task-failed. */
  readonly failureCode?: FindingCode
  /** The clusters that the check needs. Their outage explains a failure, and a promoted flow does not need its source. */
  readonly uses?: ReadonlyArray<FlowEnd>
  readonly check: Effect.Effect<ReadonlyArray<Finding> | void, Error, R>
  /** The wait between two checks. A number is a rest in milliseconds, which an idle flow stretches. */
  readonly wait: Effect.Effect<unknown, E, R> | number
  readonly waitsFirst?: boolean
  /** Called before each check, so that a change during the check ends the wait after it. */
  readonly nextChange?: () => Effect.Effect<void>
}

/** A check fails briefly whenever a partition gets another leader. */
const GRACE_MS = 60_000
/** A failed check is repeated several times within the grace period, so that only a lasting failure is shown. */
const RETRY_MS = 15_000

export const toFailure = (
  flow: string,
  error: Error,
  { failureCode = "task-failed", purpose, uses = [] }: Pick<PeriodicCheck, "failureCode" | "purpose" | "uses"> = {}
): Finding =>
  makeFinding(
    failureCode,
    aboutFlow(flow),
    purpose === undefined ? error.message : `could not ${purpose}: ${error.message}`,
    {
      // The store dates a finding by its id, and a failure must not inherit the onset of what an earlier check has found.
      id: "failure",
      cause: { ...uses.length === 1 && { cluster: uses[0] }, ...findCause(error) }
    }
  )

/** Runs until it is interrupted, and then withdraws its problems. */
export const runCheck = <E = never, R = never>(
  state: FlowState,
  periodic: PeriodicCheck<E, R>
): Effect.Effect<never, E, R> => {
  const { check, nextChange, owner: named, uses = [] } = periodic
  const hasGrace = typeof named === "string"
  const owner: ProblemOwner = hasGrace ? { name: named, isTask: true, graceMs: GRACE_MS } : named
  const wait: Effect.Effect<unknown, E, R> = typeof periodic.wait === "number" ? rest(periodic.wait) : periodic.wait
  return Effect.gen(function*() {
    if (periodic.waitsFirst === true) yield* wait
    let found: ReadonlyArray<Finding> = []
    while (true) {
      const waits = nextChange === undefined ? [wait] : [wait, nextChange()]
      const result = yield* Effect.result(check)
      // The grace period hides a failure, so the earlier problems stay until a check shows that they have ended.
      if (Result.isSuccess(result)) found = result.success ?? []
      else if (hasGrace) waits.push(Effect.sleep(RETRY_MS))
      else found = []
      const isFailed = Result.isFailure(result) && !(state.isPromoted && uses.includes("source"))
      state.problems.report(owner, isFailed ? [...found, toFailure(state.name, result.failure, periodic)] : found)
      yield* waits.length === 1 ? wait : Effect.raceAllFirst(waits)
    }
  }).pipe(Effect.ensuring(Effect.sync(() => state.problems.withdraw(owner))))
}
