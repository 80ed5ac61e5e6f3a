/** Fits the report of a large cluster on a terminal. A pipe or a file always gets the whole text. */
import { table } from "./table.ts"

/** "brief" on a terminal, unless the operator adds `--all`. */
export type Detail = "brief" | "full"

const BRIEF_ITEMS = 5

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

/** "a, b, c and 5 more" */
export const listNames = (names: ReadonlyArray<string>, detail: Detail, limit?: number): string => {
  const shown = takeShown(names, detail, limit)
  return shown.join(", ") + (shown.length === names.length ? "" : ` and ${names.length - shown.length} more`)
}

/** Sorts orders-2 before orders-10. */
export const compareNames = (a: string, b: string): number => a.localeCompare(b, "en", { numeric: true })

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
