/** `npm test -- all [--continue]`: runs every suite in turn, and names what this machine cannot run. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { findCommit } from "../src/cli/commit.ts"
import { close, minutes, RESULT_FILE_VARIABLE, root, run, type SuiteResult, toCount } from "./stages.ts"

/** The release suite takes hours, so a run that continues repeats only one shard of it. */
const SHARDS = Array.from({ length: 8 }, (_, n) => `release --shard=${n + 1}/8`)

/** Each is the arguments of `npm test`. */
export const STAGES = [
  "quick",
  "long",
  ...SHARDS,
  "versions",
  "clients",
  "engines",
  "page",
  "standby",
  "deploy",
  "compare-mm2"
]

interface StageResult extends SuiteResult {
  readonly commit: string
}

const readJson = <A>(file: string): A | undefined =>
  existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) as A : undefined

const runStage = (script: string, stage: string, resultFile: string): SuiteResult => {
  rmSync(resultFile, { force: true })
  const args = [`${RESULT_FILE_VARIABLE}=${resultFile}`, "sh", script, ...stage.split(" ")]
  const hasPassed = run(`npm test -- ${stage}`, "env", args, minutes(180))
  // A stage that ended without a result counts as one test.
  const result = readJson<SuiteResult>(resultFile) ?? { ...toCount(hasPassed), notRun: [] }
  const couldNotRun = result.passed === 0 && result.notRun.length > 0
  return hasPassed || couldNotRun ? result : { ...result, failed: Math.max(1, result.failed) }
}

/** Runs `script` for each stage that has not passed according to `progressFile`, and records its result there. */
export const runStages = (script: string, stages: ReadonlyArray<string>, progressFile: string): void => {
  mkdirSync(dirname(progressFile), { recursive: true })
  const results = new Map(readJson<Array<[string, StageResult]>>(progressFile))
  for (const stage of stages) {
    const earlier = results.get(stage)
    if (earlier !== undefined && earlier.passed > 0 && earlier.failed === 0) continue
    const commit = findCommit(root)
    results.set(stage, { ...runStage(script, stage, `${progressFile}.stage`), commit })
    writeFileSync(progressFile, JSON.stringify([...results]))
  }
  console.log("\n== all suites")
  for (const [stage, { commit, failed, notRun, passed }] of results) {
    console.log(`npm test -- ${stage}: ${passed} passed, ${failed} failed, at commit ${commit}`)
    for (const reason of notRun) console.log(`  not run: ${reason}`)
  }
  if (results.values().some(({ failed }) => failed > 0)) {
    console.log("To repeat the suites that have not passed, run: npm test -- all --continue")
  }
  close([...results.values()])
}

if (import.meta.main) {
  const progressFile = join(root, ".work/reports/all-suites.json")
  if (!process.argv.includes("--continue")) rmSync(progressFile, { force: true })
  runStages(join(root, "scripts/test.sh"), STAGES, progressFile)
}
