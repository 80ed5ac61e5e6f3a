/** The results as Markdown tables, with ratios and the verdict on each goal. */
import { type Figures, percentile } from "./figures.ts"
import type { Peer, Results } from "./results.ts"
import { type Goal, MAX_PEAK_MB, type Mode, MODES, type Shape, SHAPES, type Variant } from "./shapes.ts"

const round = (value: number): string => value >= 100 ? value.toFixed(0) : value.toPrecision(value >= 10 ? 3 : 2)
const ratio = (value: number, reference: number | undefined): string =>
  reference === undefined ? "" : ` (${(value / reference).toFixed(2)}×)`

export const formatFigures = (figures: Figures, reference?: Figures): string => {
  const memory = `${round(figures.peakMb)} MB`
  if ("medianMs" in figures) {
    const { cores, medianMs, p99Ms } = figures
    return `median ${round(medianMs)} ms, p99 ${round(p99Ms)} ms, ${cores.toFixed(2)} cores, ${memory}`
  }
  const other = reference !== undefined && "mbPerSecond" in reference ? reference : undefined
  const { cpuSecondsPerGb: cpu, mbPerSecond: rate } = figures
  const cost = `${round(cpu)} s/GB${ratio(cpu, other?.cpuSecondsPerGb)}`
  return `${round(rate)} MB/s${ratio(rate, other?.mbPerSecond)}, ${cost}, ${memory}`
}

/** The median of each figure over the rounds, except for memory, where the maximum counts. */
const summarize = (results: Results, { workload }: Shape, peer: Peer, variant: Variant): Figures | undefined => {
  const runs = results.measurements
    .filter((one) => one.workload === workload.name && one.peer === peer && one.variant === variant)
    .map(({ figures }): Record<string, number> => ({ ...figures }))
  if (runs[0] === undefined) return undefined
  const combine = (key: string) => percentile(runs.map((run) => run[key] as number), key === "peakMb" ? 1 : 0.5)
  return Object.fromEntries(Object.keys(runs[0]).map((key) => [key, combine(key)])) as unknown as Figures
}

const referenceOf = (results: Results, shape: Shape, mode: Mode): Figures | undefined =>
  summarize(results, shape, shape.reference.program === "mm2" ? "mm2" : mode, shape.reference.variant)

/** The names of the goals that one mode missed, or undefined if a figure that they need was not measured. */
const missedGoals = (results: Results, shape: Shape, mode: Mode): ReadonlyArray<string> | undefined => {
  const { cores = Infinity, cpu = Infinity, medianMs = Infinity, shareLatency = Infinity, throughput = 0 } = shape.goal
  const own = summarize(results, shape, mode, shape.variant)
  if (own === undefined) return undefined
  const met: Record<string, boolean> = {}
  if ("medianMs" in own) {
    const consumer = summarize(results, shape, "consumer", shape.variant)
    if (consumer === undefined || !("medianMs" in consumer)) return undefined
    met["latency"] = own.medianMs < medianMs && own.medianMs <= consumer.medianMs * shareLatency
    met["CPU"] = own.cores <= cores
  } else {
    const reference = referenceOf(results, shape, mode)
    if (reference === undefined || "medianMs" in reference) return undefined
    met["throughput"] = own.mbPerSecond / reference.mbPerSecond >= throughput
    met["CPU"] = own.cpuSecondsPerGb / reference.cpuSecondsPerGb <= cpu
  }
  met["memory"] = own.peakMb < MAX_PEAK_MB
  return Object.keys(met).filter((name) => !met[name])
}

const verdict = (results: Results, shape: Shape): string => {
  const parts = MODES.flatMap((mode) => {
    const missed = missedGoals(results, shape, mode)
    if (missed === undefined) return [`${mode} not compared`]
    return missed.length === 0 ? [] : [`${mode} missed ${missed.join(", ")}`]
  })
  return parts.length === 0 ? "met" : parts.join("; ")
}

const formatGoal = ({ cores, cpu, medianMs, shareLatency, throughput }: Goal): string =>
  [
    throughput && `≥ ${throughput}× MB/s`,
    cpu && `≤ ${cpu}× CPU`,
    medianMs && `median < ${medianMs} ms`,
    shareLatency && `share ≤ ${shareLatency}× consumer`,
    cores && `≤ ${cores} cores`
  ].filter(Boolean).join(", ") || "memory only"

const markdown = (header: ReadonlyArray<string>, rows: ReadonlyArray<ReadonlyArray<string>>): string =>
  [header, header.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n")

const cell = (figures: Figures | undefined, reference?: Figures): string =>
  figures === undefined ? "-" : formatFigures(figures, reference)

/** The cells for consumer mode, share mode and the reference. */
const figureCells = (results: Results, shape: Shape): ReadonlyArray<string> => {
  const references = MODES.map((mode) => referenceOf(results, shape, mode))
  return [
    ...MODES.map((mode, n) => cell(summarize(results, shape, mode, shape.variant), references[n])),
    shape.reference.program === "mm2"
      ? cell(references[0])
      : MODES.map((mode, n) => `${mode}: ${cell(references[n])}`).join("; ")
  ]
}

const shapesRunBy = (results: Results, peers: ReadonlyArray<Peer>): ReadonlyArray<Shape> =>
  SHAPES.filter((shape) => peers.some((peer) => summarize(results, shape, peer, shape.variant) !== undefined))

const MODE_COLUMNS = MODES.map((mode) => `${mode} mode`)

export const mainTable = (results: Results): string =>
  markdown(
    ["shape", ...MODE_COLUMNS, "MirrorMaker 2, or the reference named", "goal", "result"],
    shapesRunBy(results, MODES).map((shape) => [
      shape.title,
      ...figureCells(results, shape),
      formatGoal(shape.goal),
      verdict(results, shape)
    ])
  )

const HEADLINE = ["16k-lz4", "3rec-lz4", "steady"]

export const headlineTable = (results: Results): string =>
  markdown(
    ["", ...MODE_COLUMNS, "MirrorMaker 2 (at-least-once)"],
    SHAPES.filter(({ name }) => HEADLINE.includes(name)).map((shape) => [shape.title, ...figureCells(results, shape)])
  )

/** This checkout against `--baseline`. Empty if there was none. */
export const baselineTable = (results: Results): string => {
  const shapes = shapesRunBy(results, MODES.map((mode) => `baseline-${mode}` as const))
  const rows = shapes.map((shape) => [
    shape.title,
    ...MODES.flatMap((mode) => {
      const baseline = summarize(results, shape, `baseline-${mode}`, shape.variant)
      return [cell(summarize(results, shape, mode, shape.variant), baseline), cell(baseline)]
    })
  ])
  return rows.length === 0 ? "" : markdown(["shape", ...MODE_COLUMNS.flatMap((name) => [name, "baseline"])], rows)
}

const [BEGIN, END] = [
  "<!-- Generated by npm run bench -- --publish. Do not edit. -->",
  "<!-- End of generated text. -->"
]

/** Replaces the generated part of a page. */
export const replaceGenerated = (page: string, text: string): string => {
  const [begin, end] = [page.indexOf(BEGIN), page.indexOf(END)]
  if (begin < 0 || end < begin) throw new Error(`the page needs the lines ${BEGIN} and ${END}`)
  return `${page.slice(0, begin)}${BEGIN}\n\n${text}\n\n${page.slice(end)}`
}
