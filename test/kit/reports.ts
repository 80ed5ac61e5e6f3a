/** The reports of `check`, `promote` and `reverse`, with each finding also as one line of text, which a test can match. */
import { Effect } from "effect"
import * as check from "../../src/commands/check/check.ts"
import * as promote from "../../src/commands/promote/promote.ts"
import * as reverse from "../../src/commands/reverse/reverse.ts"
import { describeJudged, type JudgedFinding } from "../../src/flow/findings/policy.ts"

interface JudgedFlow {
  readonly runFindings?: ReadonlyArray<JudgedFinding>
  readonly findingDetails?: ReadonlyArray<JudgedFinding>
}

/** `problems` stop the command, and `warnings` do not. A report without findings stays as it is. */
export const addLines = <Flow extends JudgedFlow>(flow: Flow) => {
  const findings = flow.runFindings ?? flow.findingDetails
  const describe = (stops: boolean) =>
    (findings ?? []).filter(({ outcome }) => (outcome === "stops") === stops).map((one) => describeJudged(one, "own"))
  const described = { problems: describe(true), warnings: describe(false), ...flow }
  return findings === undefined ? flow as typeof described : described
}

const addLinesToFlows = <Report extends { readonly flows: ReadonlyArray<JudgedFlow> }>(
  { flows, ...report }: Report
) => ({
  ...report,
  flows: flows.map((flow: Report["flows"][number]) => addLines(flow))
})

export const checkService = (...args: Parameters<typeof check.checkService>) =>
  Effect.map(check.checkService(...args), addLinesToFlows)

export const promoteService = (...args: Parameters<typeof promote.promoteService>) =>
  Effect.map(promote.promoteService(...args), addLinesToFlows)

export const reverseService = (...args: Parameters<typeof reverse.reverseService>) =>
  Effect.map(reverse.reverseService(...args), addLinesToFlows)
