/**
 * test.ts SUITE [VITEST ARGUMENTS]: runs a suite and ends with one line "N passed, N failed". Each static check counts as
 * one test, and a failed stage does not skip the next. Arguments replace the suite's choice of tests, as in
 * `npm test -- test/kafka/wire`.
 */
import { close, type Count, minutes, run, tests } from "./stages.ts"

const SUITES: Readonly<Record<string, { readonly checks: boolean; readonly projects: ReadonlyArray<string> }>> = {
  quick: { checks: true, projects: ["unit", "smoke"] },
  long: { checks: false, projects: ["slow", "integration"] },
  versions: { checks: false, projects: ["versions"] },
  engines: { checks: false, projects: ["engines"] },
  full: { checks: true, projects: ["unit", "smoke", "slow", "integration"] }
}

const check = (name: string, command: string, ...args: ReadonlyArray<string>): Count =>
  run(name, command, args, minutes(5)) ? { passed: 1, failed: 0 } : { passed: 0, failed: 1 }

const runChecks = (): ReadonlyArray<Count> => [
  check("types", "tsc", "-p", "."),
  check("types of the web page", "tsc", "-p", "src/metrics/page"),
  check("lint", "oxlint", "--deny-warnings"),
  check("format", "dprint", "check", "--list-different")
]

const [name = "", ...args] = process.argv.slice(2)
const suite = SUITES[name]
if (suite === undefined) throw new Error(`unknown suite "${name}": use ${Object.keys(SUITES).join(", ")}`)
close([
  ...suite.checks ? runChecks() : [],
  tests({
    name: "tests",
    args: args.length > 0 ? args : suite.projects.map((project) => `--project=${project}`),
    timeout: minutes(60),
    chosen: args.length > 0
  })
])
