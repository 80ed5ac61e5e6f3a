/** Renders the table with which the page opens if the service has many flows. Each name links to that flow's details. */
import { element, setAttribute, setChildren, setText } from "./dom.js"
import { listRows } from "./flowRows.js"
import { count, counted } from "./format.js"

/** @import { Flow } from "./overall.js" */
/** @import { FlowRow } from "./flowRows.js" */

/** @type {ReadonlyArray<{ readonly title: string, readonly field: keyof FlowRow, readonly style: string }>} */
const COLUMNS = [
  { title: "State", field: "state", style: "" },
  { title: "Cause", field: "cause", style: "reason" },
  { title: "Lag", field: "lag", style: "number" },
  { title: "Age", field: "age", style: "number wide" },
  { title: "Last contact", field: "contact", style: "number" },
  { title: "Clusters", field: "route", style: "name wide" }
]

/** The name of the flow that an address selects, or null. @param {Pick<URL, "hash">} address */
export const readSelection = ({ hash } = location) => new URLSearchParams(hash.slice(1)).get("flow")

/** @param {string} name */
const makeRow = (name) => {
  const link = element("a", { href: `#${new URLSearchParams({ flow: name })}` }, [name])
  const cells = COLUMNS.map((column) => ({ ...column, node: element("td", { class: column.style }) }))
  const node = element("tr", {}, [
    element("th", { scope: "row", class: "name" }, [link]),
    ...cells.map((one) => one.node)
  ])
  return {
    node,
    link,
    show: (/** @type {FlowRow} */ row) => {
      for (const { field, node: cell } of cells) {
        setText(cell, row[field])
        if (field === "state") setAttribute(cell, "class", `verdict ${row.tone}`)
      }
    }
  }
}

export const makeFlowTable = () => {
  const heading = element("h2")
  const filter = element("input", { type: "search", placeholder: "name, cluster or state" })
  const body = element("tbody")
  const head = [{ title: "Flow", style: "name" }, ...COLUMNS].map(({ style, title }) =>
    element("th", { scope: "col", class: style }, [title])
  )
  const node = element("section", { class: "flow overview", "aria-label": "Flows" }, [
    element("div", { class: "bar" }, [heading, element("label", {}, ["Filter flows", filter])]),
    element("div", { class: "scroll" }, [element("table", {}, [element("thead", {}, [element("tr", {}, head)]), body])])
  ])
  /** Reused, so that a link keeps the focus. @type {Map<string, ReturnType<typeof makeRow>>} */
  let views = new Map()
  /** @type {{ readonly flows: ReadonlyArray<Flow>, readonly wallMs: number }} */
  let latest = { flows: [], wallMs: 0 }

  const render = () => {
    const { flows, wallMs } = latest
    views = new Map(
      listRows(flows, wallMs, filter.value).map((row) => {
        const view = views.get(row.name) ?? makeRow(row.name)
        view.show(row)
        return [row.name, view]
      })
    )
    const all = counted(flows.length, "flow")
    setText(heading, filter.value.trim() === "" ? all : `${count(views.size)} of ${all} match`)
    setChildren(body, [...views.values()].map((view) => view.node))
  }

  filter.addEventListener("input", render)
  return {
    node,
    show: (/** @type {ReadonlyArray<Flow>} */ flows, /** @type {number} */ wallMs) => {
      latest = { flows, wallMs }
      render()
    },
    focus: (/** @type {string} */ name) => views.get(name)?.link.focus()
  }
}
