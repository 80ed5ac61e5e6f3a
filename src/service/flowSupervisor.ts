/** Runs one flow again and again, until it is stopped or fails in a way that needs an operator. */
import {
  Cause,
  Clock,
  Context,
  Deferred,
  Duration,
  Effect,
  Exit,
  FiberHandle,
  Random,
  Schedule,
  type Scope,
  Tracer
} from "effect"
import { findFindingIn, toAdvice } from "../flow/findings/remedy.ts"
import { PackageUnavailable } from "../util/lazyRequire.ts"
import { pluralize } from "../util/plural.ts"
import {
  type FlowFailure,
  FlowStopped,
  GuaranteeChanged,
  isOutage,
  RequirementsUnmet,
  RestartRequested,
  StartRefused
} from "../flow/errors.ts"
import { ControlTopicUnreadable } from "../flow/control/controlAccess.ts"
import type { FlowHandle } from "./flowHandle.ts"
import type { FlowState } from "../flow/status/flowState.ts"
import type { FlowError } from "./errors.ts"
import { aboutFlow, findCause, type Finding, makeFinding } from "../flow/findings/finding.ts"
import { unwrapThrown } from "../mirror/transforms/userErrors.ts"
import { makeLog } from "../util/log.ts"
import { CurrentPace, Pace } from "../util/pace.ts"

export interface Supervised {
  readonly handle: FlowHandle
  /** Completed with null if the first start succeeds or the flow waits for a cluster, otherwise with the reason. */
  readonly firstStart: Deferred.Deferred<string | null>
  /** failed: the first start has failed, and none has succeeded since. A flow that waits for a cluster stays pending. */
  startup: "pending" | "failed" | "passed"
  /** Why its last failed run has ended. */
  lastFailure: FlowFailure | null
  /** Asks the flow to finish its open transactions and end. */
  readonly requestStop: () => void
  /** Owns the flow's metrics. */
  readonly scope: Scope.Closeable
}

/** What the service gives the supervisor of each flow. */
export interface Supervision {
  readonly all: () => ReadonlyArray<Supervised>
  readonly run: (handle: FlowHandle) => Effect.Effect<void, FlowError, Scope.Scope>
  /** Ends once the flow runs. `failure` returns the error of its last start. */
  readonly showLastKnown: (handle: FlowHandle, failure: () => unknown) => Effect.Effect<void>
  /** These two are as in `ServiceOptions`. */
  readonly waitsForClusters?: boolean
  readonly outageAdvice?: string
}

const MAX_RESTART_DELAY_MS = 60_000
const RESTART_DELAYS = Schedule.min([Schedule.exponential("1 second"), Schedule.spaced(MAX_RESTART_DELAY_MS)])

export const superviseFlow = (supervised: Supervised, supervision: Supervision): Effect.Effect<void> =>
  Effect.gen(function*() {
    const { flow, metrics, state } = supervised.handle
    const clock = yield* Effect.clockWith(Effect.succeed)
    const outputs = { clock, log: yield* makeLog, setCount: metrics.controlProblems }
    state.problems.attach(outputs, flow.control.acceptedFindings)
    yield* Effect.forkScoped(state.problems.run)
    yield* Effect.forkChild(recordFirstSuccess(supervised))
    yield* repeatRuns(supervised, supervision)
  }).pipe(
    Effect.scoped,
    Effect.provideService(CurrentPace, new Pace()),
    Effect.annotateLogs({ flow: supervised.handle.flow.name }),
    // A flow runs for weeks. Under the span that has started it, its periodic tasks would make one trace that never ends.
    Effect.updateContext((services: Context.Context<never>) => Context.omit(Tracer.ParentSpan)(services))
  )

const repeatRuns = Effect.fnUntraced(function*(supervised: Supervised, supervision: Supervision) {
  const { handle } = supervised
  const { state } = handle
  const lastKnown = yield* FiberHandle.make<void, never>()
  const nextDelayMs = yield* makeBackoff
  let lastError: unknown = null
  while (!handle.stopping()) {
    const failed = yield* runOnce(handle, supervision)
    if (failed === null) break
    const { endedAtMs, error, reaction, reason } = failed
    lastError = error
    yield* recordFailure(supervised, failed, supervision.outageAdvice)
    const finding = toFinding(state.name, failed)
    switch (reaction) {
      case "await-operator":
        state.setState("failed", finding, endedAtMs)
        if (!isServiceFailing(supervision.all())) yield* Effect.logError(`the flow has stopped: ${reason}`)
        return
      case "change-guarantee":
        state.setState("retrying", finding, endedAtMs)
        yield* Effect.logWarning(`restarting the flow because its guarantee changes: ${reason}`)
        continue
      case "restart-at-once":
        state.setState("starting", finding, endedAtMs)
        yield* Effect.logInfo(reason)
        continue
      case "await-cluster":
      case "back-off": {
        state.setState("retrying", finding, endedAtMs)
        if (hasNoFlowStarted(supervision.all())) return
        const delayMs = yield* nextDelayMs(failed)
        const outcome = reaction === "await-cluster" ? "waits for a cluster, and tries again" : "failed and restarts"
        yield* Effect.logWarning(`the flow ${outcome} in ${Math.round(delayMs / 1000)} s: ${reason}`)
        if (reaction === "await-cluster") {
          yield* FiberHandle.run(lastKnown, supervision.showLastKnown(handle, () => lastError), { onlyIfMissing: true })
        }
        yield* Effect.sleep(delayMs * (0.8 + 0.4 * (yield* Random.next)))
      }
    }
  }
  state.setState("stopped", null, yield* Clock.currentTimeMillis)
  yield* Effect.logInfo(`the flow has stopped; since it was started it has ${describeTotals(state)}`)
})

export type FailureReaction = "await-operator" | "change-guarantee" | "restart-at-once" | "await-cluster" | "back-off"

export const decideOnFailure = (
  error: unknown,
  { waitsForClusters = false }: Pick<Supervision, "waitsForClusters">,
  hasRun = false
): FailureReaction => {
  if (error instanceof StartRefused && hasRun) return "back-off"
  if (error instanceof FlowStopped || error instanceof PackageUnavailable) return "await-operator"
  if (error instanceof GuaranteeChanged) return "change-guarantee"
  if (error instanceof RestartRequested) return "restart-at-once"
  const isUpToCluster = isOutage(error) || error instanceof RequirementsUnmet || error instanceof ControlTopicUnreadable
  return waitsForClusters && isUpToCluster ? "await-cluster" : "back-off"
}

interface FailedRun {
  readonly error: unknown
  readonly cause: Cause.Cause<unknown>
  readonly reason: string
  readonly reaction: FailureReaction
  readonly startedAtMs: number
  readonly endedAtMs: number
}

/** Returns null if the flow has ended cleanly, or was asked to stop. */
const runOnce = Effect.fnUntraced(function*(handle: FlowHandle, supervision: Supervision) {
  const startedAtMs = yield* Clock.currentTimeMillis
  const exit = yield* Effect.exit(Effect.scoped(supervision.run(handle)))
  handle.metrics.removeLag()
  for (const at of handle.state.partitions.values()) at.lagSeconds = null
  const endedAtMs = yield* Clock.currentTimeMillis
  if (Exit.isSuccess(exit) || handle.stopping()) return null
  const { cause } = exit
  const error = Cause.squash(cause)
  const reaction = decideOnFailure(error, supervision, Deferred.isDoneUnsafe(handle.started))
  return { error, cause, reason: describeCause(cause), reaction, startedAtMs, endedAtMs } satisfies FailedRun
})

const recordFirstSuccess = Effect.fnUntraced(function*(supervised: Supervised) {
  yield* Deferred.await(supervised.handle.started)
  supervised.startup = "passed"
  yield* Deferred.succeed(supervised.firstStart, null)
})

const recordFailure = Effect.fnUntraced(function*(
  supervised: Supervised,
  { cause, error, reaction, reason }: FailedRun,
  outageAdvice: string | undefined
) {
  const { flow, started } = supervised.handle
  const hasStarted = Deferred.isDoneUnsafe(started)
  const isWaiting = reaction === "await-cluster"
  supervised.lastFailure = { flow: flow.name, cause: unwrapThrown(error) }
  const message = addSentence(reason, isOutage(error) ? outageAdvice : undefined)
  yield* Deferred.succeed(supervised.firstStart, hasStarted || isWaiting ? null : message)
  if (supervised.startup === "pending" && !isWaiting) supervised.startup = hasStarted ? "passed" : "failed"
  if (Cause.hasDies(cause) && reaction !== "await-operator") yield* Effect.logError(Cause.pretty(cause))
})

/** The delay doubles with each failure, and starts over after a flow has run for a while. */
const makeBackoff = Effect.gen(function*() {
  let step = yield* Schedule.toStep(RESTART_DELAYS)
  return Effect.fnUntraced(function*({ endedAtMs, startedAtMs }: FailedRun) {
    if (endedAtMs - startedAtMs > MAX_RESTART_DELAY_MS) step = yield* Schedule.toStep(RESTART_DELAYS)
    const [, delay] = yield* Effect.orDie(step(endedAtMs, undefined))
    return Duration.toMillis(delay)
  })
})

/** The list is briefly empty during a reload that replaces every flow. */
export const hasNoFlowStarted = (all: ReadonlyArray<Supervised>): boolean =>
  all.length > 0 && all.every(({ startup }) => startup === "failed")

/** The service then exits, and prints the reasons itself. */
const isServiceFailing = (all: ReadonlyArray<Supervised>): boolean =>
  hasNoFlowStarted(all) || (all.length > 0 && all.every(({ handle }) => handle.state.state === "failed"))

/** A refusal keeps the code with which `check` announces it. */
const toFinding = (flow: string, { error, reaction, reason }: FailedRun): Finding => {
  const advice = error instanceof Error ? toAdvice(error) : { message: reason, remedies: [] }
  const general = reaction === "await-operator" ? "flow-failed" : "flow-not-running"
  const { code, subject } = (error instanceof Error ? findFindingIn(error) : null) ??
    { code: general, subject: aboutFlow(flow) }
  const { message, remedies } = advice.remedies.length > 0 ? advice : { ...advice, message: reason }
  return makeFinding(code, subject, message, { remedies, cause: findCause(error) })
}

const describeCause = (cause: Cause.Cause<unknown>): string => {
  // A shutdown sets `stopping` before it interrupts, so this interruption came from inside the flow and is a failure.
  if (Cause.hasInterruptsOnly(cause)) return "a part of the flow was interrupted"
  const error = Cause.squash(cause)
  return error instanceof Error ? error.message : String(error)
}

const addSentence = (text: string, sentence: string | undefined): string =>
  sentence === undefined ? text : `${text}${/[.?]$/.test(text) ? "" : "."} ${sentence}`

const describeTotals = ({ deadLettered, mirrored, skipped }: FlowState): string =>
  [
    `mirrored ${pluralize(mirrored, "record")}`,
    ...(deadLettered > 0 ? [`sent ${deadLettered} to the dead-letter topic`] : []),
    ...(skipped > 0 ? [`skipped ${skipped} on which a transform failed`] : [])
  ].join(", ")
