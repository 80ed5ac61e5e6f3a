/** The lint rules that need types (.oxlintrc.types.json). They take too long for the static checks of `npm test`. */
import { spawnSync } from "node:child_process"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { projectRoot } from "../kit/paths.ts"

const lint = (...paths: ReadonlyArray<string>) => {
  const args = ["node_modules/.bin/oxlint", "--config=.oxlintrc.types.json", "--format=unix", ...paths]
  const { status, stderr, stdout } = spawnSync(process.execPath, args, { cwd: projectRoot, encoding: "utf8" })
  return { status, output: stdout + stderr }
}

it("no promise floats, and every switch over a union has all its cases or a default", () => {
  const { output, status } = lint()
  assert.strictEqual(status, 0, output)
})

it("both rules fail on what they ban", () => {
  const folder = mkdtempSync(join(tmpdir(), "onceover-lint-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const probe = `export const probe = (state: "open" | "closed", close: () => Promise<void>): void => {
    switch (state) {
      case "open": close()
    }
  }`
  writeFileSync(join(folder, "probe.ts"), probe)
  const { output, status } = lint(folder)
  assert.strictEqual(status, 1)
  assert.include(output, "no-floating-promises")
  assert.include(output, "switch-exhaustiveness-check")
})
