/** Topics that are created and deleted while a flow runs, on two in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import type { FaultHook } from "../../kit/embedded/faults.ts"
import { startService } from "../../../src/service/service.ts"
import { growTopic } from "../../kit/embedded/model/topics.ts"
import { createPartitions } from "../../../src/kafka/wire/messages/createPartitions.ts"
import { createTopics } from "../../../src/kafka/wire/messages/createTopics.ts"
import { deleteTopics } from "../../../src/kafka/wire/messages/deleteTopics.ts"
import { metadata } from "../../../src/kafka/wire/messages/metadata.ts"
import { shareGroupHeartbeat } from "../../../src/kafka/wire/messages/shareGroupHeartbeat.ts"
import { ZERO_UUID } from "../../../src/kafka/wire/protocol/schema.ts"
import { brokersOf, makeFlowWorld } from "../service/flowWorld.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

/** A Metadata response without topics. */
const NO_TOPICS = {
  throttleTimeMs: 0,
  clusterId: "east-cluster-0000000000",
  controllerId: 1,
  topics: [],
  clusterAuthorizedOperations: -2147483648,
  errorCode: 0
}

const POLICY_VIOLATION = 44
const THROTTLING_QUOTA_EXCEEDED = 89

/** COORDINATOR_LOAD_IN_PROGRESS */
const LOADING = { errorCode: 14, errorMessage: null, memberEpoch: 0, heartbeatIntervalMs: 0 }

/** Rejects the creation of a topic while the fault is active. */
const refusing =
  (name: string, still: () => boolean, errorCode = POLICY_VIOLATION): FaultHook => ({ apiKey, request }) => {
    if (apiKey !== createTopics.key) return null
    const { topics } = request as { readonly topics: ReadonlyArray<{ readonly name: string }> }
    if (!topics.some((topic) => topic.name === name) || !still()) return null
    const answer = {
      topicId: ZERO_UUID,
      errorCode,
      errorMessage: "no topics on Mondays",
      topicConfigErrorCode: 0,
      numPartitions: -1,
      replicationFactor: -1,
      configs: []
    }
    return {
      kind: "answer",
      response: { throttleTimeMs: 0, topics: topics.map((topic) => ({ ...answer, name: topic.name })) }
    }
  }

describe("the topics of a flow", () => {
  itVirtual("keep their target topic if a refresh misses the source topic", () =>
    Effect.scoped(Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      const { append, east, until, values, west } = world
      east.createTopic("orders")
      append("orders", 0, "a")
      yield* world.run
      yield* until("the first record", () => values("east.orders").length === 1)
      // The broker's metadata is incomplete, but the group member keeps its partitions.
      let asked = 0
      east.faults(({ apiKey, request }) => {
        if (apiKey === shareGroupHeartbeat.key) return { kind: "loseRequest", then: "close" }
        if (apiKey !== metadata.key || (request as { topics: unknown }).topics !== null) return null
        asked++
        return { kind: "answer", response: { ...NO_TOPICS, brokers: brokersOf(east) } }
      })
      yield* until("two refreshes", () => asked >= 2)
      append("orders", 0, "b")
      yield* until("the second record", () => values("east.orders").length === 2 || west.state.topics.has("orders"))
      assert.isFalse(west.state.topics.has("orders"))
      assert.deepStrictEqual(values("east.orders"), ["a", "b"])
    })))

  itVirtual(
    "--until-caught-up waits for topics that the target cannot create yet",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const { append, east, runAs, lines, values, west } = yield* makeFlowWorld()
        east.createTopic("orders")
        append("orders", 0, "a")
        let refused = 0
        west.faults(refusing("east.orders", () => refused++ < 2))
        yield* runAs({}, { untilCaughtUp: true })
        assert.isAbove(refused, 2)
        assert.deepStrictEqual(values("east.orders"), ["a"])
        assert.deepStrictEqual(lines.filter((line) => line.startsWith("failed")), [])
      }))
  )

  itVirtual(
    "a topic whose creation is throttled delays no other topic, and check reports no problem",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const { append, check, east, lines, run, until, values, west } = yield* makeFlowWorld({
          "refresh.topics.interval.seconds": 600
        })
        for (const topic of ["orders", "late"]) {
          east.createTopic(topic)
          append(topic, 0, topic)
        }
        let isSpent = true
        west.faults(refusing("east.late", () => isSpent, THROTTLING_QUOTA_EXCEEDED))
        const { flows: [checked] } = yield* check({ topics: ["late"] })
        assert.deepStrictEqual(checked?.problems, [])
        assert.match(checked?.warnings.join("\n") ?? "", /east.late could not be created .*THROTTLING_QUOTA_EXCEEDED/)
        west.createTopic("east.orders")
        yield* run
        yield* until("the other's record", () => values("east.orders").length === 1)
        assert.isFalse(west.state.topics.has("east.late"))
        assert.deepStrictEqual(lines.filter((line) => line.startsWith("Error")), [])
        isSpent = false
        yield* until("its own", () => values("east.late").length === 1)
      }))
  )

  itVirtual(
    "a topic that cannot get more partitions yet is still mirrored to its existing ones",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const { append, east, run, until, values, west } = yield* makeFlowWorld()
        const orders = east.createTopic("orders")
        append("orders", 0, "a")
        yield* run
        yield* until("its first record", () => values("east.orders").length === 1)
        let isSpent = true
        let refused = 0
        west.faults(({ apiKey }) => {
          if (apiKey !== createPartitions.key || !isSpent) return null
          refused++
          const result = { name: "east.orders", errorCode: THROTTLING_QUOTA_EXCEEDED, errorMessage: null }
          return { kind: "answer", response: { throttleTimeMs: 0, results: [result] } }
        })
        growTopic(east.state, orders, 2)
        append("orders", 1, "b")
        yield* until("the target's refusal", () => refused > 0)
        append("orders", 0, "c")
        yield* until("the next record", () => values("east.orders").includes("c"))
        isSpent = false
        yield* until("that of the new partition", () => values("east.orders").includes("b"))
      }))
  )

  itVirtual(
    "a topic that is discovered while the only lane is joining its group is mirrored",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const { append, east, lines, run, until, values } = yield* makeFlowWorld()
        east.createTopic("orders")
        let refused = 0
        let isLoading = true
        east.faults(({ apiKey }) => {
          if (!isLoading || apiKey !== shareGroupHeartbeat.key) return null
          refused++
          return { kind: "answer", response: LOADING }
        })
        yield* run
        yield* until("the lane's first try to join", () => refused > 0)
        east.createTopic("late")
        append("late", 0, "a")
        yield* until("the look that finds it", () => lines.some((line) => line.includes("topic late is mirrored")))
        isLoading = false
        yield* until("its record", () => values("east.late").length === 1)
      }))
  )

  itVirtual.each([
    { count: 5, expected: [0, 1, 2, 3, 4].map((n) => `Info topic t${n} is mirrored to east.t${n} (1 partition)`) },
    { count: 7, expected: ["Info 7 topics (7 partitions) are mirrored to \"west\": t0, t1, t2, t3, t4 and 2 more"] }
  ])(
    "are logged one by one up to five, and as a summary above that ($count topics)",
    ({ count, expected }) =>
      Effect.scoped(Effect.gen(function*() {
        const { east, lines, runAs } = yield* makeFlowWorld()
        for (let n = 0; n < count; n++) east.createTopic(`t${n}`)
        yield* runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(lines.filter((line) => /^Info .* (is|are) mirrored to /.test(line)), expected)
      }))
  )

  itVirtual(
    "/status reports that start-up is waiting for new target topics",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const { append, config, east, until, values, west } = yield* makeFlowWorld()
        east.createTopic("orders")
        append("orders", 0, "a")
        let isAsked = false
        let isBypassed = true
        west.faults(({ apiKey, request }) => {
          if (
            !isBypassed || apiKey !== createTopics.key || !JSON.stringify(request).includes("east.orders")
          ) return null
          isAsked = true
          return { kind: "refuse" }
        })
        const service = yield* startService({ ...(yield* config({})), http: null }, { untilCaughtUp: false }).pipe(
          Effect.provide(Logger.layer([]))
        )
        yield* until("the CreateTopics request", () => isAsked)
        const state = Effect.map(service.status, ({ flows: [flow] }) => [flow?.state, flow?.reason])
        const words = "discovering source topics and creating them on \"west\""
        assert.deepStrictEqual(yield* state, ["starting", words])
        isBypassed = false
        yield* until("the record", () => values("east.orders").length === 1)
        assert.deepStrictEqual(yield* state, ["running", null])
      }))
  )

  itVirtual(
    "a target topic that was recreated while the flow was down is reported, unless its source topic was recreated too",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const { append, east, lines, runAs, values, west } = yield* makeFlowWorld({ "on.target.recreated": "fail" })
        const [onEast, onWest] = [yield* east.cluster("test"), yield* west.cluster("test")]
        const gone = (cluster: typeof onWest, name: string) =>
          cluster.request({ kind: "controller" }, deleteTopics, {
            topics: [{ name, topicId: ZERO_UUID }],
            topicNames: [name],
            timeoutMs: 5_000
          })
        for (const topic of ["orders", "both"]) {
          east.createTopic(topic)
          append(topic, 0, "a")
        }
        yield* runAs({}, { untilCaughtUp: true })
        const said = () => lines.filter((line) => /^Error .* was deleted and recreated/.test(line))
        assert.deepStrictEqual(said(), [])
        yield* gone(onWest, "east.orders")
        yield* gone(onWest, "east.both")
        yield* gone(onEast, "both")
        east.createTopic("both")
        append("both", 0, "c")
        append("orders", 0, "b")
        yield* runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual([values("east.orders"), values("east.both")], [["b"], ["c"]])
        assert.lengthOf(said(), 1)
        assert.include(said()[0], "target topic east.orders ")
      }))
  )
})
