/** With the file that `init` writes, a deleted copy is filled again: once, in order, and before any new record. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { fetchAt } from "../../../../src/kafka/group/fetch/fetchPartition.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"
import { member } from "../../../kit/shareMember.ts"

/** Only a lane can notice the deletion in time. */
const NO_REFRESH = { "refresh.topics.interval.seconds": 3_600 }

const readCommitted = Effect.fnUntraced(function*({ west }: World) {
  const reading = { cluster: yield* west.cluster("reader"), purpose: "app", readCommitted: true }
  const { id, partitions: [partition] } = west.state.topics.get("orders")!
  const at = { topic: "orders", topicId: id, partition: 0 }
  const { batches } = yield* fetchAt({ ...reading, maxBytes: 1e6, maxWaitMs: 0 }, partition!.leader, at, 0)
  return batches.flatMap((batch) => decodeRecords(batch).map(({ value }) => String(value))).join("")
})

describe.each(["share", "consumer"])("a deleted copy (%s)", (mode) => {
  const makeWorld = (settings = {}, transactionVersion: 1 | 2 = 2) =>
    makeRecoveryWorld(["logs"], { "group.protocol": mode, ...settings }, 1, transactionVersion)

  it.each(["exactly-once", "at-least-once"])(
    "is refilled each time after the flow was stopped, and its groups are translated (%s)",
    (guarantee) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, east, run, west } = yield* makeWorld({ "delivery.guarantee": guarantee })
        yield* catchUp
        west.remove("orders")
        east.write("orders", "de")
        yield* run("check")
        yield* catchUp
        assert.strictEqual(west.read("orders"), "abcde")
        west.remove("orders")
        west.createTopic("orders")
        yield* run("check")
        assert.strictEqual(west.read("orders"), "")
        yield* run("promote")
        assert.deepStrictEqual([west.read("orders"), west.unread("app", "orders")], ["abcde", "de"])
        assert.strictEqual(west.read("logs"), "abc")
      }))
  )

  it.each(
    [
      { settings: {}, version: 2 },
      { settings: NO_REFRESH, version: 2 },
      { settings: NO_REFRESH, version: 1 }
    ] as const
  )("is refilled while two processes run: %j", ({ settings, version }) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld({ ...settings, "tasks.max": 2 }, version)
      const { east, west } = world
      const awaitVerdict = yield* watchVerdict(world)
      yield* world.start
      for (const letter of "def") {
        east.write("orders", letter)
        yield* world.until(() => west.read("orders").endsWith(letter))
      }
      west.remove("orders")
      for (const letter of "ghijklmnopqrstuvwxyz") {
        east.write("orders", letter)
        yield* Effect.sleep("1500 millis")
      }
      yield* world.until(() => west.read("orders").endsWith("z"))
      assert.strictEqual(yield* readCommitted(world), east.read("orders"))
      if (version === 2) assert.strictEqual(west.read("orders"), east.read("orders"))
      yield* awaitVerdict(true)
      assert.strictEqual(west.unread("app", "orders").slice(-23), east.read("orders", 3))
      assert.notMatch(world.log.join("\n"), /records-on-standby|the flow failed/)
    })))

  it.each([1, 2] as const)(
    "commits no new record first if an operator recreates it at once (transaction version %d)",
    (version) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeWorld({ "refresh.topics.interval.seconds": 60 }, version)
        const { east, west } = world
        yield* world.start
        for (const letter of "def") {
          east.write("orders", letter)
          yield* world.until(() => west.read("orders").endsWith(letter))
        }
        west.remove("orders")
        west.createTopic("orders")
        east.write("orders", "g")
        if (version === 1) {
          // Such a Produce request names the topic. Its aborted record makes the new topic count as used.
          yield* world.until(() => world.log.some((line) => line.includes("--topic orders --pass-over")))
          assert.strictEqual(yield* readCommitted(world), "")
          yield* world.run("resume --topic orders --pass-over")
        }
        yield* world.until(() => west.read("orders").endsWith("fg"))
        assert.strictEqual(yield* readCommitted(world), "abcdefg")
      }))
  )

  it("is refilled once, at whichever write to the control topic the process crashes", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld()
      const { east, west } = world
      yield* world.catchUp
      const control = [...west.state.topics.values()].find(({ name }) => name.startsWith("__onceover_control"))!
      const countWrites = () => control.partitions[0]!.log.batches.length
      for (let writes = 1, hasStarted = false; !hasStarted; writes++) {
        west.remove("orders")
        east.write("orders", "d")
        const limit = countWrites() + writes
        const isDown = () => countWrites() >= limit
        for (const cluster of [east, west]) {
          cluster.faults(() => isDown() ? { kind: "refuse" } : { kind: "delay", requestMs: 2, responseMs: 0 })
        }
        const logged = world.log.length
        yield* Effect.scoped(Effect.andThen(Effect.forkScoped(Effect.exit(world.start)), world.until(isDown)))
        hasStarted = world.log.slice(logged).some((line) => /orders-0: replay \d+ starts/.test(line))
        for (const cluster of [east, west]) cluster.faults(() => ({ kind: "delay", requestMs: 2, responseMs: 0 }))
        yield* world.catchUp
        assert.strictEqual(yield* readCommitted(world), east.read("orders"), `after ${writes} writes`)
      }
    })))

  it("keeps the flow from being ready until it is whole, also if its topic is paused", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld()
      const { run, west } = world
      const awaitVerdict = yield* watchVerdict(world)
      yield* awaitVerdict(true)
      yield* run("pause --topic orders")
      west.remove("orders")
      const { findings } = yield* awaitVerdict(false, (flow) => listCodes(flow.failover).includes("copy-refilling"))
      // The steps that refill a copy without the setting duplicate nothing.
      yield* run("replay --topic orders --from earliest --yes")
      yield* world.follow(findings.find(({ code }) => code === "copy-refilling")!)
      yield* awaitVerdict(true)
      assert.deepStrictEqual([west.read("orders"), west.unread("app", "orders")], ["abc", ""])
    })))

  it("is refilled by promote if the running flow has not noticed the deletion", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld(NO_REFRESH)
      const { run, west } = world
      yield* world.start
      yield* world.until(() => west.read("orders") === "abc")
      west.remove("orders")
      yield* run("promote")
      assert.deepStrictEqual([west.read("orders"), west.unread("app", "orders")], ["abc", ""])
    })))

  it.each(["fail", "continue"])(
    "is not refilled, nor advised to be deleted, if a client has written to it first (on.target.in.use: %s)",
    (setting) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeWorld({ "on.target.in.use": setting })
        const { east, run, west } = world
        yield* world.catchUp
        west.remove("orders")
        west.write("orders", "x")
        east.write("orders", "d")
        const awaitVerdict = yield* watchVerdict(world)
        const reports = [yield* awaitVerdict(false), (yield* run("promote", 1)).json, world.log]
        assert.strictEqual(west.read("orders"), setting === "fail" ? "x" : "xd")
        assert.notInclude(JSON.stringify(reports), "delete orders")
      }))
  )

  it("is left alone once its topic is promoted", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld()
      const { east, run, west } = world
      yield* world.catchUp
      yield* run("promote --topic orders")
      west.remove("orders")
      west.createTopic("orders")
      east.write("logs", "d")
      yield* world.start
      yield* world.until(() => west.read("logs") === "abcd")
      assert.strictEqual(west.read("orders"), "")
      assert.notInclude(world.log.join("\n"), "orders-0: replay")
    })))
})

it("holds new records back while another deployment keeps the refill from starting, and mirrors the other topics", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld(["logs", "theirs"], { "group.id": "both", "topics.exclude": ["theirs"] })
    const { east, west } = world
    const awaitVerdict = yield* watchVerdict(world)
    yield* awaitVerdict(true)
    yield* Effect.scoped(Effect.gen(function*() {
      yield* member(yield* east.cluster("other"), "both", ["theirs"])
      west.remove("orders")
      east.write("orders", "d")
      yield* awaitVerdict(false, (flow) => JSON.stringify(flow.failover).includes("reads theirs in group both"))
      east.write("logs", "d")
      yield* world.until(() => west.read("logs") === "abcd")
      assert.strictEqual(west.read("orders"), "")
    }))
    yield* awaitVerdict(true)
    assert.strictEqual(west.read("orders"), "abcd")
  })))

it("reports the recreated copy again if its replay is cancelled", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], { "group.id": "both", "on.target.recreated": "fail" })
    const { catchUp, east, run, west } = world
    yield* catchUp
    west.remove("orders")
    yield* Effect.flip(catchUp)
    yield* run("replay --topic orders --from earliest --yes")
    yield* Effect.scoped(Effect.gen(function*() {
      yield* member(yield* east.cluster("other"), "both", ["orders"])
      yield* Effect.forkScoped(Effect.exit(world.start))
      yield* Effect.sleep("10 seconds")
    }))
    yield* run("replay --topic orders --cancel")
    assert.include((yield* Effect.flip(catchUp)).message, "was deleted and recreated")
  })))
