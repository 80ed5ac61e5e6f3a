/** The operator's commands on a flow with `offsets: equal`. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { offsetsOf } from "../../../../src/commands/offsets.ts"
import { replayTopic } from "../../../../src/commands/operate/replay.ts"
import { skipRecord } from "../../../../src/commands/operate/skip.ts"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import { deleteRecords } from "../../../../src/kafka/wire/messages/deleteRecords.ts"
import { readLog } from "./equalWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { hasRead, onTarget } from "../../service/worldGroups.ts"
import { makeLifecycleWorld } from "../../commands/lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { reverseService } from "../../../kit/reports.ts"

/** "orders" has b and c at offsets 1 and 2. */
const makeWorld = Effect.fnUntraced(function*() {
  const world = yield* makeLifecycleWorld({ offsets: "equal", "offset.flush.interval.ms": 50 })
  world.east.deleteRecords("orders", 0, 1)
  const options = { flow: null, topics: null, from: null, to: null, sample: null }
  return { ...world, options, verify: verifyService(world.loaded, options, () => {}) }
})

const refusal = <A, E extends { readonly message: string }>(command: Effect.Effect<A, E>) =>
  Effect.map(Effect.flip(command), ({ message }) => message)

describe("with offsets: equal", () => {
  itVirtual(
    "groups keep their offsets through promote, and resume refuses once the target has grown",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* hasRead(world, "slow", "orders", 2)
        yield* world.run
        yield* world.until("groups are synced", () => onTarget(world, "app", "orders") === 3)
        const promoted = yield* world.promote({ waitMs: 300_000 })
        assert.isTrue(promoted.ok, promoted.text)
        assert.notInclude(promoted.text, "read_committed")
        assert.strictEqual(onTarget(world, "slow", "orders"), 2)
        const reversal = reverseService(world.loaded, { flow: null, topics: null, stranded: null, dryRun: false })
        assert.include(JSON.stringify(yield* Effect.result(reversal)), "cannot be reversed, because it keeps offsets")

        yield* world.command("resume")
        world.append("orders", 0, "d")
        yield* world.until("d is mirrored", () => readLog(world.west, "orders").includes("3=d"))
        assert.include((yield* world.promote({ force: true })).text, "cannot be fenced")
        world.produceOnTarget("own")
        world.append("orders", 0, "e", "f")
        yield* hasRead(world, "app", "orders", 6)
        yield* world.translate("app")
        assert.deepStrictEqual(world.unread("app"), ["own"])
        assert.include(yield* refusal(world.command("resume")), "has grown past the flow's last record of orders")
        assert.notInclude((yield* world.check({})).flows[0]?.problems.join(), "delete that topic")
      })
  )

  itVirtual("verify fails on the right records at the wrong offsets", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.west.createTopic("orders")
      const { view } = world.east.log("orders", 0).batches[0]!
      const timestampMs = Number(view.maxTimestamp)
      world.west.append("orders", 0, ["b", "c"].map((value) => ({ value, timestampMs })))
      const east = yield* world.east.cluster("operator")
      yield* alterGroupOffsets(east, "flow", "consumer", [{ topic: "orders", partition: 0, offset: 3, metadata: "" }])
      const { equal, flows: [flow] } = yield* world.verify
      assert.isFalse(equal)
      assert.isFalse(flow?.partitions[0]?.equal)
      assert.include(flow?.problem, "records that this flow did not write")
      yield* removeTopic(world.west, "orders")
      yield* world.catchUp
      assert.isTrue((yield* world.verify).equal)
    }))

  itVirtual("promote refuses while padding is not deleted", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.west.faults(({ apiKey }) => apiKey === deleteRecords.key ? { kind: "loseRequest", then: "close" } : null)
      yield* world.run
      yield* world.until("the padding", () => readLog(world.west, "orders").length > 0)
      for (const request of [{ allow: ["differences"] }, { force: true }, { waitMs: 5_000 }]) {
        const { ok, text } = yield* world.promote(request)
        assert.isFalse(ok)
        assert.include(text, "orders-0 on the target is being padded")
      }
    }))

  itVirtual("promote --force works once the operator has deleted unfinished padding", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.east.deleteRecords("orders", 0, 3)
      world.west.faults(({ apiKey }) => apiKey === deleteRecords.key ? { kind: "loseRequest", then: "close" } : null)
      yield* Effect.scoped(Effect.andThen(
        world.run,
        world.until("the padding", () => readLog(world.west, "orders").length > 0)
      ))
      assert.include((yield* world.promote({ force: true })).text, "delete the padding with kafka-delete-records.sh")
      world.west.deleteRecords("orders", 0, 1)
      assert.isFalse((yield* world.promote({ force: true })).ok, "some padding is left")
      world.west.deleteRecords("orders", 0, world.west.log("orders", 0).endOffset)
      const { ok, text } = yield* world.promote({ force: true })
      assert.isTrue(ok, text)
      assert.notInclude(text, "Keep consumers away")
    }))

  itVirtual("a flow cannot leave the setting while padding is not deleted", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.west.faults(({ apiKey }) => apiKey === deleteRecords.key ? { kind: "loseRequest", then: "close" } : null)
      yield* Effect.scoped(Effect.andThen(
        world.run,
        world.until("the padding", () => readLog(world.west, "orders").length > 0)
      ))
      yield* world.runAs({ offsets: "translated", "group.protocol": "consumer" }, { untilCaughtUp: true })
      assert.include(world.lines.at(-1), "restore that setting")
      assert.deepStrictEqual(readLog(world.west, "orders"), ["0=null"])
    }))

  itVirtual(
    "without the source, offsets translate at most to the last equal record, and promote warns of the rest",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* world.catchUp
        world.produceOnTarget("foreign")
        world.east.stopBroker([...world.east.state.brokers.keys()][0]!)
        const positions = [1, 2, 3, 9].map((offset) => ({ topic: "orders", partition: 0, offset }))
        const rows = yield* offsetsOf(world.loaded, {
          flow: null,
          question: { kind: "checkpoint", positions, reverse: false }
        })
        assert.deepStrictEqual(rows.map(({ targetOffset }) => targetOffset), [1, 2, 3, 3])
        const { ok, text } = yield* world.promote({ force: true })
        assert.isTrue(ok, text)
        assert.include(text, "orders-0 on the target does not have the source's offsets from offset 3")
      })
  )

  itVirtual(
    "verify --incremental finds a foreign record after the part that it has verified",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        const verify = verifyService(world.loaded, { ...world.options, incremental: { stores: true } }, () => {})
        for (const value of ["d", "e"]) {
          world.append("orders", 0, value)
          yield* world.catchUp
          assert.isTrue((yield* verify).equal)
        }
        world.produceOnTarget("foreign")
        assert.include((yield* verify).flows[0]?.problem, "from offset 5")
      })
  )

  itVirtual("skip refuses, and replay takes only a whole topic whose target was deleted", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.catchUp
      const at = { flow: null, topic: "orders" }
      const skip = skipRecord(world.loaded, { ...at, command: "skip", partition: 0, offset: 2 })
      assert.include(yield* refusal(skip), "cannot leave a record out")
      const replay = (from: "earliest" | { offset: number }) =>
        replayTopic(world.loaded, { ...at, command: "replay", partition: null, from, generation: null, yes: true })
      assert.include(yield* refusal(replay("earliest")), "into a deleted target topic")
      yield* removeTopic(world.west, "orders")
      assert.include(yield* refusal(replay({ offset: 2 })), "only as a whole")
      yield* replay("earliest")
      yield* world.catchUp
      assert.deepStrictEqual(readLog(world.west, "orders"), ["1=b", "2=c"])
      assert.deepStrictEqual(world.lines.filter((line) => /^(failed|Error)/.test(line)), [])
    }))

  itVirtual(
    "a flow can leave the setting only after a clean stop, and cannot return to it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        const catchUp = (offsets: string) =>
          Effect.map(
            world.runAs({ offsets, "group.protocol": "consumer" }, { untilCaughtUp: true }),
            () => world.lines.at(-1)
          )
        yield* catchUp("equal")
        // As after a crash between a write and its commit.
        yield* hasRead(world, "flow", "orders", 2)
        assert.include(yield* catchUp("translated"), "so they would be duplicated")
        yield* catchUp("equal")
        world.append("orders", 0, "d")
        yield* catchUp("translated")
        assert.deepStrictEqual(world.values("orders"), ["b", "c", "d"])
        assert.include(yield* catchUp("equal"), "has run with translated offsets")
      })
  )

  itVirtual(
    "what a recreated target topic lacks is a backlog, which no allowed difference leaves behind",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* world.catchUp
        yield* removeTopic(world.west, "orders")
        world.west.createTopic("orders")
        const codes = (yield* world.promote({ dryRun: true })).flows[0]!.findingDetails.map(({ code }) => code)
        assert.include(codes, "backlog-to-drain")
        assert.notInclude(codes, "differences")
        const { ok, text } = yield* world.promote({ allow: ["differences"] })
        assert.isTrue(ok, text)
        assert.deepStrictEqual(readLog(world.west, "orders"), ["1=b", "2=c"])
      })
  )
})
