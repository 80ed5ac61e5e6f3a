import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeFlowWorld } from "./flowWorld.ts"

const caughtUp = { untilCaughtUp: true }

describe.for(["share", "consumer"])("at-least-once from the latest record on, in %s mode", (mode) => {
  const flow = { "group.protocol": mode, "delivery.guarantee": "at-least-once", "auto.offset.reset": "latest" }

  it.live(
    "ends though nothing comes, and mirrors what came to a quiet partition while no process ran",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld(flow)
        world.east.createTopic("orders")
        world.append("orders", 0, "old")
        yield* world.runAs({}, caughtUp)
        world.append("orders", 0, "meanwhile")
        yield* world.runAs({}, caughtUp)
        assert.deepStrictEqual(world.values("east.orders"), ["meanwhile"])
      })),
    60_000
  )

  it.live(
    "begins anew at the latest under another group.id: nothing is mirrored again",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld(flow)
        world.east.createTopic("orders")
        world.append("orders", 0, "old")
        yield* world.runAs({}, caughtUp)
        world.append("orders", 0, "first")
        yield* world.runAs({}, caughtUp)
        yield* world.runAs({ "group.id": "other" }, caughtUp)
        world.append("orders", 0, "second")
        yield* world.runAs({ "group.id": "other" }, caughtUp)
        assert.deepStrictEqual(world.values("east.orders"), ["first", "second"])
      })),
    60_000
  )
})
