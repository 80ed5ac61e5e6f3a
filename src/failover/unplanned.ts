/** Spares a flow that only collects or masks records the warnings about applications that will never move. */
import { makeCommand } from "../flow/findings/commandText.ts"
import { isFailoverDisabled } from "../config/purpose.ts"
import { CATALOG } from "../catalog/catalog.ts"
import { aboutFlow, makeFinding } from "../flow/findings/finding.ts"
import type { JudgedFinding } from "../flow/findings/verdict.ts"
import { judgeForFlow } from "./readiness.ts"
import type { FailoverSnapshot } from "./snapshot.ts"

/**
 * Leaves those warnings out. While `promote` accepts the flow, one note replaces them, and a finding that would stop that command
 * stays, so readiness does not change.
 */
export const summarizeUnplanned = (
  { file, flow }: FailoverSnapshot,
  findings: ReadonlyArray<JudgedFinding>
): ReadonlyArray<JudgedFinding> => {
  if (flow.isFailoverEnabled) return findings
  if (isFailoverDisabled(flow)) return findings.filter(({ code }) => !CATALOG[code].isForFailover)
  const message = `the flow prepares no failover (failover.enabled), so "${flow.target}" is no standby for applications`
  const remedies = [{
    text: "To list what they would lack there",
    command: makeCommand("plan", file, { flow: flow.name })
  }]
  return [
    ...findings.filter(({ code, outcome }) => outcome === "stops" || !CATALOG[code].isForFailover),
    ...judgeForFlow(flow, [makeFinding("failover-unplanned", aboutFlow(flow.name), message, { remedies })])
  ]
}
