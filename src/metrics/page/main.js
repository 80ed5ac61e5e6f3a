/** The page's entry point. It polls /status and /history and renders them. */
import { byId, element, setAttribute, setChildren, setText } from "./dom.js"
import { makeFlow } from "./flow.js"
import { makeFlowTable, readSelection } from "./flowTable.js"
import { span, timestamp } from "./format.js"
import { markOutdated } from "./outdated.js"
import { compareFlows, describeOverall, findState, MAX_UNTABULATED } from "./overall.js"

/** @import { StatusInput } from "../status.ts" */
/** @import { HistoryDocument } from "../history.ts" */
/** @import { View } from "./flow.js" */

const POLL_MS = 2_000
const TIMEOUT_MS = 10_000

/** @type {Map<string, View>} */
const views = new Map()
const table = makeFlowTable()
const back = element("p", { class: "back" }, [element("a", { href: "#flows" }, ["All flows"])])
/** @type {StatusInput | null} */
let latest = null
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

/** The flows whose details are shown. With many flows, that is only the one that the address selects. @param {StatusInput} status */
const listDetailed = (status) =>
  status.flows.length > MAX_UNTABULATED
    ? status.flows.filter(({ name }) => name === readSelection())
    : status.flows.toSorted(compareFlows)

/** @param {StatusInput} status */
const showFlows = (status) => {
  const wallMs = Date.parse(status.startedAt) + status.uptimeSeconds * 1000
  const detailed = listDetailed(status)
  for (const name of views.keys()) if (!detailed.some((flow) => flow.name === name)) views.delete(name)
  const cards = detailed.map((flow) => {
    const view = views.get(flow.name) ?? makeFlow(flow)
    views.set(flow.name, view)
    if (history !== null) view.plot(history, wallMs)
    view.show(flow, wallMs)
    return view.node
  })
  const isTabulated = status.flows.length > MAX_UNTABULATED
  if (isTabulated && cards.length === 0) table.show(status.flows, wallMs)
  setChildren(byId("flows"), !isTabulated ? cards : cards.length === 0 ? [table.node] : [back, ...cards])
  byId("reference").hidden = detailed.every(({ failover, summary }) => !failover?.findings[0] && !summary.causes[0])
}

/** @param {StatusInput} status */
const show = (status) => {
  const { label, text, tone } = describeOverall(status)
  setText(byId("service"), `${status.service.version}, up for ${span(status.uptimeSeconds)}`)
  setText(byId("overall"), label ?? text)
  setAttribute(byId("overall"), "class", `pill ${tone}`)
  document.title = tone === "good" ? "onceover" : `${text} · onceover`
  showFlows(status)
  const states = status.flows.map((flow) => `${flow.name} is ${findState(flow).state}`)
  announce(states.length > MAX_UNTABULATED ? text : states.join(", "))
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
      : `The service is not responding. Last updated at ${timestamp(updatedAtMs)}.`
    setText(banner, message)
    setText(byId("overall"), "no response")
    setAttribute(byId("overall"), "class", "pill bad")
    document.title = "no response · onceover"
    announce(message)
    if (latest !== null) {
      latest = markOutdated(latest)
      setText(byId("service"), latest.service.version)
      showFlows(latest)
    }
  }
  banner.hidden = isResponding
}

const refresh = async () => {
  try {
    latest = /** @type {StatusInput} */ (await fetchJson("status"))
    // The table has no plots, and the history of many flows is large.
    if (listDetailed(latest).length > 0) history = /** @type {HistoryDocument} */ (await fetchJson("history"))
    show(latest)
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
// The address selects the open flow, so this link must not change it.
byId("skip").addEventListener("click", (event) => {
  event.preventDefault()
  byId("flows").focus()
})
window.addEventListener("hashchange", ({ oldURL }) => {
  if (latest === null || latest.flows.length <= MAX_UNTABULATED) return
  showFlows(latest)
  if (readSelection() === null) table.focus(readSelection(new URL(oldURL)) ?? "")
  else {
    byId("flows").focus()
    window.scrollTo(0, 0)
    void refresh()
  }
})
void poll()
