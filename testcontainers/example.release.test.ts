import { execFile } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { assert, it } from "vitest"
import { projectRoot, versions } from "../test/kit/paths.ts"

const EXAMPLE = "examples/library/flow.test.mts"

it("the library example passes its own test, which starts a container", async ({ signal }) => {
  assert.include(readFileSync(join(projectRoot, EXAMPLE), "utf8"), `"apache/kafka:${versions.kafka}"`)
  const imports = ["--import=./test/fixtures/onceoverFromSource.ts", "--import=./testcontainers/inThisRun.ts"]
  const { stdout } = await promisify(execFile)(process.execPath, [...imports, EXAMPLE], { cwd: projectRoot, signal })
    .catch((error: Error & { readonly stdout: string }) => assert.fail(`${error.message}\n${error.stdout}`))
  assert.include(stdout, "pass 1")
})
