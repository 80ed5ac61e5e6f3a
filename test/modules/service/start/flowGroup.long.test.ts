/** The settings that a flow sends to its source group, and the error if the group cannot be used. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { MemoryBudget, ProcessBudget } from "../../../../src/util/memoryBudget.ts"
import { makeFlowWorld } from "../flowWorld.ts"

describe("a flow's group", () => {
  it.live("receives the client.rack of a share member", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "group.protocol": "share", "consumer.override.client.rack": "zone-b" })
      world.east.createTopic("orders")
      const racks: Array<unknown> = []
      world.east.faults(({ apiName, request }) => {
        if (apiName === "ShareGroupHeartbeat") racks.push((request as { rackId: unknown }).rackId)
        return null
      })
      yield* world.run
      yield* world.until("a heartbeat", () => racks.length > 0)
      assert.strictEqual(racks[0], "zone-b")
    }))

  it.live("is joined with the protocol of its members, and with KIP-848 only once it is empty", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "group.protocol": "consumer" }, {}, { kip848: true })
      world.east.createTopic("orders", { partitions: 2 })
      const countClassic = () => world.east.state.groups.get("flow")?.members.size ?? 0
      const countKip848 = () => world.east.state.groups.get("flow")?.consumers?.members.size ?? 0
      yield* Effect.scoped(Effect.gen(function*() {
        yield* world.runAs({ "group.membership": "classic" })
        yield* world.until("the member from before the source's upgrade", () => countClassic() === 1)
        yield* world.run
        yield* world.until("a second member", () => countClassic() + countKip848() === 2)
        assert.strictEqual(countKip848(), 0)
      }))
      yield* world.until("an empty group", () => countClassic() === 0)
      yield* world.run
      yield* world.until("a member of the new protocol", () => countKip848() === 1)
    }))

  it.live(
    "is refused if it has the wrong group type, before any guarantee is logged as active",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld()
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        yield* world.runAs({ "group.protocol": "consumer" }, { untilCaughtUp: true })
        const before = world.lines.length
        yield* world.runAs({ "group.protocol": "share" }, { untilCaughtUp: true })
        const said = world.lines.slice(before).join("\n")
        assert.include(said, "the flow needs a share group")
        assert.notInclude(said, "effective guarantee")
      })
  )
})

describe("a consumer group's Fetch responses", () => {
  const MIB = 1024 * 1024
  it.live.each([
    { brokers: 4, inFlight: 32, answer: 2 },
    { brokers: 4, inFlight: 256, answer: 4 }
  ])(
    "are limited to $answer MiB each with $brokers brokers and $inFlight MiB in flight",
    ({ answer, brokers, inFlight }) =>
      Effect.gen(function*() {
        const flow = { "group.protocol": "consumer", "max.in.flight.bytes": inFlight * MIB }
        const world = yield* makeFlowWorld(flow, {}, { brokers })
        world.east.createTopic("orders", { partitions: 4 })
        for (const n of [0, 1, 2, 3]) world.append("orders", n, `${n}`)
        const asked: Array<number> = []
        // Earlier files in this process may have left shares of its budget open.
        yield* Effect.provideService(world.run, ProcessBudget, new MemoryBudget())
        yield* world.until("all records", () => world.values("east.orders").length === 4)
        world.east.faults(({ apiName, request }) => {
          if (apiName === "Fetch") asked.push((request as { maxBytes: number }).maxBytes)
          return null
        })
        yield* world.until("some fetches", () => asked.length >= 4)
        // A slow machine can appear as network latency, which doubles the fetch size.
        assert.oneOf(Math.min(...asked), [answer * MIB, 2 * answer * MIB])
      })
  )
})
