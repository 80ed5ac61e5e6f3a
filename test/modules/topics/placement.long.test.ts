/** A flow with `partitioning: key` writes each record once, to its key's partition and in its key's order. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { crc32 } from "node:zlib"
import { readOrigin } from "../../../src/mirror/copy/deadLetters.ts"
import { ensureTopics } from "../../../src/kafka/admin/topicPlan.ts"
import { readCommitted } from "../../drill/healthy/records.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { removeTopic } from "../service/removeTopic.ts"
import { hasRead } from "../service/worldGroups.ts"
import { COPY, makePlacedWorld } from "./placedWorld.ts"

const listComplaints = ({ lines }) => lines.filter((line) => /^(Warn|Error|failed)/.test(line) && !/replica/.test(line))

for (const mode of ["share", "consumer"]) {
  describe(`placing by key in ${mode} mode`, () => {
    for (const partitions of [3, 48]) {
      itVirtual(
        `writes 12 partitions into ${partitions}, and nothing asks for attention`,
        () =>
          Effect.gen(function*() {
            const world = yield* makePlacedWorld({ "group.protocol": mode, "tasks.max": 2 })
            world.west.createTopic(COPY, { partitions })
            world.produce(200)
            yield* hasRead(world, "app", "orders", 1)
            assert.strictEqual((yield* world.command("check")).code, 0)
            yield* world.run
            yield* world.until("the backlog", () => world.readCopies().length === 200)
            world.produce(200)
            yield* Effect.sleep("45 seconds")
            world.assertPlaced(400)
            assert.strictEqual(world.countPartitions(), partitions)
            assert.deepStrictEqual(listComplaints(world), [])
            const { code, out } = yield* world.command("verify")
            assert.include(out, "Equal. 400 records: 0 lost, 0 duplicated, 0 altered, 0 foreign, 0 misplaced.")
            assert.strictEqual(code, 0)
          })
      )
    }

    itVirtual("refills a deleted copy with the partitions that it had", () =>
      Effect.gen(function*() {
        const world = yield* makePlacedWorld({ "group.protocol": mode })
        world.west.createTopic(COPY, { partitions: 5 })
        world.produce(100)
        yield* world.catchUp()
        yield* removeTopic(world.west, COPY)
        yield* world.run
        yield* world.untilCommitted(100)
        assert.strictEqual(world.countPartitions(), 5)
        world.assertPlaced(100)
        assert.strictEqual((yield* world.command("verify")).code, 0)
      }))
  })
}

describe("placing by key", () => {
  itVirtual(
    "follows librdkafka with key-crc32, and keeps the records without a key together",
    () =>
      Effect.gen(function*() {
        const world = yield* makePlacedWorld({ partitioning: "key-crc32" })
        world.west.createTopic(COPY, { partitions: 5 })
        world.produce(80)
        yield* world.catchUp()
        world.assertPlaced(80, COPY, crc32)
        world.east.append("orders", 7, [{ value: "none" }, { key: "", value: "empty" }])
        yield* world.catchUp()
        const keyless = world.readCopies().filter(({ key }) => !key).map(({ partition, value }) => [partition, value])
        assert.deepStrictEqual(keyless, [[2, "none"], [2, "empty"]])
      })
  )

  itVirtual(
    "places by a module's key, in the topic that it chooses, with one call for each record",
    () =>
      Effect.gen(function*() {
        const world = yield* makePlacedWorld()
        world.west.createTopic("chosen", { partitions: 7 })
        world.produce(120)
        const module = world.withModule(
          "rekey",
          `globalThis.placedCalls = (globalThis.placedCalls ?? 0) + 1
        return { topic: "chosen", key: String(record.key).toUpperCase() }`
        )
        yield* world.catchUp(module)
        world.assertPlaced(120, "chosen")
        assert.strictEqual(globalThis.placedCalls, 120)
        assert.strictEqual((yield* world.command("verify", module)).code, 0)
        delete globalThis.placedCalls
      })
  )

  itVirtual(
    "dead-letters a rejected record with its source position, and replays it to its key's partition",
    () =>
      Effect.gen(function*() {
        const world = yield* makePlacedWorld({
          "on.record.refused": "deadletter",
          "errors.deadletterqueue.topic.name": "dead",
          "sync.topic.configs.enabled": false
        })
        world.west.createTopic(COPY, { partitions: 3, settings: { "max.message.bytes": "2000" } })
        world.produce(60)
        const offset = world.east.append("orders", 11, [{ key: "large", value: `60${" ".repeat(3_000)}` }])
        yield* world.catchUp()
        const [letter] = readCommitted(world.west.log("dead", 0))
        assert.deepInclude(readOrigin(letter.headers), { topic: "orders", partition: 11, offset })
        assert.include((yield* world.command("verify")).out, `source offset ${offset} of orders-11`)

        world.west.configure("topic", COPY, { "max.message.bytes": "100000" })
        const replayed = yield* world.command("replay --topic orders --dead-letters --yes")
        assert.strictEqual(replayed.code, 0, replayed.out + replayed.err)
        world.assertPlaced(61)
        assert.include((yield* world.command("verify")).out, "Equal. 61 records")
      })
  )

  itVirtual("replays a partition, whose second copies verify accepts", () =>
    Effect.gen(function*() {
      const world = yield* makePlacedWorld()
      world.west.createTopic(COPY, { partitions: 3 })
      world.produce(120)
      yield* world.catchUp()
      const partition = crc32("customer-1") % 12
      const again = world.east.log("orders", partition).batches.length
      const { out } = yield* world.command(`replay --topic orders --partition ${partition} --from earliest --yes`)
      assert.include(out, "a second time")
      yield* world.catchUp()
      assert.lengthOf(world.readCopies(), 120 + again)
      const verified = yield* world.command("verify")
      assert.include(verified.out, `replays have written ${again} records again`)
      assert.strictEqual(verified.code, 0)
    }))

  itVirtual(
    "reports the records that a recreated copy lacks, also in a flow with a transform",
    () =>
      Effect.gen(function*() {
        const world = yield* makePlacedWorld({
          "on.target.recreated": "fail",
          transforms: "drop",
          "transforms.drop.type": "DropHeaders",
          "transforms.drop.headers": "user"
        })
        world.produce(40)
        yield* world.catchUp()
        yield* removeTopic(world.west, COPY)
        yield* world.run
        yield* world.until("the report", () => world.lines.some((line) => line.includes("so it lacks the records")))
      })
  )

  itVirtual("follows a target topic that has grown, and warns of it", () =>
    Effect.gen(function*() {
      const world = yield* makePlacedWorld()
      world.west.createTopic(COPY, { partitions: 3 })
      world.produce(40)
      yield* world.catchUp()
      yield* ensureTopics(yield* world.west.cluster("admin"), [{ name: COPY, partitions: 8 }], 1)
      world.produce(40)
      yield* world.catchUp()
      assert.isTrue(world.readCopies().some(({ partition }) => partition >= 3))
      assert.lengthOf(listComplaints(world).filter((line) => line.includes("has grown from 3 to 8 partitions")), 1)
      const { code, out } = yield* world.command("verify")
      assert.include(out, "has had 3, then 8 partitions")
      assert.strictEqual(code, 0)
    }))

  for (const [before, after] of [["source", "key"], ["key", "source"], ["key", "key-crc32"]]) {
    itVirtual(
      `leaves a topic out after a switch from ${before} to ${after}, until its copy is deleted`,
      () =>
        Effect.gen(function*() {
          const world = yield* makePlacedWorld({ partitioning: after })
          world.produce(40)
          yield* world.catchUp({ partitioning: before })
          world.produce(40)
          const checked = yield* world.command("check")
          assert.include(checked.out, `set partitioning: ${before}`)
          assert.strictEqual(checked.code, 1)
          yield* world.run
          yield* Effect.sleep("10 seconds")
          assert.lengthOf(world.readCopies(), 40)
          yield* removeTopic(world.west, COPY)
          yield* world.untilCommitted(80)
          world.assertPlaced(80, COPY, after === "key" ? undefined : crc32)
        })
    )

    itVirtual(
      `leaves it out after a switch from ${before} to ${after} if a module has chosen the target topic`,
      () =>
        Effect.gen(function*() {
          const world = yield* makePlacedWorld({ partitioning: after })
          const module = world.withModule("route", `return { ...record, topic: "chosen" }`)
          world.produce(40)
          yield* world.catchUp({ ...module, partitioning: before })
          world.produce(40)
          const checked = yield* world.command("check", module)
          assert.include(checked.out, `chosen has records that were placed by partitioning: ${before}`)
          yield* world.runAs(module)
          yield* Effect.sleep("10 seconds")
          assert.lengthOf(world.readCopies("chosen"), 40)
          yield* removeTopic(world.west, "chosen")
          yield* world.until("the advice to replay", () => world.lines.some((line) => line.includes("onceover replay")))
          assert.notInclude((yield* world.command("check", module)).out, "two partitions")
        })
    )
  }

  itVirtual("refuses to translate offsets, but compares keys", () =>
    Effect.gen(function*() {
      const world = yield* makePlacedWorld({}, { "cleanup.policy": "compact" })
      world.produce(40)
      yield* hasRead(world, "app", "orders", 1)
      yield* world.catchUp()
      const translated = yield* world.command("offsets translate --group app")
      assert.include(translated.out + translated.err, "places records by key")
      const keys = yield* world.command("keys --topic orders")
      assert.include(keys.out + keys.err, "no tombstone of orders was lost")
      assert.deepStrictEqual([translated.code, keys.code], [1, 0])
    }))

  itVirtual("does not mirror a restored source's surviving records again", () =>
    Effect.gen(function*() {
      const world = yield* makePlacedWorld({ "group.protocol": "consumer" })
      world.west.createTopic(COPY, { partitions: 3 })
      world.produce(80)
      yield* world.catchUp()
      const backup = world.east.backUp()
      world.produce(80)
      yield* world.catchUp()
      world.east.restore(backup)
      yield* world.run
      yield* Effect.sleep("30 seconds")
      assert.isNotEmpty(listComplaints(world))
      world.assertPlaced(160)
    }))
})

describe("a module that changes a key", () => {
  itVirtual("blocks its partition until the file has partitioning", () =>
    Effect.gen(function*() {
      const world = yield* makePlacedWorld({ partitioning: undefined })
      const module = world.withModule("upper", "return { key: String(record.key).toUpperCase() }")
      world.produce(40)
      yield* Effect.scoped(Effect.gen(function*() {
        yield* world.runAs(module)
        yield* world.until("the block", () => world.lines.some((line) => line.includes("or partitioning: source")))
      }))
      assert.deepStrictEqual(world.values(COPY), [])
      assert.include((yield* world.command("check --sample 1", module)).out, "Set partitioning: key")
      yield* world.catchUp({ ...module, partitioning: "key" })
      world.assertPlaced(40)
    }))
})

itVirtual(
  "a module that waits is not blamed for changing a key, although another flow reuses its record's memory",
  () =>
    Effect.gen(function*() {
      const start = Effect.fnUntraced(function*(name: string, body: string) {
        const world = yield* makePlacedWorld({ partitioning: undefined })
        world.east.append("orders", 0, [{ key: name, value: "v".repeat(1_000) }], "lz4")
        yield* world.runAs(world.withModule(name, body))
        return world
      })
      const calls: Array<() => void> = []
      process.on("lookup", (respond) => calls.push(respond))
      yield* Effect.addFinalizer(() => Effect.sync(() => process.removeAllListeners("lookup")))
      const slow = yield* start("slow", `return new Promise((end) => process.emit("lookup", () => end(record)))`)
      yield* slow.until("the call", () => calls.length > 0)
      const fast = yield* start("fast", "return record")
      yield* fast.until("the other flow's copy", () => fast.values(COPY).length === 1)
      calls[0]()
      yield* slow.until("the call's end", () => slow.values(COPY).length === 1 || calls.length > 1)
      assert.deepStrictEqual(slow.lines.filter((line) => line.includes("changes its key")), [])
      assert.lengthOf(calls, 1)
    })
)
