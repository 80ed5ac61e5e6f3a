/** Brokers that differ from Apache Kafka: they lack admin APIs, or send responses that cannot be decoded. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { vi } from "vitest"
import { apiVersions } from "../../../../src/kafka/wire/messages/apiVersions.ts"
import { initProducerId } from "../../../../src/kafka/wire/messages/initProducerId.ts"
import { produce } from "../../../../src/kafka/wire/messages/produce.ts"
import { shareFetch } from "../../../../src/kafka/wire/messages/shareFetch.ts"
import { shareGroupHeartbeat } from "../../../../src/kafka/wire/messages/shareGroupHeartbeat.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { makeHandlers } from "../../../kit/embedded/handlers/all.ts"
import { makeFlowWorld } from "../flowWorld.ts"

const withRecords = Effect.tap(makeFlowWorld({}, {}, { kip848: true }), (world) =>
  Effect.sync(() => {
    world.east.createTopic("orders", { partitions: 1, settings: { "retention.ms": "86400000" } })
    world.append("orders", 0, "a", "b")
  }))

describe("a response that cannot be decoded", () => {
  for (const api of [initProducerId, produce, shareFetch, shareGroupHeartbeat]) {
    it.live(`is reported while ${api.name} is retried`, () =>
      Effect.gen(function*() {
        const world = yield* withRecords
        vi.spyOn(api.response, "encode").mockReturnValue([Buffer.alloc(1)])
        yield* world.run
        const report = new RegExp(`^Warn Could not decode a response from 127.*${api.name}Response version`)
        yield* world.until("the warning", () => world.lines.some((line) => report.test(line)))
      }))
  }
})

const hideApis = (cluster: Embedded, names: ReadonlyArray<string>): void => {
  const apiKeys = [...makeHandlers("off").values()].filter(({ api }) => !names.includes(api.name))
    .map(({ api }) => ({ apiKey: api.key, minVersion: api.versions.min, maxVersion: api.versions.max }))
  const response = { errorCode: 0, apiKeys }
  cluster.faults(({ apiKey }) => apiKey === apiVersions.key ? { kind: "answer", response } : null)
}

describe("a target that lacks admin APIs", () => {
  const mirror = (without: ReadonlyArray<string>, settings = {}) =>
    Effect.gen(function*() {
      const world = yield* withRecords
      if (without.includes("CreateTopics")) world.west.createTopic("east.orders", { partitions: 1 })
      hideApis(world.west, without)
      const { flows: [flow], ok } = yield* world.check(settings)
      yield* world.runAs(settings, { untilCaughtUp: true })
      const log = world.lines.join("\n")
      assert.isTrue(ok, JSON.stringify(flow))
      assert.deepStrictEqual(world.values("east.orders"), ["a", "b"], log)
      assert.notMatch(log, /^failed|flow failed/m)
      return { checked: flow?.guarantee.effective, log }
    })

  it.live("is mirrored exactly once without the optional ones", () =>
    Effect.gen(function*() {
      const { checked, log } = yield* mirror([
        ["CreatePartitions", "IncrementalAlterConfigs", "DeleteRecords", "DescribeCluster", "ListGroups"],
        ["DescribeProducers", "DescribeTransactions", "ListTransactions", "WriteTxnMarkers"]
      ].flat())
      assert.strictEqual(checked, "exactly-once")
      assert.include(log, "exactly-once (ledger)")
    }))

  for (const api of ["CreateTopics", "DescribeConfigs", "EndTxn"]) {
    it.live(`is mirrored at least once without ${api}, which check and the log name`, () =>
      Effect.gen(function*() {
        const { checked, log } = yield* mirror([api], api === "CreateTopics" ? { "group.protocol": "consumer" } : {})
        assert.strictEqual(checked, "at-least-once")
        assert.match(log, new RegExp(`runs at-least-once.*does not support ${api}`))
      }))
  }

  it.live("is refused in share mode without CreateTopics, because repair would have no state", () =>
    Effect.gen(function*() {
      const world = yield* withRecords
      world.west.createTopic("east.orders", { partitions: 1 })
      hideApis(world.west, ["CreateTopics"])
      assert.isFalse((yield* world.check({})).ok)
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.match(world.lines.join("\n"), /^failed: .*does not support CreateTopics.*set group.protocol: consumer/m)
      assert.deepStrictEqual(world.values("east.orders"), [])
    }))
})

it.live("transactions use version 1 if the producer id is not one that Apache Kafka assigns", () =>
  Effect.gen(function*() {
    const world = yield* withRecords
    const versions = new Set<number>()
    world.west.state.nextProducerId = 2 ** 52
    world.west.faults(({ apiName, version }) => {
      if (apiName === "EndTxn") versions.add(version)
      return null
    })
    yield* world.runAs({}, { untilCaughtUp: true })
    assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
    assert.deepStrictEqual([...versions], [4])
  }))
