/** A test command that has run nothing fails, so that nobody takes it for a pass. */
import { spawnSync } from "node:child_process"
import { rmSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, it } from "vitest"
import { makeWorkFolder, projectRoot } from "../kit/paths.ts"

const folder = makeWorkFolder("empty-runs")
afterAll(() => rmSync(folder, { recursive: true }))

const run = (args: ReadonlyArray<string>, env: NodeJS.ProcessEnv = {}) =>
  spawnSync(process.execPath, args, { cwd: projectRoot, env: { ...process.env, ...env }, encoding: "utf8" })

it("the container tests say how to get an engine, and fail", () => {
  // No engine is installed or started while DOCKER_HOST names one.
  const { status, stdout } = run(["scripts/test.ts", "containers"], { DOCKER_HOST: `unix://${folder}/none` })
  assert.match(stdout, /start Docker.*\n\n0 passed, 1 failed\n$/)
  assert.strictEqual(status, 1)
})

it("the page's tests say how to get a browser, and fail", () => {
  // Only root installs a browser.
  writeFileSync(join(folder, "id"), "#!/bin/sh\necho 1000\n", { mode: 0o755 })
  symlinkSync("/bin/sh", join(folder, "sh"))
  const { status, stdout } = run(["scripts/test.ts", "page"], { PATH: folder, CHROMIUM: "" })
  assert.match(stdout, /install one.*\n\n0 passed, 1 failed\n$/)
  assert.strictEqual(status, 1)
})

it("the simulation refuses to run no seed", () => {
  const { status, stdout } = run(["scripts/simulate.ts", "--seeds", "0"])
  assert.include(stdout, "--seeds a whole number above 0")
  assert.strictEqual(status, 2)
})
