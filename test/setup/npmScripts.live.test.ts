/** `npm test` and `npm run bench` choose the setup and the program by their first argument. Stubs print what would run. */
import { spawnSync } from "node:child_process"
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, it } from "vitest"
import { SUITES } from "../../scripts/suites.ts"
import { STAGES } from "../../scripts/testAll.ts"
import { makeWorkFolder, projectRoot } from "../kit/paths.ts"

const folder = makeWorkFolder("npm-scripts")

beforeAll(() => {
  for (const name of ["test.sh", "bench.sh"]) cpSync(join(projectRoot, "scripts", name), join(folder, "scripts", name))
  writeFileSync(join(folder, "scripts/start.sh"), "printf '%s\\n' \"$@\"")
  mkdirSync(join(folder, "test"))
  writeFileSync(join(folder, "test/ledger.test.ts"), "")
})
afterAll(() => rmSync(folder, { recursive: true }))

const run = (script: string, ...args: ReadonlyArray<string>) => {
  const { status, stderr, stdout } = spawnSync("sh", [join(folder, `scripts/${script}.sh`), ...args], {
    encoding: "utf8"
  })
  return { status, stderr, lines: stdout.split("\n").slice(0, -1) }
}

const listNames = (script: string): ReadonlyArray<string> =>
  run(script, "unknown").stderr.trim().split("\n").at(-1)!.trim().split(" ")

const QUICK = ["--for-quick-tests", "scripts/test.ts", "quick"]

it.each([
  { script: "test", args: [], lines: QUICK },
  { script: "test", args: ["test/modules/kafka/wire"], lines: [...QUICK, "test/modules/kafka/wire"] },
  { script: "test", args: ["ledger"], lines: [...QUICK, "ledger"] },
  { script: "test", args: ["-t", "two words"], lines: [...QUICK, "-t", "two words"] },
  { script: "test", args: ["unit"], lines: ["--packages-only", "scripts/test.ts", "unit"] },
  { script: "test", args: ["long", "--shard=1/3"], lines: ["--everything", "scripts/test.ts", "long", "--shard=1/3"] },
  { script: "test", args: ["a.long.test.ts"], lines: ["--everything", "scripts/test.ts", "all", "a.long.test.ts"] },
  { script: "test", args: ["all", "test/drill"], lines: ["--everything", "scripts/test.ts", "all", "test/drill"] },
  { script: "test", args: ["all"], lines: ["--everything", "scripts/testAll.ts"] },
  { script: "test", args: ["all", "--continue"], lines: ["--everything", "scripts/testAll.ts", "--continue"] },
  { script: "test", args: ["standby", "--share"], lines: ["--everything", "scripts/testStandby.ts", "--share"] },
  { script: "bench", args: ["--rounds", "1"], lines: ["--everything", "bench/main.ts", "--rounds", "1"] },
  { script: "bench", args: ["scale", "--publish"], lines: ["--everything", "bench/scale.ts", "--publish"] },
  { script: "bench", args: ["check", "--update"], lines: ["--packages-only", "bench/micro/check.ts", "--update"] }
])("$script $args runs $lines", ({ args, lines, script }) => {
  assert.deepStrictEqual(run(script, ...args), { status: 0, stderr: "", lines })
})

it.each(["test", "bench"])(
  "%s refuses an unknown name before any setup, and lists names that start a program",
  (script) => {
    const { lines, status } = run(script, "unknown")
    assert.deepStrictEqual({ lines, status }, { lines: [], status: 2 })
    for (const name of listNames(script)) {
      const program = run(script, name).lines.find((line) => line.endsWith(".ts"))
      assert.isTrue(program !== undefined && existsSync(join(projectRoot, program)), name)
    }
  }
)

it("npm test lists every suite of scripts/suites.ts", () => {
  assert.includeMembers([...listNames("test")], Object.keys(SUITES))
})

it("npm test -- all runs every suite that is not part of another", () => {
  const parts = ["all", "unit", "slice", "containers"]
  const names = new Set(STAGES.map((stage) => stage.split(" ")[0]))
  assert.sameMembers([...names, ...parts], [...listNames("test")])
})

it.each([
  { script: "test", command: /npm test -- ([a-z][\w-]*)(?![\w/.-])/g },
  { script: "bench", command: /npm run bench -- ([a-z][\w-]*)/g }
])("the pages and the workflows give $script only names that exist", ({ command, script }) => {
  const patterns = ["*.md", "{bench,browser,deploy,docs,test,testcontainers}/**/*.md", ".github/workflows/*.yml"]
  const named = globSync(patterns, { cwd: projectRoot })
    .flatMap((file) => [...readFileSync(join(projectRoot, file), "utf8").matchAll(command)])
    .map(([, name]) => name)
  assert.isNotEmpty(named)
  assert.includeMembers([...listNames(script)], named)
})
