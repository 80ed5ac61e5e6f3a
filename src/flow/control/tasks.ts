/**
 * Runs a flow's control tasks in its leader. Each task repeats at its interval and whenever the topics change.
 * A failed pass is logged and retried, and never stops the flow.
 */
import { Clock, Effect } from "effect"
import { PatternTimeout } from "../../util/boundedRegex.ts"
import type { Signal } from "../../util/signal.ts"
import type { FlowState } from "../status/flowState.ts"
import type { TaskAge } from "../status/taskAges.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { failAfter, type TimedOut } from "../../util/timeout.ts"
import type { Unavailable } from "../errors.ts"
import { runCheck, toFailure } from "../status/periodicCheck.ts"
import type { ProblemOwner } from "../status/problems.ts"
import { type Finding, makeTaskFailure } from "../findings/finding.ts"
import { sumBy } from "../../util/sum.ts"

export interface TaskReport {
  /** Changes made on the target. */
  readonly changed: number
  readonly findings: ReadonlyArray<Finding>
  /** The pass could not list all of its work, so it does not count as a success. Its first finding says why. */
  readonly isPartial?: boolean
}

export interface ControlTask {
  /** The name in /status and in the metrics, such as "settings", "acls" or "deletes". */
  readonly name: string
  readonly intervalMs: number
  readonly pass: Effect.Effect<TaskReport, TaskError>
}

type TaskError = WireError | Unavailable | TimedOut | PatternTimeout

export interface TaskPorts {
  readonly state: FlowState
  /** Fires when topics are added, removed or changed. */
  readonly changed: Signal
  readonly onPass: (task: string, changed: number) => void
}

export const NOTHING_TO_REPORT: TaskReport = { changed: 0, findings: [] }

/** The report of a pass that has several parts. */
export const mergeReports = (...reports: ReadonlyArray<TaskReport>): TaskReport => ({
  changed: sumBy(reports, ({ changed }) => changed),
  findings: reports.flatMap(({ findings }) => findings),
  isPartial: reports.some(({ isPartial }) => isPartial)
})

export const toTaskOwner = (name: string): ProblemOwner => ({ name, isTask: true, isAlwaysListed: true })

/** Turns a failed pass into a report with that problem. */
export const reportFailure = (flow: string, pass: ControlTask["pass"]): Effect.Effect<TaskReport> =>
  Effect.catch(pass, (error) => Effect.succeed({ changed: 0, findings: [toFailure(flow, error)] }))

/** The minimum pause between passes, since many topics may change in quick succession. */
const MIN_PAUSE_MS = 500
/** A failed pass does not wait for a longer interval. */
const RETRY_MS = 60_000

/** A regular expression that times out is a configuration problem, not a bug: it must not stop the flow. */
const failOnPatternTimeout = (defect: unknown): Effect.Effect<never, PatternTimeout> =>
  defect instanceof PatternTimeout ? Effect.fail(defect) : Effect.die(defect)

/** A last resort against a pass that never ends. Each request has a much shorter timeout. */
const PASS_TIMEOUT_MS = 600_000

const runPass = Effect.fnUntraced(function*(flow: string, task: ControlTask, age: TaskAge) {
  const timeoutMs = PASS_TIMEOUT_MS + age.maxAgeMs
  age.passStartedAtMs = yield* Clock.currentTimeMillis
  const report = yield* task.pass.pipe(
    Effect.catchDefect(failOnPatternTimeout),
    failAfter(timeoutMs, `a pass of the task "${task.name}" did not end within ${timeoutMs / 1000} s`),
    Effect.tapError((error) => Effect.sync(() => void (age.failure = toFailure(flow, error))))
  )
  age.failure = report.isPartial ? report.findings[0] ?? makeTaskFailure(flow, "the pass was incomplete") : null
  if (age.failure === null) age.succeededAtMs = age.passStartedAtMs
  return report
})

const runTask = Effect.fnUntraced(function*(task: ControlTask, { changed, onPass, state }: TaskPorts) {
  const age = state.taskAges.add(task.name, task.intervalMs, yield* Clock.currentTimeMillis)
  const afterPause = (wait: Effect.Effect<void>) => Effect.delay(wait, Math.min(MIN_PAUSE_MS, task.intervalMs))
  const chooseWaitMs = (): number => age.failure === null ? task.intervalMs : Math.min(task.intervalMs, RETRY_MS)
  const check = runPass(state.name, task, age).pipe(
    Effect.tapError(() => Effect.sync(() => onPass(task.name, 0))),
    Effect.map((report) => {
      onPass(task.name, report.changed)
      return report.findings
    })
  )
  return yield* runCheck(state, {
    owner: toTaskOwner(task.name),
    check,
    wait: Effect.suspend(() => afterPause(Effect.sleep(chooseWaitMs()))),
    nextChange: () => afterPause(changed.next)
  }).pipe(Effect.ensuring(Effect.sync(() => state.taskAges.remove(task.name))))
})

/** Runs until interrupted, when another process takes over the tasks. */
export const runTasks = (tasks: ReadonlyArray<ControlTask>, ports: TaskPorts): Effect.Effect<never> =>
  Effect.andThen(Effect.forEach(tasks, (task) => runTask(task, ports), { concurrency: "unbounded" }), Effect.never)
