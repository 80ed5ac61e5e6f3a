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
import { findCause } from "../findings/finding.ts"
import type { FlowProblem, ProblemOwner } from "../status/problems.ts"

/** A plain string is a cause of its own. */
export type TaskMessage = string | FlowProblem

export interface TaskReport {
  /** Changes made on the target. */
  readonly changed: number
  /** What failed, one message each. */
  readonly problems: ReadonlyArray<TaskMessage>
  /** Informational messages; no action is needed. */
  readonly notes: ReadonlyArray<TaskMessage>
  /** The pass could not list all of its work, so it does not count as a success. */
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

const EMPTY_REPORT: TaskReport = { changed: 0, problems: [], notes: [] }

const toProblem = (message: TaskMessage): FlowProblem => typeof message === "string" ? { message } : message

export const toFailure = (error: TaskError): FlowProblem => ({ message: error.message, cause: findCause(error) })

export const toTaskOwner = (name: string): ProblemOwner => ({
  name,
  shownAs: "task",
  isAlwaysListed: true
})

/** Turns a failed pass into a report with that problem. */
export const reportFailure = (pass: ControlTask["pass"]): Effect.Effect<TaskReport> =>
  Effect.catch(pass, (error) => Effect.succeed({ ...EMPTY_REPORT, problems: [toFailure(error)] }))

/** The minimum pause between passes, since many topics may change in quick succession. */
const MIN_PAUSE_MS = 500
/** A failed pass does not wait for a longer interval. */
const RETRY_MS = 60_000

/** A regular expression that times out is a configuration problem, not a bug: it must not stop the flow. */
const failOnPatternTimeout = (defect: unknown): Effect.Effect<never, PatternTimeout> =>
  defect instanceof PatternTimeout ? Effect.fail(defect) : Effect.die(defect)

/** A last resort against a pass that never ends. Each request has a much shorter timeout. */
const PASS_TIMEOUT_MS = 600_000

const runPass = Effect.fnUntraced(function*(task: ControlTask, age: TaskAge) {
  const timeoutMs = PASS_TIMEOUT_MS + age.maxAgeMs
  age.passStartedAtMs = yield* Clock.currentTimeMillis
  const report = yield* task.pass.pipe(
    Effect.catchDefect(failOnPatternTimeout),
    failAfter(timeoutMs, `a pass of the task "${task.name}" did not end within ${timeoutMs / 1000} s`),
    Effect.tapError((error) => Effect.sync(() => void (age.failure = toFailure(error))))
  )
  age.failure = report.isPartial === true ? toProblem(report.problems[0] ?? "the pass was incomplete") : null
  if (age.failure === null) age.succeededAtMs = age.passStartedAtMs
  return report
})

const runTask = (task: ControlTask, { changed, onPass, state }: TaskPorts): Effect.Effect<never> =>
  Effect.gen(function*() {
    const owner = toTaskOwner(task.name)
    const age = state.taskAges.add(task.name, task.intervalMs, yield* Clock.currentTimeMillis)
    while (true) {
      const { next } = changed
      const report = yield* reportFailure(runPass(task, age))
      const notes = report.notes.map((note) => ({ ...toProblem(note), severity: "note" } as const))
      state.problems.report(owner, [...report.problems.map(toProblem), ...notes])
      onPass(task.name, report.changed)
      yield* Effect.sleep(Math.min(MIN_PAUSE_MS, task.intervalMs))
      const waitMs = age.failure === null ? task.intervalMs : Math.min(task.intervalMs, RETRY_MS)
      yield* Effect.raceFirst(Effect.sleep(waitMs), next)
    }
  })

/** Runs until interrupted, when another process takes over the tasks. */
export const runTasks = (tasks: ReadonlyArray<ControlTask>, ports: TaskPorts): Effect.Effect<never> =>
  Effect.forEach(tasks, (task) => runTask(task, ports), { concurrency: "unbounded", discard: true }).pipe(
    Effect.andThen(Effect.never),
    Effect.ensuring(Effect.sync(() => {
      for (const { name } of tasks) {
        ports.state.problems.withdraw(toTaskOwner(name))
        ports.state.taskAges.remove(name)
      }
    }))
  )

/** A check fails briefly whenever a partition gets another leader. */
const CHECK_GRACE_MS = 60_000

/** Takes the result of each check. */
export type OnProblems = (problems: ReadonlyArray<TaskMessage>) => Effect.Effect<void>

/** Runs a loop of checks, which /status lists as a task once one of its problems has lasted for a minute. */
export const runChecks = (
  name: string,
  { problems }: FlowState,
  watch: (onProblems: OnProblems) => Effect.Effect<never>
): Effect.Effect<never> => {
  const owner: ProblemOwner = { name, shownAs: "task", graceMs: CHECK_GRACE_MS }
  return Effect.ensuring(
    watch((found) => Effect.sync(() => problems.report(owner, found.map(toProblem)))),
    Effect.sync(() => problems.withdraw(owner))
  )
}
