/** Selects the figures of the README's chart from the tables of docs/reference/performance.md, which is their only home. */
import { PROCESS_ROWS } from "../interruptions/tables.ts"
import { readCell } from "../publishedTables.ts"
import { TITLES } from "../report.ts"

export const MIRRORS = ["onceover", "mm2", "mm2-eos"] as const
export type Mirror = (typeof MIRRORS)[number]

export interface Measure {
  readonly title: string
  /** As it follows the number in a cell. */
  readonly unit: string
  readonly better: "higher" | "lower"
}

export interface Bar {
  readonly mirror: Mirror
  /** The number as it is published. */
  readonly text: string
  readonly value: number
  /** The lowest and the highest round. */
  readonly range: readonly [number, number] | null
}

export interface Panel extends Measure {
  /** One for each row of the section. */
  readonly groups: ReadonlyArray<{ readonly bars: ReadonlyArray<Bar>; readonly isLost: boolean }>
}

export interface Section {
  readonly title: string
  /** The lines of each row's label. */
  readonly labels: ReadonlyArray<ReadonlyArray<string>>
  readonly panels: ReadonlyArray<Panel>
}

interface RowSpec {
  readonly row: string
  readonly label: ReadonlyArray<string>
  readonly columns: Readonly<Partial<Record<Mirror, string>>>
}

const near = (row: string, ...label: ReadonlyArray<string>): RowSpec => ({
  row,
  label,
  columns: { onceover: TITLES.share, mm2: TITLES.mm2, "mm2-eos": TITLES["mm2-eos"] }
})

/** For a distant cluster, `onceover init` chooses consumer mode. */
const far = (load: string, label: string): RowSpec => ({
  row: `${load}, ${label}`,
  label: [label, "one replica, consumer mode"],
  columns: { ...near(load, label).columns, onceover: TITLES.consumer }
})

const REPLICATED = "three replicas, TLS"

const SECTIONS: ReadonlyArray<{ title: string; rows: ReadonlyArray<RowSpec>; measures: ReadonlyArray<Measure> }> = [
  {
    title: "A backlog",
    rows: [
      near("backlog", "full batches", REPLICATED),
      near("backlog, 3 records per batch", "3 records per batch", REPLICATED),
      near("backlog, one replica", "full batches", "one replica"),
      far("backlog", "source 80 ms away"),
      far("backlog", "target 80 ms away")
    ],
    measures: [
      { title: "Throughput", unit: "MB/s", better: "higher" },
      { title: "CPU time", unit: "s/GB with brokers", better: "lower" }
    ]
  },
  {
    title: "A steady load",
    rows: [
      near("steady load of 5 MB/s", "5 MB/s", REPLICATED),
      near("steady load", "0.5 MB/s", REPLICATED),
      near("steady load, one replica", "0.5 MB/s", "one replica"),
      far("steady load", "source 80 ms away"),
      far("steady load", "target 80 ms away")
    ],
    measures: [
      { title: "Median latency", unit: "ms", better: "lower" },
      { title: "CPU", unit: "cores with brokers", better: "lower" }
    ]
  },
  {
    title: "A process is",
    rows: Object.keys(PROCESS_ROWS).map((row) => ({
      row,
      label: row.split(/(?<=restarted) /),
      columns: { onceover: TITLES.share, "mm2-eos": "MirrorMaker 2" }
    })),
    measures: [{ title: "Longest interruption", unit: "s", better: "lower" }]
  }
]

const readBar = (mirror: Mirror, cell: string, unit: string): Bar => {
  const figure = new RegExp(`(?:^|, )([\\d.]+) ${unit}(?: \\(([\\d.]+)–([\\d.]+)\\))?(?:,|$)`)
  const [, text, low, high] = figure.exec(cell) ?? []
  if (text === undefined) throw new Error(`the cell "${cell}" has no figure in ${unit}`)
  return { mirror, text, value: Number(text), range: low === undefined ? null : [Number(low), Number(high)] }
}

/** Fails for a row without a comparison, so that a row in which onceover loses cannot drop out unnoticed. */
const readGroup = (page: string, { columns, row }: RowSpec, { better, unit }: Measure): Panel["groups"][number] => {
  const bars = MIRRORS.flatMap((mirror) => {
    const column = columns[mirror]
    const cell = column === undefined ? null : readCell(page, { row, column })
    return cell === null ? [] : [readBar(mirror, cell, unit)]
  })
  const [own, ...others] = bars
  if (own?.mirror !== "onceover" || others.length === 0) {
    throw new Error(`the README's chart needs figures of onceover and of MirrorMaker 2 in the row "${row}"`)
  }
  return { bars, isLost: others.some(({ value }) => better === "higher" ? value > own.value : value < own.value) }
}

export const readComparison = (page: string): ReadonlyArray<Section> =>
  SECTIONS.map(({ measures, rows, title }) => ({
    title,
    labels: rows.map(({ label }) => label),
    panels: measures.map((measure) => ({ ...measure, groups: rows.map((row) => readGroup(page, row, measure)) }))
  }))
