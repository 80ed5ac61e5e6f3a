/** The page's entry point. It polls /status and /history and renders them. */
import { byId, setAttribute, setText } from "./dom.js"
import { countOpenFindings } from "./failover.js"
import { makeFlow, showFlows, toneOf } from "./flow.js"
import { clock, counted, span } from "./format.js"

/** @import { StatusInput } from "../status.ts" */
/** @import { HistoryDocument } from "../history.ts" */
/** @import { View } from "./flow.js" */

const POLL_MS = 2_000
const TIMEOUT_MS = 10_000

/** @type {Map<string, View>} */
const views = new Map()
/** @type {HistoryDocument | null} */
let history = null
/** The last screen reader announcement. null before the first state, which is not announced. @type {string | null} */
let announced = null
let updatedAtMs = 0

/**
 * @param {string} path
 * @returns {Promise<unknown>}
 */
const fetchJson = async (path) => {
  const response = await fetch(path, { signal: AbortSignal.timeout(TIMEOUT_MS), cache: "no-store" })
  if (!response.ok) throw new Error(`${path} responded with ${response.status}`)
  return response.json()
}

/** @param {StatusInput} status */
const overall = (status) => {
  const off = status.flows.filter((flow) => flow.state !== "running")
  if (status.flows.length === 0) return { text: "no flows", tone: "idle" }
  if (off.length === 0) {
    const checked = status.flows.flatMap(({ failover }) => failover ?? [])
    const open = checked.reduce((sum, failover) => sum + countOpenFindings(failover), 0)
    if (open > 0) {
      return { text: counted(open, "failover finding"), tone: checked.every(({ ready }) => ready) ? "warn" : "bad" }
    }
    const weaker = status.flows.filter(({ guarantee: { effective, wanted } }) => (effective ?? wanted) !== wanted)
    if (weaker.length > 0) return { text: `${counted(weaker.length, "flow")} with a weaker guarantee`, tone: "warn" }
    const unready = status.flows.flatMap(({ groups = [] }) => groups.filter(({ ready }) => !ready))
    if (unready.length > 0) return { text: `${counted(unready.length, "group")} cannot fail over`, tone: "warn" }
    const failing = status.flows.flatMap(({ control = [] }) => control.filter(({ state }) => state === "problem"))
    if (failing.length > 0) return { text: `${counted(failing.length, "task")} with a problem`, tone: "warn" }
    return { text: status.flows.length === 1 ? "running" : `all ${status.flows.length} flows running`, tone: "good" }
  }
  const worst = off.some((flow) => toneOf(flow.state) === "bad") ? "bad" : "warn"
  if (status.flows.length === 1) return { text: off[0]?.state ?? "", tone: worst }
  return { text: `${off.length} of ${counted(status.flows.length, "flow")} not running`, tone: worst }
}

/** @param {StatusInput} status */
const show = (status) => {
  const nowMs = Date.parse(status.startedAt) + status.uptimeSeconds * 1000
  const { text, tone } = overall(status)
  setText(byId("service"), `${status.service.version}, up for ${span(status.uptimeSeconds)}`)
  setText(byId("overall"), text)
  setAttribute(byId("overall"), "class", `pill ${tone}`)
  document.title = tone === "good" ? "onceover" : `${text} · onceover`
  const names = new Set(status.flows.map((flow) => flow.name))
  for (const name of views.keys()) if (!names.has(name)) views.delete(name)
  for (const flow of status.flows) {
    const view = views.get(flow.name) ?? makeFlow(flow)
    views.set(flow.name, view)
    if (history !== null) view.plot(history, nowMs)
    view.show(flow, nowMs)
  }
  showFlows(byId("flows"), [...views.values()])
  byId("reference").hidden = status.flows.every(({ failover }) => (failover?.findings.length ?? 0) === 0)
  announce(status.flows.map((flow) => `${flow.name} is ${flow.state}`).join(", "))
}

/** Announces only changes, because an announcement interrupts the screen reader. @param {string} message */
const announce = (message) => {
  if (announced !== null && announced !== message) setText(byId("live"), message)
  announced = message
}

/** @param {boolean} isResponding */
const showConnection = (isResponding) => {
  const banner = byId("silent")
  document.body.classList.toggle("old", !isResponding)
  if (!isResponding && banner.hidden) {
    const message = updatedAtMs === 0
      ? "The service is not responding."
      : `The service is not responding. Last updated at ${clock(updatedAtMs)}.`
    setText(banner, message)
    setText(byId("overall"), "no response")
    setAttribute(byId("overall"), "class", "pill bad")
    document.title = "no response · onceover"
    announce(message)
  }
  banner.hidden = isResponding
}

const refresh = async () => {
  try {
    const [status, past] = await Promise.all([fetchJson("status"), fetchJson("history")])
    history = /** @type {HistoryDocument} */ (past)
    show(/** @type {StatusInput} */ (status))
    updatedAtMs = Date.now()
    showConnection(true)
  } catch {
    showConnection(false)
  }
}

const poll = async () => {
  // A hidden page does not poll.
  if (!document.hidden) await refresh()
  setTimeout(poll, POLL_MS)
}
document.addEventListener("visibilitychange", () => {
  if (!document.hidden) void refresh()
})
void poll()
