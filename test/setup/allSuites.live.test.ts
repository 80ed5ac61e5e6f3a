/** `npm test -- all`, with stand-ins for the suites. */
import { spawnSync } from "node:child_process"
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { makeWorkFolder, projectRoot } from "../kit/paths.ts"

const toImport = (names: string, file: string): string =>
  `import { ${names} } from ${JSON.stringify(join(projectRoot, "scripts", file))}`

/** Shell commands that end as a suite does. */
const endWith = (code: string): string =>
  `exec node --input-type=module -e '${toImport("close, reportNotRun", "stages.ts")}; ${code}'`

const PASSES = endWith("close([{ passed: 3, failed: 0 }])")
const FAILS = endWith("close([{ passed: 1, failed: 2 }])")
const LACKS_GO = endWith(`reportNotRun("clients tests", "put go on the PATH"); close([])`)
const LACKS_DOCKER = endWith(`reportNotRun("containers", "start Docker"); close([{ passed: 5, failed: 0 }])`)
const ENDS_THE_RUN = "kill -9 $PPID"

/** Returns a function that runs the given suites, and continues its previous run. */
const makeRunner = () => {
  const folder = makeWorkFolder("all-suites")
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const [script, started] = [join(folder, "test.sh"), join(folder, "started")]
  return (suites: Readonly<Record<string, string>>) => {
    const cases = Object.entries(suites).map(([name, commands]) => `"${name}") ${commands} ;;`)
    writeFileSync(script, [`echo "$*" >>"${started}"`, "case $* in", ...cases, "esac"].join("\n"))
    writeFileSync(started, "")
    const args = JSON.stringify([script, Object.keys(suites), join(folder, "progress.json")])
    const program = `${toImport("runStages", "testAll.ts")}; runStages(...${args})`
    const { status, stdout } = spawnSync(process.execPath, ["--input-type=module", "-e", program], { encoding: "utf8" })
    const summary = stdout.split("== all suites\n")[1]?.replaceAll(/, at commit .*/g, "").trimEnd().split("\n")
    return { status, started: readFileSync(started, "utf8").split("\n").slice(0, -1), summary }
  }
}

it("passes without the suites that this machine cannot run, and names them with the reason", () => {
  const { status, summary } = makeRunner()({ long: LACKS_DOCKER, clients: LACKS_GO, compare: "exit 0" })
  assert.deepStrictEqual(summary, [
    "npm test -- long: 5 passed, 0 failed",
    "  not run: containers: start Docker",
    "npm test -- clients: 0 passed, 0 failed",
    "  not run: clients tests: put go on the PATH",
    "npm test -- compare: 1 passed, 0 failed",
    "",
    "6 passed, 0 failed"
  ])
  assert.strictEqual(status, 0)
})

it("goes on after a failure, and counts a suite that crashes or runs nothing without a reason as one", () => {
  const { status, summary } = makeRunner()({ a: FAILS, b: PASSES, c: "exit 1", d: endWith("close([])") })
  assert.include(summary?.at(-3), "npm test -- all --continue")
  assert.strictEqual(summary?.at(-1), "4 passed, 4 failed")
  assert.strictEqual(status, 1)
})

it("continues a killed run with the suites that have not passed, and sums up both runs", () => {
  const run = makeRunner()
  const first = run({
    quick: PASSES,
    long: FAILS,
    clients: LACKS_GO,
    "release --shard=1/8": ENDS_THE_RUN,
    page: PASSES
  })
  assert.deepStrictEqual(first.started, ["quick", "long", "clients", "release --shard=1/8"])
  const second = run({ quick: FAILS, long: PASSES, clients: PASSES, "release --shard=1/8": PASSES, page: PASSES })
  assert.deepStrictEqual(second.started, ["long", "clients", "release --shard=1/8", "page"])
  assert.deepStrictEqual([second.status, second.summary?.at(-1)], [0, "15 passed, 0 failed"])
})
