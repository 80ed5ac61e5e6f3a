/** Which files are unit tests, and that every test file runs in exactly one project. */
import { globSync, mkdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { selectUnitTests, selectUnmockedTests } from "../../scripts/unitTests.ts"
import config from "../../vitest.config.ts"
import { makeWorkFolder, projectRoot } from "../kit/paths.ts"

const FILES = {
  "plain.test.ts": `import { a } from "../src/a.ts"\nimport type { Socket } from "node:net"\nimport "./pure.ts"`,
  "spy.test.ts": `const call = vi.fn()`,
  "process.test.ts": `import {\n  spawn\n} from "node:child_process"`,
  "indirect.test.ts": `import { a } from "./pure.ts"\nimport "./world.ts"`,
  "mock.test.ts": `vi.mock("../src/a.ts")`,
  "hooks.test.ts": `import "./hooks.ts"`,
  "hooks.ts": `import { registerHooks } from "node:module"`,
  "pure.ts": `import { b } from "./plain.test.ts"`,
  "world.ts": `export * from "./server.ts"`,
  "server.ts": `import { createServer } from "node:net"`
}

it("sorts a test by whether it or one of its helpers uses a socket, a process or a mock", () => {
  const root = makeWorkFolder("unit-tests")
  onTestFinished(() => rmSync(root, { recursive: true }))
  mkdirSync(join(root, "test"))
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(root, "test", name), text)
  const tests = globSync("test/*.test.ts", { cwd: root })
  assert.sameMembers([...selectUnitTests(root, tests)], ["test/plain.test.ts", "test/spy.test.ts"])
  const unmocked = selectUnmockedTests(root, tests)
  assert.sameMembers(tests.filter((file) => !unmocked.includes(file)), ["test/mock.test.ts", "test/hooks.test.ts"])
})

it("every test file is in exactly one project", () => {
  const assigned = config.test.projects.flatMap(({ test: { exclude = [], include } }) =>
    globSync(include, { cwd: projectRoot, exclude })
  )
  assert.deepStrictEqual(assigned.toSorted(), globSync("test/**/*.test.ts", { cwd: projectRoot }).toSorted())
})
