/** Follows the guide to moving one application at a time, with its chain of shop, billing and mailer. */
import { Effect } from "effect"
import assert from "node:assert/strict"
import { Consumer } from "./consumer.ts"
import { openReader, type Walkthrough } from "./reader.ts"
import { produce, startSites } from "./site.ts"

const page = "docs/guides/move.md#Move one application at a time"

const run = Effect.gen(function*() {
  const { east, west } = yield* startSites("orders", "invoices")
  const reader = yield* openReader(page, { east, west })
  const billing = new Consumer("billing", "orders")
  const mailer = new Consumer("mailer", "invoices")
  const orders = [...produce(east, "orders", 1200)]
  const invoices = [...produce(east, "invoices", 800)]
  for (const consumer of [billing, mailer]) {
    yield* consumer.start(east)
    yield* consumer.poll(40)
  }

  reader.borrow("docs/guides/move.md", "init", "run")
  yield* reader.init()
  yield* reader.start("run")
  yield* reader.waitForCopies("orders", east, west)
  yield* reader.waitForCopies("invoices", east, west)
  yield* reader.run("plan", { prints: "--group mailer --to west --wait", shownAs: "plan" })

  yield* mailer.stop()
  yield* reader.run("promote --group mailer", { prints: "Moved." })
  yield* mailer.start(west)
  invoices.push(...produce(east, "invoices", 50))
  yield* mailer.poll()

  yield* billing.stop()
  yield* reader.run("promote --group billing --topic invoices", { prints: "Promoted." })
  yield* billing.start(west)
  invoices.push(...produce(west, "invoices", 50))
  orders.push(...produce(east, "orders", 50))

  yield* reader.run("promote --topic orders", { prints: "Promoted." })
  orders.push(...produce(west, "orders", 50))
  yield* reader.run("plan", { prints: "2 of 2 topics" })

  yield* billing.poll()
  yield* mailer.poll()
  assert.deepEqual(billing.processed, orders.toSorted())
  assert.deepEqual(mailer.processed, invoices.toSorted())
  return reader.close()
})

export const moveApplications: Walkthrough = {
  page,
  claim: "move a chain from its end, and each group reads each record once",
  run
}
