/** The results as Markdown tables. Each table answers one question, and each cell is the median of its rounds. */
import { type Figures, type Latency, median, type Throughput } from "./figures.ts"
import { formatRow } from "./publishedTables.ts"
import type { Column, Results } from "./results.ts"
import { type Peer, PEERS, type Shape } from "./shapes.ts"

export interface Table {
  readonly question: string
  /** The heading of the first column, by which the chart finds the table. */
  readonly name: string
  readonly unit: string
  /** Undefined if the run did not measure this. */
  readonly read: (figures: Figures) => number | undefined
}

const ofBacklog = (read: (figures: Throughput) => number | undefined): Table["read"] => (figures) =>
  "mbPerSecond" in figures ? read(figures) : undefined

const ofSteadyLoad = (read: (figures: Latency) => number | undefined): Table["read"] => (figures) =>
  "medianMs" in figures ? read(figures) : undefined

export const TABLES = {
  throughput: {
    question: "How fast is a backlog mirrored?",
    name: "throughput",
    unit: "MB/s",
    read: ofBacklog(({ mbPerSecond }) => mbPerSecond)
  },
  ownCpu: {
    question: "How much CPU time does a backlog cost the mirror?",
    name: "CPU time",
    unit: "s/GB",
    read: ofBacklog(({ cpuSecondsPerGb }) => cpuSecondsPerGb)
  },
  allCpu: {
    question: "How much CPU time does it cost the mirror and all brokers?",
    name: "CPU time with brokers",
    unit: "s/GB",
    read: ofBacklog(({ brokerSecondsPerGb: brokers, cpuSecondsPerGb: own }) => brokers && own + brokers)
  },
  memory: {
    question: "How much memory does the mirror need for a backlog?",
    name: "peak memory",
    unit: "MB",
    read: ofBacklog(({ peakMb }) => peakMb)
  },
  latency: {
    question: "How long does a record take under a steady load?",
    name: "median latency",
    unit: "ms",
    read: ofSteadyLoad(({ medianMs }) => medianMs)
  },
  tailLatency: {
    question: "How long do the slowest records take?",
    name: "99th percentile",
    unit: "ms",
    read: ofSteadyLoad(({ p99Ms }) => p99Ms)
  },
  cores: {
    question: "How many cores does a steady load cost the mirror and all brokers?",
    name: "CPU with brokers",
    unit: "cores",
    read: ofSteadyLoad(({ brokers, cores }) => brokers && cores + brokers.cores)
  },
  bytes: {
    question: "How much do the brokers store for each mirrored record?",
    name: "stored, on all replicas",
    unit: "bytes",
    read: ofSteadyLoad(({ brokers }) => brokers && brokers.targetBytes + brokers.internalBytes)
  }
} as const satisfies Readonly<Record<string, Table>>

const formatFigure = (value: number, { unit }: Table): string =>
  `${value >= 10 ? value.toFixed(0) : value.toPrecision(2)} ${unit}`

/** The figures of one run, for the log. */
export const formatFigures = (figures: Figures): string =>
  Object.values(TABLES).flatMap((table) => {
    const value = table.read(figures)
    return value === undefined ? [] : [`${table.name} ${formatFigure(value, table)}`]
  }).join(", ")

export const TITLES: Readonly<Record<Peer, string>> = {
  share: "share mode",
  consumer: "consumer mode",
  equal: "`offsets: equal`",
  "mm2-eos": "MirrorMaker 2, exactly-once",
  "at-least-once": "consumer mode, at-least-once",
  mm2: "MirrorMaker 2, at-least-once"
}

const COLUMNS = PEERS.flatMap((peer): ReadonlyArray<{ readonly column: Column; readonly title: string }> => [
  { column: peer, title: TITLES[peer] },
  { column: `baseline ${peer}`, title: "baseline" }
])

/** Tells a reader which differences are noise. `cells` has the rounds of each cell. */
const describeSpread = (cells: ReadonlyArray<ReadonlyArray<number>>): ReadonlyArray<string> => {
  const spreads = cells.filter((rounds) => rounds.length > 1)
    .map((rounds) => 100 * (Math.max(...rounds) - Math.min(...rounds)) / median(rounds))
  if (spreads.length === 0) return []
  const [usual, most] = [median(spreads), Math.max(...spreads)].map(Math.round)
  return [`The rounds of a cell typically span ${usual}% of its figure, and at most ${most}%.`]
}

/** Leaves out the rows and columns that have no measurement. Null if that is all of them. */
const formatTable = (table: Table, { measurements, version }: Results, shapes: ReadonlyArray<Shape>): string | null => {
  const runs = measurements.flatMap(({ column, figures, shape }) => {
    const value = table.read(figures)
    return value === undefined ? [] : [{ column, shape, value }]
  })
  if (runs.length === 0) return null
  const columns = COLUMNS.filter(({ column }) => runs.some((run) => run.column === column))
  const rows = shapes.filter(({ name }) => runs.some(({ shape }) => shape === name))
  const cells = rows.map(({ name }) =>
    columns.map(({ column }) => runs.flatMap((run) => run.shape === name && run.column === column ? [run.value] : []))
  )
  const header = [table.name, ...columns.map(({ title }) => title)]
  const body = rows.map(({ title }, row) => [
    title,
    ...(cells[row] ?? []).map((rounds) => rounds.length === 0 ? "-" : formatFigure(median(rounds), table))
  ])
  const lines = [header, header.map(() => "---"), ...body].map(formatRow)
  const origin = version === undefined ? [] : [`Measured with onceover ${version}.`]
  const caption = [...origin, ...describeSpread(cells.flat())].join(" ")
  return [`### ${table.question}`, lines.join("\n"), caption].join("\n\n").trimEnd()
}

export const formatTables = (
  results: Results,
  shapes: ReadonlyArray<Shape>,
  tables: ReadonlyArray<Table> = Object.values(TABLES)
): string => tables.flatMap((table) => formatTable(table, results, shapes) ?? []).join("\n\n")

const END = "<!-- End of generated text. -->"

/** Replaces the part of a page that a benchmark generates. */
export const replaceGenerated = (page: string, text: string, benchmark = "npm run bench --"): string => {
  const opening = `<!-- Generated by ${benchmark} --publish. Do not edit. -->`
  const begin = page.indexOf(opening)
  const end = page.indexOf(END, begin)
  if (begin < 0 || end < begin) throw new Error(`the page needs the lines ${opening} and ${END}`)
  return `${page.slice(0, begin)}${opening}\n\n${text}\n\n${page.slice(end)}`
}
