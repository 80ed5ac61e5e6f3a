/** Brokers that respond, but lack something that a flow needs. test/integration/brokers/firstContact.release.test.ts has the real ones. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Logger } from "effect"
import { readFileSync } from "node:fs"
import { findCoordinatorFault } from "../../../../src/kafka/admin/coordinatorFaults.ts"
import { apiVersions } from "../../../../src/kafka/wire/messages/apiVersions.ts"
import { describeConfigs } from "../../../../src/kafka/wire/messages/describeConfigs.ts"
import { describeShareGroupOffsets } from "../../../../src/kafka/wire/messages/describeShareGroupOffsets.ts"
import { produce } from "../../../../src/kafka/wire/messages/produce.ts"
import * as Code from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { startService } from "../../../../src/service/service.ts"
import { initFile } from "../../cli/initFile.ts"
import { runCommand } from "../../cli/runCommand.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { editResponses, intercept } from "../../../kit/embedded/intercept.ts"
import { resourceType } from "../../../kit/embedded/model/settings.ts"
import { until } from "../../../kit/until.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { type FlowWorld, makeFlowWorld } from "../flowWorld.ts"

const SHARE_REPLICAS = "share.coordinator.state.topic.replication.factor"

const makeWorld = (brokers = 1) =>
  Effect.tap(makeFlowWorld({}, {}, { brokers, kip848: true }), (world) =>
    Effect.sync(() => {
      world.east.createTopic("orders")
      world.append("orders", 0, "a", "b")
    }))

const denyBrokerConfigs = (cluster: Embedded): void =>
  editResponses(cluster, describeConfigs, ({ results }) => ({
    results: results.map((result) =>
      result.resourceType === resourceType.broker
        ? { ...result, errorCode: Code.CLUSTER_AUTHORIZATION_FAILED, configs: [] }
        : result
    )
  }))

const listStoppers = (world: FlowWorld) =>
  Effect.map(world.check({}), ({ flows }) => flows[0]!.runFindings.filter(({ outcome }) => outcome === "stops"))

describe.concurrent("a coordinator whose topic needs more brokers", () => {
  for (
    const [cluster, config] of [
      ["east", "offsets.topic.replication.factor"],
      ["east", SHARE_REPLICAS],
      ["west", "offsets.topic.replication.factor"],
      ["west", "transaction.state.log.replication.factor"]
    ] as const
  ) {
    it.live(`is named by check and by the service, which starts once ${config} is lowered on ${cluster}`, () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        world[cluster].configure("broker", "", { [config]: "3" })
        const service = yield* startService(
          { ...yield* world.config({}), http: null },
          { untilCaughtUp: false, waitsForClusters: true }
        )
        const [finding, ...others] = yield* listStoppers(world)
        assert.deepStrictEqual([finding?.code, others], ["coordinator-unavailable", []])
        assert.include(finding?.message, `"${cluster}" has 1 live broker, but ${config} is 3`)

        const { summary } = yield* Effect.promise(() =>
          until(async () => (await Effect.runPromise(service.status)).flows.find(({ state }) => state === "retrying"), {
            what: "the flow to fail its start"
          })
        )
        assert.deepStrictEqual(summary?.causes.map(({ evidence }) => evidence?.message), [finding?.message])
        assert.include(summary?.nextSteps[0]?.text, `${config}=1`)
        assert.notMatch(JSON.stringify(summary), /network|--force|unreachable|does not respond/)

        world[cluster].configure("broker", "", { [config]: "1" })
        yield* world.until("the records", () => world.values("east.orders").length === 2)
      }).pipe(Effect.scoped, Effect.provide(Logger.layer([]))))
  }

  it.live("is named although the first response comes after the probe's time", () =>
    Effect.gen(function*() {
      const { west } = yield* makeWorld()
      west.configure("broker", "", { "offsets.topic.replication.factor": "3" })
      let lookups = 0
      west.faults(({ apiName }) =>
        apiName === "FindCoordinator" && lookups++ === 0 ? { kind: "delay", requestMs: 0, responseMs: 4_000 } : null
      )
      const fault = yield* findCoordinatorFault(yield* west.cluster("test"), "group", "flow")
      assert.strictEqual(fault?.cause, "too-few-brokers")
    }))

  it.live("does not matter if the flow does not use it", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.east.configure("broker", "", { "transaction.state.log.replication.factor": "3" })
      world.west.configure("broker", "", { [SHARE_REPLICAS]: "3" })
      assert.deepStrictEqual(yield* listStoppers(world), [])
    }))

  it.live("is no fault while one of three brokers is down", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(3)
      world.east.configure("broker", "", { "offsets.topic.replication.factor": "3", [SHARE_REPLICAS]: "3" })
      world.east.stopBroker(3)
      assert.deepStrictEqual(yield* listStoppers(world), [])
    }))

  it.live("is found by its silence if the broker configs cannot be read", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      denyBrokerConfigs(world.east)
      assert.deepStrictEqual(yield* listStoppers(world), [])
      world.east.configure("broker", "", { [SHARE_REPLICAS]: "3" })
      const [finding] = yield* listStoppers(world)
      assert.strictEqual(finding?.code, "coordinator-unavailable")
      assert.include(finding?.message, `if ${SHARE_REPLICAS} has its default of 3`)
    }))

  it.live("makes init choose consumer mode, in a file that works", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.east.configure("broker", "", { [SHARE_REPLICAS]: "3" })
      const file = yield* initFile(world)
      assert.match(readFileSync(file, "utf8"), new RegExp(`${SHARE_REPLICAS}.*group.protocol: consumer`, "s"))
      for (const args of [["check", file], ["run", file, "--until-caught-up"]]) {
        const { code, printed } = yield* runCommand(...args)
        assert.strictEqual(code, 0, printed)
      }
      assert.deepStrictEqual(world.values("orders"), ["a", "b"])
    }))
})

describe("a share coordinator that cannot start, on a broker that takes no probe", () => {
  const probeAfter = Effect.fnUntraced(function*(busyMs: number) {
    const { east } = yield* makeWorld()
    east.configure("broker", "", { [SHARE_REPLICAS]: "3" })
    let firstMs: number | undefined
    east.faults(({ apiName, nowMs }) =>
      apiName === "DescribeShareGroupOffsets" && nowMs - (firstMs ??= nowMs) < busyMs ? { kind: "refuse" } : null
    )
    return yield* findCoordinatorFault(yield* east.cluster("test"), "share", "flow")
  })

  itVirtual(
    "is named once the broker takes one",
    () => Effect.map(probeAfter(20_000), (fault) => assert.strictEqual(fault?.cause, "too-few-brokers"))
  )

  itVirtual(
    "does not pass for one that works",
    () => Effect.map(Effect.exit(probeAfter(Infinity)), (exit) => assert.isTrue(Exit.hasFails(exit)))
  )
})

itVirtual(
  "a share coordinator that cannot start is named although the group coordinator learns of a new topic late",
  () =>
    Effect.gen(function*() {
      const { east } = yield* makeWorld()
      east.configure("broker", "", { [SHARE_REPLICAS]: "3" })
      let firstMs: number | undefined
      intercept(east, describeShareGroupOffsets, (call, handle) => {
        if (call.nowMs - (firstMs ??= call.nowMs) >= 5_000) return handle(call)
        const partitions = [{ partitionIndex: 0, startOffset: -1, leaderEpoch: 0, errorCode: Code.NONE }]
        const topics = [{ topicName: "orders", topicId: ZERO_UUID, partitions }]
        return { groups: [{ groupId: "flow", topics, errorCode: Code.NONE }] }
      })
      const fault = yield* findCoordinatorFault(yield* east.cluster("test"), "share", "flow")
      assert.strictEqual(fault?.cause, "too-few-brokers")
    })
)

it.live("a transaction log that requires more in-sync replicas than it has is a fault only before Kafka 3.7", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld()
    world.west.configure("broker", "", { "transaction.state.log.min.isr": "2" })
    assert.deepStrictEqual(yield* listStoppers(world), [])
    editResponses(world.west, apiVersions, (response) => ({
      ...response,
      apiKeys: response.apiKeys.map((offer) => offer.apiKey === produce.key ? { ...offer, maxVersion: 9 } : offer)
    }))
    const [finding] = yield* listStoppers(world)
    assert.strictEqual(finding?.code, "coordinator-unavailable")
    assert.include(finding?.remedies[0]?.text, "Set transaction.state.log.min.isr=1 on the brokers")
  }))

const ALWAYS = ["ApiVersions", "Metadata"]
const READING = ["ListOffsets", "Fetch", "FindCoordinator"]

const offerOnly = (cluster: Embedded, names: ReadonlyArray<string>): void => {
  const keys = new Set(
    [...cluster.driver.engine.handlers].flatMap(({ api }) => names.includes(api.name) ? [api.key] : [])
  )
  editResponses(cluster, apiVersions, (response) => ({
    ...response,
    apiKeys: response.apiKeys.filter(({ apiKey }) => keys.has(apiKey))
  }))
}

describe.concurrent("a cluster that offers few APIs", () => {
  const sharing = [
    "ShareGroupHeartbeat",
    "ShareGroupDescribe",
    "ShareFetch",
    "ShareAcknowledge",
    "DescribeShareGroupOffsets"
  ]
  for (
    const [role, cluster, protocol, required, optional] of [
      [
        "a source in share mode",
        "east",
        "share",
        [...READING, "ListGroups", ...sharing, "DescribeConfigs", "IncrementalAlterConfigs"],
        []
      ],
      [
        "a source in consumer mode",
        "east",
        "consumer",
        [...READING, "ListGroups", "OffsetFetch", "OffsetCommit"],
        ["ConsumerGroupHeartbeat"]
      ],
      ["a target", "west", "share", [...READING, "InitProducerId", "Produce"], ["CreateTopics"]]
    ] as const
  ) {
    const flow = { "group.protocol": protocol }

    it.live(`passes check and mirrors as ${role}, with only those that the flow requires`, () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        offerOnly(world[cluster], [...ALWAYS, ...required, ...optional])
        assert.deepStrictEqual((yield* world.check(flow)).flows[0]?.problems, [])
        yield* world.runAs(flow, { untilCaughtUp: true })
        assert.notMatch(world.lines.join("\n"), /^failed/m)
        assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
      }))

    it.live(`fails check and the start as ${role}, without any one of those`, () =>
      Effect.forEach(required, (api) =>
        Effect.scoped(Effect.gen(function*() {
          const world = yield* makeWorld()
          offerOnly(world[cluster], [...ALWAYS, ...required.filter((name) => name !== api), ...optional])
          const names = new RegExp(`"${cluster}" lacks an API that the flow needs: .* does not support ${api} `)
          assert.match((yield* world.check(flow)).flows[0]?.problems.join() ?? "", names)
          yield* world.runAs(flow, { untilCaughtUp: true })
          assert.match(world.lines.at(-1) ?? "", names)
        }))))
  }
})
