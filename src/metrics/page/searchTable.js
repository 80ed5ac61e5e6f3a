/** A table of text with a search box. It shows its first rows, and a button shows the rest. */
import { element, setText } from "./dom.js"
import { count } from "./format.js"
import { search } from "./search.js"

/** A row's cells, each with its lines. The first cell names the row. @typedef {ReadonlyArray<ReadonlyArray<string>>} Row */

const FIRST_ROWS = 8

/** @param {Row} cells @param {boolean} isMarked */
const makeRow = (cells, isMarked) =>
  element(
    "tr",
    isMarked ? { class: "marked" } : {},
    cells.map((lines, n) => {
      const paragraphs = lines.map((line) => element("p", {}, [line]))
      return n === 0 ? element("th", { scope: "row" }, paragraphs) : element("td", {}, paragraphs)
    })
  )

/**
 * @param {string} title
 * @param {string} flow
 * @param {ReadonlyArray<string>} columns
 */
export const makeSearchTable = (title, flow, columns) => {
  const heading = element("h3")
  const input = element("input", { type: "search", autocomplete: "off", spellcheck: "false" })
  const more = element("button", { class: "more-rows", type: "button" })
  const head = element("thead", {}, [element("tr", {}, columns.map((name) => element("th", { scope: "col" }, [name])))])
  const body = element("tbody")
  const region = { class: "scroll", tabindex: "0", role: "region", "aria-label": `${title} of ${flow}` }
  const scroll = element("div", region, [element("table", {}, [head, body])])
  const label = element("label", {}, [`Search ${title.toLowerCase()} of ${flow}`, input])
  const node = element("div", { class: "listing" }, [element("div", { class: "bar" }, [heading, label]), scroll, more])
  /** @type {ReadonlyArray<Row>} */
  let rows = []
  let summary = title
  /** The names of the rows that stand out. @type {ReadonlySet<string>} */
  let marked = new Set()
  let showsAll = false
  let drawn = ""

  const render = () => {
    const wanted = input.value.trim()
    const found = search(rows, wanted, (cells) => cells.flat())
    const shown = showsAll ? found : found.slice(0, FIRST_ROWS)
    node.hidden = rows.length === 0
    scroll.hidden = found.length === 0
    more.hidden = found.length <= FIRST_ROWS
    setText(heading, wanted === "" ? summary : `${title}: ${count(found.length)} of ${count(rows.length)} match`)
    setText(more, showsAll ? `Show the first ${FIRST_ROWS}` : `Show all ${count(found.length)}`)
    // Replacing unchanged rows would reset the user's selection.
    const current = JSON.stringify([shown, [...marked]])
    if (current !== drawn) {
      body.replaceChildren(...shown.map((cells) => makeRow(cells, marked.has(cells[0]?.[0] ?? ""))))
    }
    drawn = current
  }

  input.addEventListener("input", render)
  more.addEventListener("click", () => {
    showsAll = !showsAll
    render()
  })
  return {
    node,
    show: (/** @type {ReadonlyArray<Row>} */ nextRows, nextSummary = title, nextMarked = marked) => {
      rows = nextRows
      summary = nextSummary
      marked = nextMarked
      render()
    }
  }
}
