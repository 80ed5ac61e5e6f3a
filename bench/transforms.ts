/**
 * `npm run bench -- transforms [SCENARIO...]`, on real brokers: how one partition with a lookup of 10 ms scales, and what failing
 * records cost. It ends within `--seconds`, and fails if a scenario does not finish with every record once and in order.
 * `--checkout` and `--set` apply to the failure scenarios.
 */
import { resolve } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { parseArgs } from "node:util"
import { projectRoot } from "../test/kit/paths.ts"
import { makeFill } from "./fill.ts"
import { parseSetting } from "./options.ts"
import { openSession } from "./session.ts"
import { FAILURE_SCENARIOS, FAR_TARGET_MS } from "./transforms/failures.ts"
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
  options: {
    seconds: { type: "string", default: "480" },
    checkout: { type: "string", default: projectRoot },
    set: { type: "string", multiple: true, default: [] }
  }
})
const names = [...Object.keys(SCENARIOS), ...Object.keys(FAILURE_SCENARIOS)]
if (!(Number(values.seconds) > 0) || !positionals.every((name) => names.includes(name))) {
  console.error(
    `usage: npm run bench -- transforms [--seconds N] [--checkout FOLDER] [--set KEY=VALUE] [${names.join("] [")}]`
  )
  process.exit(2)
}
const isSelected = ([name]: readonly [string, unknown]): boolean =>
  positionals.length === 0 || positionals.includes(name)
const selected = Object.entries(SCENARIOS).filter(isSelected)
const selectedFailures = Object.entries(FAILURE_SCENARIOS).filter(isSelected)
const failureResults = new Map<string, string>()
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

const formatFailureRow = (name: string, title: string): string =>
  `| ${title} | ${failureResults.get(name) ?? "failed"} |`

let isOutOfTime = false
const deadline = sleep(1_000 * Number(values.seconds)).then(() => {
  isOutOfTime = true
  return `out of time. To allow more, raise --seconds from ${values.seconds}.`
})

/** `measure` returns the scenario's row. */
const runScenario = async (title: string, measure: () => Promise<string>): Promise<void> => {
  if (isOutOfTime) return
  const line = await Promise.race([measure(), deadline.then((why) => `${title}: ${why}`)])
    .catch((error: unknown) => `${title}: ${String(error)}`)
  console.log(`${process.uptime().toFixed(0).padStart(3)} s ${line}`)
}

const session = await openSession(undefined, {}, FAR_TARGET_MS)
const fill = makeFill(session)
for (const [name, row] of selected) {
  await runScenario(row.title, async () => {
    results.set(name, await measureScenario(session, fill, row))
    return formatRow(name, row)
  })
}
const options = { checkout: resolve(values.checkout), flow: Object.fromEntries(values.set.map(parseSetting)) }
for (const [name, { measure, title }] of selectedFailures) {
  await runScenario(title, async () => {
    failureResults.set(name, await measure(session, options))
    return formatFailureRow(name, title)
  })
}
await session.close()

if (selected.length > 0) {
  console.log("\n| one partition, 10 ms lookup | records/s | calls per record | once and in order | speed |")
  console.log("| --- | ---: | ---: | --- | --- |")
  for (const [name, row] of selected) console.log(formatRow(name, row))
}
if (selectedFailures.length > 0) {
  console.log("\n| exactly-once and in order | result |\n| --- | --- |")
  for (const [name, { title }] of selectedFailures) console.log(formatFailureRow(name, title))
}
process.exit(results.size + failureResults.size === selected.length + selectedFailures.length ? 0 : 1)
