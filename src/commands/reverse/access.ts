/** The stage that makes the old primary a read-only standby. It runs between closing one direction and opening the other. */
import { Effect } from "effect"
import { listOpening } from "./plan.ts"
import type { ReversalStage } from "./reversal.ts"

export const turnAccess: ReversalStage = Effect.fnUntraced(function*(reversal) {
  const { opposite, plan, sender } = reversal
  const closed = new Set([...listOpening(plan), ...plan.dropped])
  // An interrupted `promote` may have left blocks on the new primary, and cannot be repeated once the direction is closed.
  yield* sender.read
  yield* sender.allowWrites("target", (topic) => closed.has(topic))
  return { findings: yield* opposite.sender.blockReversed(reversal, listOpening(plan)) }
})
