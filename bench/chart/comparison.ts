/** Selects the figures of the README's chart from the tables of docs/reference/performance.md and bench/tables.md. */
import { PROCESS_TABLE } from "../interruptions/tables.ts"
import { readCell } from "../publishedTables.ts"
import { TABLES, TITLES } from "../report.ts"

/** onceover and MirrorMaker 2 with the same guarantee. */
const PAIRS = [["onceover", "mm2-eos"], ["at-least-once", "mm2"]] as const
export const MIRRORS = PAIRS.flat()
export type Mirror = (typeof MIRRORS)[number]

export interface Measure {
  readonly title: string
  /** The heading of the first column of its table. */
  readonly table: string
  readonly unit: string
  readonly better: "higher" | "lower"
}

export interface Bar {
  readonly mirror: Mirror
  /** The number as it is published. */
  readonly text: string
  readonly value: number
  /** It is onceover's, and worse than that of MirrorMaker 2 with the same guarantee. */
  readonly isLost: boolean
}

export interface Panel extends Measure {
  /** The bars of each row of the section. */
  readonly rows: ReadonlyArray<ReadonlyArray<Bar>>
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

const COLUMNS: RowSpec["columns"] = {
  onceover: TITLES.share,
  "mm2-eos": TITLES["mm2-eos"],
  "at-least-once": TITLES["at-least-once"],
  mm2: TITLES.mm2
}

const replicated = (load: string): RowSpec => ({
  row: `${load}, three replicas`,
  label: [load, "three replicas, TLS"],
  columns: COLUMNS
})

/** For a distant cluster, `onceover init` chooses consumer mode. */
const distant = (row: string): RowSpec => ({
  row,
  label: [row, "one replica, consumer mode"],
  columns: { ...COLUMNS, onceover: TITLES.consumer }
})

const SECTIONS: ReadonlyArray<{ title: string; rows: ReadonlyArray<RowSpec>; measures: ReadonlyArray<Measure> }> = [
  {
    title: "A backlog",
    rows: [replicated("16 KB batches"), replicated("3 records per batch"), distant("target 80 ms away")],
    measures: [
      { title: "Throughput", table: TABLES.throughput.name, unit: "MB/s", better: "higher" },
      { title: "CPU time", table: TABLES.allCpu.name, unit: "s/GB with brokers", better: "lower" }
    ]
  },
  {
    title: "A steady load",
    rows: [replicated("5 MB/s"), { row: "0.5 MB/s", label: ["0.5 MB/s", "one replica"], columns: COLUMNS }],
    measures: [
      { title: "Median latency", table: TABLES.latency.name, unit: "ms", better: "lower" },
      { title: "CPU", table: TABLES.cores.name, unit: "cores with brokers", better: "lower" }
    ]
  },
  {
    title: "The leader is",
    rows: Object.keys(PROCESS_TABLE.rows).map((row) => ({
      row,
      label: row.split(/(?<=restarted) /),
      columns: { onceover: TITLES.share, "mm2-eos": "MirrorMaker 2" }
    })),
    measures: [{ title: "Longest interruption", table: PROCESS_TABLE.name, unit: "s", better: "lower" }]
  }
]

type Figure = Omit<Bar, "isLost">

const readFigure = (mirror: Mirror, cell: string): Figure => {
  const [, text] = /^([\d.]+) \S+$/.exec(cell) ?? []
  if (text === undefined) throw new Error(`the cell "${cell}" is not one figure with its unit`)
  return { mirror, text, value: Number(text) }
}

/** Fails for a row without a comparison, so that a row in which onceover loses cannot drop out unnoticed. */
const readBars = (page: string, { columns, row }: RowSpec, { better, table }: Measure): ReadonlyArray<Bar> => {
  const read = (mirror: Mirror): Figure => {
    const cell = readCell(page, { table, row, column: columns[mirror] ?? "" })
    if (cell !== null) return readFigure(mirror, cell)
    throw new Error(`the README's chart needs figures of onceover and of MirrorMaker 2 in the row "${row}"`)
  }
  return PAIRS.filter(([own]) => own in columns).flatMap(([ownMirror, peerMirror]) => {
    const [own, peer] = [read(ownMirror), read(peerMirror)]
    const isLost = better === "higher" ? peer.value > own.value : peer.value < own.value
    return [{ ...own, isLost }, { ...peer, isLost: false }]
  })
}

export const readComparison = (page: string): ReadonlyArray<Section> =>
  SECTIONS.map(({ measures, rows, title }) => ({
    title,
    labels: rows.map(({ label }) => label),
    panels: measures.map((measure) => ({ ...measure, rows: rows.map((row) => readBars(page, row, measure)) }))
  }))
