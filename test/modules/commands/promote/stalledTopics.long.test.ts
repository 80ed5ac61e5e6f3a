/** Applications are stopped while `promote` works, so it does not wait for a topic that the running flow reports as stalled. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { STALL_MS } from "../../../../src/service/catchUp/goal.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld, watchVerdict } from "../recoveryWorld.ts"

const makeStalledWorld = Effect.gen(function*() {
  const world = yield* makeRecoveryWorld([], { "sync.topic.configs.enabled": false })
  const verdict = yield* watchVerdict(world)
  yield* verdict(true)
  world.west.configure("topic", "orders", { "max.message.bytes": "1000" })
  world.east.append("orders", 0, [{ value: Buffer.from(crypto.getRandomValues(new Uint8Array(5_000))) }])
  const pastRecord = { topic: "orders", partition: 0, offset: 4, metadata: "" }
  yield* alterGroupOffsets(yield* world.east.cluster("app"), "app", "consumer", [pastRecord])
  yield* verdict(false, ({ failover }) => listCodes(failover).includes("partition-stalled"))
  return world
})

itVirtual.each(["promote", "promote --group app"])(
  "%s refuses without waiting out a stall, names its cause, and works once that is fixed",
  (line) =>
    Effect.gen(function*() {
      const world = yield* makeStalledWorld
      const report = yield* Effect.timeout(world.run(line, 1), STALL_MS)
      const { message, outcome, remedies } = report.find("backlog", "orders")
      assert.strictEqual(outcome, "stops")
      assert.match(message, /^1 record is not mirrored in orders: .*max\.message\.bytes/)
      assert.include(remedies[0].text, "The status of any process has the remedy")
      world.west.configure("topic", "orders", { "max.message.bytes": "10000" })
      assert.isTrue((yield* world.run(line)).flows[0].groupsMoved)
    })
)
