/** Renders the table with which `status` opens if a service has many flows. */
import type { FlowStatus } from "../metrics/status.ts"
import { hasNoTopics } from "../service/summary/facts.ts"
import { sum } from "../util/sum.ts"
import { formatSpan, listFirst } from "../util/text.ts"
import { compareNames, describeRest, type Detail, takeShown } from "./detail.ts"
import { table } from "./table.ts"

/** More flows than this get the table. The status page has the same limit. */
export const MAX_UNTABULATED = 3

/** The worst cause that someone should act on. */
export const findTrouble = ({ summary }: FlowStatus) => summary.causes.find(({ isOffline }) => isOffline !== true)

/** After `reverse`, both directions see an outage, but only one of them can fail over. */
export const hasTopics = (flow: FlowStatus): boolean => !hasNoTopics(flow)

const rankFlow = (flow: FlowStatus): number => {
  const trouble = findTrouble(flow)
  if (trouble !== undefined) return trouble.severity === "problem" ? 4 : 3
  return flow.offline !== undefined ? 2 : Number(flow.summary.isPromoted || flow.state !== "running")
}

/** The worst first. */
export const compareFlows = (a: FlowStatus, b: FlowStatus): number =>
  rankFlow(b) - rankFlow(a) || Number(hasTopics(b)) - Number(hasTopics(a))

/** When the cluster that has been silent for longer last responded. Null if that is unknown. */
const findContact = ({ contacts, offline }: FlowStatus): number | null => {
  const times = contacts.filter(({ cluster }) => cluster === (offline?.cluster ?? cluster)).map(({ at }) => at)
  return times.length > 0 && times.every((at) => at !== null) ? Math.min(...times.map(Date.parse)) : null
}

const compareRows = (a: FlowStatus, b: FlowStatus): number =>
  compareFlows(a, b) || (a.offline && b.offline ? (findContact(a) ?? 0) - (findContact(b) ?? 0) : 0) ||
  (b.lagSeconds ?? 0) - (a.lagSeconds ?? 0) || compareNames(a.name, b.name)

const formatLag = (flow: FlowStatus): string => {
  const format = (lags: ReadonlyArray<number>) => sum(lags).toLocaleString("en-US")
  const { partitions } = flow
  if (partitions.length === 0) return flow.state === "running" && hasNoTopics(flow) ? "-" : "?"
  const current = partitions.flatMap(({ lag }) => lag ?? [])
  if (current.length === partitions.length) {
    return `${flow.offline?.cluster === flow.source ? "was " : ""}${format(current)}`
  }
  const last = partitions.flatMap(({ lag, lastKnownLag }) => lag ?? lastKnownLag ?? [])
  return last.length === partitions.length ? `was ${format(last)}` : "?"
}

const MAX_CAUSE_LENGTH = 48

const toRow = (flow: FlowStatus, wallMs: number, detail: Detail): ReadonlyArray<string> => {
  const { lagSeconds, name, offline, source, state, summary } = flow
  const contactMs = findContact(flow)
  const cause = (findTrouble(flow) ?? summary.causes[0])?.headline ?? (summary.isPromoted ? "it has failed over" : "")
  return [
    name,
    offline === undefined ? state : "offline",
    formatLag(flow),
    lagSeconds === null || offline?.cluster === source ? "?" : formatSpan(lagSeconds),
    contactMs === null ? "?" : `${formatSpan((wallMs - contactMs) / 1000)} ago`,
    detail === "full" || cause.length <= MAX_CAUSE_LENGTH ? cause : `${cause.slice(0, MAX_CAUSE_LENGTH - 3)}...`
  ]
}

export const renderFlowTable = (
  flows: ReadonlyArray<FlowStatus>,
  wallMs: number,
  detail: Detail,
  maxRows: number
): string => {
  const shown = takeShown(flows.toSorted(compareRows), detail, maxRows)
  const head = ["flow", "state", "lag", "age", "last contact", "cause"]
  return [
    table(head, shown.map((flow) => toRow(flow, wallMs, detail)), new Set([2, 3, 4])),
    ...shown.length === flows.length ? [] : [describeRest(flows.length - shown.length, "more flows")]
  ].join("\n")
}

/** One sentence for the flows that need attention, and one for the sites that are offline. */
export const announceFlows = (flows: ReadonlyArray<FlowStatus>): ReadonlyArray<string> => {
  const troubled = flows.filter((flow) => findTrouble(flow) !== undefined).length
  const sites = [...new Set(flows.flatMap(({ offline }) => offline === undefined ? [] : `"${offline.cluster}"`))]
  const running = flows.filter(({ offline, state }) => state === "running" && offline === undefined).length
  const count = (n: number, one: string, several: string) => `${n} of ${flows.length} flows ${n === 1 ? one : several}`
  return [
    troubled > 0
      ? `${count(troubled, "needs", "need")} attention.`
      : running === flows.length
      ? "Every flow is running."
      : `${count(running, "is", "are")} running.`,
    ...sites.length === 0 ? [] : [`${listFirst(sites)} ${sites.length === 1 ? "is" : "are"} offline.`]
  ]
}
