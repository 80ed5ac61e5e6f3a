/** Spares a flow that only collects or masks records the warnings about applications that will never move. */
import { makeCommand } from "../../flow/findings/commandText.ts"
import { isFailoverDisabled } from "../../config/purpose.ts"
import { CATALOG } from "../../catalog/catalog.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import type { JudgedFinding } from "../../flow/findings/policy.ts"
import { judgeForFlow } from "./readiness.ts"
import type { FailoverSnapshot } from "./snapshot.ts"
import type { ResolvedFlow } from "../../config/types.ts"

/** With `failover.enabled: false`, nothing speaks of a failover. */
export const omitIfFailoverDisabled = <F extends Finding>(
  flow: ResolvedFlow,
  findings: ReadonlyArray<F>
): ReadonlyArray<F> => isFailoverDisabled(flow) ? findings.filter(({ code }) => !CATALOG[code].isForFailover) : findings

/**
 * Leaves those warnings out. While `promote` accepts the flow, one note replaces them, and the problems among them stay. The risks
 * stop that command too under `failover.strict`, but they would make every minimal file need attention.
 */
export const summarizeUnplanned = (
  { file, flow }: FailoverSnapshot,
  findings: ReadonlyArray<JudgedFinding>
): ReadonlyArray<JudgedFinding> => {
  if (flow.isFailoverEnabled) return findings
  if (isFailoverDisabled(flow)) return omitIfFailoverDisabled(flow, findings)
  const message = `the flow prepares no failover (failover.enabled), so "${flow.target}" is no standby for applications`
  const remedies = [{
    text: "To list what they would lack there",
    command: makeCommand("plan", file, { flow: flow.name })
  }]
  return [
    ...findings.filter(({ code, severity }) => severity === "problem" || !CATALOG[code].isForFailover),
    ...judgeForFlow(flow, [makeFinding("failover-unplanned", aboutFlow(flow.name), message, { remedies })])
  ]
}
