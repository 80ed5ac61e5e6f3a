/** Runs the guards that can refuse the flow (checks/guards/guards.ts). */
import { Effect } from "effect"
import { checkGuards } from "../../checks/guards/runner.ts"
import { toDistinctKey } from "../../flow/findings/policy.ts"
import { describeLeftOut, groupByOwnership } from "../../topics/foreignTopics.ts"
import type { FlowStep } from "./step.ts"

export const startGuards: FlowStep = {
  plan: Effect.fnUntraced(function*(previewed) {
    const { config, flow, isRefused, listBlockingGaps, mapping, selection } = previewed
    // The guards read the group and the ledger, which may be the very cause of a refusal. `reverse` has its own checks.
    const isSkipped = isRefused || flow.opensTopics !== undefined
    const ofGuards = isSkipped ? [] : yield* checkGuards(previewed, selection, "start")
    // The guard that refuses a new flow has reported some of the left-out topics already.
    const reported = new Set(ofGuards.map(toDistinctKey))
    const leftOut = groupByOwnership(mapping.claims.leftOut).map((same) => describeLeftOut(config, flow, same))
      .filter((finding) => !reported.has(toDistinctKey(finding)))
    // Beside a gap or a left-out topic, `run` would mirror the other topics. But `check` passes only if it would mirror all.
    return { findings: [...ofGuards, ...listBlockingGaps(), ...leftOut] }
  }),
  start: Effect.fnUntraced(function*({ guards, results, selection }) {
    results.guardRecords = yield* guards.start(selection)
  })
}
