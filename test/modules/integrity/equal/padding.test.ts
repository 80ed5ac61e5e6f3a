/** What padding costs, and what it leaves in the target's first segment. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { estimatePadding } from "../../../../src/integrity/equal/padding.ts"
import { encodeBatch } from "../../../../src/kafka/wire/batch/records.ts"
import { deleteRecords } from "../../../../src/kafka/wire/messages/deleteRecords.ts"
import { makeEqualWorld, readLog } from "./equalWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

it.each(
  [["producer", "zstd"], ["lz4", "lz4"], ["snappy", "snappy"], ["gzip", "gzip"], ["uncompressed", "none"]] as const
)(
  "the estimate for compression.type=%s is the size of a batch",
  (type, codec) => {
    const records = Array.from(
      { length: 65_536 },
      (_, offset) => ({ offset, timestamp: 1n, key: null, value: null, headers: [] })
    )
    assert.closeTo(estimatePadding(records.length, type).bytes / encodeBatch(records, { codec }).length, 1, 0.1)
  }
)

itVirtual(
  "check estimates with the compression type that the target topic has or will get",
  () =>
    Effect.gen(function*() {
      const world = yield* makeEqualWorld()
      for (const topic of ["copied", "existing"]) world.createTopic(topic, 1_000_000)
      world.east.configure("topic", "copied", { "compression.type": "lz4" })
      world.west.createTopic("existing")
      world.west.configure("topic", "existing", { "compression.type": "gzip" })
      const changes = (yield* world.check({})).flows[0]!.changes.join("\n")
      assert.match(changes, /topic copied qualifies .* 4 MB per replica with compression.type=lz4/)
      assert.match(changes, /topic existing qualifies .* 1.4 MB per replica with compression.type=gzip/)
    })
)

itVirtual(
  "padding is no newer than the first record, so that it affects neither seeks by time nor retention",
  () =>
    Effect.gen(function*() {
      const world = yield* makeEqualWorld()
      const timestampMs = world.east.driver.nowMs() - 3 * 86_400_000
      world.createTopic("a", 70_000)
      world.east.append("a", 0, [{ value: "old", timestampMs }, { value: "new" }])
      const padded: Array<number> = []
      world.west.control(deleteRecords, () => {
        padded.push(...world.west.log("a", 0).batches.map(({ view }) => Number(view.maxTimestamp)))
        return { kind: "delay", requestMs: 0, responseMs: 0 }
      })
      yield* world.catchUp()
      assert.deepStrictEqual(padded, [timestampMs, timestampMs])
      assert.deepStrictEqual(readLog(world.west, "a"), ["70000=old", "70001=new"])
    })
)
