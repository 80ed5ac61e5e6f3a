/** The stage that makes the old primary a read-only standby. It runs between closing one direction and opening the other. */
import { Effect } from "effect"
import { prepareStandby, transferBlocks } from "../operate/standbyAccess.ts"
import { listOpening, type ReversalPlan } from "./plan.ts"
import type { Reversal } from "./reversal.ts"

export const turnAccess = Effect.fnUntraced(function*(reversal: Reversal, plan: ReversalPlan) {
  const { config, opposite } = reversal
  yield* transferBlocks(reversal, opposite.sender)
  const topics = listOpening(plan).map((name) => ({ source: name, target: name }))
  return { findings: yield* prepareStandby({ config, ...opposite }, topics) }
})
