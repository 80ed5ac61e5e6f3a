/**
 * test.ts SUITE [VITEST ARGUMENTS]: runs a suite and ends with one line "N passed, N failed". Each static check counts as
 * one test, and a failed stage does not skip the next. Arguments narrow the suite, as in `npm test -- test/modules/kafka/wire`, and
 * leave out the static checks. `--shard=N/COUNT` alone does not narrow it: the shards together run the whole suite, and none may
 * skip a test. The first has the static checks and the tests on containers.
 */
import { testOnContainers } from "./containers.ts"
import { close, type Count, minutes, reportNotRun, run, tests, toCount } from "./stages.ts"
import { type Suite, SUITES } from "./suites.ts"

const check = (name: string, command: string, ...args: ReadonlyArray<string>): Count =>
  toCount(run(name, command, args, minutes(5)))

const runChecks = (): ReadonlyArray<Count> => [
  check("types", "tsc", "-p", ".", "--incremental", "--tsBuildInfoFile", ".work/types.tsbuildinfo"),
  check("types of the web page", "tsc", "-p", "src/metrics/page"),
  check("lint", "oxlint", "--deny-warnings"),
  check("format", "dprint", "check", "--list-different")
]

const [name = "", ...args] = process.argv.slice(2)
const suite = SUITES[name]
if (suite === undefined) throw new Error(`unknown suite "${name}": use ${Object.keys(SUITES).join(", ")}`)
const shard = args.find((arg) => arg.startsWith("--shard="))
const chosen = args.some((arg) => arg !== shard)
const isFirstShard = shard?.startsWith("--shard=1/") ?? true

const runProjects = ({ config = "vitest.config.ts", listFiles, prepare, projects }: Suite): Count => {
  const obstacle = prepare?.()
  if (obstacle !== undefined) {
    reportNotRun(`${name} tests`, obstacle)
    return { passed: 0, failed: 0 }
  }
  const files = listFiles?.() ?? []
  if (files.length > 0) console.log(`The files of this run:\n  ${files.join("\n  ")}`)
  return tests({
    name: `${name} tests`,
    args: [`--config=${config}`, ...projects.map((project) => `--project=${project}`), ...files, ...args],
    timeout: minutes(100),
    chosen
  })
}

/** Arguments go to the projects, if the suite has any. */
const runContainers = ({ listContainerFiles, projects }: Suite): ReadonlyArray<Count> => {
  if (chosen && projects.length > 0) return []
  const files = chosen ? args : listContainerFiles?.() ?? []
  if (files.length === 0) return []
  return [testOnContainers({ name: `${name} tests on containers`, args: files, timeout: minutes(15), chosen })]
}

close([
  ...suite.checks === true && !chosen && isFirstShard ? runChecks() : [],
  ...suite.projects.length > 0 ? [runProjects(suite)] : [],
  ...isFirstShard ? runContainers(suite) : []
])
