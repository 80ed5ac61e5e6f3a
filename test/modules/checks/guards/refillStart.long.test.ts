/** A refill restores what the flow had mirrored, and no more. One run until caught up completes it. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { deleteTopic } from "../../../kit/embedded/model/topics.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"

const EARLIER_RECORDS = "a replay or refill has also mirrored earlier records"

const catchUp = Effect.fnUntraced(function*(world: FlowWorld, settings: Plain = {}, others: Array<Plain> = []) {
  yield* world.runAs(settings, { untilCaughtUp: true, others })
  assert.deepStrictEqual(world.lines.filter((line) => line.startsWith("failed")), [])
})

describe.each(["share", "consumer"])("the refill of a flow that starts late (%s)", (mode) => {
  const STARTS = [
    { "auto.offset.reset": "latest" },
    { "auto.offset.reset": "by_duration:PT1M" },
    { "topic.start": { orders: "latest" }, "delivery.guarantee": "at-least-once" }
  ]

  for (const start of STARTS) {
    itVirtual(`leaves out the same records each time: ${JSON.stringify(start)}`, () =>
      Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], { "group.protocol": mode, ...start })
        const { east, run, west } = world
        yield* Effect.sleep("70 seconds")
        yield* world.catchUp
        east.write("orders", "de")
        yield* east.consumeThrough("app", "orders", "d")
        yield* world.catchUp
        for (const letter of "fg") {
          yield* Effect.sleep("70 seconds")
          west.remove("orders")
          east.write("orders", letter)
          yield* world.catchUp
          assert.strictEqual(west.read("orders"), east.read("orders", 3))
        }
        assert.notInclude(JSON.stringify(yield* run("verify")), EARLIER_RECORDS)
        assert.strictEqual(west.unread("app", "orders"), "efg")
      }))
  }

  itVirtual("restores all that it had mirrored before it lost its control topic", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { "group.protocol": mode, "auto.offset.reset": "latest" })
      const { east, run, west } = world
      yield* world.catchUp
      east.write("orders", "de")
      yield* world.catchUp
      west.remove(controlTopicName(world.config().flows[0]!.name))
      yield* run("resume --topic orders --pass-over")
      yield* world.catchUp
      east.write("orders", "f")
      yield* world.catchUp
      assert.strictEqual(west.read("orders"), "def")
      yield* run("verify")
      west.remove("orders")
      yield* world.catchUp
      assert.strictEqual(west.read("orders"), "abcdef")
      yield* run("verify")
    }))

  itVirtual("includes what a replay has added, and is not shortened by a later one", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { "group.protocol": mode, "auto.offset.reset": "latest" })
      const { east, run, west } = world
      yield* world.catchUp
      east.write("orders", "de")
      for (const from of [1, 4]) {
        yield* world.catchUp
        yield* run(`replay --topic orders --from ${from} --yes`)
      }
      yield* world.catchUp
      west.remove("orders")
      yield* world.catchUp
      assert.strictEqual(west.read("orders"), "bcde")
      assert.include(JSON.stringify(yield* run("verify")), `source offset 3, but ${EARLIER_RECORDS}`)
    }))

  itVirtual("ends the report of an earlier loss", () =>
    Effect.gen(function*() {
      const settings = { "group.protocol": mode, "auto.offset.reset": "latest", "on.target.recreated": "fail" }
      const world = yield* makeRecoveryWorld([], settings)
      const { east, west } = world
      yield* world.catchUp
      east.write("orders", "d")
      yield* world.catchUp
      west.remove("orders")
      yield* Effect.flip(world.catchUp)
      yield* world.configure({ "on.target.recreated": "refill" })
      west.remove("orders")
      yield* world.catchUp
      assert.strictEqual(west.read("orders"), "d")
    }))
})

describe("one run until caught up refills a copy", () => {
  const makeMirrored = Effect.gen(function*() {
    const world = yield* makeFlowWorld({ "refresh.topics.interval.seconds": 3_600 })
    for (const topic of ["orders", "logs"]) world.east.createTopic(topic)
    world.append("orders", 0, "a", "b")
    yield* catchUp(world)
    return world
  })

  itVirtual("whose new partitions respond only after the start", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored
      yield* removeTopic(world.west, "east.orders")
      let isSlow = true
      world.west.faults(({ apiName, request }) => {
        const isAsked = apiName === "ListOffsets" && request.topics.some(({ name }) => name === "east.orders")
        if (!isSlow || !isAsked) return null
        const topics = request.topics.map(({ name, partitions }) => ({
          name,
          partitions: partitions.map(({ partitionIndex }) => (
            { partitionIndex, errorCode: 6, timestamp: -1, offset: -1, leaderEpoch: -1 }
          ))
        }))
        return { kind: "answer", response: { throttleTimeMs: 0, topics } }
      })
      yield* Effect.forkScoped(Effect.delay(Effect.sync(() => void (isSlow = false)), "15 seconds"))
      yield* catchUp(world)
      assert.include(world.lines.join("\n"), "until the flow can refill it: east.orders-0 has no leader")
      assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
    }))

  itVirtual("that is deleted during the run", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored
      const { state } = world.west
      const copy = state.topics.get("east.orders")!
      world.append("logs", 0, "x")
      world.west.faults(({ apiName }) => {
        if (apiName === "EndTxn" && state.topics.get("east.orders") === copy) deleteTopic(state, copy)
        return null
      })
      yield* catchUp(world)
      assert.notStrictEqual(state.topics.get("east.orders"), copy)
      assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
    }))
})

describe("two flows that merge their topics into one", () => {
  const MERGE = {
    transforms: "merge",
    "transforms.merge.type": "RegexRouter",
    "transforms.merge.regex": ".*_sales",
    "transforms.merge.replacement": "sales"
  }
  const second = (more: Plain = {}): Plain => ({
    name: "second",
    source: "east",
    target: "west",
    topics: ["eu_sales"],
    "group.id": "second",
    "replication.factor": 1,
    "auto.offset.reset": "latest",
    ...MERGE,
    ...more
  })

  itVirtual.each(["together", "the first one first", "the second one first"])(
    "each refill it from their own start: %s",
    (order) =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ ...MERGE, topics: ["us_sales"] })
        for (const topic of ["us_sales", "eu_sales"]) {
          world.east.createTopic(topic)
          world.append(topic, 0, `${topic} old`)
        }
        yield* catchUp(world, {}, [second()])
        for (const topic of ["us_sales", "eu_sales"]) world.append(topic, 0, `${topic} new`)
        yield* catchUp(world, {}, [second()])
        yield* removeTopic(world.west, "sales")
        if (order === "the first one first") yield* catchUp(world, {}, [second({ enabled: false })])
        if (order === "the second one first") yield* catchUp(world, { enabled: false }, [second()])
        yield* catchUp(world, {}, [second()])
        assert.deepStrictEqual(world.values("sales"), ["eu_sales new", "us_sales new", "us_sales old"])
      })
  )
})
