/** Fits the report of a large cluster on about two screens. Each list has a short form, and `fitReport` bounds the whole. */
import { sum } from "../util/sum.ts"
import { table } from "./table.ts"

/**
 * - full: every item of every list.
 * - short: the first items of each list. The verdict stays last.
 * - brief: the same with the verdict first, for a terminal.
 */
export type Detail = "brief" | "short" | "full"

const BRIEF_ITEMS = 5
const COLUMNS = 120

export const describeRest = (count: number, what = "more"): string =>
  `and ${count.toLocaleString("en-US")} ${what} (--all lists them)`

/** The line that counts the rest is never printed in place of a single item. */
export const takeShown = <A>(items: ReadonlyArray<A>, detail: Detail, limit = BRIEF_ITEMS): ReadonlyArray<A> =>
  detail === "full" || items.length <= limit + 1 ? items : items.slice(0, limit)

/** Keeps the first lines, and counts the rest. */
export const shortenLines = (lines: ReadonlyArray<string>, detail: Detail, limit?: number): ReadonlyArray<string> => {
  const shown = takeShown(lines, detail, limit)
  return shown.length === lines.length ? lines : [...shown, describeRest(lines.length - shown.length)]
}

/** "a, b, c and 5 more". Without a limit, a list that fits in one row is complete. */
export const listNames = (names: ReadonlyArray<string>, detail: Detail, limit?: number): string => {
  const shown = limit === undefined && names.join(", ").length <= COLUMNS ? names : takeShown(names, detail, limit)
  return shown.join(", ") + (shown.length === names.length ? "" : ` ${describeRest(names.length - shown.length)}`)
}

/** Sorts orders-2 before orders-10. */
const compareNames = (a: string, b: string): number => a.localeCompare(b, "en", { numeric: true })

export interface TableLayout<A> {
  readonly head: ReadonlyArray<string>
  readonly toRow: (item: A) => ReadonlyArray<string>
  /** The indexes of right-aligned columns. */
  readonly right?: ReadonlyArray<number>
  /** How much an item needs attention; 0 if it is healthy. */
  readonly urgency: (item: A) => number
  /** Describes a number of healthy items: "448 partitions are equal". */
  readonly describeHealthy: (count: number) => string
}

/** A brief table starts with the most urgent items. If it is long, it only counts the healthy ones. */
export const renderTable = <A>(items: ReadonlyArray<A>, detail: Detail, layout: TableLayout<A>): string => {
  const rows = items.map((item) => ({ cells: layout.toRow(item), urgency: layout.urgency(item) }))
  const draw = (some: Readonly<typeof rows>) =>
    table(layout.head, some.map(({ cells }) => cells), new Set(layout.right))
  if (detail === "full") return draw(rows)
  const sort = (some: typeof rows) =>
    some.toSorted((a, b) => b.urgency - a.urgency || compareNames(a.cells.join(" "), b.cells.join(" ")))
  if (takeShown(rows, detail).length === rows.length) return draw(sort(rows))
  const urgent = sort(rows.filter(({ urgency }) => urgency > 0))
  const shown = takeShown(urgent, detail)
  const rest = [
    ...(urgent.length > shown.length ? [`and ${urgent.length - shown.length} more`] : []),
    ...(rows.length > urgent.length ? [layout.describeHealthy(rows.length - urgent.length)] : [])
  ]
  return [...(shown.length === 0 ? [] : [draw(shown)]), `${rest.join("; ")} (--all lists them)`].join("\n")
}

/** A brief report leads with its verdict. The whole text ends with it, where scripts read it and where scrolling stops. */
export const layOutReport = (verdict: string, sections: ReadonlyArray<string>, detail: Detail): string =>
  `${(detail === "brief" ? [verdict, ...sections] : [...sections, verdict]).join("\n\n")}\n`

/** Two screens of 50 rows. */
const MAX_ROWS = 100
const MAX_LINE_LENGTH = 6 * COLUMNS
/** An entry is left out rather than cut below this, so that a finding keeps its remedy. */
const MIN_ENTRY_ROWS = 10
/** A report and its sections end with the result and the next step. */
const LAST_ENTRIES = 2

type Lines = ReadonlyArray<string>

const countRows = (lines: Lines): number => sum(lines.map((line) => Math.max(1, Math.ceil(line.length / COLUMNS))))

/** A shell rejects the parentheses, so a command that was cut cannot be pasted by mistake. */
const cutLine = (line: string): string =>
  line.length <= MAX_LINE_LENGTH ? line : `${line.slice(0, MAX_LINE_LENGTH)} ... (--all prints the rest)`

/** An entry is a line, and the blank or further indented lines that follow it. */
const splitEntries = (lines: Lines): ReadonlyArray<Lines> => {
  const entries: Array<Array<string>> = []
  let depth = Infinity
  for (const line of lines) {
    const start = line.search(/\S/)
    const current = entries.at(-1)
    if (current !== undefined && (start === -1 || start > depth)) current.push(line)
    else {
      entries.push([line])
      depth = start
    }
  }
  return entries
}

/** Cuts the longest entries to an equal share of the rows. If there are too many entries, it keeps the first and the last. */
const fitLines = (lines: Lines, rows: number): Lines => {
  if (countRows(lines) <= rows) return lines
  const entries = splitEntries(lines).map((entry) => ({ entry, size: countRows(entry) }))
  const rowsAt = (some: typeof entries, share: number): number => sum(some.map(({ size }) => Math.min(size, share)))
  const cut = (some: typeof entries, share: number): Lines =>
    some.flatMap(({ entry: [head = "", ...body] }) => [head, ...fitLines(body, share - countRows([head]))])
  if (rows >= MIN_ENTRY_ROWS && rowsAt(entries, MIN_ENTRY_ROWS) <= rows) {
    let share = MIN_ENTRY_ROWS
    while (rowsAt(entries, share + 1) <= rows) share++
    return cut(entries, share)
  }
  const last = rows > (LAST_ENTRIES + 1) * MIN_ENTRY_ROWS ? entries.slice(-LAST_ENTRIES) : []
  const room = rows - rowsAt(last, MIN_ENTRY_ROWS) - 1
  // The first entry is the most urgent one, so it always stays.
  let count = 1
  while (count < entries.length - last.length && rowsAt(entries.slice(0, count + 1), MIN_ENTRY_ROWS) <= room) count++
  const omitted = entries.slice(count, entries.length - last.length).flatMap(({ entry }) => entry)
  const margin = /^ */.exec(omitted[0] ?? "")?.[0] ?? ""
  return [
    ...cut(entries.slice(0, count), Math.min(room, MIN_ENTRY_ROWS)),
    ...omitted.length === 0 ? [] : [margin + describeRest(omitted.length, "more lines")],
    ...cut(last, MIN_ENTRY_ROWS)
  ]
}

/** "all": the operator has added `--all`. "pipe": the report is complete if it fits. "terminal": it is always brief. */
export type Audience = "all" | "pipe" | "terminal"

/** Renders a report that fits, however many flows, topics or groups there are. Unless `mayCut`, it may exceed two screens. */
export const fitReport = (render: (detail: Detail) => string, audience: Audience, mayCut = true): string => {
  const fits = (text: string): boolean => countRows(text.split("\n")) <= MAX_ROWS
  if (audience !== "terminal") {
    const full = render("full")
    if (audience === "all" || fits(full)) return full
  }
  const text = render(audience === "terminal" ? "brief" : "short")
  if (!mayCut || fits(text)) return text
  const lines = fitLines(text.trimEnd().split("\n").map(cutLine), MAX_ROWS - 2)
  return `${lines.join("\n")}\n`
}
