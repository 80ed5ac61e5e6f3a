/** Decides on the gaps of a group consumer that runs outside a flow. */
import { Effect } from "effect"
import type { ResolveGap } from "../../src/kafka/group/consumerState.ts"
import type { GapError } from "../../src/kafka/group/errors.ts"

export interface GapChoices {
  readonly onSourceGap?: "fail" | "continue"
  readonly onTopicRecreated?: "continue"
}

/** Adds each gap that the consumer skips to `skipped`. */
export const makeGapResolver = (choices: GapChoices, skipped: Array<GapError>): ResolveGap => (gap) =>
  Effect.sync(() => {
    const choice = (gap.kind === "recreated" ? choices.onTopicRecreated : undefined) ?? choices.onSourceGap
    if (choice !== "continue") return null
    skipped.push(gap)
    return gap.to
  })
