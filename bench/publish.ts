/** Writes the two pages of published figures together with the README's chart, which is drawn from their tables. */
import { readFileSync, writeFileSync } from "node:fs"
import { readComparison } from "./chart/comparison.ts"
import { drawChart } from "./chart/svg.ts"
import { formatTables, replaceGenerated, type Table, TABLES } from "./report.ts"
import type { Results } from "./results.ts"
import { SHAPES } from "./shapes.ts"

const MANUAL_PAGE = new URL("../docs/reference/performance.md", import.meta.url)
const FURTHER_PAGE = new URL("./tables.md", import.meta.url)
export const CHART = new URL("../docs/performance.svg", import.meta.url)

export interface Pages {
  /** The manual's page, with the main tables. */
  readonly manual: string
  readonly further: string
}

export const readPages = (): Pages => ({
  manual: readFileSync(MANUAL_PAGE, "utf8"),
  further: readFileSync(FURTHER_PAGE, "utf8")
})

/** One text in which a table can be found, whichever page has it. */
export const joinPages = ({ further, manual }: Pages): string => `${manual}\n${further}`

export const renderChart = (text: string): string => drawChart(readComparison(text))

const MAIN_TABLES: ReadonlyArray<Table> = [TABLES.throughput, TABLES.latency]
const FURTHER_TABLES = Object.values(TABLES).filter((table) => !MAIN_TABLES.includes(table))

/** Replaces the tables of the comparison with MirrorMaker 2. Each page gets the conditions of the run. */
export const replaceComparison = ({ further, manual }: Pages, results: Results): Pages => {
  const { length: failed } = results.failures
  const warning = failed === 0 ? "" : `\n\nFailed runs, which the tables leave out: ${failed}.`
  const replace = (page: string, tables: ReadonlyArray<Table>): string =>
    replaceGenerated(page, `${formatTables(results, SHAPES, tables)}\n\n${results.conditions}${warning}`)
  return { manual: replace(manual, MAIN_TABLES), further: replace(further, FURTHER_TABLES) }
}

/** Writes nothing if the updated pages lack a row of the chart. */
export const publishFigures = (update: (pages: Pages) => Pages): void => {
  const pages = update(readPages())
  writeFileSync(CHART, renderChart(joinPages(pages)))
  writeFileSync(MANUAL_PAGE, pages.manual)
  writeFileSync(FURTHER_PAGE, pages.further)
}
