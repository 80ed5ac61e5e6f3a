/** Renders a flow's partitions as a sortable, filterable table. Rows are reused across refreshes. */
import { element, setAttribute, setChildren, setText } from "./dom.js"
import { count, hasCurrentLatency, latency, counted, NO_LATENCY, rate } from "./format.js"
import { search } from "./search.js"

/** @import { StatusInput } from "../status.ts" */
/** @typedef {StatusInput["flows"][number]["partitions"][number] & { topicState?: string | undefined }} Partition */

/** The number of rows shown initially. A button shows the rest. */
const FIRST_ROWS = 12
/** The filter appears at this many partitions. */
const FILTER_FROM = 12

const nameOf = (/** @type {Partition} */ p) => `${p.topic}-${p.partition}`
const byName = (/** @type {Partition} */ a, /** @type {Partition} */ b) =>
  a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1
const number =
  (/** @type {(p: Partition) => number | null} */ of) =>
  (
    /** @type {Partition} */ a,
    /** @type {Partition} */ b
  ) => (of(a) ?? -1) - (of(b) ?? -1)

/** In an outage, the last known lag counts, whichever process has the partition. @param {Partition} p */
const isStuck = (p) => p.state === "blocked" && p.lastKnownLag === undefined
/** An unknown lag is not healthy, but any known one is worse. @param {Partition} p */
const weighLag = (p) => p.lag ?? (p.lastKnownLag ?? 0) + 0.5
const worstFirst = (/** @type {Partition} */ a, /** @type {Partition} */ b) =>
  Number(isStuck(b)) - Number(isStuck(a)) || weighLag(b) - weighLag(a)

/**
 * @typedef {object} Column
 * @property {string} title
 * @property {string} style
 * @property {(p: Partition) => string} text
 * @property {(a: Partition, b: Partition) => number} order
 */
/** @type {ReadonlyArray<Column>} */
const COLUMNS = [
  { title: "Partition", style: "name", text: nameOf, order: byName },
  {
    title: "Target topic",
    style: "name wide",
    text: (p) => p.targetTopic,
    order: (a, b) => a.targetTopic < b.targetTopic ? -1 : a.targetTopic > b.targetTopic ? 1 : 0
  },
  { title: "Position", style: "number wide", text: (p) => count(p.position), order: number((p) => p.position) },
  {
    title: "Lag",
    style: "number",
    text: (p) => p.lastKnownLag === undefined ? count(p.lag) : `was ${count(p.lastKnownLag)}`,
    order: number((p) => p.lag ?? p.lastKnownLag ?? null)
  },
  { title: "Records/s", style: "number wide", text: (p) => rate(p.rate), order: number((p) => p.rate) },
  {
    title: "Latency",
    style: "number wide",
    text: (p) => hasCurrentLatency(p) ? latency(p.latencySeconds) : NO_LATENCY,
    order: number((p) => hasCurrentLatency(p) ? p.latencySeconds : null)
  },
  {
    title: "State",
    style: "state",
    text: (p) => p.state,
    order: (a, b) => (a.state === "running" ? 1 : 0) - (b.state === "running" ? 1 : 0)
  }
]

/**
 * @param {string} flow
 * @returns {{ readonly node: HTMLElement, readonly show: (partitions: ReadonlyArray<Partition>) => void }}
 */
export const makePartitions = (flow) => {
  const title = element("h3")
  const filter = element("input", { type: "search", autocomplete: "off", spellcheck: "false" })
  const label = element("label", {}, [`Filter partitions of ${flow}`, filter])
  const more = element("button", { class: "more-rows", type: "button" })
  const heads = COLUMNS.map(({ style, title: name }) =>
    element("th", { scope: "col", class: style }, [element("button", { type: "button" }, [name])])
  )
  const body = element("tbody")
  const table = element("table", {}, [
    element("caption", { class: "unseen" }, [`Partitions of ${flow}`]),
    element("thead", {}, [element("tr", {}, heads)]),
    body
  ])
  const scroll = element("div", {
    class: "scroll",
    tabindex: "0",
    role: "region",
    "aria-label": `Partitions of ${flow}`
  }, [
    table
  ])
  const node = element("div", {}, [element("div", { class: "bar" }, [title, label]), scroll, more])
  // The worst partitions come first, until the user chooses a column.
  const view = { column: -1, down: false, all: false }
  /** @type {Map<string, HTMLTableRowElement>} */
  const rows = new Map()
  /** @type {ReadonlyArray<Partition>} */
  let known = []

  const render = () => {
    const order = COLUMNS[view.column]?.order
    const sorted = known.toSorted((a, b) => worstFirst(a, b) || byName(a, b))
    const matching = search(sorted, filter.value, (p) => [nameOf(p), p.topic, p.targetTopic])
    const found = order
      ? matching.toSorted((a, b) => (view.down ? order(b, a) : order(a, b)) || byName(a, b))
      : matching
    const shown = view.all ? found : found.slice(0, FIRST_ROWS)
    setChildren(body, shown.map((p) => fill(rows, p)))
    heads.forEach((head, n) =>
      setAttribute(head, "aria-sort", n !== view.column ? "none" : view.down ? "descending" : "ascending")
    )
    const all = known.length === 0 ? "No partitions yet" : counted(known.length, "partition")
    setText(title, found.length === known.length ? all : `${found.length} of ${all}`)
    label.hidden = known.length < FILTER_FROM
    more.hidden = found.length <= FIRST_ROWS
    setText(more, view.all ? `Show the first ${FIRST_ROWS}` : `Show all ${found.length}`)
    scroll.hidden = known.length === 0
  }

  heads.forEach((head, n) =>
    head.addEventListener("click", () => {
      // Numeric columns sort in descending order first.
      view.down = view.column === n ? !view.down : (COLUMNS[n]?.style.includes("number") ?? false)
      view.column = n
      render()
    })
  )
  filter.addEventListener("input", render)
  more.addEventListener("click", () => {
    view.all = !view.all
    render()
  })

  return {
    node,
    show: (partitions) => {
      known = partitions
      const names = new Set(partitions.map(nameOf))
      for (const name of rows.keys()) if (!names.has(name)) rows.delete(name)
      render()
    }
  }
}

/**
 * @param {Map<string, HTMLTableRowElement>} rows
 * @param {Partition} p
 */
const fill = (rows, p) => {
  const name = nameOf(p)
  const row = rows.get(name) ??
    element(
      "tr",
      {},
      COLUMNS.map(({ style }, n) =>
        n === 0 ? element("th", { scope: "row", class: style }) : element("td", { class: style })
      )
    )
  rows.set(name, row)
  COLUMNS.forEach(({ style, text }, n) => {
    const cell = row.cells[n]
    if (cell === undefined) return
    if (style === "state") fillState(cell, p)
    else setText(cell, text(p))
  })
  return row
}

/**
 * @param {HTMLTableCellElement} cell
 * @param {Partition} p
 */
const fillState = (cell, p) => {
  setAttribute(cell, "class", p.state === "running" ? "state" : "state bad")
  const why = p.reason === null
    ? ""
    : `${p.blockedIn ? ` in instance ${p.blockedIn}` : ""}: ${p.reason}`
  const ofTopic = p.topicState ?? "mirroring"
  const state = p.state !== "running"
    ? p.state
    : ofTopic === "mirroring" && (p.lag === null || p.isUnknown)
    ? "unknown"
    : p.topicState ?? p.state
  if (cell.textContent === state + why) return
  // On a phone this reason is hidden, and appears only in the summary above the table.
  cell.replaceChildren(state, element("span", { class: "why" }, [why]))
}
