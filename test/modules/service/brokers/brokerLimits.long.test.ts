/** A flow against brokers that limit it: it makes progress, and the log names the limit. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { describeConfigs } from "../../../../src/kafka/wire/messages/describeConfigs.ts"
import type { produce } from "../../../../src/kafka/wire/messages/produce.ts"
import type { Decoded } from "../../../../src/kafka/wire/protocol/schema.ts"
import type { Passing } from "../../../kit/embedded/faults.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { type FlowWorld, makeFlowWorld } from "../flowWorld.ts"

const COPY = "east.orders"

/** Appends batches of 1 kB records to each partition and returns the values, sorted. */
const fill = (world: FlowWorld, partitions: number, batches: number, records: number): ReadonlyArray<string> => {
  world.east.createTopic("orders", { partitions })
  return Array.from({ length: partitions * batches }, (_, batch) => {
    const values = Array.from({ length: records }, (_, n) => `${batch}:${n}`.padEnd(1000, "x"))
    world.append("orders", batch % partitions, ...values)
    return values
  }).flat().toSorted()
}

const logged = (world: FlowWorld, pattern: RegExp) =>
  world.until(`the log has ${pattern}`, () => world.lines.some((line) => pattern.test(line)))

/** The bytes of a Produce request's largest batch; 0 for other requests. */
const largestBatch = ({ apiName, request }: Passing): number => {
  if (apiName !== "Produce") return 0
  const { topicData } = request as Decoded<typeof produce.request.fields>
  return Math.max(...topicData.flatMap(({ partitionData }) => partitionData).map(({ records }) => records?.length ?? 0))
}

/** Runs until caught up. The target's raw log may hold a record twice, since it includes aborted transactions. */
const mirrored = (world: FlowWorld, values: ReadonlyArray<string>) =>
  Effect.map(world.runAs({}, { untilCaughtUp: true }), () => {
    assert.notMatch(world.lines.join("\n"), /^failed/m)
    assert.isTrue([...new Set(world.values(COPY))].join() === values.join(), "the target has every record")
  })

for (const mode of ["share", "consumer"]) {
  describe(`in ${mode} mode`, () => {
    it.live(
      "a backlog that producer_byte_rate delays past the transaction timeout is mirrored",
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({
            "group.protocol": mode,
            "producer.override.transaction.timeout.ms": 3_000
          })
          const values = fill(world, 1, 7, 200)
          world.west.faults((passing) => {
            const ms = Math.ceil(largestBatch(passing) / 400)
            return ms > 0 ? { kind: "throttle", ms } : null
          })
          yield* mirrored(world, values)
          yield* logged(
            world,
            /^Warn "west" throttles the flow: the quota producer_byte_rate is exceeded \([\d.]+ s of throttle/
          )
        })
    )

    it.live("requests and batches shrink below socket.request.max.bytes", () =>
      Effect.gen(function*() {
        const flow = { "group.protocol": mode, "producer.override.retry.backoff.max.ms": 100 }
        const world = yield* makeFlowWorld(flow, {}, { maxRequestBytes: 150_000 })
        yield* mirrored(world, fill(world, 2, 2, 200))
        yield* logged(
          world,
          /^Warn "west" closes the connection on requests of .* Set producer.override.max.request.size/
        )
        assert.notMatch(world.lines.join("\n"), /TLS/)
      }))
  })
}

it.live("requests shrink until they arrive within request.timeout.ms", () =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld({ "producer.override.request.timeout.ms": 1_000 })
    const values = fill(world, 1, 1, 200)
    world.west.faults((passing) => largestBatch(passing) > 150_000 ? { kind: "loseRequest", then: "silence" } : null)
    yield* mirrored(world, values)
    yield* logged(world, /^Warn "west" does not respond within request.timeout.ms to requests of 20\d kB/)
  }))

it.live("a record that fits no request blocks its own partition only", () =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld(
      { "producer.override.retry.backoff.max.ms": 100 },
      {},
      { maxRequestBytes: 100_000 }
    )
    world.east.createTopic("orders", { partitions: 2 })
    world.append("orders", 0, "x".repeat(120_000))
    yield* world.run
    yield* logged(world, /orders-0 is blocked: offset 0 is 120 kB, .*\. Raise socket.request.max.bytes/)
    world.append("orders", 1, "small")
    yield* world.until("the other partition is mirrored", () => world.values(COPY).includes("small"))
  }))

const DEAD_LETTERS = {
  "on.record.refused": "deadletter",
  "errors.tolerance": "all",
  "errors.deadletterqueue.topic.name": "dead",
  "errors.deadletterqueue.topic.replication.factor": 1,
  "errors.deadletterqueue.content": "position",
  "producer.override.retry.backoff.max.ms": 100
}

for (const affected of [["Produce"], ["Produce", "DescribeConfigs"]]) {
  it.live(`connections that are reset during ${affected.join(" and ")} cost no record`, () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(DEAD_LETTERS)
      const value = "x".repeat(70_000)
      world.east.createTopic("orders", { partitions: 1 })
      world.append("orders", 0, value)
      let attempts = 0
      world.west.faults((passing) => {
        if (largestBatch(passing) > value.length) attempts++
        const isReset = attempts > 0 && attempts <= 5 && affected.includes(passing.apiName)
        return isReset ? { kind: "loseRequest", then: "close" } : null
      })
      yield* mirrored(world, [value])
      assert.isEmpty(world.values("dead"))
    }))
}

it.live(
  "only the records above the broker's configured socket.request.max.bytes are dead-lettered",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(DEAD_LETTERS, {}, { maxRequestBytes: 100_000 })
      const limit = {
        name: "socket.request.max.bytes",
        value: "100000",
        readOnly: true,
        isSensitive: false,
        synonyms: []
      }
      editResponses(world.west, describeConfigs, ({ results }) => ({
        results: results.map((one) => one.resourceName === "1" ? { ...one, configs: [...one.configs, limit] } : one)
      }))
      world.east.createTopic("orders", { partitions: 1 })
      for (const bytes of [130_000, 99_000, 101_000]) world.append("orders", 0, "x".repeat(bytes))
      yield* mirrored(world, ["x".repeat(99_000)])
      yield* logged(world, /offset 2 was sent to the dead-letter topic: .*broker 1 has socket.request.max.bytes=100000/)
    })
)

it.live(
  "a share session is reopened after a throttled fetch, which releases the records that the broker discarded",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "group.protocol": "share" })
      const values = fill(world, 1, 2, 5)
      const epochs: Array<number> = []
      world.east.faults(({ apiName, request }) => {
        if (apiName !== "ShareFetch" && apiName !== "ShareAcknowledge") return null
        const isFirst = epochs.push((request as { shareSessionEpoch: number }).shareSessionEpoch) === 1
        return isFirst ? { kind: "answer", response: { throttleTimeMs: 50, responses: [] } } : null
      })
      yield* mirrored(world, values)
      assert.deepStrictEqual(epochs.slice(0, 3), [0, -1, 0])
      yield* logged(world, /^Warn "east" throttles the flow: the quota consumer_byte_rate/)
    })
)
