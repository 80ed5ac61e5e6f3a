/** Determines the page's headline, and the order of its flows. It uses no DOM, so tests can read the headline without a browser. */

/** @import { StatusInput } from "../status.ts" */

export const TONES = { problem: "bad", risk: "warn", warning: "warn", ok: "good", unknown: "idle" }

/** @typedef {StatusInput["flows"][number]} Flow */

/** The worst cause that someone should act on. @param {Flow} flow */
export const findTrouble = ({ summary }) => summary.causes.find(({ isOffline }) => isOffline !== true)

/** @param {Flow} flow */
const rankFlow = (flow) => {
  const trouble = findTrouble(flow)
  if (trouble !== undefined) return trouble.severity === "problem" ? 4 : 3
  return flow.offline !== undefined ? 2 : Number(flow.state !== "running")
}

/**
 * After `reverse`, both directions see an outage, but only one of them can fail over.
 * @param {StatusInput["flows"][number]} flow
 */
const hasTopics = ({ topics }) => topics.length !== 0

/** The worst first. @param {Flow} a @param {Flow} b */
export const compareFlows = (a, b) => rankFlow(b) - rankFlow(a) || Number(hasTopics(b)) - Number(hasTopics(a))

/** @param {StatusInput} status */
export const sortFlows = ({ flows }) => flows.toSorted(compareFlows)

/** @param {StatusInput} status */
export const describeOverall = (status) => {
  const { flows } = status
  if (flows.length === 0) return { text: "no flows", tone: "idle" }
  const causes = sortFlows(status).flatMap((flow) => findTrouble(flow) ?? [])
  const [worst] = causes
  if (worst !== undefined) {
    const isShared = causes.every(({ headline }) => headline === worst.headline)
    const text = isShared ? worst.headline : `${causes.length} of ${flows.length} flows need attention`
    // The headline suits the tab's title. On the page, the flow's own line has it.
    return { text, label: isShared ? "needs attention" : text, tone: TONES[worst.severity] }
  }
  const sites = [...new Set(flows.flatMap(({ offline }) => offline?.cluster ?? []))]
  if (sites.length > 0) {
    return { text: sites.length === 1 ? `"${sites[0]}" is offline` : `${sites.length} sites are offline`, tone: "warn" }
  }
  const passing = flows.find(({ state }) => state !== "running")
  if (passing !== undefined) return { text: passing.state, tone: "idle" }
  if (flows.every(({ summary }) => summary.isPromoted)) return { text: "failed over", tone: "good" }
  return { text: flows.length === 1 ? "running" : `all ${flows.length} flows running`, tone: "good" }
}
