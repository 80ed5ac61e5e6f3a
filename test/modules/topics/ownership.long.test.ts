/** One mistake of an operator never changes a topic that applications use on the target. */
import { inVirtualTime } from "../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect, Exit } from "effect"
import { controlTopicName } from "../../../src/flow/control/controlLog.ts"
import { consumerGroupHeartbeat } from "../../../src/kafka/wire/messages/consumerGroupHeartbeat.ts"
import { fetch } from "../../../src/kafka/wire/messages/fetch.ts"
import { alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import { composeFirstFile } from "../../../src/commands/init/init.ts"
import { SAMPLE_TIMEOUT_MS } from "../../../src/topics/sampleCopies.ts"
import { settingsOf } from "../../kit/embedded/model/settings.ts"
import { makeRecoveryWorld, startCluster, watchVerdict, type World } from "../commands/recoveryWorld.ts"

const FAST = { "sync.topic.configs.interval.seconds": 2 }
const POLICIES = ["fail", "continue"] as const
const withPolicy = (policy: string) => ({ ...FAST, "on.target.in.use": policy })

/** Everything about a topic that its applications depend on. */
const describeTopic = (cluster: World["west"], topic: string) => ({
  records: cluster.read(topic),
  configs: Object.fromEntries(settingsOf(cluster.state, "topic", topic)),
  partitions: cluster.state.topics.get(topic)!.partitions.length,
  unread: cluster.unread("app", topic)
})

/** West's own compacted topic, of which its group has read x. */
const addLiveTopic = Effect.fnUntraced(function*({ west }: World, topic: string) {
  west.write(topic, "xyz")
  west.configure("topic", topic, { "cleanup.policy": "compact", "retention.ms": "-1" })
  yield* west.consumeThrough("app", topic, "x")
  return describeTopic(west, topic)
})

const addNamesake = Effect.fnUntraced(function*({ east }: World, topic: string) {
  east.write(topic, "pq")
  east.configure("topic", topic, { "retention.ms": "60000" })
  yield* east.consumeThrough("app", topic, "q")
})

/** Runs the service for a while, as a supervisor would. Returns why it has stopped by itself, or null. */
const runBriefly = ({ start }: World) =>
  Effect.flatMap(start, ({ ended }) => Effect.timeoutOption(ended, "20 seconds")).pipe(
    Effect.scoped,
    Effect.match({ onSuccess: () => null, onFailure: ({ message }) => message })
  )

const findInCheck = Effect.fnUntraced(function*({ run }: World, code: string, exitCode = 1) {
  const found = (yield* run("check", exitCode)).flows[0].runFindings.filter((finding) => finding.code === code)
  assert.lengthOf(found, 1)
  return found[0]
})

/** The applications have moved to west and written d there. East has got a stranded record since. */
const makeMovedWorld = Effect.fnUntraced(function*(settings = {}, topics: ReadonlyArray<string> = []) {
  const world = yield* makeRecoveryWorld(topics, { ...FAST, ...settings })
  const { east, run, west } = world
  yield* world.catchUp
  yield* run("promote --topic orders")
  west.write("orders", "d".repeat(150))
  west.configure("topic", "orders", { "retention.ms": "-1" })
  const before = describeTopic(west, "orders")
  const strand = Effect.suspend(() => {
    east.write("orders", "s")
    return east.consumeThrough("app", "orders", "s")
  })
  return { ...world, strand, assertUntouched: () => assert.deepStrictEqual(describeTopic(west, "orders"), before) }
})

describe("a source topic with the name of a live topic of the target", () => {
  it("is left out, costs the other topics nothing, and is the flow's once the operator has said so", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], FAST)
      const { east, follow, until, west } = world
      const before = yield* addLiveTopic(world, "users")
      const awaitVerdict = yield* watchVerdict(world)
      yield* awaitVerdict(true)
      yield* addNamesake(world, "users")
      east.grow("users", 3)
      const { findings } = yield* awaitVerdict(false)
      const named = findings.map(({ code, subject }) => `${code} ${subject.name}`)
      assert.deepStrictEqual(named, ["target-in-use users", "group-split app"])
      east.write("orders", "d")
      yield* east.consumeThrough("app", "orders", "d")
      yield* until(() => west.read("orders") === "abcd" && west.unread("app", "orders") === "")
      assert.deepStrictEqual(describeTopic(west, "users"), before)

      const finding = yield* findInCheck(world, "target-in-use")
      assert.notMatch(JSON.stringify(finding), /delet/i)
      yield* world.run("promote --dry-run", 1)
      yield* follow(finding)
      yield* until(() => west.read("users") === "xyzpq" && describeTopic(west, "users").partitions === 3)
    })))

  it("fails --until-caught-up only after the other topics are mirrored", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* addLiveTopic(world, "users")
      yield* addNamesake(world, "users")
      assert.include((yield* Effect.flip(world.catchUp)).message, "users is not mirrored")
      assert.deepStrictEqual([world.west.read("orders"), world.west.read("users")], ["abc", "xyz"])
      yield* world.configure({ topics: ["users"] })
      assert.include((yield* Effect.flip(world.catchUp)).message, "users is not mirrored")
    })))

  it("gets only records under on.target.in.use: continue, also after a restart and from every command", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { ...withPolicy("continue"), "sync.topic.deletes": true })
      const { east, log, run, west } = world
      const before = yield* addLiveTopic(world, "users")
      yield* addNamesake(world, "users")
      east.grow("users", 2)
      yield* findInCheck(world, "target-not-owned")
      yield* findInCheck(world, "target-too-narrow")
      yield* run("offsets translate --group app --commit", 1)
      for (let starts = 0; starts < 2; starts++) assert.isNull(yield* runBriefly(world))
      assert.match(log.join("\n"), /other producers have written records to users on "west". The flow appends/)
      yield* run("resume --pass-over")
      yield* run("promote --topic users", 1)
      east.remove("users")
      assert.isNull(yield* runBriefly(world))
      assert.deepStrictEqual(describeTopic(west, "users"), { ...before, records: "xyzpq", unread: "yzpq" })
    })))

  it("counts as used if it is empty now, or if only a group with members has offsets in it", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["expired", "awaited", "unused"])
      const { west } = world
      west.write("expired", "x")
      west.deleteRecords("expired", 0, 1)
      const client = yield* west.cluster("reader")
      for (const topic of ["awaited", "unused"]) {
        west.createTopic(topic)
        yield* alterGroupOffsets(client, topic, "consumer", [{ topic, partition: 0, offset: 0, metadata: "" }])
      }
      yield* client.request({ kind: "group", key: "awaited" }, consumerGroupHeartbeat, {
        groupId: "awaited",
        memberId: "member",
        memberEpoch: 0,
        rebalanceTimeoutMs: 60_000,
        subscribedTopicNames: ["awaited"],
        topicPartitions: []
      })
      assert.match((yield* Effect.flip(world.catchUp)).message, /group awaited has members/)
      // The member's session ends, but the flow has stored what it found.
      yield* Effect.sleep("2 minutes")
      assert.isNull(yield* runBriefly(world))
      assert.deepStrictEqual(["expired", "awaited", "unused"].map((topic) => west.read(topic)), ["", "", "abc"])
    })))

  it.each(["share", "consumer"])(
    "later starts where it would have when the flow first saw it (%s)",
    (mode) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld(["early"], { "auto.offset.reset": "latest", "group.protocol": mode })
        const { east, run, until, west } = world
        for (const topic of ["early", "late"]) yield* addLiveTopic(world, topic)
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.start
          yield* Effect.sleep("10 seconds")
          yield* addNamesake(world, "late")
          east.write("early", "d")
          yield* run("resume --topic early --pass-over")
          yield* until(() => west.read("early") === "xyzd")
        }))
        yield* world.configure({ "topic.mapping": { late: "renamed" } })
        yield* world.catchUp
        assert.strictEqual(west.read("renamed"), "pq")
      }))
  )

  it("is examined in time although it has many partitions on a distant source", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, west } = yield* makeRecoveryWorld([], withPolicy("continue"))
      for (const [cluster, value] of [[west, "x"], [east, "p"]] as const) {
        cluster.createTopic("users", { partitions: 100 })
        for (let partition = 0; partition < 100; partition++) cluster.append("users", partition, [{ value }])
      }
      east.faults(() => ({ kind: "delay", requestMs: 25, responseMs: 25 }))
      yield* catchUp
      assert.strictEqual(west.read("users"), "xp")
    })))

  it("is not offered to the flow with its copies after the control topic was deleted", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { ...FAST, "on.already.mirrored": "continue" })
      const before = yield* addLiveTopic(world, "users")
      yield* addNamesake(world, "users")
      assert.isNull(yield* runBriefly(world))
      world.west.remove(controlTopicName(world.config().flows[0]!.name))
      assert.match((yield* runBriefly(world))!, /a mirror has copied orders into orders before/)
      assert.deepStrictEqual(describeTopic(world.west, "users"), before)
    })))

  it("is left out while it cannot be examined, and delays no other topic for longer than the timeout", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], withPolicy("continue"))
      const { until, west } = world
      yield* addLiveTopic(world, "users")
      yield* addNamesake(world, "users")
      const { id } = west.state.topics.get("users")!
      west.faults(({ apiKey, request }) =>
        apiKey === fetch.key && JSON.stringify(request).includes(id) ? { kind: "loseRequest", then: "close" } : null
      )
      const { status } = yield* world.start
      yield* Effect.sleep(4 * SAMPLE_TIMEOUT_MS)
      assert.deepStrictEqual([west.read("orders"), west.read("users")], ["abc", "xyz"])
      assert.include(JSON.stringify(yield* status), "could not be determined whether others use users")
      west.faults(() => null)
      yield* until(() => west.read("users") === "xyzpq")
    })))
})

describe.each(POLICIES)("with on.target.in.use: %s, a promoted topic stays untouched", (policy) => {
  it("if the flow is retired and started again", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeMovedWorld(withPolicy(policy))
      yield* world.run("retire --yes")
      yield* world.strand
      assert.match((yield* runBriefly(world))!, /an earlier mirror has copied orders into orders/)
      world.east.expireBefore("orders", "c")
      assert.isNotNull(yield* runBriefly(world))
      world.assertUntouched()
    })))

  it("if the control topic is deleted, and the other topics go on once the operator has named them", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeMovedWorld(withPolicy(policy), ["carts"])
      const { east, run, west } = world
      west.remove(controlTopicName(world.config().flows[0]!.name))
      yield* world.strand
      east.write("carts", "d")
      assert.match((yield* runBriefly(world))!, /control topic does not say so/)
      yield* run("resume --topic carts --pass-over")
      assert.isNotNull(yield* runBriefly(world))
      yield* world.configure({ "topics.exclude": ["orders"] })
      assert.isNull(yield* runBriefly(world))
      assert.strictEqual(west.read("carts"), "abcd")
      yield* world.configure({ "topics.exclude": [] })
      assert.isNull(yield* runBriefly(world))
      world.assertUntouched()
    })))

  it.each([{ name: "renamed" }, { name: "renamed", "group.id": "renamed", "on.already.mirrored": "continue" }])(
    "if the file is changed to %j",
    (changes) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeMovedWorld(withPolicy(policy))
        yield* world.strand
        yield* world.configure(changes)
        assert.match((yield* runBriefly(world))!, /has promoted orders on "west"/)
        world.assertUntouched()
      }))
  )
})

describe("a promoted topic also stays untouched", () => {
  it("by a new source topic that is routed to it", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeMovedWorld({
        transforms: "merge",
        "transforms.merge.type": "RegexRouter",
        "transforms.merge.regex": "orders-.*",
        "transforms.merge.replacement": "orders"
      })
      yield* addNamesake(world, "orders-eu")
      world.east.grow("orders-eu", 3)
      assert.isNull(yield* runBriefly(world))
      world.assertUntouched()
    })))

  it("after retire, if the file still accepts duplicates", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeMovedWorld({ "on.already.mirrored": "continue" })
      yield* world.run("retire --yes")
      yield* runBriefly(world)
      world.assertUntouched()
    })))

  it("while the control topic that has its promotion does not respond", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeMovedWorld(withPolicy("continue"))
      const { id } = world.west.state.topics.get(controlTopicName(world.config().flows[0]!.name))!
      world.west.faults(({ apiKey, request }) =>
        apiKey === fetch.key && JSON.stringify(request).includes(id) ? { kind: "loseRequest", then: "close" } : null
      )
      yield* world.strand
      world.east.expireBefore("orders", "s")
      yield* world.configure({ name: "renamed", "group.id": "renamed" })
      const { status } = yield* world.start
      yield* Effect.sleep("2 minutes")
      assert.include(JSON.stringify(yield* status), "may show that it was promoted")
      world.assertUntouched()
    })))
})

it("refuses to resume a promoted topic that clients have written, and then changes nothing", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeMovedWorld({}, ["carts"])
    const { east, run, until, west } = world
    yield* world.strand
    yield* world.start
    yield* run("pause")
    east.write("carts", "d")
    const { progress } = yield* run("resume", 1)
    assert.match(progress, /nothing was resumed: clients have written to orders on "west"/)
    yield* Effect.sleep("20 seconds")
    assert.strictEqual(west.read("carts"), "abc")
    assert.include(progress, "--topic carts")
    yield* run("resume --topic carts")
    yield* until(() => west.read("carts") === "abcd")
    world.assertUntouched()
  })))

it.each(["refill", "fail"])(
  "leaves out a copy that an application has replaced (on.target.recreated: %s)",
  (policy) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["users"], { ...FAST, "on.target.recreated": policy })
      const { east, until, west } = world
      yield* world.start
      yield* until(() => west.read("users") === "abc")
      west.remove("users")
      const before = yield* addLiveTopic(world, "users")
      east.write("users", "d")
      east.write("orders", "d")
      yield* until(() => west.read("orders") === "abcd")
      yield* Effect.sleep("30 seconds")
      assert.deepStrictEqual(describeTopic(west, "users"), before)
    }))
)

describe("swapped clusters", () => {
  const SWAPPED = /may be swapped/

  it("are named by init, check and run while the new cluster is unused, and no topic is taken", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { source: "west", target: "east" })
      const { east, west } = world
      for (const cluster of [east, west]) cluster.createTopic("audit")
      west.createTopic("orders")
      const { warnings } = yield* composeFirstFile(
        {
          purpose: "migration",
          out: "onceover.yaml",
          source: { address: west.bootstrap, alias: null, properties: null },
          target: { address: east.bootstrap, alias: null, properties: null },
          topics: ["orders"]
        },
        {}
      )
      assert.match(warnings.join(), SWAPPED)
      assert.notMatch(warnings.join(), /delet/)
      assert.match((yield* findInCheck(world, "target-in-use")).message, SWAPPED)
      assert.match((yield* runBriefly(world))!, SWAPPED)
      assert.isFalse(east.has(controlTopicName(world.config().flows[0]!.name)))
    })))

  it.each(["fail", "continue"] as const)(
    "are not suspected for a test's topic on the target, with on.target.in.use: %s",
    (policy) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld(["payments"], withPolicy(policy))
        world.east.createTopic("scratch")
        world.west.write("scratch", "a")
        const { json } = yield* world.run("check", policy === "fail" ? 1 : 0)
        assert.isNull(yield* runBriefly(world))
        for (const text of [JSON.stringify(json), world.log.join()]) {
          assert.include(text, "other producers have written records to scratch")
          assert.notMatch(text, /swapped|Check the bootstrap/)
        }
      }))
  )

  it.each([{}, { name: "renamed", "group.id": "renamed" }])(
    "are named after the flow has run, also with %j",
    (changes) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], withPolicy("continue"))
        yield* world.catchUp
        const before = describeTopic(world.east, "orders")
        yield* world.configure({ source: "west", target: "east", ...changes })
        assert.match((yield* world.run("check", 1)).flows[0].problems.join(), SWAPPED)
        assert.match((yield* runBriefly(world))!, SWAPPED)
        assert.deepStrictEqual(describeTopic(world.east, "orders"), before)
      }))
  )
})

it("gives a renamed flow the topics of its former name, with their groups", () =>
  inVirtualTime(Effect.gen(function*() {
    const { catchUp, configure, east, west } = yield* makeRecoveryWorld()
    yield* catchUp
    east.write("orders", "de")
    yield* east.consumeThrough("app", "orders", "d")
    yield* configure({ name: "renamed" })
    assert.isTrue(Exit.isSuccess(yield* Effect.exit(catchUp)))
    assert.deepStrictEqual([west.read("orders"), west.unread("app", "orders")], ["abcde", "e"])
  })))

describe("a new flow from a standby into a topic with other producers, under on.target.in.use: continue", () => {
  const makeReversedWorld = Effect.fnUntraced(function*(target: string) {
    const world = yield* makeRecoveryWorld([], withPolicy("continue"))
    yield* world.catchUp
    yield* world.run("promote")
    world.west.write("orders", "d")
    yield* world.run("reverse")
    const cluster = yield* startCluster("north", 3, 1)
    cluster.state.clusterId = `recovery-${target}`
    cluster.write("orders", "xyz")
    yield* world.pointTargetAt(cluster)
    yield* world.configure({ name: "second", "group.id": "second" })
    return { ...world, cluster }
  })

  it("appends to a third cluster", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, cluster } = yield* makeReversedWorld("north")
      yield* catchUp
      assert.strictEqual(cluster.read("orders"), "xyzabc")
    })))

  it("leaves out the topic of the rebuilt primary", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeReversedWorld("west")
      yield* runBriefly(world)
      assert.strictEqual(world.cluster.read("orders"), "xyz")
      yield* findInCheck(world, "already-mirrored")
    })))
})
