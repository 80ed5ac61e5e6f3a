/**
 * `npm run bench -- costs [ROW|GROUP...]`, on real brokers: the CPU time, throughput and peak memory of each kind of work on records.
 * costs/rows.ts has the rows, and `HELP` the options.
 */
import { execFileSync } from "node:child_process"
import { join, resolve } from "node:path"
import { parseArgs } from "node:util"
import { projectRoot } from "../test/kit/paths.ts"
import { type Bench, type Figures, measureRow } from "./costs/measure.ts"
import { GROUPS, type Row, ROWS } from "./costs/rows.ts"
import { type Source, USUAL_RECORDS, writeSource } from "./costs/sources.ts"
import { makeFill } from "./fill.ts"
import { parseSetting } from "./options.ts"
import { compilePlugin, mirrorMaker } from "./peers/mirrorMaker.ts"
import type { Program } from "./peers/peer.ts"
import { openSession } from "./session.ts"
import { deleteNamed } from "./topics.ts"

const HELP = `usage: npm run bench -- costs [OPTIONS] [ROW|GROUP...]

  --bytes N,...      the sizes of a value: ${[...USUAL_RECORDS.keys()].join(", ")} (default: all)
  --scales N,...     multiplies the usual number of records (default: 1,10)
  --rounds N         measures each row this often, in turns, and shows the median (default: 1)
  --warm-up SECONDS  how long MirrorMaker 2 runs unmeasured before its first row (default: 60)
  --set KEY=VALUE    a setting for every flow, such as group.protocol=consumer
  --checkout FOLDER  measures another checkout
  --profile FOLDER   writes a .cpuprofile for each row

${Object.entries(GROUPS).map(([group, rows]) => `  ${group}: ${rows.join(" ")}`).join("\n")}`

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    bytes: { type: "string", default: [...USUAL_RECORDS.keys()].join() },
    scales: { type: "string", default: "1,10" },
    rounds: { type: "string", default: "1" },
    "warm-up": { type: "string", default: "60" },
    set: { type: "string", multiple: true, default: [] },
    checkout: { type: "string", default: projectRoot },
    profile: { type: "string" },
    help: { type: "boolean", default: false }
  }
})
const names = new Set(positionals.flatMap((name) => GROUPS[name] ?? [name]))
const [sizes, scales] = [values.bytes.split(",").map(Number), values.scales.split(",").map(Number)]
const rounds = Number(values.rounds)
const isValid = names.isSubsetOf(ROWS) && sizes.every((bytes) => USUAL_RECORDS.has(bytes)) &&
  [...scales, rounds].every((number) => number > 0) && Number(values["warm-up"]) >= 0
if (values.help || !isValid) {
  console.log(HELP)
  process.exit(values.help ? 0 : 2)
}
const selected = [...ROWS].filter(([name]) => names.size === 0 || names.has(name))

const checkout = resolve(values.checkout)
// Users run the bundle. A profile of the sources has file names.
if (values.profile === undefined) execFileSync(process.execPath, [join(checkout, "scripts/bundle.ts")])
const session = await openSession(undefined, { "log.cleaner.backoff.ms": "500", "log.segment.delete.delay.ms": "0" })
const fill = makeFill(session)
let worker: Program | undefined
const bench: Bench = {
  session,
  checkout,
  settings: Object.fromEntries(values.set.map(parseSetting)),
  profileFolder: values.profile && resolve(values.profile),
  mirrorMaker: () => worker ??= mirrorMaker(session, false, compilePlugin(session, "costs/MaskEmail.java"))
}

const log = (message: string): void => console.log(`${process.uptime().toFixed(0).padStart(5)} s  ${message}`)

const formatFigure = (figure: number, digits: number): string =>
  Number.isNaN(figure)
    ? "too short"
    : figure.toLocaleString("en-US", { minimumFractionDigits: digits, maximumFractionDigits: digits })

const formatCells = ({ micros, peakMb, recordsPerSecond }: Figures): ReadonlyArray<string> => [
  formatFigure(recordsPerSecond, 0),
  formatFigure(micros, 2),
  formatFigure(peakMb / 1.048576, 0)
]

const warmed = new Set<string>()

/** The brokers' first run is slow too. A MirrorMaker 2 that is warm needs one more run for each further transform. */
const warmUp = async (name: string, row: Row, source: Source): Promise<void> => {
  const subject = row.program === "mm2" ? name : "brokers"
  if (warmed.has(subject) || row.source?.records !== undefined || row.command !== undefined) return
  const untilSeconds = process.uptime() +
    (row.program === "mm2" && worker === undefined ? Number(values["warm-up"]) : 0)
  warmed.add(subject)
  do await measureRow(bench, name, row, source)
  while (process.uptime() < untilSeconds)
}

const findMedian = (all: ReadonlyArray<Figures>): Figures => {
  const of = (key: keyof Figures) => all.map((one) => one[key]).sort((a, b) => a - b)[all.length >> 1] ?? NaN
  return { recordsPerSecond: of("recordsPerSecond"), micros: of("micros"), peakMb: of("peakMb") }
}

/** Returns the rows' figures. A row that has failed has none. */
const measureRows = async (rows: typeof selected, valueBytes: number, scale: number) => {
  const results = new Map<string, ReadonlyArray<Figures>>()
  for (const alike of Map.groupBy(rows, ([, row]) => JSON.stringify(row.source)).values()) {
    const spec = alike[0]?.[1].source ?? {}
    let source: Source | undefined
    const dropSource = async (): Promise<void> => {
      if (source !== undefined) await deleteNamed(session.source, [source.prefix])
      source = undefined
    }
    for (const [name, row] of Array.from({ length: rounds }, () => alike).flat()) {
      try {
        source ??= await writeSource(session, fill, spec, { valueBytes, scale })
        await warmUp(name, row, source)
        const figures = await measureRow(bench, name, row, source)
        results.set(name, [...results.get(name) ?? [], figures])
        const [rate, micros, peak] = formatCells(figures)
        log(
          `${name}, ${source.records} records of ${source.valueBytes} B: ${rate} records/s, ${micros} µs, ${peak} MiB`
        )
      } catch (error) {
        process.exitCode = 1
        log(`FAILED ${name}: ${String(error)}`)
      }
      // The cleaner has changed it.
      if (spec.cleaned === "after") await dropSource()
    }
    await dropSource()
  }
  return new Map([...results].map(([name, all]) => [name, findMedian(all)]))
}

const formatTable = (title: string, rows: typeof selected, results: ReadonlyMap<string, Figures>): string => {
  const lines = rows.map(([name, { baseline = "" }]) => {
    const [own, other] = [results.get(name), results.get(baseline)]
    const ratios = own === undefined || other === undefined ? ["", "", ""] : [
      baseline,
      formatFigure(own.micros / other.micros, 2),
      formatFigure(own.recordsPerSecond / other.recordsPerSecond, 2)
    ]
    return [name, ...own === undefined ? ["failed", "", ""] : formatCells(own), ...ratios]
  })
  const head = [title, "records/s", "CPU µs a record", "peak MiB", "compared with", "CPU time", "throughput"]
  return [head, ["---", "---:", "---:", "---:", "---", "---:", "---:"], ...lines]
    .map((cells) => `| ${cells.join(" | ")} |`).join("\n")
}

const tables: Array<string> = []
try {
  for (const scale of scales) {
    for (const bytes of sizes) {
      // A source that has its own sizes is measured once, at the first scale.
      const isFirst = scale === scales[0] && bytes === sizes[0]
      const rows = selected.filter(([, { source }]) => isFirst || source?.records === undefined)
      if (rows.length > 0) {
        tables.push(formatTable(`${bytes} B, ×${scale}`, rows, await measureRows(rows, bytes, scale)))
      }
    }
  }
} finally {
  await session.close()
}
console.log(`\n${tables.join("\n\n")}`)
process.exit()
