/** Follows the guide to moving. */
import { Effect } from "effect"
import assert from "node:assert/strict"
import { Consumer } from "./consumer.ts"
import { openReader, type Walkthrough } from "./reader.ts"
import { produce, readTopic, startSites } from "./site.ts"

const page = "docs/guides/move.md#Move all applications at once"

const run = Effect.gen(function*() {
  const { east, west } = yield* startSites("orders")
  const reader = yield* openReader(page, { east, west })
  const billing = new Consumer("billing", "orders")
  const orders = [...produce(east, "orders", 1200)]
  yield* billing.start(east)
  yield* billing.poll(40)

  yield* reader.init()
  yield* reader.run("check")
  yield* reader.start("run")
  yield* reader.waitForCopies("orders", east, west)
  // The first sync may precede the copies, and then commits the start of each partition.
  const listSynced = () => [...west.state.groups.get("billing")?.offsets.values() ?? []].map(({ offset }) => offset)
  yield* reader.waitFor("the group to be synced", Effect.sync(() => listSynced().join() === "1160,1160"))
  yield* reader.run("verify", { shownAs: "verify" })
  yield* reader.run("offsets list", { prints: "billing" })

  const promote = yield* reader.startWaiting("promote --wait")
  orders.push(...produce(east, "orders", 50))
  yield* billing.poll(10)
  reader.show("waiting", promote.stderr)
  yield* billing.stop()
  yield* reader.finish(promote, { prints: "Promoted.", shownAs: "promote" })

  yield* billing.start(west)
  orders.push(...produce(west, "orders", 300))
  yield* billing.poll(10)
  yield* reader.run("reverse", { prints: "Reversed." })
  yield* billing.stop()
  yield* reader.run("promote --to east")

  yield* billing.start(east)
  yield* billing.poll()
  assert.deepEqual(yield* readTopic(east, "orders"), orders.toSorted())
  assert.deepEqual(billing.processed, orders.toSorted())
  return reader.close()
})

export const move: Walkthrough = { page, claim: "take a group to west and back, and it reads each record once", run }
