/** `npm run mutate -- [OPTIONS] [PATH...]` lists the mutants that the tests of `npm test` miss. See test/README.md. */
import { hash } from "node:crypto"
import { existsSync, globSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs"
import { availableParallelism } from "node:os"
import { dirname, join, relative, resolve } from "node:path"
import { parseArgs } from "node:util"
import { parseWholeNumber, refuse } from "../test/kit/scriptOptions.ts"
import { makeImportGraph } from "./mutate/imports.ts"
import { copyProject, fingerprintProject } from "./mutate/projectCopy.ts"
import { describeMutant, drawSample, identifyMutants, type Mutant, plantMutants } from "./mutate/sample.ts"
import { type Catch, type Progress, searchTests } from "./mutate/search.ts"
import { type Instrument, loadStryker } from "./mutate/stryker.ts"
import { TestRunner } from "./mutate/testRunner.ts"
import { root } from "./stages.ts"
import { SUITES } from "./suites.ts"

const USAGE = "npm run mutate -- [--seed 1] [--count 200] [--survivors] [--tests PATH]... [--workers N] [PATH]..."
const DEFAULT_PATHS = ["src/txn", "src/mirror", "src/share", "src/offsets", "src/progress/repair"]
const WORK = join(root, ".work/mutate")

/** What a run keeps for `--survivors`. */
interface Report {
  readonly caught: Record<string, Catch>
  /** Of the sources, the tests and the sample that `progress` is valid for. */
  readonly fingerprint: string
  readonly progress: Progress
}

const parseOptions = () => {
  try {
    const { positionals, values } = parseArgs({
      allowPositionals: true,
      options: {
        seed: { type: "string", default: "1" },
        count: { type: "string", default: "200" },
        survivors: { type: "boolean", default: false },
        tests: { type: "string", multiple: true, default: ["test"] },
        workers: { type: "string", default: String(Math.min(4, availableParallelism())) }
      }
    })
    return {
      seed: parseWholeNumber("seed", values.seed, 0),
      count: parseWholeNumber("count", values.count, 1),
      workers: parseWholeNumber("workers", values.workers, 1),
      isRerun: values.survivors,
      sources: listFiles("src", positionals.length > 0 ? positionals : DEFAULT_PATHS),
      tests: listFiles("test", values.tests)
    }
  } catch (error) {
    return refuse(`${(error as Error).message}\nUsage: ${USAGE}`)
  }
}

/** The TypeScript files that `paths` name. Each must be in `folder`. */
const listFiles = (folder: string, paths: ReadonlyArray<string>): Array<string> => {
  const files = paths.flatMap((given) => {
    const path = relative(root, resolve(root, given))
    const isFolder = statSync(join(root, path), { throwIfNoEntry: false })?.isDirectory()
    const found = globSync(isFolder === true ? `${path}/**/*.ts` : path, { cwd: root })
      .filter((file) => file.startsWith(`${folder}/`) && file.endsWith(".ts"))
    return found.length > 0 ? found : refuse(`${given} names no TypeScript file in ${folder}.`)
  })
  return [...new Set(files)].toSorted()
}

const writeJson = (path: string, value: unknown): void => {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(`${path}.${process.pid}`, JSON.stringify(value))
  renameSync(`${path}.${process.pid}`, path)
}

/** Stryker takes long to find all mutants, so they are kept for each version of a file. */
const listMutants = async (instrument: Instrument, copy: string, file: string): Promise<Array<Mutant>> => {
  const text = readFileSync(join(copy, file), "utf8")
  const tool = readFileSync(join(copy, "scripts/mutate/tool/package.json"), "utf8")
  const kept = join(WORK, "mutants", `${hash("sha256", tool + file + text)}.json`)
  if (!existsSync(kept)) writeJson(kept, identifyMutants(file, text, (await instrument(file, text, true)).mutants))
  return JSON.parse(readFileSync(kept, "utf8")) as Array<Mutant>
}

const startReport = (path: string, fingerprint: string, isRerun: boolean): Report => {
  const progress = { coverage: {}, triedAlone: [], triedTogether: [], passes: {}, unusable: [] }
  if (!isRerun) return { caught: {}, fingerprint, progress }
  const last = JSON.parse(readFileSync(path, "utf8")) as Report
  return last.fingerprint === fingerprint ? last : { caught: last.caught, fingerprint, progress }
}

const printResult = (sample: ReadonlyArray<Mutant>, survivors: ReadonlyArray<Mutant>, report: Report): void => {
  const unusable = new Set(report.progress.unusable)
  if (unusable.size > 0) console.log("\nThese tests failed without a mutant, and were left out:")
  for (const test of unusable) console.log(`  ${test}`)
  for (const mutant of survivors) console.log(`\n${describeMutant(mutant)}`)
  const hangs = sample.filter(({ id }) => report.caught[id]?.isHang).length
  console.log(`\n${sample.length - survivors.length} caught (${hangs} by a hang), ${survivors.length} survived`)
}

const { count, isRerun, seed, sources, tests, workers } = parseOptions()
const reportPath = join(WORK, `seed-${seed}.json`)
if (isRerun && !existsSync(reportPath)) refuse(`Seed ${seed} has not run yet. Run it once without --survivors.`)

const instrument = loadStryker()
const copy = join(WORK, `copy-${seed}`)
copyProject(root, copy)
const all: Array<Mutant> = []
for (const file of sources) all.push(...await listMutants(instrument, copy, file))
if (all.length === 0) refuse("These paths have no code to mutate.")
const sample = drawSample(all, seed, count)
const report = startReport(reportPath, hash("sha256", fingerprintProject(copy) + JSON.stringify(sample)), isRerun)
const mutants = sample.filter(({ id }) => !(id in report.caught))
console.log(`Seed ${seed} draws ${sample.length} of ${all.length} mutants, and ${mutants.length} are to be tested.`)

for (const [file, ofFile] of Map.groupBy(mutants, (mutant) => mutant.file)) {
  const path = join(copy, file)
  const switches = relative(dirname(file), "scripts/mutate/switches.ts")
  writeFileSync(path, await plantMutants(instrument, readFileSync(path, "utf8"), ofFile, switches))
}

process.chdir(copy)
const runners: Array<TestRunner> = []
while (runners.length < workers) runners.push(await TestRunner.open(copy, SUITES["quick"]!.projects))
try {
  const testFiles = runners[0]!.files.filter((file) => tests.includes(file))
  if (testFiles.length === 0) refuse("--tests names no file that npm test runs without real brokers.")
  const survivors = await searchTests({
    mutants,
    testFiles,
    runners: runners.map(({ run }) => run),
    measureDistance: makeImportGraph(copy),
    caught: report.caught,
    progress: report.progress,
    onProgress: (step, done, total) => {
      writeJson(reportPath, report)
      if (done % 20 === 0 || done === total) console.log(`${step}: ${done} of ${total}`)
    }
  })
  printResult(sample, survivors, report)
  // Vitest sets the exit code when a test fails.
  process.exitCode = 0
} finally {
  await Promise.all(runners.map((runner) => runner.close()))
  process.chdir(root)
  rmSync(copy, { recursive: true })
}
