/** The options of `npm run demo`. */
import { execFileSync } from "node:child_process"
import { cpSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { makeWorkFolder, projectRoot } from "../kit/paths.ts"
import { runDemoScript } from "./screen.ts"

it.each([
  ["--binding=kip1289", `--binding "kip1289" is not known; use one of: ledger, kip-1289, at-least-once\n`],
  ["--kafka=real", `--kafka "real" is not known; use one of: broker, embedded\n`]
])("%s is refused before a cluster starts", async (option, stderr) => {
  assert.deepStrictEqual(await runDemoScript(option), { code: 2, stdout: "", stderr })
})

it.each([
  ["--binding kip-1289", "--for-demo"],
  ["--kafka=embedded --binding kip-1289", "--for-embedded-demo"],
  ["--binding kip-1289 --kafka=embedded", "--for-embedded-demo"],
  ["--keep --kafka embedded", "--for-embedded-demo"]
])("%s runs the setup %s, and reaches the demo", (options, purpose) => {
  const folder = makeWorkFolder("demo-options")
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const script = join(folder, "scripts/demo.sh")
  cpSync(join(projectRoot, "scripts/demo.sh"), script)
  writeFileSync(join(folder, "scripts/start.sh"), `echo "$*"`)
  const output = execFileSync("sh", [script, ...options.split(" ")], { encoding: "utf8" })
  assert.strictEqual(output, `${purpose} scripts/demo.ts ${options}\n`)
})
