/** How a run until caught up ends where the flow knows that the target lacks something: between two clusters of this process. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { fileURLToPath } from "node:url"
import { deleteTopic } from "../../../kit/embedded/model/topics.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import { shareGroupHeartbeat } from "../../../../src/kafka/wire/messages/shareGroupHeartbeat.ts"
import { shareFetch } from "../../../../src/kafka/wire/messages/shareFetch.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { maskFile, type Plain } from "../../../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld } from "../flowWorld.ts"
import { removeTopic } from "../removeTopic.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

/** A refill would leave nothing missing. */
const NO_REFILL = { "on.target.recreated": "fail" }

/** INVALID_REQUEST: will not pass by itself. */
const REFUSED = { errorCode: 42, errorMessage: "for a test", memberEpoch: 0, heartbeatIntervalMs: 0 }

/** What a run until caught up fails with; nothing: it has ended well. */
const failures = (world: FlowWorld, settings: Plain = {}) =>
  Effect.gen(function*() {
    const before = world.lines.length
    yield* world.runAs(settings, { untilCaughtUp: true })
    return world.lines.slice(before).filter((line) => line.startsWith("failed")).map(maskFile)
  })

describe("a run until caught up after a topic of the target was deleted", () => {
  itVirtual(
    "fails, also when it is repeated, until the source has dropped what is missing or it is accepted",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld(NO_REFILL)
        for (const topic of ["orders", "empty", "whole"]) world.east.createTopic(topic)
        world.append("orders", 0, "a", "b")
        world.append("whole", 0, "w")
        assert.deepStrictEqual(yield* failures(world), [])
        yield* removeTopic(world.west, "east.orders")
        yield* removeTopic(world.west, "east.empty")
        world.append("orders", 0, "c")
        for (const _ of ["noticed", "remembered"]) {
          const [said, ...more] = yield* failures(world)
          assert.match(said ?? "", /target topic east\.orders was deleted and recreated/)
          assert.notMatch(said ?? "", /east\.empty|east\.whole/)
          assert.deepStrictEqual(more, [])
          const { flows: [flow] } = yield* world.check({})
          assert.include(
            said,
            flow?.warnings.map(maskFile).find((line) => line.includes("deleted and recreated")) ?? "no warning"
          )
        }
        assert.deepStrictEqual(world.values("east.orders"), ["c"])
        assert.deepStrictEqual(yield* failures(world, { "on.target.recreated": "continue" }), [])
        assert.lengthOf(yield* failures(world), 1, "accepted by that run only")
        world.east.deleteRecords("orders", 0, 3)
        assert.deepStrictEqual(yield* failures(world), [])
      })
  )

  it.live(
    "fails also when the source's topics have got ids since, as brokers that had none were upgraded",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ ...NO_REFILL, "group.protocol": "consumer" })
        const orders = world.east.createTopic("orders")
        world.east.state.topics.set("orders", { ...orders, id: ZERO_UUID })
        world.append("orders", 0, "a")
        assert.deepStrictEqual(yield* failures(world), [])
        yield* removeTopic(world.west, "east.orders")
        world.append("orders", 0, "b")
        const before = yield* failures(world)
        assert.match(before.join(), /target topic east\.orders was deleted and recreated/)
        world.east.state.topics.set("orders", orders)
        assert.deepStrictEqual(yield* failures(world), before)
      })
  )

  itVirtual(
    "fails also where a transform had named the topic",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({
          ...NO_REFILL,
          transforms: "route",
          "transforms.route.type": "RegexRouter",
          "transforms.route.regex": "east\\.orders",
          "transforms.route.replacement": "elsewhere"
        })
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        assert.deepStrictEqual(yield* failures(world), [])
        yield* removeTopic(world.west, "elsewhere")
        world.append("orders", 0, "b")
        assert.match((yield* failures(world)).join(), /target topic elsewhere was deleted and recreated/)
        assert.deepStrictEqual(world.values("elsewhere"), ["b"])
      })
  )
})

describe("a run until caught up after an empty topic of the target was deleted", () => {
  itVirtual(
    "ends well where a transform has dropped all that would go there, and fails where it has not",
    () =>
      Effect.gen(function*() {
        const only = (negate: boolean, predicate: Plain): Plain => ({
          transforms: "drop",
          "transforms.drop.type": "Filter",
          "transforms.drop.predicate": "junk",
          "transforms.drop.negate": negate,
          predicates: "junk",
          ...predicate
        })
        const byName = { "predicates.junk.type": "TopicNameMatches", "predicates.junk.pattern": "east\\.junk" }
        // No record has it.
        const byHeader = { "predicates.junk.type": "HasHeaderKey", "predicates.junk.name": "mark" }
        const cases = [[only(false, byName), 0], [only(true, byHeader), 0], [only(false, byHeader), 1]] as const
        for (const [settings, expected] of cases) {
          const world = yield* makeFlowWorld({ ...NO_REFILL, ...settings })
          world.east.createTopic("junk")
          world.append("junk", 0, "a", "b")
          assert.deepStrictEqual(yield* failures(world), [])
          yield* removeTopic(world.west, "east.junk")
          assert.lengthOf(yield* failures(world), expected)
        }
      })
  )
})

describe("a run until caught up after a topic of the target was deleted to which a module may send records", () => {
  itVirtual(
    "ends well where it has sent all of them elsewhere, and fails where it has not",
    () =>
      Effect.gen(function*() {
        const path = fileURLToPath(new URL("../../../fixtures/sendsAway.ts", import.meta.url))
        const world = yield* makeFlowWorld({
          ...NO_REFILL,
          transforms: "away",
          "transforms.away.type": "module",
          "transforms.away.path": path
        })
        for (const topic of ["orders", "stays"]) {
          world.east.createTopic(topic)
          world.append(topic, 0, "a")
        }
        assert.deepStrictEqual(yield* failures(world), [])
        assert.deepStrictEqual([world.values("elsewhere"), world.values("east.stays")], [["a"], ["a"]])
        yield* removeTopic(world.west, "east.orders")
        assert.deepStrictEqual(yield* failures(world), [])
        yield* removeTopic(world.west, "east.stays")
        assert.match((yield* failures(world)).join(), /target topic east\.stays was deleted and recreated/)
      })
  )
})

describe("a run until caught up while an operator deletes a topic of the source", () => {
  itVirtual("ends, and says what was not mirrored", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(NO_REFILL)
      for (const topic of ["orders", "gone"]) {
        world.east.createTopic(topic)
        world.append(topic, 0, "a", "b")
      }
      let isDeleted = false
      world.east.faults(({ apiKey }) => {
        if (apiKey !== shareFetch.key || isDeleted) return null
        isDeleted = true
        // Before it is answered.
        const gone = world.east.state.topics.get("gone")
        if (gone !== undefined) deleteTopic(world.east.state, gone)
        return null
      })
      assert.match((yield* failures(world)).join(), /gone-0 is not mirrored to its end: the source has no topic gone/)
      assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
      assert.deepStrictEqual(yield* failures(world), [])
    }))
})

describe("a run until caught up that is begun again after a failure, when an operator has deleted all its topics", () => {
  itVirtual("ends, and says what was not mirrored", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(NO_REFILL)
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      world.east.faults(({ apiKey }) => {
        const topic = world.east.state.topics.get("orders")
        // The first start has passed this point: it knows what it is to reach.
        if (apiKey !== shareGroupHeartbeat.key || topic === undefined) return null
        deleteTopic(world.east.state, topic)
        return { kind: "answer", response: REFUSED }
      })
      assert.match(
        (yield* failures(world)).join(),
        /orders-0 is not mirrored to its end: the source has no topic orders/
      )
      assert.match(world.lines.join("\n"), /the flow failed and restarts/)
    }))
})

describe("a run until caught up whose last records the source drops before they are read", () => {
  for (const mode of ["share", "consumer"] as const) {
    itVirtual(`fails with the gap, unless on.source.gap accepts it (${mode})`, () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": mode })
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        assert.deepStrictEqual(yield* failures(world), [])
        for (const [policy, expected] of [["fail", 1], ["continue", 0]] as const) {
          world.append("orders", 0, "b", "c")
          const end = world.east.state.topics.get("orders")?.partitions[0]?.log.endOffset ?? 0
          let isDropped = false
          world.east.faults(({ apiKey }) => {
            if (![fetch.key, shareFetch.key].includes(apiKey) || isDropped) return null
            isDropped = true
            world.east.deleteRecords("orders", 0, end)
            return null
          })
          const said = yield* failures(world, { "on.source.gap": policy })
          assert.isTrue(isDropped)
          assert.lengthOf(said, expected, said.join())
          if (expected === 1) assert.match(said[0] ?? "", /no longer has offsets|gone from the source/)
        }
      }))
  }

  itVirtual(
    "ends well where they were mirrored by an earlier run, though the group's own word lags behind",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld()
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        assert.deepStrictEqual(yield* failures(world), [])
        world.append("orders", 0, "b")
        let isDropped = false
        world.east.faults(({ apiKey }) => {
          if (apiKey !== shareFetch.key || isDropped) return null
          isDropped = true
          world.east.deleteRecords("orders", 0, 1)
          return null
        })
        assert.deepStrictEqual(yield* failures(world), [])
        assert.isTrue(isDropped)
        assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
      })
  )
})
