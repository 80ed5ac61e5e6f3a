/**
 * A leader that initializes a share partition with the old offset reset skips existing records permanently. A broker reports
 * a change before it applies it (Kafka 4.4.0: without waiting, 320 of 720 groups started at the end offset).
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { prepareGroup } from "../../../src/share/groupConfig.ts"
import type { Cluster } from "../../../src/kafka/wire/cluster.ts"

/** Broker 2 reports the default configs for its first `times` requests. `sent` logs the requests in order. */
const slowBroker = (base: Cluster, times: number) => {
  const sent: Array<string> = []
  let asked = 0
  const request: Cluster["request"] = (to, api, value, options) => {
    const body = (typeof value === "function" ? value(0) : value) as unknown as {
      readonly resources: ReadonlyArray<{
        readonly resourceName: string
        readonly configs?: ReadonlyArray<{ readonly name: string }>
      }>
    }
    const late = to.kind === "broker" && to.id === 2 && api.name === "DescribeConfigs" &&
      body.resources[0]?.resourceName === "flow" && ++asked <= times
    if (api.name === "IncrementalAlterConfigs") sent.push(body.resources[0]?.configs?.[0]?.name ?? "")
    else if (to.kind === "broker" && body.resources[0]?.resourceName === "flow") {
      sent.push(`broker ${to.id} ${late ? "shows the old" : "asked"}`)
    }
    const resources = [{ resourceName: "another", resourceType: 32, configurationKeys: null }]
    return base.request(to, api, late ? { resources } as never : value, options)
  }
  return { sent, cluster: { ...base, request } }
}

describe("a new group's configs with a lagging broker", () => {
  it.live("the offset reset reaches every broker before any other config is changed", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* makeEmbedded({ clusterId: "settings", brokers: 2 })
      const { cluster, sent } = slowBroker(yield* embedded.cluster("t"), 2)
      const { warnings } = yield* prepareGroup({ cluster, groupId: "flow" })
      assert.deepStrictEqual(warnings, [])
      assert.deepStrictEqual(sent.slice(0, 5), [
        "share.auto.offset.reset",
        "broker 1 asked",
        "broker 2 shows the old",
        "broker 2 shows the old",
        "broker 2 asked"
      ])
      assert.deepStrictEqual(sent.slice(-2).sort(), ["broker 1 asked", "broker 2 asked"])
    })))

  it.live("a process that finds the configs already set also waits for the lagging broker", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* makeEmbedded({ clusterId: "settings", brokers: 2 })
      const base = yield* embedded.cluster("t")
      yield* prepareGroup({ cluster: base, groupId: "flow" })
      const { cluster, sent } = slowBroker(base, 2)
      const { changes, warnings } = yield* prepareGroup({ cluster, groupId: "flow" })
      assert.deepStrictEqual([changes, warnings], [[], []])
      assert.deepStrictEqual(sent, [
        "broker 1 asked",
        "broker 2 shows the old",
        "broker 2 shows the old",
        "broker 2 asked",
        // For the isolation level.
        "broker 1 asked",
        "broker 2 asked"
      ])
    })))

  it.live("a broker that never reports the change produces a warning that names the risk", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* makeEmbedded({ clusterId: "settings", brokers: 2 })
      const { cluster } = slowBroker(yield* embedded.cluster("t"), Infinity)
      const { warnings } = yield* prepareGroup({ cluster, groupId: "flow", timeoutMs: 200 })
      const [first] = warnings
      assert.deepStrictEqual([first?.key, first?.wanted], ["share.auto.offset.reset", "earliest"])
      assert.match(first?.why ?? "", /^it was set, but broker 2 does not report it after 200 ms$/)
      assert.match(first?.danger ?? "", /may never be mirrored/)
    })))
})

describe("a warning about a config whose maximum is unknown", () => {
  it.live.each([
    { brokers: "report no configs", results: [{ errorCode: 0, configs: [] }] },
    { brokers: "return no result", results: [] }
  ])("names the wanted value in words if the brokers $brokers", ({ results }) =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* makeEmbedded({ clusterId: "settings", brokers: 1 })
      const base = yield* embedded.cluster("t")
      const request: Cluster["request"] = (to, api, value, options) =>
        api.name === "DescribeConfigs" ? Effect.succeed({ results } as never) : base.request(to, api, value, options)
      const { warnings } = yield* prepareGroup({ cluster: { ...base, request }, groupId: "flow" })
      const warning = warnings.find(({ key }) => key === "share.delivery.count.limit")
      assert.strictEqual(warning?.wanted, "the brokers' maximum")
    })))
})
