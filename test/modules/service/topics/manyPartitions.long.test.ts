/** A flow's requests to the target scale with brokers, not partitions: each is a round trip, and there may be 10,000 partitions. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { makeFlowWorld } from "../flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const PARTITIONS = 300

describe.for(["consumer", "share"])("a flow with many partitions in %s mode", (mode) => {
  itVirtual(
    "starts, catches up and restarts with fewer requests of each type to the target than it has partitions",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": mode })
        world.east.createTopic("orders", { partitions: PARTITIONS })
        const asked = new Map<string, number>()
        world.west.faults(({ apiName }) => {
          asked.set(apiName, (asked.get(apiName) ?? 0) + 1)
          return null
        })
        for (const run of [1, 2]) {
          for (let partition = 0; partition < PARTITIONS; partition++) world.append("orders", partition, `${run}`)
          asked.clear()
          yield* world.runAs({}, { untilCaughtUp: true })
          assert.lengthOf(world.values("east.orders"), run * PARTITIONS)
          assert.deepStrictEqual([...asked].filter(([, times]) => times >= PARTITIONS), [])
        }
      }))
  )

  itVirtual(
    "fetches the backlog of one partition among idle ones in a few requests",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": mode })
        world.east.createTopic("orders", { partitions: PARTITIONS })
        // An equal share of the response would hold only one of them.
        const values = Array.from({ length: 200 }, (_, n) => `${n}`.padEnd(20_000))
        for (const value of values) world.append("orders", 7, value)
        let fetches = 0
        world.east.faults(({ apiName }) => {
          const mirrored = world.west.state.topics.get("east.orders")?.partitions[7]?.log.batches.at(-1)?.view
            .lastOffset
          const isUnderWay = mirrored !== undefined && mirrored < values.length - 1
          if (isUnderWay && ["Fetch", "ShareFetch"].includes(apiName)) fetches++
          return null
        })
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(world.values("east.orders"), values.toSorted())
        assert.isBelow(fetches, 50)
      }))
  )
})
