/** With default settings, the topics that a flow creates are replicated, and accept what the source has accepted. */
import { assert, describe } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { describeConfigs } from "../../../src/kafka/wire/messages/describeConfigs.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { editResponses } from "../../kit/embedded/intercept.ts"
import { settingOf, settingsOf } from "../../kit/embedded/model/settings.ts"
import { applyProfiles } from "../../kit/embedded/serviceProfile.ts"
import { SERVICES } from "../../drill/site/services.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"

const HOUR_MS = 3_600_000
const NONE = "9223372036854775807"
const [AFTER, BEFORE] = ["message.timestamp.after.max.ms", "message.timestamp.before.max.ms"]
const [TYPE, SIZE] = ["message.timestamp.type", "max.message.bytes"]
const EVERY_TOPIC = {
  "replication.factor": -1,
  "on.record.refused": "deadletter",
  "errors.deadletterqueue.topic.name": "dead",
  "emit.checkpoints.enabled": true,
  "emit.heartbeats.enabled": true
}

const listReplicas = ({ west }: FlowWorld, pattern: RegExp) => [
  ...new Set(
    west.state.topics.values().filter(({ name }) => pattern.test(name)).map((one) => one.partitions[0]!.replicas.length)
  )
]

describe("replication.factor: -1", () => {
  itVirtual.each([
    { brokers: 1, down: 0, clusterDefault: 1, replicas: 1 },
    { brokers: 2, down: 0, clusterDefault: 1, replicas: 2 },
    { brokers: 4, down: 0, clusterDefault: 2, replicas: 3 },
    { brokers: 4, down: 0, clusterDefault: 4, replicas: 4 },
    { brokers: 3, down: 1, clusterDefault: 1, replicas: 3 }
  ])(
    "gives $replicas replicas on $brokers brokers whose default is $clusterDefault ($down down)",
    (one) =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld(EVERY_TOPIC, {}, { targetBrokers: one.brokers })
        world.west.configure("broker", "", { "default.replication.factor": String(one.clusterDefault) })
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        yield* world.run
        yield* world.until("the copy", () => world.values("east.orders").length > 0)
        if (one.down > 0) world.west.stopBroker(one.brokers)
        world.east.createTopic("later")
        yield* world.until("the later topic", () => world.west.state.topics.has("east.later"))
        assert.deepStrictEqual(listReplicas(world, /^(east\.(orders|later)|dead|__onceover_.*)$/), [one.replicas])
      })
  )
})

describe("timestamps", () => {
  const makeWorld = Effect.fnUntraced(function*(onSource: Record<string, string>, onTarget: Record<string, string>) {
    const world = yield* makeFlowWorld({ "sync.topic.configs.interval.seconds": 1 })
    world.east.configure("broker", "", onSource)
    world.west.configure("broker", "", { [AFTER]: String(HOUR_MS), ...onTarget })
    world.east.createTopic("orders")
    const appendAhead = (aheadMs: number) =>
      Effect.map(Clock.currentTimeMillis, (now) => {
        world.east.append("orders", 0, [{ value: "a", timestampMs: Math.floor(now) + aheadMs }])
      })
    const limits = () => [AFTER, BEFORE].map((name) => settingOf(world.west.state, "topic", "east.orders", name))
    const copied = world.until("the copy", () => world.values("east.orders").length > 0)
    return { appendAhead, copied, limits, world }
  })

  itVirtual.each(["new", "existing"])(
    "that are a day ahead are accepted by a copy that is %s",
    (age) =>
      Effect.gen(function*() {
        const { appendAhead, copied, limits, world } = yield* makeWorld({ [AFTER]: NONE }, {})
        if (age === "existing") world.west.createTopic("east.orders")
        yield* appendAhead(24 * HOUR_MS)
        yield* world.run
        yield* copied
        assert.deepStrictEqual(limits(), [NONE, NONE])
        assert.isEmpty(world.lines.filter((line) => line.includes("rejects timestamps")))
      })
  )

  itVirtual(
    "of any age are accepted, although both clusters limit that, and the limit ahead is not lowered",
    () =>
      Effect.gen(function*() {
        const recent = { [BEFORE]: String(HOUR_MS) }
        const { appendAhead, copied, limits, world } = yield* makeWorld(recent, recent)
        world.east.configure("topic", "orders", { ...recent, [AFTER]: "1000" })
        yield* appendAhead(0)
        world.west.state.clockSkewMs = 2 * HOUR_MS
        yield* world.run
        yield* copied
        assert.deepStrictEqual(limits(), [String(HOUR_MS), NONE])
      })
  )

  itVirtual.each(["new", "of an earlier release"])(
    "of a broker that is behind do not stop a flow that is %s",
    (age) =>
      Effect.gen(function*() {
        const { appendAhead, copied, world } = yield* makeWorld({}, {})
        if (age !== "new") {
          yield* world.runAs({}, { untilCaughtUp: true })
          settingsOf(world.west.state, "topic", "__onceover_control_flow").delete("message.timestamp.type")
        }
        world.west.state.clockSkewMs = -2 * HOUR_MS
        world.east.createTopic("later")
        yield* appendAhead(0)
        yield* world.runAs({ "emit.heartbeats.enabled": true })
        yield* copied
        assert.deepStrictEqual(world.lines.filter((line) => /INVALID_TIMESTAMP|blocked/.test(line)), [])
      })
  )

  itVirtual(
    "of a broker that is behind block a copy whose limit is pinned, until the advice is followed",
    () =>
      Effect.gen(function*() {
        const { appendAhead, copied, world } = yield* makeWorld({}, {})
        world.west.state.clockSkewMs = -2 * HOUR_MS
        yield* appendAhead(0)
        yield* world.runAs({ "topic.settings.pinned": { ".*": [AFTER] } })
        const advice = /Correct the broker's clock, or raise (\S+) of east\.orders/
        yield* world.until("the advice", () => world.lines.some((line) => advice.test(line)))
        const [, name = ""] = advice.exec(world.lines.join("\n")) ?? []
        world.west.configure("topic", "east.orders", { [name]: NONE })
        yield* copied
      })
  )

  describe("on Redpanda, which stores a lower value for no limit,", () => {
    const LONGEST = "9223372036854"
    const makeRedpandaWorld = Effect.fnUntraced(function*(onSource: Record<string, string>) {
      const made = yield* makeWorld(onSource, {})
      const { brokerConfigs, topics } = SERVICES["redpanda"]!
      applyProfiles(made.world.west, [{
        topics,
        brokerConfigs: { ...brokerConfigs, "default.replication.factor": "1" }
      }])
      return made
    })

    itVirtual("are accepted from two hours ahead, if the source has accepted them", () =>
      Effect.gen(function*() {
        const { appendAhead, copied, limits, world } = yield* makeRedpandaWorld({})
        yield* appendAhead(2 * HOUR_MS)
        yield* world.run
        yield* copied
        assert.deepStrictEqual(limits(), [LONGEST, LONGEST])
      }))

    itVirtual("cause no change and no warning if the source has no limits", () =>
      Effect.gen(function*() {
        const { appendAhead, copied, world } = yield* makeRedpandaWorld({ [AFTER]: NONE })
        yield* appendAhead(24 * HOUR_MS)
        yield* world.run
        yield* copied
        yield* Effect.sleep("10 seconds")
        const named = world.lines.filter((line) => line.includes("message.timestamp"))
        assert.deepStrictEqual(named, [
          `Info topic east.orders was created on "west" with 1 partition and ${AFTER}=${LONGEST}`
        ])
        assert.notInclude(JSON.stringify(yield* world.check({})), "message.timestamp")
      }))
  })

  itVirtual.each(["new", "existing"])(
    "are kept by a copy that is %s, although the target's default would overwrite them",
    (age) =>
      Effect.gen(function*() {
        const { world } = yield* makeWorld({}, { [TYPE]: "LogAppendTime" })
        const isNew = age === "new"
        if (!isNew) world.west.createTopic("east.orders")
        yield* world.run
        yield* world.until("the type", () =>
          world.west.state.topics.has("east.orders") &&
          settingOf(world.west.state, "topic", "east.orders", TYPE) === "CreateTime")
        assert.strictEqual(world.lines.some((line) => line.includes(`changed ${TYPE}`)), !isNew)
      })
  )
})

describe("a record that only the provenance header makes too large", () => {
  const makeWorld = Effect.gen(function*() {
    const world = yield* makeFlowWorld({ "replication.policy": "identity" })
    world.east.createTopic("orders", { settings: { [SIZE]: "5000" } })
    world.append("orders", 0, "x".repeat(4_925))
    return { world, limit: () => Number(settingOf(world.west.state, "topic", "orders", SIZE)) }
  })

  itVirtual.each(["block", "deadletter"])(
    "is mirrored with on.record.refused: %s",
    (onRefused) =>
      Effect.gen(function*() {
        const { limit, world } = yield* makeWorld
        const letters = onRefused === "block" ? {} : { "errors.deadletterqueue.topic.name": "dead" }
        for (let run = 0; run < 2; run++) {
          yield* world.runAs({ "on.record.refused": onRefused, ...letters }, { untilCaughtUp: true })
        }
        assert.lengthOf(world.values("orders"), 1)
        assert.isAbove(limit(), 5_000)
        assert.isBelow(limit(), 5_500)
      })
  )

  itVirtual("blocks its partition in a topic that is not the flow's", () =>
    Effect.gen(function*() {
      const { limit, world } = yield* makeWorld
      world.west.createTopic("orders", { settings: { [SIZE]: "5000" } })
      world.west.append("orders", 0, [{ value: "theirs" }])
      yield* world.runAs({ "on.target.in.use": "continue" })
      yield* world.until("the advice", () => world.lines.some((line) => line.includes(`Raise ${SIZE}`)))
      assert.strictEqual(limit(), 5_000)
    }))
})

itVirtual("a copy is not created until the mirror may read its source's configs", () =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld()
    world.east.createTopic("prices", { settings: { "cleanup.policy": "compact" } })
    world.east.createTopic("orders")
    world.append("orders", 0, "a")
    const denied = new Set(["prices"])
    editResponses(world.east, describeConfigs, (response) => ({
      ...response,
      results: response.results.map((one) =>
        denied.has(one.resourceName) ? { ...one, errorCode: TOPIC_AUTHORIZATION_FAILED, configs: [] } : one
      )
    }))
    yield* world.run
    yield* world.until("the other topic", () => world.values("east.orders").length > 0)
    assert.match(world.lines.join("\n"), /DESCRIBE_CONFIGS on topic prices on "east"/)
    assert.isFalse(world.west.state.topics.has("east.prices"))
    denied.clear()
    yield* world.until("the copy", () => world.west.state.topics.has("east.prices"))
    assert.strictEqual(settingOf(world.west.state, "topic", "east.prices", "cleanup.policy"), "compact")
  }))
