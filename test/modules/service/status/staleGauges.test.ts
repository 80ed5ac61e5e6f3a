/** /metrics must not keep stale values, because alerts depend on them. Uses two in-process clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect, Metric } from "effect"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { createTopics } from "../../../../src/kafka/wire/messages/createTopics.ts"
import { shareGroupHeartbeat } from "../../../../src/kafka/wire/messages/shareGroupHeartbeat.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { makeFlowWorld } from "../flowWorld.ts"
import { removeTopic } from "../removeTopic.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

/** INVALID_REQUEST, which is not retriable. */
const REFUSED = { errorCode: 42, errorMessage: "for a test", memberEpoch: 0, heartbeatIntervalMs: 0 }
const POLICY_VIOLATION = 44
const SMALL = { "max.message.bytes": "100" }
const BLOCKED = "onceover_blocked_partitions{flow=\"flow\"} 1"
const STANDS = "onceover_flow_running{flow=\"flow\"} 0"
const LAG = "onceover_lag_records{flow=\"flow\",topic=\"east.orders\",partition=\"0\"} 1"

/** Starts a flow that is blocked by a record that the target rejects. */
const blocked = Effect.gen(function*() {
  const context = yield* Effect.context<never>()
  const metrics = (): string => Effect.runSyncWith(context)(prometheusText)
  const world = yield* makeFlowWorld({ "sync.topic.configs.enabled": false })
  world.west.createTopic("east.orders", { settings: SMALL })
  world.east.createTopic("orders")
  world.append("orders", 0, "x".repeat(1_000))
  yield* world.run
  yield* world.until("it is blocked", () => metrics().includes(BLOCKED) && metrics().includes(LAG))
  return { metrics, world }
})

const isRestart = (line: string): boolean => line.includes("the flow failed and restarts")

/** Returns the response to a CreateTopics request for the ledger topic, or null for any other topic. */
const noLedger = (request: unknown): unknown => {
  const { topics, validateOnly } = request as {
    readonly topics: ReadonlyArray<{ readonly name: string }>
    readonly validateOnly: boolean
  }
  const name = ledgerTopicName("flow")
  if (validateOnly || topics[0]?.name !== name) return null
  const made = { topicConfigErrorCode: 0, numPartitions: -1, replicationFactor: -1, configs: [] }
  return {
    throttleTimeMs: 0,
    topics: [{ name, topicId: ZERO_UUID, errorCode: POLICY_VIOLATION, errorMessage: "not today", ...made }]
  }
}

const isolated = <A, E, R>(effect: Effect.Effect<A, E, R>) =>
  Effect.provideService(effect, Metric.MetricRegistry, new Map())

describe("the gauges of a flow", () => {
  itVirtual("are removed for a topic that was deleted while it had lag", () =>
    Effect.gen(function*() {
      const { metrics, world } = yield* blocked
      yield* removeTopic(world.east, "orders")
      yield* world.until("it is forgotten", () => !/orders|blocked_partitions\S* 1/.test(metrics()))
    }).pipe(isolated))

  itVirtual(
    "do not count a partition that was blocked before the flow restarted",
    () =>
      Effect.gen(function*() {
        const { metrics, world } = yield* blocked
        let isMended = false
        world.east.faults(({ apiKey }) => {
          if (apiKey !== shareGroupHeartbeat.key || isMended) return null
          isMended = true
          world.west.configure("topic", "east.orders", { "max.message.bytes": "10000" })
          return { kind: "answer", response: REFUSED }
        })
        // The failing run may still write the record, so only the gauge shows that the next run has begun.
        yield* world.until(
          "it is mirrored, and the flow has started again",
          () => world.values("east.orders").length === 1 && world.lines.some(isRestart) && !metrics().includes(STANDS)
        )
        assert.notInclude(metrics(), BLOCKED)
      }).pipe(isolated)
  )

  itVirtual("omit the lag while the flow waits to restart, because it would be stale", () =>
    Effect.gen(function*() {
      const { metrics, world } = yield* blocked
      let isBypassed = false
      world.east.faults(({ apiKey }) => {
        if (isBypassed) return { kind: "refuse" }
        if (apiKey !== shareGroupHeartbeat.key) return null
        isBypassed = true
        return { kind: "answer", response: REFUSED }
      })
      yield* world.until("it waits", () => world.lines.some(isRestart) && !metrics().includes("onceover_lag_records{"))
      assert.include(metrics(), STANDS)
    }).pipe(isolated))

  itVirtual(
    "report a flow as not running if it fails before its lanes start",
    () =>
      Effect.gen(function*() {
        const context = yield* Effect.context<never>()
        const world = yield* makeFlowWorld()
        world.east.createTopic("orders")
        world.west.faults(({ apiKey, request }) => {
          const response = apiKey === createTopics.key ? noLedger(request) : null
          return response === null ? null : { kind: "answer", response }
        })
        yield* world.run
        yield* world.until(
          "it is said",
          () => world.lines.some(isRestart) && Effect.runSyncWith(context)(prometheusText).includes(STANDS)
        )
      }).pipe(isolated)
  )
})
