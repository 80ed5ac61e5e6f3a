/** What a flow has once found out about a target topic yields to what happens there later. */
import { inVirtualTime } from "../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, type Scope } from "effect"
import { listAlternatives } from "../../../src/flow/findings/remedy.ts"
import { alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import { consumerGroupHeartbeat } from "../../../src/kafka/wire/messages/consumerGroupHeartbeat.ts"
import type { Plain } from "../../kit/configFile.ts"
import { deleteTopic } from "../../kit/embedded/model/topics.ts"
import { settingsOf } from "../../kit/embedded/model/settings.ts"
import { makeRecoveryWorld, startCluster, type World } from "../commands/recoveryWorld.ts"

const test = <E>(body: (world: World) => Effect.Effect<void, E, Scope.Scope>, settings: Plain = {}) =>
  inVirtualTime(Effect.flatMap(makeRecoveryWorld([], { name: "first", ...settings }), body))

/** A consumer that has joined its group on west, and committed the topic's first offset. */
const startReader = Effect.fnUntraced(function*({ west }: World, groupId: string, topic: string) {
  const client = yield* west.cluster("reader")
  yield* alterGroupOffsets(client, groupId, "consumer", [{ topic, partition: 0, offset: 0, metadata: "" }])
  yield* client.request({ kind: "group", key: groupId }, consumerGroupHeartbeat, {
    groupId,
    memberId: "member",
    memberEpoch: 0,
    rebalanceTimeoutMs: 60_000,
    subscribedTopicNames: [topic],
    topicPartitions: []
  })
})

const expireAll = ({ west }: World): void => west.deleteRecords("orders", 0, west.log("orders", 0).endOffset)

describe.each(["exactly-once", "at-least-once"])("resume after a move (%s)", (guarantee) => {
  const afterMove = <E>(body: (world: World) => Effect.Effect<void, E, Scope.Scope>) =>
    test(
      (world) => world.catchUp.pipe(Effect.andThen(world.run("promote --force")), Effect.andThen(body(world))),
      { "delivery.guarantee": guarantee }
    )

  it.each(["recreated", "expired"])(
    "refuses a topic whose application has written to it (%s)",
    (how) =>
      afterMove(Effect.fnUntraced(function*(world) {
        if (how === "recreated") world.west.remove("orders")
        world.west.write("orders", "x")
        if (how === "expired") expireAll(world)
        assert.match((yield* world.run("resume", 1)).progress, /clients have written to orders/)
      }))
  )

  it("accepts a topic in which only the copies have expired", () =>
    afterMove(Effect.fnUntraced(function*(world) {
      expireAll(world)
      yield* world.run("resume")
    })))
})

it("refills a promoted topic that was recreated while the flow ran, once it is resumed", () =>
  test(Effect.fnUntraced(function*({ east, run, start, until, west }) {
    yield* start
    yield* until(() => west.read("orders") === "abc")
    yield* run("promote --force")
    west.remove("orders")
    west.createTopic("orders")
    east.write("orders", "d")
    yield* Effect.sleep("10 seconds")
    yield* run("resume")
    yield* until(() => west.read("orders").endsWith("d"))
    assert.strictEqual(west.read("orders"), "abcd")
  })))

describe("a deployment that is rolled back to the file from before a rename", () => {
  const moveUnderNewName = Effect.fnUntraced(function*({ catchUp, configure, east, run, west }: World) {
    yield* configure({ name: "second" })
    yield* catchUp
    yield* run("promote")
    west.configure("topic", "orders", { "retention.ms": "-1" })
    east.write("orders", "s")
    yield* configure({ name: "first" })
  })

  it("leaves out the topic that was promoted since, until the operator gives it back", () =>
    test(Effect.fnUntraced(function*(world) {
      const { catchUp, run, west } = world
      yield* catchUp
      yield* moveUnderNewName(world)
      assert.match((yield* Effect.flip(catchUp)).message, /flow second has promoted orders/)
      assert.strictEqual(west.read("orders"), "abc")
      assert.strictEqual(settingsOf(west.state, "topic", "orders").get("retention.ms"), "-1")
      yield* run("resume --topic orders --pass-over")
      yield* catchUp
      assert.strictEqual(west.read("orders"), "abcs")
    })))

  it("neither creates that topic after a deletion nor takes its successor, until the operator gives it back", () =>
    test(Effect.fnUntraced(function*(world) {
      const { catchUp, run, west } = world
      yield* catchUp
      yield* moveUnderNewName(world)
      yield* Effect.flip(catchUp)
      deleteTopic(west.state, west.state.topics.get("orders")!)
      assert.match((yield* Effect.flip(catchUp)).message, /flow second has promoted orders/)
      assert.isFalse(west.state.topics.has("orders"))
      west.createTopic("orders")
      assert.match((yield* Effect.flip(catchUp)).message, /flow second has promoted orders/)
      yield* run("resume --topic orders --pass-over")
      yield* catchUp
      assert.strictEqual(west.read("orders"), "abcs")
    })))

  it.each(["deleted", "recreated"])(
    "leaves out a topic that was %s before the rollback, and mirrors the others",
    (how) =>
      test(Effect.fnUntraced(function*(world) {
        const { catchUp, configure, east, log, run, start, until, west } = world
        yield* catchUp
        yield* moveUnderNewName(world)
        deleteTopic(west.state, west.state.topics.get("orders")!)
        if (how === "recreated") west.createTopic("orders")
        east.write("logs", "l")
        yield* configure({ topics: ["orders", "logs"] })
        yield* start
        yield* Effect.sleep("1 minute")
        assert.strictEqual(west.read("logs"), "l")
        assert.strictEqual(west.state.topics.has("orders"), how === "recreated")
        if (how === "deleted") west.createTopic("orders")
        assert.strictEqual(west.read("orders"), "")
        assert.match(log.join("\n"), /flow second has promoted orders/)
        yield* run("resume --topic orders --pass-over")
        yield* until(() => west.read("orders") === "abcs")
      }))
  )

  it("refills a topic that is deleted after the operator has given it back", () =>
    test(Effect.fnUntraced(function*(world) {
      const { catchUp, run, west } = world
      yield* catchUp
      yield* moveUnderNewName(world)
      yield* Effect.flip(catchUp)
      yield* run("resume --topic orders --pass-over")
      yield* catchUp
      deleteTopic(west.state, west.state.topics.get("orders")!)
      yield* catchUp
      assert.strictEqual(west.read("orders"), "abcs")
    })))

  it("does not resume it", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      yield* world.run("pause")
      yield* moveUnderNewName(world)
      assert.match((yield* world.run("resume", 1)).progress, /flow second has promoted orders/)
    })))
})

describe("a group that waits in a topic without records", () => {
  it("does not keep the flow from a topic with the source's prefix", () =>
    test(
      Effect.fnUntraced(function*(world) {
        world.west.createTopic("east.orders")
        yield* startReader(world, "report", "east.orders")
        yield* world.catchUp
        assert.strictEqual(world.west.read("east.orders"), "abc")
      }),
      { "replication.policy": "default", "sync.acls": "topics", "standby.read.only": false }
    ))

  it("keeps it from any other only until the group is deleted", () =>
    test(Effect.fnUntraced(function*(world) {
      const { catchUp, west } = world
      west.createTopic("orders")
      yield* startReader(world, "report", "orders")
      assert.isTrue(Exit.isFailure(yield* Effect.exit(catchUp)))
      yield* Effect.sleep("2 minutes")
      west.state.groups.delete("report")
      yield* catchUp
      assert.strictEqual(west.read("orders"), "abc")
    })))
})

describe("the advice to delete a damaged copy", () => {
  const listAdvice = Effect.fnUntraced(function*({ run, west }: World, flow = "") {
    west.expireBefore("orders", "b")
    const { remedies } = (yield* run(`promote --dry-run${flow}`, 1)).find("copies-deleted", "orders")
    return listAlternatives(remedies).map((steps) => steps.map(({ text }) => text).join(". "))
  })

  it("comes last, and names a group that reads the copy", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      yield* startReader(world, "report", "orders")
      const advice = yield* listAdvice(world)
      assert.notInclude(advice[0], "delete orders on")
      assert.match(advice.at(-1)!, /repeats every record for group report.*delete orders on/)
    })))

  it("names a flow of the file that mirrors the copy onward", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      yield* world.addOnwardFlow(yield* startCluster("north", 3, 1))
      assert.match((yield* listAdvice(world, " --flow first")).at(-1)!, /repeats every record for flow archive/)
    })))
})

it("reports a copy that was created with LogAppendTime like its source, but not one that promote has set", () =>
  test(Effect.fnUntraced(function*({ catchUp, east, run, west }) {
    const findInCheck = Effect.map(
      run("check"),
      ({ flows }) => flows[0].runFindings.filter(({ code }) => code === "timestamps-not-kept")
    )
    const settings = { "message.timestamp.type": "LogAppendTime" }
    east.configure("topic", "orders", settings)
    west.createTopic("orders", { settings })
    const [{ remedies: [{ command }] }] = yield* findInCheck
    assert.includeMembers(command, [west.bootstrap, "orders", "message.timestamp.type=CreateTime"])
    west.configure("topic", "orders", { "message.timestamp.type": "CreateTime" })
    yield* catchUp
    assert.isEmpty(yield* findInCheck)
    yield* run("promote")
    assert.strictEqual(settingsOf(west.state, "topic", "orders").get("message.timestamp.type"), "LogAppendTime")
    assert.isEmpty(yield* findInCheck)
  })))
