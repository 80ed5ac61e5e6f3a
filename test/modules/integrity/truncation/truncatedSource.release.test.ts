/** After an unclean leader election on the source, every new record arrives once and in order. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, type Scope } from "effect"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { makeTransactionalProducer } from "../../../../src/txn/producer/transactionalProducer.ts"
import { encodeBatch } from "../../../kit/batches.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { listCodes, watchVerdict, type World } from "../../commands/recoveryWorld.ts"
import { electUncleanly, forgetEnds, listReports, makeWorld, readCopy } from "./truncationWorld.ts"
import { describeFinding } from "../../../../src/flow/findings/finding.ts"

const HELD = "unread-before-start"

describe.each([
  ["share", "exactly-once"],
  ["share", "at-least-once"],
  ["consumer", "exactly-once"],
  ["consumer", "at-least-once"]
])("a source log (%s, %s)", (protocol, guarantee) => {
  const settings = { "group.protocol": protocol, "delivery.guarantee": guarantee, "on.source.gap": "fail" }
  // Without the ledger, a share group keeps no order, and its replay begins at a start offset that may be stale.
  const isLoose = protocol === "share" && guarantee === "at-least-once"
  const assertCopy = (world: World, expected: string) =>
    isLoose
      ? assert.sameMembers([...new Set(readCopy(world))], [...expected])
      : assert.strictEqual(readCopy(world), expected)
  const test = <E>(body: (world: World) => Effect.Effect<void, E, Scope.Scope>, more: Plain = {}) =>
    inVirtualTime(Effect.flatMap(makeWorld({ ...settings, ...more }), body))

  it.each(["", "UVWXYZ"])(
    "that is truncated under two processes is replayed once (it grows by \"%s\" at once)",
    (grown) =>
      test(Effect.fnUntraced(function*(world) {
        yield* world.start
        const awaitVerdict = yield* watchVerdict(world)
        yield* awaitVerdict(true)
        electUncleanly(world, 3, grown)
        yield* world.until(() => world.log.some((line) => line.includes("replay 1 starts")))
        if (grown === "") world.east.write("orders", "UVWXYZ")
        yield* world.until(() => readCopy(world).includes("Z"))
        if (isLoose) {
          // The replay has repeated abc after def, so the group must either read them again or skip the lost records.
          const { findings } = yield* awaitVerdict(false, (flow) => listCodes(flow.failover).includes(HELD))
          yield* world.follow(findings.find(({ code }) => code === HELD)!)
        }
        assert.include(listCodes(yield* awaitVerdict(true)), "source-gap-passed")
        assertCopy(world, "abcdefUVWXYZ")
        if (!isLoose) assert.strictEqual(world.west.unread("app", "orders"), "defUVWXYZ")
        assert.notMatch(world.log.join("\n"), /replay 2/)
      }))
  )

  it.each(["stopped", "killed"])(
    "that is truncated and grows back after the flow was %s is replayed",
    (how) =>
      test(Effect.fnUntraced(function*(world) {
        yield* world.catchUp
        if (how === "killed") yield* forgetEnds(world)
        electUncleanly(world, 3, "UVWXYZ")
        yield* world.catchUp
        assertCopy(world, "abcdefUVWXYZ")
        electUncleanly(world, 7, "12")
        yield* world.catchUp
        assertCopy(world, "abcdefUVWXYZ12")
      }))
  )

  it("with a cleanly elected leader is not replayed, also if an earlier release has mirrored in its epoch", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* Effect.scoped(Effect.gen(function*() {
        yield* world.start
        for (const letter of "ghi") {
          world.east.moveLeader("orders", 0)
          world.east.write("orders", letter)
          yield* world.until(() => readCopy(world).endsWith(letter))
        }
      }))
      yield* world.catchUp
      yield* forgetEnds(world)
      world.east.write("orders", "j")
      yield* world.catchUp
      assert.strictEqual(readCopy(world), "abcdefghij")
      assert.isEmpty(listReports(world))
    })))
})

describe.each(["share", "consumer"])("in %s mode", (protocol) => {
  const test = <E>(body: (world: World) => Effect.Effect<void, E, Scope.Scope>, more: Plain = {}) =>
    inVirtualTime(Effect.flatMap(makeWorld({ "group.protocol": protocol, ...more }), body))

  it("promote mirrors the new records of a truncated log, and names the lost ones before a group resumes past them", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      electUncleanly(world, 3, "UVWXYZ")
      yield* world.east.consumeThrough("app", "orders", "V")
      const finding = (yield* world.run("promote", 1)).find(HELD, "app")
      assert.strictEqual(world.west.unread("app", "orders"), "defUVWXYZ")
      yield* world.follow(finding)
      yield* world.run("promote")
      assert.strictEqual(readCopy(world), "abcdefUVWXYZ")
      assert.strictEqual(world.west.unread("app", "orders"), "WXYZ")
    })))

  it("a log that is too short is replayed from its last election, although an earlier release has stored no epoch", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      yield* forgetEnds(world, false)
      electUncleanly(world, 3, "U")
      yield* world.catchUp
      assert.strictEqual(readCopy(world), "abcdefU")
    })))

  it("on.source.gap: fail blocks a partition only for records that were lost before they were mirrored", () =>
    test(
      Effect.fnUntraced(function*(world) {
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.start
          yield* world.until(() => readCopy(world) === "abcdef")
          yield* world.run("pause")
          world.east.write("orders", "gh")
          yield* Effect.sleep("6 seconds")
          electUncleanly(world, 3, "UVWXYZ")
          yield* world.until(() => world.log.some((line) => line.includes("Up to 2 records may have been lost")))
          yield* world.run("resume")
          yield* Effect.sleep("30 seconds")
          assert.strictEqual(readCopy(world), "abcdef")
        }))
        yield* world.configure({ "on.source.gap": "continue" })
        yield* world.catchUp
        assert.strictEqual(readCopy(world), "abcdefUVWXYZ")
      }),
      { "on.source.gap": "fail" }
    ))

  it("without an offset map, offsets whose epoch was not stored fail the catch-up with the command that replays them", () =>
    test(
      Effect.fnUntraced(function*(world) {
        yield* world.catchUp
        yield* forgetEnds(world)
        if (protocol === "consumer") {
          // With an epoch in its committed offset, the consumer may prove the truncation before the flow stores its doubt.
          const offset = { topic: "orders", partition: 0, offset: 6, metadata: "" }
          yield* alterGroupOffsets(yield* world.east.cluster("admin"), "standby", "consumer", [offset])
        }
        electUncleanly(world, 3, "UVW")
        const { message } = yield* Effect.flip(world.catchUp)
        const [, command] = /offsets 3 to 5 could not be determined.* run onceover (.*--yes)/.exec(message)!
        yield* world.follow({ remedies: [{ text: "", command: ["onceover", ...command!.split(" ")] }] })
        yield* world.catchUp
        assert.strictEqual(readCopy(world), "abcdefUVW")
      }),
      { "offset.map.enabled": false, "sync.group.offsets.enabled": false }
    ))

  it("records that a lane has fetched before the election hide none of those that replace them", () =>
    test(
      Effect.fnUntraced(function*(world) {
        yield* world.start
        yield* world.until(() => readCopy(world) === "abcdef")
        world.west.configure("topic", "orders", { "max.message.bytes": "10" })
        world.east.write("orders", "gh")
        yield* Effect.sleep("500 millis")
        electUncleanly(world, 6, "UVW")
        yield* Effect.sleep("10 seconds")
        world.west.configure("topic", "orders", { "max.message.bytes": "1000000" })
        yield* world.until(() => readCopy(world).endsWith("W"))
        assert.strictEqual(readCopy(world), "abcdefUVW")
      }),
      { "on.source.gap": "continue", "sync.topic.configs.enabled": false }
    ))

  it("a transaction that ends under a new leader is no truncation", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.start
      const cluster = yield* world.east.cluster("app")
      const producer = yield* makeTransactionalProducer({ cluster, transactionalId: "loader", purpose: "app" })
      const record = {
        offset: 0,
        timestamp: BigInt(yield* Clock.currentTimeMillis),
        key: null,
        value: Buffer.from("g"),
        headers: []
      }
      yield* producer.begin
      yield* producer.produce([{ topic: "orders", partition: 0, bytes: encodeBatch([record], { codec: "none" }) }])
      yield* Effect.sleep("6 seconds")
      world.east.moveLeader("orders", 0)
      yield* producer.commit
      yield* Effect.sleep("12 seconds")
      assert.strictEqual(readCopy(world), "abcdefg")
      assert.isEmpty(listReports(world))
    })))
})

it("with offsets: equal, a truncated log keeps the flow from being ready, and the finding has the remedy", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld({ "group.protocol": "consumer", offsets: "equal", "on.source.gap": "fail" })
    const awaitVerdict = yield* watchVerdict(world)
    yield* awaitVerdict(true)
    electUncleanly(world, 3, "UVW")
    const flow = yield* awaitVerdict(false)
    assert.match(JSON.stringify([flow.findings, flow.summary]), /the source's log was truncated.*delete/i)
  })))

it("a flow that cannot order the replay is not ready and mirrors no new record, until it can", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld({ "group.protocol": "share", topics: ["orders"], "on.source.gap": "continue" })
    const awaitVerdict = yield* watchVerdict(world)
    yield* awaitVerdict(true)
    yield* Effect.scoped(Effect.gen(function*() {
      yield* world.configure({ name: "other", topics: ["invoices"] })
      yield* world.start
      yield* Effect.sleep("10 seconds")
      electUncleanly(world, 3, "UVWXYZ")
      const { findings } = yield* awaitVerdict(false)
      const stalled = findings.find(({ code }) => code === "partition-stalled")!
      assert.match(describeFinding(stalled), /truncated from offset 6 to 3.*another flow or application reads invoices/)
      // Without a task, the summary would attribute the stall to any DENY on the topic.
      assert.strictEqual(stalled.cause?.task, "truncation")
      assert.strictEqual(readCopy(world), "abcdef")
    }))
    yield* world.until(() => readCopy(world) === "abcdefUVWXYZ")
    yield* awaitVerdict(true)
  })))
