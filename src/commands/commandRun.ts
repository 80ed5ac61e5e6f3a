/** One flow's part of a command that has several steps, and the progress lines that it prints. */
import type { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import type { CommandRun } from "./session/context.ts"
import { CommandActivity, type OnProgress, watchActivity } from "./progress.ts"

export interface WatchedRun extends CommandRun {
  /** Repeats the current step, with what it waits for, while the work takes long. The caller must use `showProgress`. */
  readonly watch: <A, E, R>(work: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>
}

export const beginRun = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  onProgress: OnProgress
): WatchedRun => {
  const label = `flow ${flow.name}: `
  const activity = new CommandActivity(label)
  const warned = new Set<string>()
  return {
    config,
    flow,
    onStep: (step) => {
      activity.setStep(step)
      activity.seconds = 0
      onProgress(label + step)
    },
    onWait: (what) => {
      activity.step.detail = what
    },
    onWarning: (message, remedies, severity = "warning") => {
      if (!warned.has(message)) onProgress(`${label}${severity}: ${message}`, remedies)
      warned.add(message)
    },
    watch: (work) => watchActivity(activity, work)
  }
}
