/** auto.offset.reset: latest, without a ledger that records where the flow started. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import type { Plain } from "../../../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const AT_LEAST_ONCE = { "delivery.guarantee": "at-least-once", "auto.offset.reset": "latest" }

const worldWith = (flow: Plain, ...old: ReadonlyArray<string>) =>
  Effect.tap(makeFlowWorld({ ...AT_LEAST_ONCE, ...flow }), (world) =>
    Effect.sync(() => {
      world.east.createTopic("orders")
      for (const value of old) world.append("orders", 0, value)
    }))

const catchUp = (world: FlowWorld, flow: Plain = {}) => world.runAs(flow, { untilCaughtUp: true })

describe.for(["share", "consumer"])("at-least-once with auto.offset.reset: latest in %s mode", (mode) => {
  for (const old of [["old"], []]) {
    itVirtual(
      `catches up without new records, and later mirrors those that arrived while it was down (${old.length} existing)`,
      () =>
        Effect.gen(function*() {
          const world = yield* worldWith({ "group.protocol": mode }, ...old)
          yield* catchUp(world)
          world.append("orders", 0, "meanwhile")
          yield* catchUp(world)
          assert.deepStrictEqual(world.values("east.orders"), ["meanwhile"])
        })
    )
  }

  itVirtual(
    "starts at the latest offset again with a new group.id, so nothing is duplicated",
    () =>
      Effect.gen(function*() {
        const world = yield* worldWith({ "group.protocol": mode }, "old")
        yield* catchUp(world)
        world.append("orders", 0, "first")
        yield* catchUp(world)
        yield* catchUp(world, { "group.id": "other" })
        world.append("orders", 0, "second")
        yield* catchUp(world, { "group.id": "other" })
        assert.deepStrictEqual(world.values("east.orders"), ["first", "second"])
      })
  )
})

describe.for(["share", "consumer"])("auto.offset.reset: latest in %s mode", (mode) => {
  itVirtual.each(["exactly-once", "at-least-once"])(
    "mirrors a later topic from its first record, although no further record follows (%s)",
    (guarantee) =>
      Effect.gen(function*() {
        const world = yield* worldWith({ "group.protocol": mode, "delivery.guarantee": guarantee }, "old")
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.run
          yield* world.until("the first topic", () => world.lines.some((line) => line.includes("is mirrored to")))
          world.east.createTopic("prices")
          world.append("prices", 0, "1", "2", "3")
          yield* world.until("the later topic", () => world.values("east.prices").length === 3)
        }))
        yield* catchUp(world)
        assert.deepStrictEqual([world.values("east.orders"), world.values("east.prices")], [[], ["1", "2", "3"]])
      })
  )
})

describe("a new share group is not moved to the latest offset", () => {
  itVirtual("if the group's own config says earliest", () =>
    Effect.gen(function*() {
      const world = yield* worldWith({ "group.protocol": "share" }, "old")
      yield* catchUp(world, { "consumer.override.share.auto.offset.reset": "earliest" })
      assert.deepStrictEqual(world.values("east.orders"), ["old"])
    }))

  itVirtual(
    "during a ledger bypass period, because the skipped records would count as mirrored",
    () =>
      Effect.gen(function*() {
        const world = yield* worldWith({ "group.protocol": "share" }, "old")
        yield* catchUp(world, { "delivery.guarantee": "exactly-once" })
        world.append("orders", 0, "meanwhile")
        yield* catchUp(world, { "group.id": "other" })
        assert.deepStrictEqual(world.values("east.orders"), ["meanwhile"])
      })
  )
})
