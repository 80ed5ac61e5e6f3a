/** Reports before the first failover that `reverse` will refuse a flow. Pure. */
import { whyIrreversible } from "../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"

export const FAILBACK_GUIDE = `(docs/reference/loops.md, "Failback without reverse")`

export const findIrreversible = (flow: ResolvedFlow): ReadonlyArray<Finding> => {
  const why = whyIrreversible(flow.reverses ?? flow)
  if (why === null) return []
  const message = `flow ${flow.name} cannot be reversed after a failover, because ${why}`
  const text = `To fail back, change that setting or plan a second flow ${FAILBACK_GUIDE}`
  return [makeFinding("flow-irreversible", aboutFlow(flow.name), message, { remedies: [{ text }] })]
}
