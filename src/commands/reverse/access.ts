/** The stage that makes the old primary a read-only standby. It runs between closing one direction and opening the other. */
import { Effect } from "effect"
import { removeBlocks } from "../../mirror/tasks/access/changeBlocks.ts"
import { prepareStandby, toAclLog, transferBlocks } from "../../mirror/session/send/standbyAccess.ts"
import { listOpening, type ReversalPlan } from "./plan.ts"
import type { Reversal } from "./reversal.ts"

/** An interrupted `promote` may have left blocks on the new primary, and cannot be repeated once the direction is closed. */
const unblockPrimary = ({ clusters, sender }: Reversal, plan: ReversalPlan) => {
  const closed = new Set([...listOpening(plan), ...plan.dropped])
  return removeBlocks(
    { cluster: clusters.targetAdmin, side: "target", controlLog: toAclLog(sender) },
    (topic) => closed.has(topic)
  )
}

export const turnAccess = Effect.fnUntraced(function*(reversal: Reversal, plan: ReversalPlan) {
  const { config, opposite } = reversal
  yield* unblockPrimary(reversal, plan)
  yield* transferBlocks(reversal, opposite.sender)
  const topics = listOpening(plan).map((name) => ({ source: name, target: name }))
  return { findings: yield* prepareStandby({ config, ...opposite }, topics) }
})
