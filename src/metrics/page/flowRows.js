/** Determines the rows of the table of flows. It uses no DOM, so `onceover status` shares it. */
import { count, span } from "./format.js"
import { compareFlows, describeUnprotected, findState, findWorstCause, TONES } from "./overall.js"
import { search } from "./search.js"

/** @import { Flow } from "./overall.js" */

/** A younger lag comes and goes, and would reorder the rows at every refresh. */
const NOTABLE_SECONDS = 10

/** When the cluster that has been silent for longer last responded. Null if that is unknown. @param {Flow} flow */
const findContact = ({ contacts, offline }) => {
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
  const { lagSeconds, name, offline, source, summary, target } = flow
  const { state } = findState(flow)
  const cause = findWorstCause(flow)
  const contactMs = findContact(flow)
  return {
    name,
    source,
    target,
    route: `${source} → ${target}`,
    state,
    tone: cause !== undefined ? TONES[cause.severity] : state === "running" ? "good" : "idle",
    lag: formatLag(flow),
    age: lagSeconds === null || offline?.cluster === source ? "unknown" : span(lagSeconds),
    contact: contactMs === null ? "unknown" : `${span((wallMs - contactMs) / 1000)} ago`,
    cause: cause?.headline ?? describeUnprotected([flow]) ?? (summary.isPromoted ? "it has failed over" : "")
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
  const rows = flows.toSorted(compareRows).map((flow) => toRow(flow, wallMs))
  return search(rows, filter, ({ cause, name, source, state, target }) => [name, source, target, state, cause])
}
