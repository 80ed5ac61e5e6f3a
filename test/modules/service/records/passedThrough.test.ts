import { assert } from "@effect/vitest"
import { Effect, Metric } from "effect"
import { randomBytes } from "node:crypto"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { makeFlowWorld } from "../flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const WITH_HEADER = { "replication.policy": "identity", "provenance.header.enabled": true }

itVirtual.each(
  [
    ["all bytes of a flow that changes no record", {}, 1],
    ["no bytes of a flow that adds a header", WITH_HEADER, 0]
  ] as const
)("the metric of bytes that pass through counts %s", ([_name, settings, fraction]) =>
  Effect.gen(function*() {
    const context = yield* Effect.context<never>()
    const read = (name: string): number =>
      Number(new RegExp(`^${name}{.*} (\\d+)$`, "m").exec(Effect.runSyncWith(context)(prometheusText))?.[1])
    const world = yield* makeFlowWorld(settings)
    world.east.createTopic("orders")
    world.append("orders", 0, "one")
    yield* world.run
    yield* world.until("the record is mirrored", () => read("onceover_bytes_mirrored_total") > 0)
    assert.strictEqual(read("onceover_bytes_passed_through_total"), fraction * read("onceover_bytes_mirrored_total"))
  }).pipe(Effect.provideService(Metric.MetricRegistry, new Map())))

itVirtual.each(
  [
    ["passed through to a topic with one replica", {}, 10],
    ["merged for a topic with three replicas", { "replication.factor": 3 }, 1],
    ["merged without transactions", { "delivery.guarantee": "at-least-once" }, 1],
    ["merged if few requests may be in flight", { "producer.override.max.in.flight.requests.per.connection": 5 }, 1]
  ] as const
)("ten lz4 batches of 16 KB are %s", ([_name, settings, batches]) =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld(settings, {}, { targetBrokers: 3 })
    world.east.createTopic("orders")
    const values = Array.from({ length: 10 }, () => randomBytes(8_000).toString("hex"))
    for (const value of values) world.east.append("orders", 0, [{ value }], "lz4")
    yield* world.runAs({}, { untilCaughtUp: true })
    assert.deepStrictEqual(world.values("east.orders"), values.toSorted())
    const stored = world.west.state.topics.get("east.orders")?.partitions[0]?.log.batches ?? []
    assert.lengthOf(stored.filter(({ view }) => !view.isControl), batches)
  }))
