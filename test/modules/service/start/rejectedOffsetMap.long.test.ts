/** A flow whose offset map the target rejects at the start. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { Effect } from "effect"
import { assert, it } from "vitest"
import { offsetsTopicName } from "../../../../src/offsets/offsetsTopic.ts"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

it("a flow without its offset map is not ready, and syncs groups by itself once the target accepts the map", () =>
  inVirtualTime(Effect.gen(function*() {
    const { east, log, start, until, west } = yield* makeRecoveryWorld([], { name: "flow" })
    const countRestarts = () => log.filter((line) => line.includes("now accepts its offset map")).length
    west.createTopic(offsetsTopicName("flow"))
    west.configure("topic", offsetsTopicName("flow"), { "max.message.bytes": "10" })
    const service = yield* start
    yield* start
    yield* Effect.sleep("70 seconds")
    const [flow] = (yield* service.status).flows
    assert.deepStrictEqual([west.read("orders"), flow?.failover?.ready, countRestarts()], ["abc", false, 0])

    west.configure("topic", offsetsTopicName("flow"), { "max.message.bytes": "1048588" })
    yield* until(() => countRestarts() === 2)
    yield* Effect.sleep("10 seconds")
    east.write("orders", "de")
    yield* east.consumeThrough("app", "orders", "d")
    yield* until(() => west.unread("app", "orders") === "e")
  })))
