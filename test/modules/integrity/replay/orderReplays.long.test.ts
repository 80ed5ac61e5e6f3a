/** A flow orders a replay itself, from any number of processes. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { connectFlow } from "../../../../src/flow/connect.ts"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { orderReplays, type ReplayOrder } from "../../../../src/integrity/replay/orderReplays.ts"
import { readTopicMapping } from "../../../../src/topics/readMapping.ts"
import { makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"

/** Orders a replay of orders-0 as one more process of the flow would. */
const order = Effect.fnUntraced(function*(world: World, wanted: Omit<ReplayOrder, "partition" | "topic">) {
  const config = world.config()
  const flow = config.flows[0]!
  const clusters = yield* connectFlow(config, flow)
  const controlLog = yield* makeControlLog({ ...clusters, flow: flow.name, log: () => {} })
  const topic = (yield* readTopicMapping(config, flow, clusters)).topics.find(({ source }) => source === "orders")!
  return yield* orderReplays({ config, flow, clusters, controlLog }, [{ topic, partition: 0, ...wanted }])
}, Effect.scoped)

describe.each(["share", "consumer"])("a replay that the flow orders (%s)", (mode) => {
  it("is stored once for a cause, however many processes order it and however late", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { "group.protocol": mode })
      const read = () => world.west.read("orders")
      yield* Effect.all([world.start, world.start])
      yield* world.until(() => read() === "abc")
      const once = order(world, { from: 1, foundIn: 0 })
      assert.sameMembers(yield* Effect.all([once, once, once], { concurrency: "unbounded" }), [true, false, false])
      yield* world.until(() => read() === "abcbc")
      assert.isTrue(yield* order(world, { from: 2, foundIn: 1 }))
      yield* world.until(() => read() === "abcbcc")
      assert.isFalse(yield* once)
      assert.isTrue(yield* order(world, { from: "earliest", foundIn: 0 }), "no later replay starts early enough")
      yield* world.until(() => read() === "abcbccabc")
    })))

  it("skips no record that lacks a copy, and leaves a promoted topic alone", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { "group.protocol": mode })
      yield* world.catchUp
      world.east.write("orders", "def")
      assert.isTrue(yield* order(world, { from: 5, foundIn: 0, isTruncated: true }))
      yield* world.catchUp
      assert.strictEqual(world.west.read("orders"), "abcdef")
      yield* world.run("promote")
      assert.isFalse(yield* order(world, { from: 0, foundIn: 1 }))
    })))
})

it("is refused with equal offsets", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], {
      offsets: "equal",
      "group.protocol": "consumer",
      "on.source.gap": "fail"
    })
    yield* world.catchUp
    assert.strictEqual((yield* Effect.flip(order(world, { from: 0, foundIn: 0 })))._tag, "ReplayRefused")
  })))
