/** Stages of a test run: commands with a bound, each counted, and the closing line over all of them. */
import { spawnSync } from "node:child_process"
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs"
import { cpus } from "node:os"
import { join, relative, resolve } from "node:path"

export const root = resolve(import.meta.dirname, "..")

export interface Count {
  readonly passed: number
  readonly failed: number
}

export const toCount = (hasPassed: boolean): Count => hasPassed ? { passed: 1, failed: 0 } : { passed: 0, failed: 1 }

export const minutes = (n: number): number => n * 60_000

/** Runs a command with its output shown; whether it ended with 0 within `timeout` milliseconds. */
export const run = (name: string, command: string, args: ReadonlyArray<string>, timeout: number): boolean => {
  console.log(`\n== ${name}`)
  const { error, status } = spawnSync(command, args, {
    cwd: root,
    stdio: ["ignore", "inherit", "inherit"],
    timeout,
    killSignal: "SIGKILL"
  })
  if (error !== undefined) console.error(`${name} did not end by itself: ${error.message}`)
  return status === 0
}

export const findOnPath = (name: string): string | null => {
  const { status, stdout } = spawnSync("sh", ["-c", `command -v ${name}`], { encoding: "utf8" })
  return status === 0 ? stdout.trim() : null
}

/** Runs a script that finds or installs a tool, and prints one line. It exits with 3 if this machine cannot have the tool. */
export const provideTool = (script: string): { readonly status: number | null; readonly line: string } => {
  const { status, stdout } = spawnSync("sh", [join(root, script)], {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
    timeout: minutes(20),
    killSignal: "SIGKILL"
  })
  return { status, line: stdout.trim() }
}

interface Report {
  readonly numPassedTests: number
  readonly numFailedTests: number
  readonly numTotalTests: number
  readonly testResults: ReadonlyArray<{
    readonly name: string
    readonly status: string
    /** Of the file's first and last test, in milliseconds. Loading the file is not included. */
    readonly startTime: number
    readonly endTime: number
    /** Of a file that did not load. */
    readonly message: string
    readonly assertionResults: ReadonlyArray<{
      readonly status: string
      readonly fullName: string
      readonly failureMessages: ReadonlyArray<string>
    }>
  }>
}

/** Longer than any sentence that says what went wrong, shorter than a log that hangs on it. */
const MESSAGE_LENGTH = 300

/** One line each, so that the end of a long output says which tests failed, and why. */
const failures = ({ testResults }: Report): ReadonlyArray<string> =>
  testResults.flatMap(({ assertionResults, message, name, status }) => {
    const file = relative(root, name)
    const said = (text: string): string => (text.split("\n")[0] ?? "").slice(0, MESSAGE_LENGTH)
    const failed = assertionResults.filter((test) => test.status === "failed")
    if (failed.length === 0 && status === "failed") return [`${file}: ${said(message)}`]
    return failed.map((test) => `${file} > ${test.fullName}: ${said(test.failureMessages[0] ?? "")}`)
  })

const SLOWEST_FILES = 10

const listSlowestFiles = ({ testResults }: Report): ReadonlyArray<string> =>
  testResults
    .map(({ endTime, name, startTime }) => ({ file: relative(root, name), seconds: (endTime - startTime) / 1000 }))
    .toSorted((a, b) => b.seconds - a.seconds)
    .slice(0, SLOWEST_FILES)
    .map(({ file, seconds }) => `${seconds.toFixed(1).padStart(7)} s  ${file}`)

const sumCpuMs = (...kinds: ReadonlyArray<"user" | "nice" | "sys" | "irq" | "idle">): number =>
  cpus().flatMap(({ times }) => kinds.map((kind) => times[kind])).reduce((sum, ms) => sum + ms, 0)

/** Returns a function that gives the share of the time since then in which the machine's cores were idle. */
const watchIdleShare = (): () => number => {
  const read = (): readonly [number, number] => [sumCpuMs("idle"), sumCpuMs("user", "nice", "sys", "irq", "idle")]
  const [idleBefore, allBefore] = read()
  return () => {
    const [idle, all] = read()
    return (idle - idleBefore) / (all - allBefore)
  }
}

export interface TestRun {
  /** Also names the report in .work/reports. */
  readonly name: string
  /** For vitest, beside `run`. */
  readonly args: ReadonlyArray<string>
  /** Milliseconds. */
  readonly timeout: number
  /** A choice of tests was asked for: then some may not run. */
  readonly chosen: boolean
}

/**
 * Vitest's own numbers. A run that failed without a failed test (a file that does not load, an error outside of a
 * test), or that ran none, counts as one failure.
 */
export const tests = ({ args, chosen, name, timeout }: TestRun): Count => {
  const folder = join(root, ".work/reports")
  // Each run reads a file of its own, because two may run at once.
  const results = join(folder, `vitest-${process.pid}.json`)
  mkdirSync(folder, { recursive: true })
  const readIdleShare = watchIdleShare()
  const ended = run(name, "vitest", [
    "run",
    // It prints only the tests that fail, with their logs.
    "--reporter=minimal",
    `--reporter=${join(root, "scripts/progressReporter.ts")}`,
    "--reporter=json",
    `--outputFile.json=${results}`,
    ...args
  ], timeout)
  const report = existsSync(results) ? JSON.parse(readFileSync(results, "utf8")) as Report : undefined
  const kept = join(folder, `${name.replaceAll(" ", "-")}${chosen ? "-chosen" : ""}.json`)
  if (report !== undefined) renameSync(results, kept)
  if (report === undefined || report.numTotalTests === 0) {
    console.error("vitest ran no test.")
    return { passed: 0, failed: 1 }
  }
  const { numFailedTests, numPassedTests } = report
  if (report.testResults.length > 1) {
    console.log(`\nThe cores were idle for ${Math.round(100 * readIdleShare())}% of this run.`)
    console.log(`The slowest files (${relative(root, kept)} has the time of every test):`)
    for (const line of listSlowestFiles(report)) console.log(line)
  }
  for (const line of failures(report)) console.log(`failed: ${line}`)
  const skipped = report.numTotalTests - numPassedTests - numFailedTests
  if (skipped > 0 && !chosen) console.error(`${skipped} tests did not run: none may be skipped.`)
  const sound = ended && (skipped === 0 || chosen)
  return { passed: numPassedTests, failed: sound ? numFailedTests : Math.max(1, numFailedTests) }
}

const notRun = new Set<string>()

/** Reports tests that this machine cannot run. */
export const reportNotRun = (what: string, reason: string): void => {
  console.log(`not run: ${what}: ${reason}`)
  notRun.add(`${what}: ${reason}`)
}

export interface SuiteResult extends Count {
  readonly notRun: ReadonlyArray<string>
}

/** Names the file to which `close` writes the SuiteResult, for testAll.ts. */
export const RESULT_FILE_VARIABLE = "ONCEOVER_TEST_RESULT"

const resultFile = process.env[RESULT_FILE_VARIABLE]
// Some tests start suites of their own.
delete process.env[RESULT_FILE_VARIABLE]

/** Prints "N passed, N failed" and sets the exit code. A run without any test counts as one failure. */
export const close = (counts: ReadonlyArray<Count>): void => {
  const sum = (key: keyof Count): number => counts.reduce((total, count) => total + count[key], 0)
  const result: SuiteResult = { passed: sum("passed"), failed: sum("failed"), notRun: [...notRun] }
  if (resultFile !== undefined) writeFileSync(resultFile, JSON.stringify(result))
  const isEmpty = sum("passed") + sum("failed") === 0
  if (isEmpty) console.error("No test was run.")
  const failed = isEmpty ? 1 : sum("failed")
  console.log(`\n${sum("passed")} passed, ${failed} failed`)
  process.exitCode = failed === 0 ? 0 : 1
}
