/** Determines the rows of the table of flows. It uses no DOM, so tests can read them without a browser. */
import { count, span } from "./format.js"
import { compareFlows, findTrouble, TONES } from "./overall.js"

/** @import { Flow } from "./overall.js" */

/** More flows than this get the table. `onceover status` has the same limit. */
export const MAX_UNTABULATED = 3

/** A younger lag comes and goes, and would reorder the rows at every refresh. */
const NOTABLE_SECONDS = 10

/** When the cluster that has been silent for longer last responded. Null if that is unknown. @param {Flow} flow */
export const findContact = ({ contacts, offline }) => {
  const times = contacts.filter(({ cluster }) => cluster === (offline?.cluster ?? cluster)).map(({ at }) => at)
  return times.length > 0 && times.every((at) => at !== null) ? Math.min(...times.map(Date.parse)) : null
}

/** @param {Flow} flow */
const findNotableAge = ({ lagSeconds }) => (lagSeconds ?? 0) < NOTABLE_SECONDS ? 0 : lagSeconds ?? 0

const names = new Intl.Collator("en", { numeric: true })

/** @param {Flow} a @param {Flow} b */
const compareRows = (a, b) =>
  compareFlows(a, b) || (a.offline && b.offline ? (findContact(a) ?? 0) - (findContact(b) ?? 0) : 0) ||
  findNotableAge(b) - findNotableAge(a) || names.compare(a.name, b.name)

/** @param {ReadonlyArray<number>} lags */
const formatSum = (lags) => count(lags.reduce((sum, lag) => sum + lag, 0))

/** @param {Flow} flow */
const formatLag = ({ offline, partitions, source, state, topics }) => {
  if (partitions.length === 0) return state === "running" && topics.length === 0 ? "no topics" : "unknown"
  const current = partitions.flatMap(({ lag }) => lag ?? [])
  if (current.length === partitions.length) return `${offline?.cluster === source ? "was " : ""}${formatSum(current)}`
  const last = partitions.flatMap(({ lag, lastKnownLag }) => lag ?? lastKnownLag ?? [])
  return last.length === partitions.length ? `was ${formatSum(last)}` : "unknown"
}

/** @param {Flow} flow @param {number} wallMs */
const toRow = (flow, wallMs) => {
  const { lagSeconds, name, offline, source, state, summary, target } = flow
  const cause = findTrouble(flow) ?? summary.causes[0]
  const contactMs = findContact(flow)
  return {
    name,
    route: `${source} → ${target}`,
    state: offline === undefined ? state : "offline",
    tone: cause !== undefined ? TONES[cause.severity] : state === "running" ? "good" : "idle",
    lag: formatLag(flow),
    age: lagSeconds === null || offline?.cluster === source ? "unknown" : span(lagSeconds),
    contact: contactMs === null ? "unknown" : `${span((wallMs - contactMs) / 1000)} ago`,
    cause: cause?.headline ?? (summary.isPromoted ? "it has failed over" : "")
  }
}

/** @typedef {ReturnType<typeof toRow>} FlowRow */

/**
 * The worst first. A row matches if it has every word of the filter in its name, clusters, state or cause.
 * @param {ReadonlyArray<Flow>} flows
 * @param {number} wallMs
 * @param {string} filter
 */
export const listRows = (flows, wallMs, filter) => {
  const words = filter.toLowerCase().split(/\s+/)
  return flows.toSorted(compareRows).map((flow) => toRow(flow, wallMs)).filter(({ cause, name, route, state }) => {
    const text = [name, route, state, cause].join(" ").toLowerCase()
    return words.every((word) => text.includes(word))
  })
}
