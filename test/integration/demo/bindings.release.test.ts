/** Each binding's demo on Apache Kafka, as a visitor runs it. */
import { assert, it } from "vitest"
import { readCount, readRow, runDemoScript } from "../../demo/screen.ts"

/** Returns the screen of a run that has passed, and lost nothing. */
const runOnBrokers = async (...args: ReadonlyArray<string>): Promise<string> => {
  const { code, stderr, stdout } = await runDemoScript(...args)
  assert.strictEqual(code, 0, stdout + stderr)
  assert.strictEqual(readCount(stdout, "records on the source"), 100_000)
  assert.strictEqual(readCount(stdout, "lost"), 0)
  assert.isAbove(readCount(stdout, "acknowledgements withheld"), 0)
  return stdout
}

it("by default the ledger prevents the duplicates of a kill between a commit and its acknowledgement", async () => {
  const screen = await runOnBrokers()
  assert.strictEqual(readRow(screen, "binding"), "ledger")
  assert.isAtLeast(readCount(screen, "duplicates prevented"), readCount(screen, "acknowledgements withheld"), screen)
  assert.strictEqual(readCount(screen, "duplicated"), 0)
})

it("with at-least-once the same kill gives duplicates", async () => {
  const screen = await runOnBrokers("--binding", "at-least-once")
  assert.strictEqual(readRow(screen, "binding"), "at-least-once")
  assert.isAtLeast(readCount(screen, "duplicated"), readCount(screen, "acknowledgements withheld"), screen)
  assert.notInclude(screen, "fell back")
})

it("KIP-1289 falls back to at-least-once, and the demo prints the flow's reason", async () => {
  const screen = await runOnBrokers("--binding", "kip-1289")
  assert.strictEqual(readRow(screen, "binding"), "at-least-once")
  assert.match(screen, /fell back from exactly-once to at-least-once, because:\n +- kip-1289: .*share\.version is/)
})
