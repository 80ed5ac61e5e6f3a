/** `verify` compares a topic whose records are placed by key as a whole, and checks each key's partition. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { crc32 } from "node:zlib"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { murmur2 } from "../../../../src/kafka/wire/partitioners.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { COPY, makePlacedWorld } from "../../topics/placedWorld.ts"

const makeMirroredWorld = Effect.fnUntraced(function*(settings: Plain = {}, configs = {}) {
  const world = yield* makePlacedWorld({ "group.protocol": "consumer", ...settings }, configs)
  world.west.createTopic(COPY, { partitions: 3, settings: configs })
  if (settings["on.target.in.use"] === "continue") world.west.append(COPY, 1, [{ key: "theirs", value: "before" }])
  world.produce(120)
  yield* world.catchUp()
  const verify = Effect.map(world.command("verify --json"), ({ out }) => JSON.parse(out).flows[0].partitions[0])
  /** The last batch with records in a target partition. */
  const findBatch = (partition: number) => {
    const batch = world.west.log(COPY, partition).batches.findLast(({ view }) => !view.isControl)!
    const records = decodeRecords(batch.view).map(({ key, timestamp, value }) => (
      { key: String(key), value, timestampMs: Number(timestamp) }
    ))
    return { records, remove: () => world.west.punchHole(COPY, partition, batch.base, batch.last) }
  }
  return { ...world, verify, findBatch }
})

describe("verify, with records that are placed by key,", () => {
  itVirtual("names the partitions of lost, duplicated, altered and foreign records", () =>
    Effect.gen(function*() {
      const world = yield* makeMirroredWorld()
      const { records: [altered, ...lost], remove } = world.findBatch(1)
      remove()
      const alteredAt = world.west.append(COPY, 1, [{ ...altered, value: "other" }])
      const doubledAt = world.west.append(COPY, 2, world.findBatch(2).records.slice(0, 1))
      const foreignAt = world.west.append(COPY, 0, [{ key: "stranger", value: "x", timestampMs: 5 }])
      const report = yield* world.verify
      assert.deepInclude(report, { equal: false, lost: lost.length, doubled: 1, altered: 1, foreign: 1, misplaced: 0 })
      const find = (kind: string) => report.differences.find((one) => one.kind === kind)
      assert.deepInclude(find("lost"), { sourcePartition: crc32(lost[0].key) % 12 })
      assert.deepInclude(find("altered"), { targetPartition: 1, targetOffset: alteredAt, parts: ["value"] })
      assert.deepInclude(find("doubled"), { targetPartition: 2, targetOffset: doubledAt })
      assert.include((yield* world.command("verify")).out, `foreign     target partition 0 offset ${foreignAt}`)
    }))

  itVirtual("fails for a copy that is not in its key's partition", () =>
    Effect.gen(function*() {
      const world = yield* makeMirroredWorld()
      const { records, remove } = world.findBatch(1)
      remove()
      world.west.append(COPY, 2, records)
      assert.deepInclude(yield* world.verify, { equal: false, lost: 0, misplaced: records.length })
    }))

  itVirtual("does not accept the empty copy of a flow that has never run", () =>
    Effect.gen(function*() {
      const world = yield* makePlacedWorld({ "topic.start": { orders: "by_duration:P3D" } })
      world.west.createTopic(COPY, { partitions: 3 })
      world.produce(40)
      const { code, out } = yield* world.command("verify")
      assert.include(out, "40 lost")
      assert.strictEqual(code, 1)
    }))

  itVirtual("finds a loss among the records of other writers", () =>
    Effect.gen(function*() {
      const world = yield* makeMirroredWorld({ "on.target.in.use": "continue" })
      const { records, remove } = world.findBatch(1)
      world.west.append(COPY, 1, [{ key: "theirs", value: "after" }])
      const report = yield* world.verify
      assert.deepInclude(report, { equal: true, foreign: 0 })
      assert.strictEqual(report.explained.otherWriters, 2)
      remove()
      assert.deepInclude(yield* world.verify, { equal: false, lost: records.length })
    }))

  itVirtual(
    "accepts the copies of records that the source has deleted, but no later foreign record",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirroredWorld()
        world.east.deleteRecords("orders", crc32("customer-1") % 12, 2)
        const report = yield* world.verify
        assert.isTrue(report.equal)
        assert.strictEqual(report.explained.removedOnSource, 2)
        world.west.append(COPY, 0, [{ key: "stranger", value: "x" }])
        assert.deepInclude(yield* world.verify, { equal: false, foreign: 1 })
      })
  )

  itVirtual("accepts that the target has deleted copies only once they have expired", () =>
    Effect.gen(function*() {
      const world = yield* makeMirroredWorld({ "sync.topic.configs.enabled": false }, { "retention.ms": "60000" })
      world.west.deleteRecords(COPY, 1, 3)
      assert.deepInclude(yield* world.verify, { equal: false, lost: 3 })
      yield* Effect.sleep("61 seconds")
      assert.deepInclude(yield* world.verify, { equal: true, lost: 0 })
      const { records, remove } = world.findBatch(2)
      remove()
      assert.deepInclude(yield* world.verify, { equal: false, lost: records.length })
    }))

  itVirtual("excuses no more missing copies than the target has deleted offsets", () =>
    Effect.gen(function*() {
      const world = yield* makeMirroredWorld({ "sync.topic.configs.enabled": false }, { "retention.bytes": "1000" })
      world.west.deleteRecords(COPY, 1, 1)
      assert.deepInclude(yield* world.verify, { equal: true, lost: 0 })
      const { records, remove } = world.findBatch(1)
      remove()
      assert.deepInclude(yield* world.verify, { equal: false, lost: records.length })
    }))

  itVirtual(
    "accepts compaction on either side, and finds a key that ends with an old value",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirroredWorld({}, { "cleanup.policy": "compact" })
        for (const partition of [0, 1]) world.west.compact(COPY, partition)
        for (const partition of [0, 1, 2, 3, 4, 5]) world.east.compact("orders", partition)
        assert.deepInclude(yield* world.verify, { equal: true, stale: 0 })
        const partition = murmur2(Buffer.from("customer-1")) % 3
        world.west.append(COPY, partition, [{ key: "customer-1", value: "1" }])
        const report = yield* world.verify
        assert.deepInclude(report, { equal: false, stale: 1 })
        assert.deepInclude(report.staleKeys[0], { key: "customer-1", targetPartition: partition })
      })
  )
})
