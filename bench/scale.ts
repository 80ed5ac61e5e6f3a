/**
 * `npm run bench -- scale`: what a flow costs with thousands of partitions. bench/README.md has the method. Needs Linux.
 *
 *   --partitions 5000,500  the sizes, in the order in which they run
 *   --mode share           or consumer
 *   --seconds 30           the window over which CPU time and traffic are measured; it shrinks if time is short
 *   --minutes 10           the time limit; rows that are missing by then are left out
 *   --publish              writes the table into bench/tables.md
 */
import { execFileSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { parseArgs } from "node:util"
import { projectRoot } from "../test/kit/paths.ts"
import { replaceGenerated } from "./report.ts"
import { describeConditions } from "./results.ts"
import { deploy, PARTITIONS_PER_TOPIC } from "./scale/deployment.ts"
import { Scenario, type ScenarioOptions } from "./scale/scenario.ts"
import { formatSizes, ROWS, type SizeResult } from "./scale/table.ts"

const COMMAND = "npm run bench -- scale"
const WINDOWS = 4
const MIN_WINDOW_SECONDS = 5
/** About how long 500 partitions take apart from their windows. */
const SMALL_SIZE_SECONDS = 130

const { values } = parseArgs({
  options: {
    partitions: { type: "string", default: "5000,500" },
    mode: { type: "string", default: "share" },
    seconds: { type: "string", default: "30" },
    minutes: { type: "string", default: "10" },
    publish: { type: "boolean", default: false }
  }
})
const sizes = values.partitions.split(",").map(Number)
const [windowSeconds, minutes] = [Number(values.seconds), Number(values.minutes)]
if (!sizes.every((size) => size > 0 && size % PARTITIONS_PER_TOPIC === 0)) {
  throw new Error(`--partitions takes a list of multiples of ${PARTITIONS_PER_TOPIC}`)
}
if (!(windowSeconds > 0 && minutes > 0)) throw new Error("--seconds and --minutes must be numbers above 0")
if (!["share", "consumer"].includes(values.mode)) throw new Error("--mode must be share or consumer")

const log = (message: string): void => console.log(`${process.uptime().toFixed(0).padStart(5)} s  ${message}`)

const attempt: ScenarioOptions["attempt"] = (name, step) =>
  step().catch((error: unknown) => {
    log(`FAILED ${name}: ${String(error)}`)
    return undefined
  })

const fitWindow = (): number => {
  const spareSeconds = minutes * 60 - process.uptime() - SMALL_SIZE_SECONDS
  return Math.min(windowSeconds, Math.max(MIN_WINDOW_SECONDS, Math.floor(spareSeconds / WINDOWS)))
}

const measureSize = async ({ cells, partitions, title }: SizeResult & { readonly partitions: number }) => {
  const cleanUps: Array<() => unknown> = []
  const options: ScenarioOptions = {
    windowSeconds: fitWindow(),
    attempt,
    defer: (cleanUp) => cleanUps.unshift(cleanUp),
    report: (row, text) => {
      cells.set(row, text)
      log(`${ROWS[row]}: ${text}`)
    }
  }
  log(title)
  await attempt(title, async () => {
    await new Scenario(await deploy({ mode: values.mode, partitions }, options.defer, log), options).run()
  })
  for (const cleanUp of cleanUps) await attempt("cleaning up", async () => await cleanUp())
}

const results = sizes.map((partitions) => ({
  partitions,
  title: `${partitions.toLocaleString("en-US")} partitions, ${partitions / PARTITIONS_PER_TOPIC} groups`,
  cells: new Map<string, string>()
}))
const measureAll = async (): Promise<void> => {
  // Users run the bundle, which needs less memory than the sources.
  execFileSync(process.execPath, [join(projectRoot, "scripts/bundle.ts")])
  for (const result of results) await measureSize(result)
}
await Promise.race([sleep(minutes * 60_000).then(() => log("FAILED: the time is up; raise --minutes")), measureAll()])

const table = formatSizes(results.toSorted((a, b) => a.partitions - b.partitions))
const text = `${table}\n\n${describeConditions(process.argv.slice(2), COMMAND)}`
console.log(`\n${text}`)
if (values.publish) {
  const page = join(projectRoot, "bench/tables.md")
  writeFileSync(page, replaceGenerated(readFileSync(page, "utf8"), text, COMMAND))
}
// The test kit's reapers stop whatever still runs after the time limit.
process.exit(results.every(({ cells }) => cells.size === Object.keys(ROWS).length) ? 0 : 1)
