/** One flow's part of a command that has several steps, and the progress lines that it prints. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { aboutFlow, type Finding, makeFinding } from "../mirror/state/findings/finding.ts"
import { toAdvice } from "../mirror/state/findings/remedy.ts"

export interface CommandRun {
  readonly config: ResolvedConfig
  readonly flow: ResolvedFlow
  /** Announces the step that starts now. */
  readonly onStep: (step: string) => void
  /** Describes how far the step is. Shown if the step takes long. */
  readonly onWait: (what: string) => void
  /** Prints a warning at once, unless the run has printed it before. */
  readonly onWarning: (message: string) => void
}

export interface WatchedRun extends CommandRun {
  /** Repeats the current step, with what it waits for, while the work takes long. */
  readonly watch: <A, E, R>(work: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>
}

/** A step that has taken over a minute, such as the wait for the clients, is repeated less often. */
const isProgressDue = (seconds: number): boolean => seconds % (seconds > 60 ? 30 : 5) === 0

export const beginRun = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  onProgress: (line: string) => void
): WatchedRun => {
  let current = { step: "connecting", seconds: 0, detail: "" }
  const warned = new Set<string>()
  const tick = Effect.sync(() => {
    if (!isProgressDue(++current.seconds)) return
    onProgress(`flow ${flow.name}: still ${current.step} after ${current.seconds} s${current.detail}`)
  })
  return {
    config,
    flow,
    onStep: (step) => {
      current = { step, seconds: 0, detail: "" }
      onProgress(`flow ${flow.name}: ${step}`)
    },
    onWait: (what) => {
      current.detail = `: ${what}`
    },
    onWarning: (message) => {
      if (!warned.has(message)) onProgress(`flow ${flow.name}: warning: ${message}`)
      warned.add(message)
    },
    watch: (work) => Effect.raceFirst(work, Effect.forever(Effect.delay(tick, 1_000)))
  }
}

/** One finding for each line of a step's error. */
export const toFailures = ({ name }: ResolvedFlow, error: Error): ReadonlyArray<Finding> => {
  const { message, remedies } = toAdvice(error)
  return message.split("\n").map((line) => makeFinding("step-failed", aboutFlow(name), line, { remedies }))
}
