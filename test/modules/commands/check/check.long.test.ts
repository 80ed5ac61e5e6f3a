/** What `check` says about targets on which it once passed while `run` did something else. test/plan has the general oracle. */
import { assert, describe } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { offsetsTopicName } from "../../../../src/offsets/offsetsTopic.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { settingOf, settingsOf, TIMESTAMP_DIFFERENCE } from "../../../kit/embedded/model/settings.ts"
import { deleteTopic, growTopic } from "../../../kit/embedded/model/topics.ts"
import { applyProfiles } from "../../../kit/embedded/serviceProfile.ts"
import { checkService } from "../../../kit/reports.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { PROFILES } from "../../../plan/profiles.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"

const DAY_MS = 86_400_000
const CONSUMER_MODE = { "group.protocol": "consumer" }
const ONCE = { untilCaughtUp: true }

/** The source has the topic `orders`, with one record in each partition. */
const makeWorld = Effect.fnUntraced(function*(target: string | null, partitions = 2) {
  const profiles = target === null ? [] : [PROFILES[target]!]
  const world = yield* makeFlowWorld({ "replication.factor": -1 }, {}, { targetBrokers: profiles[0]?.brokers ?? 1 })
  applyProfiles(world.west, profiles)
  world.east.createTopic("orders", { partitions })
  for (let partition = 0; partition < partitions; partition++) world.append("orders", partition, `r${partition}`)
  return world
})

const checkFlow = (world: FlowWorld, settings: Parameters<FlowWorld["check"]>[0] = {}) =>
  Effect.map(world.check(settings), ({ flows, ok }) => ({ ...flows[0]!, ok }))

const countReplicas = ({ west }: FlowWorld, topic: string) =>
  west.state.topics.get(topic)?.partitions[0]?.replicas.length

itVirtual("the parts of check share one read of the flow's control topic", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld(null)
    yield* world.runAs({}, ONCE)
    const { id } = world.west.state.topics.get(controlTopicName("flow"))!
    let reads = 0
    world.west.faults(({ apiName, request }) => {
      const [topic] = apiName === "Fetch" ? request.topics : []
      if (topic?.topicId === id && Number(topic.partitions[0].fetchOffset) === 0) reads++
      return null
    })
    const { flows } = yield* checkService(yield* world.config({}), { checksFailover: true })
    assert.isDefined(flows[0]!.findingDetails)
    // The reader of all flows' control topics has its own copy.
    assert.isAtMost(reads, 2)
  }))

describe("a target topic with too few partitions", () => {
  itVirtual("is grown, which check says first, and the log when it is done", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(null, 7)
      world.west.createTopic("east.orders", { partitions: 2 })
      const settings = { "failover.enabled": false }
      const grown = "grown from 2 to 7 partitions. Kafka cannot remove partitions"
      assert.strictEqual(
        (yield* checkFlow(world, settings)).changes[0],
        `topic east.orders on "west" would be ${grown}`
      )
      yield* world.runAs(settings, ONCE)
      assert.include(world.lines, `Info topic east.orders on "west" was ${grown}`)
      assert.isEmpty((yield* checkFlow(world, settings)).changes)
    }))

  itVirtual("fails the check if others use it, until the operator adds them", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(null, 3)
      const live = world.west.createTopic("east.orders")
      world.west.append("east.orders", 0, [{ value: "local" }])
      const settings = { "on.target.in.use": "continue" }
      const { ok, problems } = yield* checkFlow(world, settings)
      assert.isFalse(ok)
      assert.match(
        problems.join(),
        /has 1 partition, and orders has 3.*topic\.mapping.* --alter --topic east\.orders --partitions 3$/
      )
      growTopic(world.west.state, live, 3)
      assert.isTrue((yield* checkFlow(world, settings)).ok)
      yield* world.runAs(settings, ONCE)
      assert.deepStrictEqual(world.values("east.orders"), ["local", "r0", "r1", "r2"])
    }))

  itVirtual("fails the check if the target adds none", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld("no-growth")
      world.west.createTopic("east.orders")
      const { changes, problems } = yield* checkFlow(world)
      assert.match(problems.join(), /could not be grown to 2 partitions on "west": .*POLICY_VIOLATION/)
      assert.notInclude(changes.join(), "grown")
    }))
})

describe("a target that rejects the flow's internal topics", () => {
  itVirtual.each(["capped-retention", "shortened-retention", "no-leading-underscore"])(
    "fails check and run alike in share mode, and consumer mode mirrors (%s)",
    (target) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(target)
        const refusal = new RegExp(`cannot create .*${offsetsTopicName("flow")}.*group\\.protocol: consumer`)
        assert.match((yield* checkFlow(world)).problems.join(), refusal)
        yield* world.runAs({}, ONCE)
        assert.match(world.lines.at(-1) ?? "", refusal)
        assert.isEmpty(world.west.state.topics)

        const { guarantee, ok } = yield* checkFlow(world, CONSUMER_MODE)
        assert.deepStrictEqual([ok, guarantee.effective], [true, "at-least-once"])
        yield* world.runAs(CONSUMER_MODE, ONCE)
        assert.deepStrictEqual(world.values("east.orders"), ["r0", "r1"])
      })
  )

  itVirtual("keeps the configs of a topic that others use, also after a restart", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld("no-leading-underscore", 1)
      world.west.createTopic("east.orders", { settings: { "retention.ms": "-1" } })
      world.west.append("east.orders", 0, [{ value: "local" }])
      const settings = { ...CONSUMER_MODE, "on.target.in.use": "continue" }
      yield* world.runAs(settings, ONCE)
      assert.notInclude((yield* checkFlow(world, settings)).changes.join(), "retention.ms")
      yield* world.runAs(settings)
      yield* Effect.sleep("20 seconds")
      assert.strictEqual(settingOf(world.west.state, "topic", "east.orders", "retention.ms"), "-1")
    }))
})

describe("a target that stores another value than the one that was set", () => {
  itVirtual("is reported for a new copy, and gets no change that it would replace", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld("shortened-retention")
      world.east.configure("topic", "orders", { "retention.ms": "-1" })
      const stored = "stores retention.ms=604800000 in place of -1"
      assert.include((yield* checkFlow(world, CONSUMER_MODE)).warnings.join(), stored)
      yield* world.runAs(CONSUMER_MODE)
      yield* world.until("the config sync", () => world.lines.some((line) => line.includes("cannot be set to -1")))
      assert.notInclude(world.lines.join(), "changed retention.ms")
    }))

  itVirtual("is found out after the first start if no validation shows it", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(null)
      applyProfiles(world.west, [{ topics: { ...PROFILES["shortened-retention"]!.topics, hidesStoredValues: true } }])
      yield* world.runAs({}, ONCE)
      assert.deepStrictEqual(world.values("east.orders"), ["r0", "r1"])
      const { flows } = yield* checkService(yield* world.config({}), { checksFailover: true })
      assert.include(flows[0]?.findingDetails?.map(({ code }) => code), "internal-topic-unsafe")
    }))

  itVirtual("refuses a ledger topic that it would not keep", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld("shortened-retention")
      world.west.createTopic(ledgerTopicName("flow"))
      const { guarantee, problems } = yield* checkFlow(world)
      assert.notStrictEqual(guarantee.binding, "ledger")
      assert.include(problems.join(), "does not keep the flow's state")
    }))
})

itVirtual(
  "a copy that sync.topic.deletes would delete is announced first, and only that one",
  () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(null)
      const deleted = ["clicks", "stock"].map((name) => world.east.createTopic(name))
      // The flow deletes only a copy that it has created.
      world.west.createTopic("east.stock")
      const settings = { "sync.topic.deletes": true }
      yield* world.runAs(settings, ONCE)
      for (const topic of deleted) deleteTopic(world.east.state, topic)
      assert.deepStrictEqual((yield* checkFlow(world, settings)).changes, [
        `topic east.clicks on "west" would be deleted with its records, as its source topic was (sync.topic.deletes)`
      ])
      assert.isTrue(world.west.state.topics.has("east.clicks"))
      yield* world.runAs(settings)
      yield* world.until("the deletion", () => !world.west.state.topics.has("east.clicks"))
      assert.isTrue(world.west.state.topics.has("east.stock"))
    })
)

describe("brokers that cannot take a replica", () => {
  itVirtual.each([["cordoned-broker", 1], ["removed-brokers", 2]] as const)(
    "are not counted (%s)",
    ([target, replicas]) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(target)
        const { guarantee, ok } = yield* checkFlow(world)
        assert.deepStrictEqual([ok, guarantee.effective], [true, "exactly-once"])
        yield* world.runAs({}, ONCE)
        assert.deepStrictEqual(world.values("east.orders"), ["r0", "r1"])
        for (const topic of ["east.orders", controlTopicName("flow"), ledgerTopicName("flow")]) {
          assert.strictEqual(countReplicas(world, topic), replicas, topic)
        }
      })
  )

  itVirtual.each([["cordoned-broker", 2], ["removed-brokers", 3]] as const)(
    "fail the check of a replication factor that needs them (%s)",
    ([target, replicas]) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(target)
        assert.match((yield* checkFlow(world, { "replication.factor": replicas })).problems.join(), /factor: 1$/)
        yield* world.runAs({ "replication.factor": replicas }, ONCE)
        yield* world.runAs({ "replication.factor": 1 }, ONCE)
        assert.deepStrictEqual(world.values("east.orders"), ["r0", "r1"])
      })
  )
})

describe("the dead-letter topic on a target with Kafka 3's limit on timestamps", () => {
  const MASKED = {
    transforms: "mask",
    "transforms.mask.type": "MaskJson",
    "transforms.mask.keep": "id",
    "errors.deadletterqueue.topic.name": "failed"
  }

  itVirtual(
    "accepts an old record, and one that an earlier release has created is corrected",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld(MASKED)
        applyProfiles(world.west, [PROFILES["kafka-3.9"]!])
        world.east.createTopic("orders")
        const timestampMs = (yield* Clock.currentTimeMillis) - 2 * DAY_MS
        world.east.append("orders", 0, [{ value: `{"id":1}` }, { value: "no JSON", timestampMs }])
        yield* world.runAs({}, ONCE)
        assert.lengthOf(world.values("failed"), 1)

        const configs = settingsOf(world.west.state, "topic", "failed")
        configs.delete(TIMESTAMP_DIFFERENCE)
        assert.include((yield* checkFlow(world)).changes.join(), `topic failed: ${TIMESTAMP_DIFFERENCE} would be set`)
        yield* world.run
        yield* world.until("the correction", () => configs.has(TIMESTAMP_DIFFERENCE))
      })
  )
})

describe("a start after the first record", () => {
  const findWarning = Effect.fnUntraced(function*(world: FlowWorld, settings: Parameters<FlowWorld["check"]>[0]) {
    return (yield* checkFlow(world, settings)).runFindings.find(({ code }) => code === "start-skips-keys")?.message
  })

  itVirtual("is reported for a compacted topic, until topic.start covers all of it", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "auto.offset.reset": "by_duration:PT1H" })
      const timestampMs = (yield* Clock.currentTimeMillis) - DAY_MS
      for (const [name, policy] of [["prices", "compact"], ["stock", "compact"], ["clicks", "delete"]] as const) {
        world.east.createTopic(name, { settings: { "cleanup.policy": policy } })
        if (name !== "stock") world.east.append(name, 0, [{ key: "a", value: "old", timestampMs }])
        world.east.append(name, 0, [{ key: "b", value: "new" }])
      }
      assert.match(
        (yield* findWarning(world, {})) ?? "",
        /of prices, which the source compacts, so "west" will lack each key/
      )
      const remedy = { "topic.start": { prices: "earliest" } }
      assert.isUndefined(yield* findWarning(world, remedy))
      yield* world.runAs(remedy, ONCE)
      assert.deepStrictEqual(world.values("east.prices"), ["new", "old"])
    }))
})

itVirtual("check plans many topics with as many requests as one", () =>
  Effect.gen(function*() {
    const countRequests = Effect.fnUntraced(function*(topics: number) {
      const world = yield* makeFlowWorld()
      for (let n = 0; n < 2 * topics; n++) {
        world.east.createTopic(`topic-${n}`, { partitions: 2, settings: { "retention.ms": "86400000" } })
        if (n % 2 === 0) world.west.createTopic(`east.topic-${n}`)
      }
      const { changeDetails } = yield* checkFlow(world)
      assert.lengthOf(changeDetails.filter(({ kind }) => kind === "add-partitions"), topics)
      return world.west.driver.engine.handled
    })
    assert.isAtMost(yield* countRequests(50), (yield* countRequests(1)) + 10)
  }))
