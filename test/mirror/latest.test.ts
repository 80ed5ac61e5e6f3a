/** auto.offset.reset: latest where no ledger says where a flow has begun. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { alterShareGroupOffsets } from "../../src/wire/messages/alterShareGroupOffsets.ts"
import type { Plain } from "../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld } from "./flowWorld.ts"

const LONG = { timeout: 60_000 }
const AT_LEAST_ONCE = { "delivery.guarantee": "at-least-once", "auto.offset.reset": "latest" }

const worldWith = (flow: Plain, ...old: ReadonlyArray<string>) =>
  Effect.tap(makeFlowWorld({ ...AT_LEAST_ONCE, ...flow }), (world) =>
    Effect.sync(() => {
      world.east.createTopic("orders")
      for (const value of old) world.append("orders", 0, value)
    }))

const catchUp = (world: FlowWorld, flow: Plain = {}) => world.runAs(flow, { untilCaughtUp: true })

describe.for(["share", "consumer"])("at-least-once from the latest record on, in %s mode", (mode) => {
  for (const old of [["old"], []]) {
    it.live(
      `ends though nothing comes, and mirrors what came while no process ran: ${old.length} before`,
      () =>
        Effect.gen(function*() {
          const world = yield* worldWith({ "group.protocol": mode }, ...old)
          yield* catchUp(world)
          world.append("orders", 0, "meanwhile")
          yield* catchUp(world)
          assert.deepStrictEqual(world.values("east.orders"), ["meanwhile"])
        }),
      LONG
    )
  }

  it.live("begins anew at the latest under another group.id: nothing is mirrored again", () =>
    Effect.gen(function*() {
      const world = yield* worldWith({ "group.protocol": mode }, "old")
      yield* catchUp(world)
      world.append("orders", 0, "first")
      yield* catchUp(world)
      yield* catchUp(world, { "group.id": "other" })
      world.append("orders", 0, "second")
      yield* catchUp(world, { "group.id": "other" })
      assert.deepStrictEqual(world.values("east.orders"), ["first", "second"])
    }), LONG)
})

describe("a new share group is not moved to the latest record", () => {
  it.live("where the group's own setting says earliest", () =>
    Effect.gen(function*() {
      const world = yield* worldWith({ "group.protocol": "share" }, "old")
      yield* catchUp(world, { "consumer.override.share.auto.offset.reset": "earliest" })
      assert.deepStrictEqual(world.values("east.orders"), ["old"])
    }), LONG)

  it.live("in a time away from a ledger, which would take all below for mirrored", () =>
    Effect.gen(function*() {
      const world = yield* worldWith({ "group.protocol": "share" }, "old")
      yield* catchUp(world, { "delivery.guarantee": "exactly-once" })
      world.append("orders", 0, "meanwhile")
      let moves = 0
      world.east.faults(({ apiKey }) => {
        if (apiKey === alterShareGroupOffsets.key) moves++
        return null
      })
      yield* Effect.forkChild(world.runAs({ "group.id": "other" }))
      yield* world.until("the time away", () => world.lines.some((line) => line.includes("runs without it now")))
      assert.strictEqual(moves, 0)
    }), LONG)
})
