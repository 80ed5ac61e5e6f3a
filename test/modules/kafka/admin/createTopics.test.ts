/** The durability of new topics, on in-memory clusters with unsafe defaults, policies and old API versions. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { ensureTopics } from "../../../../src/kafka/admin/topicPlan.ts"
import { createTopics, MIN_ISR, UNCLEAN_ELECTION } from "../../../../src/kafka/admin/createTopics.ts"
import { tryEnsureInternalTopic } from "../../../../src/kafka/admin/internalTopic.ts"
import { controlTopicName, makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { ensureOffsetsTopic, offsetsTopicName } from "../../../../src/offsets/offsetsTopic.ts"
import { ensureLedgerTopic, ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import type { Cluster } from "../../../../src/kafka/wire/cluster.ts"
import { createTopics as createTopicsApi } from "../../../../src/kafka/wire/messages/createTopics.ts"
import { describeConfigs } from "../../../../src/kafka/wire/messages/describeConfigs.ts"
import type { RequestOf } from "../../../../src/kafka/wire/protocol/schema.ts"
import { installAcls } from "../../../kit/embedded/acls.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import type { FaultHook } from "../../../kit/embedded/faults.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { settingOf } from "../../../kit/embedded/model/settings.ts"
import { applyProfiles } from "../../../kit/embedded/serviceProfile.ts"
import { allowOnly, FEW_CONFIGS } from "./targetPolicy.ts"

const INTERNAL = [ledgerTopicName("f"), offsetsTopicName("f"), controlTopicName("f"), "heartbeats"]

const target = Effect.fnUntraced(function*(brokers: number, defaults: Readonly<Record<string, string>> = {}) {
  const embedded = yield* makeEmbedded({ brokers })
  embedded.configure("broker", "", defaults)
  /** Replicas, min.insync.replicas and unclean election. */
  const durability = (topic: string) => [
    embedded.state.topics.get(topic)?.partitions[0]?.replicas.length,
    ...[MIN_ISR, UNCLEAN_ELECTION].map((name) => settingOf(embedded.state, "topic", topic, name))
  ]
  return { embedded, durability, cluster: yield* embedded.cluster("admin") }
})

const createInternal = Effect.fnUntraced(function*(cluster: Cluster) {
  assert.isTrue((yield* ensureLedgerTopic({ cluster, flow: "f", mode: "validate" })).ok)
  assert.isTrue((yield* ensureLedgerTopic({ cluster, flow: "f", mode: "apply" })).ok)
  assert.isNull(yield* ensureOffsetsTopic(cluster, "f"))
  const control = yield* makeControlLog({ target: cluster, flow: "f", log: () => {} })
  yield* control.write([["key", "value"]])
  assert.isNull(control.problem())
  assert.isNull(yield* tryEnsureInternalTopic(cluster, "heartbeats", 3, [{ name: "cleanup.policy", value: "compact" }]))
})

const denyBrokerConfigs: FaultHook = ({ apiKey, request }) => {
  const resource = apiKey === describeConfigs.key ? (request as RequestOf<typeof describeConfigs>).resources[0] : null
  if (resource?.resourceType !== 4) return null
  return { kind: "answer", response: { results: [{ ...resource, errorCode: 31, errorMessage: null, configs: [] }] } }
}

/** Speaks CreateTopics as Kafka 2.1 to 2.3 do. */
const before24 = (cluster: Cluster): Cluster => {
  const limited = (api: { readonly key: number }) => api.key === createTopicsApi.key ? { maxVersion: 3 } : {}
  return Object.assign(
    Object.create(cluster) as Cluster,
    {
      negotiate: (to, api, options) => cluster.negotiate(to, api, { ...options, ...limited(api) }),
      request: (to, api, value, options) => cluster.request(to, api, value, { ...options, ...limited(api) })
    } satisfies Partial<Cluster>
  )
}

describe("internal topics", () => {
  it.live("are only validated with too many replicas, because Kafka 3.3 keeps a rejected creation's configs", () =>
    Effect.gen(function*() {
      const { cluster, embedded } = yield* target(1)
      const requested = new Set<number>()
      embedded.faults(({ apiKey, request }) => {
        const create = apiKey === createTopicsApi.key ? request as RequestOf<typeof createTopicsApi> : null
        for (const topic of create?.validateOnly === false ? create.topics : []) requested.add(topic.replicationFactor)
        return null
      })
      yield* createInternal(cluster)
      assert.deepStrictEqual([...requested], [1])
    }))

  it.live("get three replicas while one of three brokers is down", () =>
    Effect.gen(function*() {
      const { cluster, durability, embedded } = yield* target(3, { [MIN_ISR]: "2" })
      embedded.stopBroker(3)
      yield* createInternal(cluster)
      for (const topic of INTERNAL) assert.deepStrictEqual(durability(topic), [3, "2", "false"], topic)
    }))

  it.live.each([
    { brokers: 1, minIsr: "1", expected: "1" },
    { brokers: 2, minIsr: "2", expected: "2" },
    { brokers: 3, minIsr: "1", expected: "2" },
    { brokers: 3, minIsr: "3", expected: "3" }
  ])(
    "are safe on $brokers brokers with min.insync.replicas=$minIsr and unclean election",
    ({ brokers, expected, minIsr }) =>
      Effect.gen(function*() {
        const { cluster, durability } = yield* target(brokers, { [MIN_ISR]: minIsr, [UNCLEAN_ELECTION]: "true" })
        yield* createInternal(cluster)
        for (const topic of INTERNAL) assert.deepStrictEqual(durability(topic), [brokers, expected, "false"], topic)
      })
  )

  it.live("keep the cluster's min.insync.replicas without an ACL on the cluster", () =>
    Effect.gen(function*() {
      const { cluster, durability, embedded } = yield* target(3, { [MIN_ISR]: "3" })
      embedded.faults(denyBrokerConfigs)
      yield* createInternal(cluster)
      for (const topic of INTERNAL) assert.deepStrictEqual(durability(topic), [3, "3", "false"], topic)
    }))

  it.live("are created under a policy that allows few configs, if the cluster's defaults are safe", () =>
    Effect.gen(function*() {
      const { cluster, durability, embedded } = yield* target(3, { [MIN_ISR]: "2" })
      embedded.faults(allowOnly(FEW_CONFIGS))
      yield* createInternal(cluster)
      for (const topic of INTERNAL) assert.deepStrictEqual(durability(topic), [3, "2", "false"], topic)
      assert.strictEqual(settingOf(embedded.state, "topic", ledgerTopicName("f"), "retention.ms"), "-1")
    }))

  it.live.each([
    { defaults: { [MIN_ISR]: "2", [UNCLEAN_ELECTION]: "true" }, allowed: FEW_CONFIGS, key: UNCLEAN_ELECTION },
    { defaults: {}, allowed: FEW_CONFIGS, key: MIN_ISR },
    { defaults: { [MIN_ISR]: "2" }, allowed: [], key: "retention.ms" }
  ])("the ledger is refused if a policy leaves $key unsafe", ({ allowed, defaults, key }) =>
    Effect.gen(function*() {
      const { cluster, embedded } = yield* target(3, defaults)
      embedded.faults(allowOnly(allowed))
      for (const mode of ["validate", "apply"] as const) {
        const result = yield* ensureLedgerTopic({ cluster, flow: "f", mode })
        assert.match(result.ok ? "" : result.reason, new RegExp(`^${key} of .* cannot be set: .*POLICY_VIOLATION`))
      }
    }))

  it.live("the offset map is not created without its retention", () =>
    Effect.gen(function*() {
      const { cluster, embedded } = yield* target(1)
      embedded.faults(allowOnly(["cleanup.policy"]))
      assert.match((yield* ensureOffsetsTopic(cluster, "f")) ?? "", /POLICY_VIOLATION/)
      assert.isFalse(embedded.state.topics.has(offsetsTopicName("f")))
    }))
})

describe("output topics", () => {
  const topics = [{ name: "out", partitions: 2 }]

  it.live("are safe with the cluster's default replication factor", () =>
    Effect.gen(function*() {
      const { cluster, durability, embedded } = yield* target(3, {
        "default.replication.factor": "3",
        [UNCLEAN_ELECTION]: "true"
      })
      embedded.faults(denyBrokerConfigs)
      assert.isEmpty(yield* ensureTopics(cluster, topics, -1))
      assert.deepStrictEqual(durability("out"), [3, "2", "false"])
    }))

  it.live("never get fewer replicas than were configured", () =>
    Effect.gen(function*() {
      const { cluster } = yield* target(2)
      assert.match((yield* ensureTopics(cluster, topics, 3)).get("out")?.message ?? "", /INVALID_REPLICATION_FACTOR/)
    }))

  it.live.each([{ denied: false, replicas: 4 }, { denied: true, replicas: 3 }])(
    "get $replicas replicas for -1 on brokers that reject it (broker configs denied: $denied)",
    ({ denied, replicas }) =>
      Effect.gen(function*() {
        const { cluster, durability, embedded } = yield* target(4, { "default.replication.factor": "4" })
        const requested: Array<number> = []
        embedded.faults((passing) => {
          if (passing.apiKey === createTopicsApi.key) {
            requested.push(
              ...(passing.request as RequestOf<typeof createTopicsApi>).topics.map((t) => t.replicationFactor)
            )
          }
          return denied ? denyBrokerConfigs(passing) : null
        })
        assert.isEmpty(yield* ensureTopics(before24(cluster), topics, -1))
        assert.deepStrictEqual([requested, durability("out")[0]], [[replicas], replicas])
      })
  )

  it.live("need only a few requests under a policy, however many they are", () =>
    Effect.gen(function*() {
      const { cluster, embedded } = yield* target(1)
      let requests = 0
      embedded.faults((passing) => {
        if (passing.apiKey === createTopicsApi.key) requests++
        return allowOnly(FEW_CONFIGS)(passing)
      })
      const configs = [{ name: "segment.ms", value: "1000" }, { name: "retention.ms", value: "5000" }]
      const many = Array.from({ length: 100 }, (_, n) => ({ name: `t${n}`, partitions: 1, configs }))
      const results = yield* createTopics(cluster, many, { replicas: 1 })
      assert.isBelow(requests, 15)
      for (const { name } of many) {
        assert.sameMembers([...results.get(name)?.rejected.keys() ?? []], ["segment.ms", UNCLEAN_ELECTION])
        assert.strictEqual(settingOf(embedded.state, "topic", name, "retention.ms"), "5000")
      }
    }))
})

it.live("a validation that returns the defaults rejects no config, even if another process then creates the topic", () =>
  Effect.gen(function*() {
    const { cluster, embedded } = yield* target(1)
    applyProfiles(embedded, [{ topics: { validatesWithDefaults: true } }], installAcls(embedded))
    editResponses(embedded, createTopicsApi, (response) => {
      if (!embedded.state.topics.has("shared")) embedded.createTopic("shared")
      return response
    })
    const topic = { name: "shared", partitions: 1, configs: [{ name: "retention.ms", value: "-1" }] }
    const results = yield* createTopics(cluster, [topic], { replicas: 1, validateOnly: true })
    assert.isEmpty(results.get("shared")!.rejected)
  }))
