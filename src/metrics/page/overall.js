/** Determines the page's headline, and the order and state of its flows. It uses no DOM, so `onceover status` shares it. */

/** @import { StatusInput } from "../status.ts" */
/** @typedef {StatusInput["flows"][number]} Flow */
/** @typedef {Flow["summary"]["causes"][number]} Cause */

export const TONES = { problem: "bad", risk: "warn", warning: "warn", note: "idle", ok: "good", unknown: "idle" }

/** More flows than this get the table. */
export const MAX_UNTABULATED = 3

/** The worst cause that someone should act on. @param {Flow} flow */
export const findTrouble = ({ summary }) => summary.causes.find(({ isOffline }) => isOffline !== true)

/** An offline site is ordinary, but unlike most risks it stops records. @param {Cause} cause */
const rankCause = ({ isOffline, severity }) => isOffline ? 3 : severity === "problem" ? 4 : 2

/** @param {Flow} flow */
export const findWorstCause = ({ summary }) => summary.causes.toSorted((a, b) => rankCause(b) - rankCause(a))[0]

/**
 * The state that the screens show, and its start if that is known. In /status, a flow is "running" while its lanes are, even if a
 * pause, a promotion or an outage leaves them nothing to do.
 * @param {Flow} flow
 * @returns {{ readonly state: string, readonly since?: string }}
 */
export const findState = ({ offline, since, state, summary, topics }) => {
  if (offline !== undefined) return { state: "offline", since: offline.since }
  if (state !== "running") return { state, since }
  const outage = summary.causes.find(({ stopsMirroring }) => stopsMirroring)
  if (outage !== undefined) return { state: "blocked", since: outage.since }
  if (summary.isPromoted) return { state: "promoted" }
  const states = new Set(topics.map((topic) => topic.state))
  return states.has("paused") ? { state: states.has("mirroring") ? "partly paused" : "paused" } : { state, since }
}

/**
 * After `reverse`, both directions see an outage, but only one of them can fail over. A flow that has just started lists its
 * partitions before its topics.
 * @param {Flow} flow
 */
export const hasTopics = ({ partitions, topics }) => topics.length + partitions.length > 0

/** @param {Flow} flow */
const rankFlow = (flow) => {
  const cause = findWorstCause(flow)
  if (cause === undefined) return Number(flow.summary.isPromoted || flow.state !== "running")
  // Among flows with equally bad causes, those that mirror nothing come first.
  return 2 * rankCause(cause) + Number(findState(flow).state !== "running")
}

/** The worst first. @param {Flow} a @param {Flow} b */
export const compareFlows = (a, b) => rankFlow(b) - rankFlow(a) || Number(hasTopics(b)) - Number(hasTopics(a))

/** Of the worst causes, the one that most flows share, such as the outage of their centre. @param {ReadonlyArray<Flow>} flows */
export const findMainCause = (flows) => {
  const causes = flows.toSorted(compareFlows).flatMap((flow) => findWorstCause(flow) ?? [])
  const worst = causes.filter((cause) => rankCause(cause) === rankCause(causes[0] ?? cause))
  return [...Map.groupBy(worst, ({ headline }) => headline).values()].sort((a, b) => b.length - a.length)[0]?.[0]
}

/**
 * Names the new primaries that have no standby, or returns null. A move ends in this state, so it is neither green nor an alarm.
 * @param {ReadonlyArray<Flow>} flows
 */
export const describeUnprotected = (flows) => {
  const clusters = [...new Set(flows.filter(({ summary }) => summary.lacksStandby).map(({ target }) => target))]
  if (clusters.length === 0) return null
  return clusters.length === 1 ? `"${clusters[0]}" has no standby` : `${clusters.length} clusters have no standby`
}

/** @param {ReadonlyArray<Flow>} flows */
const describeCalm = (flows) => {
  if (flows.length === 0) return { text: "no flows", tone: "idle" }
  const passing = flows.find(({ state }) => state !== "running")
  if (passing !== undefined) return { text: passing.state, tone: "idle" }
  const running = flows.length === 1 ? "running" : `all ${flows.length} flows running`
  const promoted = flows.filter(({ summary }) => summary.isPromoted).length
  const moved = promoted === flows.length ? "failed over" : `${promoted} of ${flows.length} flows failed over`
  const isChecked = flows.every(({ failover }) => failover !== null)
  const state = `${promoted === 0 ? running : moved}${isChecked ? "" : ", not checked yet"}`
  const unprotected = describeUnprotected(flows)
  return unprotected === null
    ? { text: state, tone: isChecked ? "good" : "idle" }
    : { text: `${state}; ${unprotected}`, tone: "idle" }
}

/**
 * `text` is the tab's title. The page has `label` instead, if its flows' own lines give their causes.
 * @param {StatusInput} status
 * @returns {{ readonly text: string, readonly label?: string, readonly tone: string }}
 */
export const describeOverall = ({ flows }) => {
  const main = findMainCause(flows)
  if (main === undefined) return describeCalm(flows)
  const tone = TONES[main.severity]
  const sites = new Set(flows.flatMap(({ offline }) => offline?.cluster ?? [])).size
  const headline = main.isOffline && sites > 1 ? `${sites} sites are offline` : main.headline
  const troubles = flows.flatMap((flow) => findTrouble(flow) ?? [])
  if (troubles.length === 0) return { text: headline, tone }
  const count = `${troubles.length} of ${flows.length} flows ${troubles.length === 1 ? "needs" : "need"} attention`
  const text = `${headline}; ${count}`
  if (flows.length > MAX_UNTABULATED) return { text, tone }
  const isShared = troubles.every((one) => one.headline === headline)
  return isShared ? { text: headline, label: "needs attention", tone } : { text, label: count, tone }
}
