/** Each binding's demo on embedded clusters, with real workers and kills, but fewer records. */
import { assert, it } from "vitest"
import { makeDemoContext } from "../../scripts/demo/context.ts"
import { runDemo } from "../../scripts/demo/run.ts"
import type { DemoBinding } from "../../scripts/demo/variant.ts"
import { readCount, readRow } from "./screen.ts"

const RECORDS = 6_000

/** Returns the screen of a run that has passed with this binding, and lost nothing. */
const runEmbedded = async (binding: DemoBinding): Promise<string> => {
  let screen = ""
  const context = makeDemoContext((text) => screen += `${text}\n`)
  try {
    const { hasPassed } = await runDemo(context, { binding, kafka: "embedded" }, RECORDS)
    assert.isTrue(hasPassed, screen)
  } finally {
    await context.cleanUp()
  }
  assert.strictEqual(readRow(screen, "binding"), binding)
  assert.strictEqual(readCount(screen, "records on the source"), RECORDS)
  assert.strictEqual(readCount(screen, "lost"), 0)
  return screen
}

it("the ledger prevents a duplicate of each record whose acknowledgement was withheld", async () => {
  const screen = await runEmbedded("ledger")
  const withheld = readCount(screen, "acknowledgements withheld")
  assert.isAbove(withheld, 0)
  assert.isAtLeast(readCount(screen, "duplicates prevented"), withheld, screen)
  assert.isAbove(readCount(screen, "transactions aborted on the target"), 0, screen)
  assert.strictEqual(readCount(screen, "duplicated"), 0)
})

it("at-least-once duplicates each record whose acknowledgement was withheld", async () => {
  const screen = await runEmbedded("at-least-once")
  const withheld = readCount(screen, "acknowledgements withheld")
  assert.isAbove(withheld, 0)
  assert.isAtLeast(readCount(screen, "duplicated"), withheld, screen)
  assert.strictEqual(readCount(screen, "duplicates prevented"), 0)
})

it("KIP-1289 rolls back a killed worker's copies and acknowledgements, and mirrors those records once", async () => {
  const screen = await runEmbedded("kip-1289")
  const pending = readCount(screen, "acknowledgements pending")
  assert.isAbove(pending, 0)
  const count = pending.toLocaleString("en-US")
  assert.include(screen, `rolled back ${count} copies and ${count} acknowledgements`)
  assert.strictEqual(readCount(screen, "records redelivered and acknowledged"), pending)
  assert.strictEqual(readCount(screen, "with exactly one committed copy"), pending)
  assert.strictEqual(readCount(screen, "duplicated"), 0)
  assert.include(screen, "model of a draft of KIP-1289")
})
