/**
 * The progress of a command. Every five seconds, one line names the step that is running, and says how far it is. A command
 * that works on each flow in announced steps has an activity, and so a line, for each flow (commandRun.ts).
 */
import { Context, Effect } from "effect"
import type { Remedy } from "../flow/findings/finding.ts"

/** Prints a progress line, and any remedies below it. */
export type OnProgress = (line: string, remedies?: ReadonlyArray<Remedy>) => void

interface ProgressStep {
  /** Follows "still". */
  readonly name: string
  detail: string
}

const makeStep = (name = "working"): ProgressStep => ({ name, detail: "" })

/** An activity that has taken over a minute, such as the wait for the clients, is repeated less often. */
const isLineDue = (seconds: number): boolean => seconds % (seconds > 60 ? 30 : 5) === 0

export class CommandActivity {
  readonly #label: string
  /** The last one is shown, with the last detail that any step has. */
  readonly innerSteps = new Set<ProgressStep>()
  step = makeStep()
  /** Since the last announced step. */
  seconds = 0

  /** `label` begins each line. */
  constructor(label: string) {
    this.#label = label
  }

  /** Without a name, it only ends the current step. */
  setStep(name?: string): void {
    this.step = makeStep(name)
  }

  describe(): string {
    const steps = [this.step, ...this.innerSteps]
    const detail = steps.findLast((step) => step.detail !== "")?.detail
    return `${this.#label}still ${steps.at(-1)?.name} after ${this.seconds} s${
      detail === undefined ? "" : `: ${detail}`
    }`
  }
}

interface ProgressContext {
  /** While there are any, they are shown in place of the command's own activity. */
  readonly watched: Set<CommandActivity>
  readonly activity: CommandActivity
  readonly step: ProgressStep
}

/** Null if nothing shows the progress, as in a call of the library. */
const CurrentProgress = Context.Reference<ProgressContext | null>("onceover/CurrentProgress", {
  defaultValue: () => null
})

/** Prints the progress of the work, unless a caller does that already. */
export const showProgress = (print: OnProgress) => <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.gen(function*() {
    if ((yield* CurrentProgress) !== null) return yield* work
    const own = new CommandActivity("")
    const watched = new Set<CommandActivity>()
    const tick = Effect.sync(() => {
      for (const activity of [own, ...watched]) activity.seconds++
      for (const activity of watched.size > 0 ? watched : [own]) {
        if (isLineDue(activity.seconds)) print(activity.describe())
      }
    })
    const shown = Effect.provideService(work, CurrentProgress, { watched, activity: own, step: own.step })
    return yield* Effect.raceFirst(shown, Effect.forever(Effect.delay(tick, 1_000)))
  })

/** Shows the activity while the work runs. Its step ends with the work. */
export const watchActivity = <A, E, R>(
  activity: CommandActivity,
  work: Effect.Effect<A, E, R>
): Effect.Effect<A, E, R> =>
  Effect.gen(function*() {
    const outer = yield* CurrentProgress
    if (outer === null) return yield* work
    outer.watched.add(activity)
    const end = Effect.sync(() => {
      outer.watched.delete(activity)
      activity.setStep()
    })
    return yield* Effect.ensuring(
      Effect.provideService(work, CurrentProgress, { ...outer, activity, step: activity.step }),
      end
    )
  })

/** Names what the work does, such as "connecting", for as long as it runs. That is printed only if a line falls due. */
export const inStep = (name: string) => <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.gen(function*() {
    const outer = yield* CurrentProgress
    if (outer === null) return yield* work
    const [{ innerSteps }, step] = [outer.activity, makeStep(name)]
    innerSteps.add(step)
    const end = Effect.sync(() => innerSteps.delete(step))
    return yield* Effect.ensuring(Effect.provideService(work, CurrentProgress, { ...outer, step }), end)
  })

/** Returns a function that says how far the current step is. It may be called very often. */
export const openStepDetail: Effect.Effect<(detail: string) => void> = Effect.gen(function*() {
  const context = yield* CurrentProgress
  return (detail) => {
    if (context !== null) context.step.detail = detail
  }
})
