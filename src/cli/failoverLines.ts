/** Renders a flow's readiness to fail over, for `check`, and how far its clients have moved. */
import type { ClusterAliases } from "../flow/findings/grouping.ts"
import type { FailoverStatus } from "../metrics/failoverStatus.ts"
import { pluralize } from "../util/plural.ts"
import type { Detail } from "./detail.ts"
import { countBySeverity } from "../flow/findings/policy.ts"
import { countStopping, renderFindings, type ShownFinding } from "./findingLines.ts"
import { indent } from "./table.ts"

const countMoved = (items: ReadonlyArray<{ readonly moved: boolean }>, noun: string): string =>
  `${items.filter(({ moved }) => moved).length} of ${pluralize(items.length, noun)}`

/** "16 of 150 topics, 9 of 30 groups" */
export const describeMoved = ({ groups, topics }: Pick<FailoverStatus, "groups" | "topics">): string =>
  `${countMoved(topics, "topic")}, ${countMoved(groups, "group")}`

const describeReadiness = (findings: ReadonlyArray<ShownFinding>): string => {
  const [open, stopping] = [countBySeverity(findings), countStopping([{ findingDetails: findings }])]
  if (stopping !== "") return `NOT ready: ${stopping}`
  const state = findings.some(({ code }) => code === "flow-not-started") ? "not ready before the flow has run" : "ready"
  return open === "" ? state : `${state}, with ${open}`
}

export const renderReadiness = (
  findings: ReadonlyArray<ShownFinding>,
  detail: Detail,
  aliases: ClusterAliases
): ReadonlyArray<string> => [
  `failover   ${describeReadiness(findings)}`,
  ...renderFindings(findings, detail, "forecast", aliases).map(indent)
]
