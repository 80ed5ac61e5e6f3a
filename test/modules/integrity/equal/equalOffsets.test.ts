/** `offsets: equal`: what a consumer of the target reads, and what the operator is told when offsets cannot stay equal. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { bit, at } from "../../../../src/kafka/wire/batch/recordBatch.ts"
import { deleteRecords } from "../../../../src/kafka/wire/messages/deleteRecords.ts"
import { produce } from "../../../../src/kafka/wire/messages/produce.ts"
import { truncate } from "../../../kit/embedded/model/partitionLog.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { makeEqualWorld, readLog } from "./equalWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

describe("offsets: equal", () => {
  itVirtual(
    "pads each partition to the source's start, also an empty one, and leaves no padding",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("a", 0, 150_000, 70)
        world.append("a", 0, "x", "y")
        world.append("a", 1, "p", "q", "r")
        world.east.deleteRecords("a", 1, 150_001)
        yield* world.catchUp()
        assert.deepStrictEqual(world.lines.filter((line) => /^(failed|Warn|Error)/.test(line)), [])
        assert.deepStrictEqual([0, 1, 2].map((n) => readLog(world.west, "a", n)), [
          ["0=x", "1=y"],
          ["150001=q", "150002=r"],
          []
        ])
        assert.deepInclude(world.west.log("a", 2), { startOffset: 70, endOffset: 70 })
        assert.isTrue(
          world.lines.some((line) => line.includes("a-1 on the target is being padded: offset 0 of 150001"))
        )
      })
  )

  itVirtual(
    "writes no record before the padding is deleted, and continues it after a restart",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("a", 500)
        world.append("a", 0, "gone", "kept")
        const denied = {
          throttleTimeMs: 0,
          topics: [{ name: "a", partitions: [{ partitionIndex: 0, lowWatermark: -1, errorCode: 29 }] }]
        }
        world.west.faults(({ apiKey }) => apiKey === deleteRecords.key ? { kind: "answer", response: denied } : null)
        const stop = yield* world.start()
        yield* world.untilLogged("a-0 is blocked: could not delete the padding of a-0, which needs the DELETE ACL")
        yield* stop
        assert.strictEqual(world.west.log("a", 0).endOffset, 500)
        world.west.faults(() => null)
        // Nothing is mirrored yet, so the padding follows the source's retention.
        world.east.deleteRecords("a", 0, 501)
        yield* world.catchUp()
        assert.deepStrictEqual(readLog(world.west, "a"), ["501=kept"])
      })
  )

  itVirtual(
    "continues from the target's end, whatever its group has committed, across the wrap of the sequence",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("a", 0)
        world.append("a", 0, "first")
        yield* world.catchUp()
        // Both logs jump, as if the flow had mirrored that far and retention had deleted it all.
        const start = 2 ** 31 - 2
        for (const log of [world.east.log("a", 0), world.west.log("a", 0)]) {
          Object.assign(log, { startOffset: start, endOffset: start, batches: [] })
          log.producers.clear()
        }
        world.append("a", 0, "b", "c", "d")
        yield* world.catchUp({ "group.id": "second" })
        world.append("a", 0, "e")
        yield* world.catchUp({ "group.id": "third" })
        assert.deepStrictEqual(
          readLog(world.west, "a"),
          ["b", "c", "d", "e"].map((value, n) => `${start + n}=${value}`)
        )
      })
  )

  itVirtual(
    "splits a batch that is too large, and blocks at a record that is, without advising to skip it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld({ "sync.topic.configs.enabled": false })
        world.createTopic("a", 3_000)
        world.west.createTopic("a", { settings: { "max.message.bytes": "1000" } })
        world.append("a", 0, ...["a", "b", "c"].map((letter) => letter.repeat(600)), "d".repeat(2_000), "e")
        yield* world.run
        yield* world.untilLogged("a-0 is blocked: offset 3003")
        assert.deepStrictEqual(readLog(world.west, "a"), readLog(world.east, "a").slice(0, 3))
        assert.notMatch(world.lines.join("\n"), /onceover skip|deadletter/)
        world.west.configure("topic", "a", { "max.message.bytes": "10000" })
        yield* world.untilEqual("a")
      })
  )

  itVirtual(
    "blocks only the partitions with a gap or a transaction, after the records before it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("a", 0, 0, 0)
        for (const partition of [0, 1, 2]) for (const value of ["a", "b", "c"]) world.append("a", partition, value)
        world.east.punchHole("a", 0, 1, 1)
        const { bytes } = world.east.log("a", 1).batches[2]!.view
        bytes.writeUInt16BE(bit.transactional, at.attributes)
        world.createTopic("table", 0)
        world.east.configure("topic", "table", { "cleanup.policy": "compact" })
        world.createTopic("far", 1_001)
        const { problems } = (yield* world.check({ "offsets.max.padding": 1_000 })).flows[0]!
        assert.deepStrictEqual(problems.map((problem) => problem.split(" ")[0]).toSorted(), ["a-0", "far-0", "table-0"])
        yield* world.start({ "offsets.max.padding": 1_000 })
        yield* world.untilLogged("a-0 is blocked: offset 1 has no record")
        yield* world.untilLogged("a-1 is blocked: offset 2 was written in a transaction")
        yield* world.untilLogged("table-0 is blocked: the topic is compacted")
        yield* world.untilLogged("far-0 is blocked: the source's log starts at offset 1001")
        yield* world.untilEqual("a", 2)
        assert.deepStrictEqual([0, 1].map((n) => readLog(world.west, "a", n)), [["0=a"], ["0=a", "1=b"]])
      })
  )

  itVirtual(
    "blocks before it writes after another producer's record, and starts over once the topic is deleted",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("a", 10)
        world.append("a", 0, "a")
        yield* world.run
        yield* world.untilEqual("a")
        world.west.append("a", 0, [{ value: "foreign" }])
        yield* Effect.sleep(1_100)
        world.append("a", 0, "b")
        yield* world.untilLogged(
          "a-0 is blocked: a-0 on the target has records that this flow did not write, from offset 11"
        )
        assert.deepStrictEqual(readLog(world.west, "a"), ["10=a", "11=foreign"])
        yield* removeTopic(world.west, "a")
        yield* world.untilEqual("a")
      })
  )

  itVirtual(
    "reports a batch that landed at another offset, also after retention has deleted it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("a", 0)
        world.append("a", 0, "a")
        const stop = yield* world.start()
        yield* world.untilEqual("a")
        const { id } = world.west.state.topics.get("a")!
        world.west.control(produce, ({ request }) => {
          if (!JSON.stringify(request).includes(id)) return null
          world.west.log("a", 0).endOffset++
          return { kind: "delay", requestMs: 0, responseMs: 0 }
        })
        world.append("a", 0, "b")
        yield* world.untilLogged("a-0 is blocked: a-0 on the target is shifted from offset 1")
        yield* stop
        world.west.deleteRecords("a", 0, 3)
        world.append("a", 0, "c", "d")
        world.east.deleteRecords("a", 0, 3)
        assert.include((yield* world.check({})).flows[0]?.problems.join(), "is shifted from offset 1")
      })
  )

  itVirtual(
    "leaves out a topic that has other records, and advises another name instead of appending",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("used", 0)
        world.append("used", 0, "a")
        world.west.createTopic("used")
        world.west.append("used", 0, [{ value: "foreign" }])
        const stop = yield* world.start()
        yield* world.untilLogged("To mirror it under another name, add it to topic.mapping")
        assert.notMatch(world.lines.join("\n"), /on\.target\.in\.use|--pass-over/)
        yield* stop
        yield* world.catchUp({ "topic.mapping": { used: "other" } })
        assert.deepStrictEqual([readLog(world.west, "used"), readLog(world.west, "other")], [["0=foreign"], ["0=a"]])
      })
  )

  itVirtual(
    "blocks a partition that retention has overtaken or whose source was recreated, and mirrors the others",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld({ "on.target.in.use": "continue" })
        for (const topic of ["late", "again", "used"]) world.createTopic(topic, 0, 0)
        world.west.createTopic("used", { partitions: 2 })
        world.west.append("used", 0, [{ value: "foreign" }])
        for (const topic of ["late", "again"]) world.append(topic, 0, "a")
        const stop = yield* world.start()
        yield* world.untilLogged("used-0 is blocked: used-0 on the target has records that this flow did not write")
        for (const topic of ["late", "again"]) yield* world.untilEqual(topic)
        yield* stop
        world.append("late", 0, "b", "c")
        world.east.deleteRecords("late", 0, 2)
        yield* removeTopic(world.east, "again")
        world.createTopic("again", 0, 0)
        world.append("again", 0, "new", "newer")
        yield* world.run
        yield* world.untilLogged("late-0 is blocked: the source deleted offsets 1 to 1 before they were mirrored")
        yield* world.untilLogged("again-0 is blocked: again was recreated on the source")
        world.append("late", 1, "z")
        yield* world.untilEqual("late", 1)
        assert.deepStrictEqual([readLog(world.west, "late"), readLog(world.west, "again")], [["0=a"], ["0=a"]])
        assert.notInclude(world.lines.join("\n"), "on.source.gap")
      })
  )

  itVirtual(
    "blocks a source topic that is recreated while the flow runs, also before it has a record",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("again", 0)
        world.append("again", 0, "a")
        yield* world.run
        yield* world.untilEqual("again")
        yield* removeTopic(world.east, "again")
        world.createTopic("again", 4)
        yield* world.untilLogged("again-0 is blocked: again was recreated on the source")
        yield* removeTopic(world.west, "again")
        yield* world.untilEqual("again")
        assert.strictEqual(world.west.log("again", 0).startOffset, 4)
      })
  )

  itVirtual(
    "writes again what the target has lost, and blocks if the source has lost records",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("a", 0, 0)
        for (const partition of [0, 1]) world.append("a", partition, "a")
        const stop = yield* world.start()
        for (const partition of [0, 1]) yield* world.untilEqual("a", partition)
        for (const partition of [0, 1]) world.append("a", partition, "b")
        for (const partition of [0, 1]) yield* world.untilEqual("a", partition)
        truncate(world.west.log("a", 0), 1)
        yield* world.untilEqual("a")
        yield* stop
        truncate(world.east.log("a", 1), 1)
        yield* world.run
        yield* world.untilLogged("a-1 is blocked: the source's log was truncated")
      })
  )

  itVirtual(
    "estimates the padding, and warns of records that outlast the producer's state",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("a", 1_000_000_000)
        world.east.append("a", 0, [{ value: "old", timestampMs: world.east.driver.nowMs() - 2.5 * 86_400_000 }])
        const { changes, problems, warnings } = (yield* world.check({})).flows[0]!
        assert.deepStrictEqual(problems, [])
        assert.include(
          changes,
          "topic a qualifies for offsets: equal after 1000000000 offsets of padding: about 120 s of broker CPU, and 870 MB per replica"
        )
        assert.include(warnings.join(), "--add-config producer.id.expiration.ms=345600000")
        world.west.configure("broker", "", { "producer.id.expiration.ms": "345600000" })
        assert.notInclude((yield* world.check({})).flows[0]?.warnings.join(), "expiration")
      })
  )
})
