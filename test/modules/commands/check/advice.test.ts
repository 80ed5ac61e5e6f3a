/** `check` reports what `run` would meet, and following a message's advice to the letter ends the problem. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { findClientSettingRisks } from "../../../../src/commands/check/check.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { initProducerId } from "../../../../src/kafka/wire/messages/initProducerId.ts"
import type { Decoded } from "../../../../src/kafka/wire/protocol/schema.ts"
import { load, type Plain } from "../../../kit/configFile.ts"
import { settingOf } from "../../../kit/embedded/model/settings.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const IDENTITY = { "replication.policy": "identity" }

/** Runs until caught up, and returns why that failed, or "". */
const catchUp = (world: FlowWorld, flow: Plain = {}) =>
  Effect.suspend(() => {
    const before = world.lines.length
    return Effect.map(
      world.runAs(flow, { untilCaughtUp: true }),
      () => world.lines.slice(before).filter((line) => line.startsWith("failed")).join("\n")
    )
  })

describe("the advice works", () => {
  itVirtual("for topics that are named in full, but are internal or excluded by default", () =>
    Effect.gen(function*() {
      const topics = ["__sessions", "stock.replica"]
      const world = yield* makeFlowWorld({ ...IDENTITY, topics })
      for (const topic of [...topics, "__other"]) {
        world.east.createTopic(topic)
        world.append(topic, 0, "a")
      }
      const warnings = (yield* world.check({})).flows[0]?.warnings.join("\n") ?? ""
      assert.match(
        warnings,
        /names __sessions, .* add "__sessions: TARGET_NAME" to topic.mapping and set topics.exclude/
      )
      assert.include(warnings, "topics names stock.replica, but it is not mirrored")
      let flow: Plain = { "topic.mapping": { __sessions: "__sessions" } }
      for (const _ of topics) {
        const [, excludes = ""] = /set topics.exclude: (\[.*?\])/.exec(yield* catchUp(world, flow)) ?? []
        flow = { ...flow, "topics.exclude": JSON.parse(excludes) }
      }
      assert.strictEqual(yield* catchUp(world, flow), "")
      assert.deepStrictEqual([...topics, "__other"].map(world.values), [["a"], ["a"], []])
    }))

  itVirtual("for a record without a key in a topic that has since been compacted", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ ...IDENTITY, "sync.topic.configs.interval.seconds": 1 })
      world.east.createTopic("prices", { settings: { "cleanup.policy": "compact" } })
      for (const key of ["k", null, "l"]) world.east.append("prices", 0, [{ key, value: `of ${key}` }])
      const advice = /List (.*) of this topic in topic.settings.pinned, reload, and then set (.*) on it/
      const findAdvice = () => advice.exec(world.lines.join("\n"))?.slice(1).map((list) => list.split(/, | and /))
      yield* Effect.scoped(Effect.andThen(world.run, world.until("the advice", () => findAdvice() !== undefined)))
      const [pinned, changes = []] = findAdvice() ?? []
      yield* world.runAs({ "topic.settings.pinned": { prices: pinned } })
      world.west.configure("topic", "prices", Object.fromEntries(changes.map((change) => change.split("="))))
      const effective = (name: string) => settingOf(world.west.state, "topic", "prices", name)
      world.east.configure("topic", "prices", { "segment.ms": "5000" })
      yield* world.until("a sync", () => effective("segment.ms") === "5000" && world.values("prices").length === 3)
      assert.deepStrictEqual(["cleanup.policy", "retention.ms"].map(effective), ["delete", "-1"])
      assert.deepStrictEqual(world.values("prices"), ["of k", "of l", "of null"])
    }))

  itVirtual(
    "for starting over after the ledger was deleted, with the duplicates that it announces",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld(IDENTITY)
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        yield* catchUp(world)
        yield* removeTopic(world.west, ledgerTopicName("flow"))
        world.append("orders", 0, "b")
        assert.match(
          yield* catchUp(world),
          /duplicates .* new flow name and group.id with on.already.mirrored: continue/
        )
        assert.strictEqual(
          yield* catchUp(world, { name: "new", "group.id": "new", "on.already.mirrored": "continue" }),
          ""
        )
        assert.deepStrictEqual(world.values("orders"), ["a", "a", "b"])
      })
  )

  itVirtual("for a target that grants producer ids only with IDEMPOTENT_WRITE", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(IDENTITY)
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      world.west.faults(({ apiKey, request }) =>
        apiKey === initProducerId.key &&
          (request as Decoded<typeof initProducerId.request.fields>).transactionalId === null
          ? { kind: "answer", response: { throttleTimeMs: 0, errorCode: 31, producerId: -1, producerEpoch: -1 } }
          : null
      )
      const { flows: [flow], ok } = yield* world.check({})
      assert.isFalse(ok)
      assert.match(flow?.problems.join("\n") ?? "", /^User:ANONYMOUS lacks IDEMPOTENT_WRITE on CLUSTER .* of "west"/)
      yield* Effect.scoped(Effect.andThen(
        world.run,
        world.until("the remedy", () => world.lines.some((line) => line.includes("IDEMPOTENT_WRITE on the cluster")))
      ))
      world.west.faults(() => null)
      assert.isTrue((yield* world.check({})).ok)
      assert.strictEqual(yield* catchUp(world), "")
      assert.deepStrictEqual(world.values("orders"), ["a"])
    }))

  itVirtual("for client.rack in share mode", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({}, { clusterSettings: { east: { "client.rack": "zone-b" }, west: {} } })
      const warnings = (mode: string) =>
        Effect.map(world.check({ "group.protocol": mode }), ({ flows }) => flows[0]?.warnings.join("\n") ?? "")
      assert.match(yield* warnings("share"), /client.rack has no effect .* group.protocol: consumer/)
      assert.notInclude(yield* warnings("consumer"), "client.rack")
    }))

  itVirtual("for the idle limit of Event Hubs", () =>
    Effect.gen(function*() {
      const warnings = (settings: Plain) =>
        Effect.map(
          load({
            clusters: {
              east: { "bootstrap.servers": "127.0.0.1:1" },
              hub: { "bootstrap.servers": "example.servicebus.windows.net:9093", ...settings }
            },
            flows: [{ source: "east", target: "hub" }]
          }),
          ({ config }) => findClientSettingRisks(config!, config!.flows[0]!).map(({ message }) => message)
        )
      assert.match((yield* warnings({})).join("\n"), /Set connections.max.idle.ms: 180000 on "hub"$/)
      assert.isEmpty(yield* warnings({ "connections.max.idle.ms": 180_000 }))
    }))
})
