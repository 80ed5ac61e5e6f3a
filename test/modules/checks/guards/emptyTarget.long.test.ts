/** A flow that is pointed at another target after it has run, on in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { serve } from "../../../kit/embedded/server.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld, valuesOf } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const ACCEPTED = { "on.target.recreated": "continue" }
const ABOUT = /group \w+ has already consumed records of orders on "east"/

/** A flow that has mirrored "a" and "b" to west, and an unused cluster north. */
const moved = (flow: Plain) =>
  Effect.gen(function*() {
    const north = yield* makeEmbedded({ clusterId: "north-cluster-000000000" })
    const { bootstrap } = yield* Effect.orDie(serve(north))
    const world = yield* makeFlowWorld(flow, { clusters: { north: { "bootstrap.servers": bootstrap } } })
    world.east.createTopic("orders")
    world.append("orders", 0, "a", "b")
    yield* world.runAs({}, { untilCaughtUp: true })
    return { north, onNorth: () => valuesOf(north, "east.orders"), world }
  })

/** The relevant log lines of one run until caught up. */
const said = (world: FlowWorld, settings: Plain) =>
  Effect.gen(function*() {
    const before = world.lines.length
    yield* world.runAs({ target: "north", ...settings }, { untilCaughtUp: true })
    return world.lines.slice(before).filter((line) => line.startsWith("failed") || ABOUT.test(line))
  })

const problems = (world: FlowWorld, settings: Plain) =>
  Effect.map(world.check({ target: "north", ...settings }), ({ flows: [flow] }) => flow?.problems ?? [])

describe("a flow that has run and now points to an empty target", () => {
  for (const mode of ["share", "consumer"] as const) {
    itVirtual(
      `is refused without changing the target, and mirrors everything with a new group (${mode})`,
      () =>
        Effect.gen(function*() {
          const { north, onNorth, world } = yield* moved({ "group.protocol": mode })
          const topics = north.state.topics.size
          assert.match((yield* problems(world, {})).join(), ABOUT)
          const [refused, ...more] = yield* said(world, {})
          assert.match(
            refused ?? "",
            /^failed: flow flow: group flow has already consumed records of orders on "east", but "north" has/
          )
          assert.deepStrictEqual(more, [])
          assert.lengthOf(yield* said(world, {}), 1, "and not the second time either")
          assert.strictEqual(north.state.topics.size, topics)
          assert.deepStrictEqual(yield* problems(world, { "group.id": "new" }), [])
          assert.deepStrictEqual(yield* said(world, { "group.id": "new" }), [])
          assert.deepStrictEqual(onNorth(), ["a", "b"])
        })
    )
  }

  itVirtual(
    "continues from its offsets if that is accepted once",
    () =>
      Effect.gen(function*() {
        const { onNorth, world } = yield* moved({})
        world.append("orders", 0, "c")
        assert.deepStrictEqual(yield* said(world, ACCEPTED), [])
        world.append("orders", 0, "d")
        assert.deepStrictEqual(yield* said(world, {}), [])
        assert.deepStrictEqual(onNorth(), ["c", "d"])
      })
  )

  itVirtual(
    "starts if the source has deleted all the records that it consumed",
    () =>
      Effect.gen(function*() {
        const { onNorth, world } = yield* moved({})
        world.east.deleteRecords("orders", 0, 2)
        world.append("orders", 0, "c")
        assert.deepStrictEqual(yield* problems(world, {}), [])
        assert.deepStrictEqual(yield* said(world, {}), [])
        assert.deepStrictEqual(onNorth(), ["c"])
      })
  )
})
