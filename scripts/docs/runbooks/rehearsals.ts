/** Follows the guide to rehearsals: both careful ones, and then the repairs after two careless ones. */
import { Effect } from "effect"
import assert from "node:assert/strict"
import { Consumer } from "./consumer.ts"
import { openReader, type Walkthrough } from "./reader.ts"
import { produce, readTopic, startSites } from "./site.ts"

const page = "docs/guides/standby.md#Rehearse a failover"

const run = Effect.gen(function*() {
  const { east, west } = yield* startSites("orders")
  const reader = yield* openReader(page, { east, west })
  const billing = new Consumer("billing", "orders")
  const orders = [...produce(east, "orders", 1200)]
  yield* billing.start(east)
  yield* billing.poll(40)

  reader.borrow("docs/guides/move.md", "init", "run")
  yield* reader.init()
  yield* reader.start("run")
  yield* reader.waitForCopies("orders", east, west)

  yield* reader.run("offsets translate --as billing-rehearsal")
  const copy = new Consumer("billing-rehearsal", "orders")
  yield* copy.start(west)
  yield* copy.poll()
  yield* copy.stop()
  assert.deepEqual([...billing.processed, ...copy.processed].toSorted(), orders.toSorted())
  west.state.groups.delete("billing-rehearsal")

  for (const site of [west, east]) {
    yield* billing.stop()
    yield* reader.run(`promote --to ${site.name}`)
    yield* billing.start(site)
    orders.push(...produce(site, "orders", 50))
    yield* billing.poll()
    yield* reader.run("reverse")
  }
  yield* reader.waitForCopies("orders", east, west)
  assert.deepEqual(yield* readTopic(west, "orders"), orders.toSorted())
  assert.deepEqual(billing.processed, orders.toSorted())

  produce(west, "orders", 3)
  yield* reader.run("resume --topic orders --pass-over")

  const careless = yield* reader.shell.start("bin/onceover promote onceover.yaml --to west --force")
  yield* reader.finish(careless)
  produce(east, "orders", 50)
  yield* reader.run("resume --pass-over")
  yield* reader.waitForCopies("orders", east, west)
  return reader.close()
})

export const rehearsals: Walkthrough = { page, claim: "leave the standby with every record, and still mirroring", run }
