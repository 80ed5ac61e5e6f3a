/** Renders the table with which `status` opens if a service has many flows. Its rows and their order are the status page's. */
import { listRows } from "../metrics/page/flowRows.js"
import { describeUnprotected, findMainCause, findState, findTrouble } from "../metrics/page/overall.js"
import type { FlowStatus } from "../metrics/status.ts"
import { listFirst } from "../util/text.ts"
import { describeRest, type Detail, takeShown } from "./detail.ts"
import { table } from "./table.ts"

const MAX_CAUSE_LENGTH = 48

export const renderFlowTable = (
  flows: ReadonlyArray<FlowStatus>,
  wallMs: number,
  detail: Detail,
  maxRows: number
): string => {
  const shorten = (cause: string): string =>
    detail === "full" || cause.length <= MAX_CAUSE_LENGTH ? cause : `${cause.slice(0, MAX_CAUSE_LENGTH - 3)}...`
  const rows = takeShown(listRows(flows, wallMs, ""), detail, maxRows)
    .map(({ age, cause, contact, lag, name, state }) => [name, state, lag, age, contact, shorten(cause)])
  return [
    table(["flow", "state", "lag", "age", "last contact", "cause"], rows, new Set([2, 3, 4])),
    ...rows.length === flows.length ? [] : [describeRest(flows.length - rows.length, "more flows")]
  ].join("\n")
}

/** One sentence each for the flows that need attention, the primaries without a standby, and the sites that are offline. */
export const announceFlows = (flows: ReadonlyArray<FlowStatus>): ReadonlyArray<string> => {
  const troubled = flows.filter((flow) => findTrouble(flow) !== undefined).length
  const main = findMainCause(flows)
  const worst = main === undefined || main.isOffline === true ? "" : ` The worst cause: ${main.headline}.`
  const sites = [...new Set(flows.flatMap(({ offline }) => offline === undefined ? [] : `"${offline.cluster}"`))]
  const running = flows.filter((flow) => findState(flow).state === "running").length
  const unprotected = describeUnprotected(flows)
  const count = (n: number, one: string, several: string) => `${n} of ${flows.length} flows ${n === 1 ? one : several}`
  return [
    troubled > 0
      ? `${count(troubled, "needs", "need")} attention.${worst}`
      : running === flows.length
      ? "Every flow is running."
      : `${count(running, "is", "are")} running.`,
    ...unprotected === null ? [] : [`After a failover, ${unprotected}.`],
    ...sites.length === 0 ? [] : [`${listFirst(sites)} ${sites.length === 1 ? "is" : "are"} offline.`]
  ]
}
