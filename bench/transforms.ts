/**
 * `npm run bench:transforms [-- SCENARIO...]`: one partition with a lookup of 10 ms for each record, on real brokers. It ends
 * within `--seconds`, and fails if a scenario does not finish with every record once and in order.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { parseArgs } from "node:util"
import { makeFill } from "./fill.ts"
import { openSession } from "./session.ts"
import { type LookupFigures, measureScenario, type Scenario } from "./transforms/measure.ts"
import { prepareMirrorMaker, prepareOnceover } from "./transforms/mirrors.ts"

interface Row extends Scenario {
  /** The scenario that this one is compared with. */
  readonly baseline?: string
}

const withDefaults: Scenario["prepare"] = (session, job) => prepareOnceover(session, job, {})

const SCENARIOS: Readonly<Record<string, Row>> = {
  one: { title: "1 process", records: 1_000, processes: 1, prepare: withDefaults },
  four: {
    title: "4 processes",
    records: 6_000,
    processes: 4,
    prepare: withDefaults,
    baseline: "one"
  },
  raised: {
    title: "2 processes, raised to 6",
    records: 10_000,
    processes: 2,
    raise: { atOffset: 1_600, processes: 4 },
    prepare: withDefaults
  },
  mm2: { title: "MirrorMaker 2", records: 800, processes: 1, prepare: prepareMirrorMaker },
  concurrent: {
    title: "4 processes, `concurrency: 64`",
    records: 250_000,
    processes: 4,
    prepare: (session, job) => prepareOnceover(session, job, { "transforms.lookup.concurrency": 64 }),
    baseline: "mm2"
  }
}

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { seconds: { type: "string", default: "220" } }
})
if (!(Number(values.seconds) > 0) || !positionals.every((name) => name in SCENARIOS)) {
  console.error(`usage: npm run bench:transforms -- [--seconds N] [${Object.keys(SCENARIOS).join("] [")}]`)
  process.exit(2)
}
const selected = Object.entries(SCENARIOS).filter(([name]) => positionals.length === 0 || positionals.includes(name))
const results = new Map<string, LookupFigures>()

const formatRate = (rate: number): string => Math.round(rate).toLocaleString("en-US")

const formatComparison = ({ baseline = "" }: Row, { rate, rateBefore }: LookupFigures): string => {
  if (rateBefore !== undefined) return `${(rate / rateBefore).toFixed(2)} times the ${formatRate(rateBefore)} before`
  const other = results.get(baseline)
  return other === undefined ? "" : `${(rate / other.rate).toFixed(2)} times ${SCENARIOS[baseline]?.title}`
}

const formatRow = (name: string, row: Row): string => {
  const figures = results.get(name)
  const cells = figures === undefined
    ? ["failed", "", "", ""]
    : [formatRate(figures.rate), figures.callsPerRecord.toFixed(3), "yes", formatComparison(row, figures)]
  return `| ${[row.title, ...cells].join(" | ")} |`
}

const deadline = sleep(1_000 * Number(values.seconds), null)
const session = await openSession()
const fill = makeFill(session)
for (const [name, row] of selected) {
  try {
    const figures = await Promise.race([measureScenario(session, fill, row), deadline])
    if (figures === null) {
      console.error(`${row.title}: out of time. To allow more, raise --seconds from ${values.seconds}.`)
      break
    }
    results.set(name, figures)
    console.log(`${process.uptime().toFixed(0).padStart(3)} s ${formatRow(name, row)}`)
  } catch (error) {
    console.error(`${row.title}: ${String(error)}`)
  }
}
await session.close()

console.log("\n| one partition, 10 ms lookup | records/s | calls per record | once and in order | speed |")
console.log("| --- | ---: | ---: | --- | --- |")
for (const [name, row] of selected) console.log(formatRow(name, row))
process.exit(results.size === selected.length ? 0 : 1)
