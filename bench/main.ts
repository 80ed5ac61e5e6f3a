/** `npm run bench`: onceover against MirrorMaker 2, on the same brokers and records. bench/README.md has the method. */
import { execFileSync } from "node:child_process"
import { mkdirSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { projectRoot } from "../test/kit/paths.ts"
import { measureShapes } from "./measure.ts"
import { HELP, type Options, parseOptions } from "./options.ts"
import { publishFigures, replaceComparison } from "./publish.ts"
import { formatFigures, formatTables } from "./report.ts"
import { describeConditions, readResults, readVersion, type Results } from "./results.ts"
import { openSession } from "./session.ts"
import { SHAPES } from "./shapes.ts"

const print = (text: string): void => void process.stdout.write(`${text}\n`)
const log = (message: string): void => print(`${process.uptime().toFixed(0).padStart(5)} s  ${message}`)

const measure = async (options: Options, args: ReadonlyArray<string>): Promise<Results> => {
  if (process.platform !== "linux") throw new Error("the benchmark reads /proc, so it needs Linux")
  const results: Results = {
    conditions: describeConditions(args),
    version: readVersion(),
    measurements: [],
    failures: []
  }
  const file = join(projectRoot, ".work/bench", `${new Date().toISOString().slice(0, 19).replaceAll(":", "")}.json`)
  mkdirSync(dirname(file), { recursive: true })
  const save = () => writeFileSync(file, JSON.stringify(results, null, 2))
  // Users run the bundle, which needs less memory than the sources. A profile of the sources has file names.
  if (options.profileFolder === undefined) execFileSync(process.execPath, [join(projectRoot, "scripts/bundle.ts")])
  log(`the results are saved in ${file}`)
  const session = await openSession(options.clusters)
  for (const [signal, code] of [["SIGINT", 130], ["SIGTERM", 143]] as const) {
    process.once(signal, () => void session.close().finally(() => process.exit(code)))
  }
  await measureShapes(session, options, {
    progress: log,
    measured: (measurement) => {
      const { column, figures, shape } = measurement
      const window = "seconds" in figures ? `, over ${figures.seconds.toFixed(1)} s` : ""
      log(`${shape} ${column}: ${formatFigures(figures)}${window}`)
      results.measurements.push(measurement)
      save()
    },
    failed: (message) => {
      log(`FAILED ${message}`)
      results.failures.push(message)
      save()
    }
  }).finally(session.close)
  return results
}

const PUBLISHED_ROUNDS = 3

const publish = (results: Results): void => {
  for (const [cell, { length }] of Map.groupBy(results.measurements, ({ column, shape }) => `${shape} ${column}`)) {
    if (length !== PUBLISHED_ROUNDS) {
      throw new Error(`--publish needs ${PUBLISHED_ROUNDS} rounds, but ${cell} has ${length}`)
    }
  }
  publishFigures((pages) => replaceComparison(pages, results))
  print("Updated docs/reference/performance.md, bench/tables.md and the README's chart.")
}

const main = async (args: ReadonlyArray<string>): Promise<number> => {
  const options = parseOptions(args)
  if (options.help) {
    print(HELP)
    return 0
  }
  const results = options.from === undefined
    ? await measure(options, args)
    : readResults(options.from)
  print(`\n${formatTables(results, SHAPES)}`)
  if (options.publish) publish(results)
  return results.failures.length === 0 ? 0 : 1
}

process.exitCode = await main(process.argv.slice(2)).catch((error: unknown) => {
  process.stderr.write(`bench: ${(error as Error).message}\n`)
  return 1
})
