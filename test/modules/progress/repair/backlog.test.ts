/** From which offset on the offset map shows what a share group has archived. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { ensureOffsetsTopic, openOffsetsTopic } from "../../../../src/offsets/offsetsTopic.ts"
import { RepairBacklog } from "../../../../src/progress/repair/backlog.ts"
import { between, format, intersect } from "../../../../src/util/offsetRanges.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import {
  CheckedOffsetsRecord,
  CheckingRecord,
  RedeliveredRecord,
  toRedeliveredRecords
} from "../../../../src/flow/state/repair.ts"
import { ProcessedRecord } from "../../../../src/flow/state/upgrade.ts"

/** The source has 50 records, and an operator has moved the group to offset 10. */
const setUp = Effect.gen(function*() {
  const broker = yield* makeEmbedded()
  const { id: topicId } = broker.createTopic("orders")
  broker.append("orders", 0, Array.from({ length: 50 }, () => ({ value: "v" })))
  const cluster = yield* broker.cluster("test")
  const at = { topic: "orders", topicId, partition: 0 }
  const moveGroup = (offset: number) => alterGroupOffsets(cluster, "g", "share", [{ ...at, offset, metadata: "" }])
  yield* moveGroup(10)
  yield* ensureOffsetsTopic(cluster, "f")
  const topic = yield* openOffsetsTopic(cluster, "f", "source")
  const controlLog = yield* makeControlLog({ target: cluster, flow: "f", log: () => {} })
  const start = Effect.gen(function*() {
    const unprocessed = new RepairBacklog(
      {
        source: cluster,
        target: cluster,
        flow: "f",
        groupId: "g",
        mode: "share",
        readCommitted: true,
        offsetReset: "earliest",
        firstOffset: () => 0,
        topics: () => [{ source: "orders", sourceId: topicId, target: "copy", partitions: 1 }],
        controlLog,
        log: () => {}
      },
      topic
    )
    yield* unprocessed.begin()
    /** The unprocessed offsets below 100. */
    return Effect.gen(function*() {
      const { of } = yield* unprocessed.read()
      yield* unprocessed.store()
      return format(intersect(of(at), between(0, 100)))
    })
  })
  const cover = (from: number, to: number) =>
    topic.append([{ clusterId: "source", sources: [{ ...at, done: between(from, to), targets: [] }] }])
  return { at, broker, check: yield* start, cluster, controlLog, cover, moveGroup, start, topic }
})

itVirtual(
  "what the group passed before the first start is left alone, and what it passes later is not",
  () =>
    Effect.gen(function*() {
      const { check, cover, moveGroup, start } = yield* setUp
      yield* cover(20, 30)
      assert.strictEqual(yield* check, "10-19, 30-99")
      yield* moveGroup(30)
      assert.strictEqual(yield* yield* start, "10-19, 30-99")
    })
)

itVirtual(
  "the checked offset advances now and then up to the first hole, so a map that loses records costs little",
  () =>
    Effect.gen(function*() {
      const { at, check, controlLog, cover } = yield* setUp
      const findChecked = () => CheckedOffsetsRecord.get(controlLog.cached(), ["g", at.topicId])?.offsets
      yield* Effect.all([check, cover(10, 20), cover(25, 30)])
      yield* Effect.andThen(Effect.sleep("4 minutes"), check)
      assert.deepStrictEqual(findChecked(), [10])
      yield* Effect.andThen(Effect.sleep("2 minutes"), check)
      assert.deepStrictEqual(findChecked(), [20])
      assert.strictEqual(yield* check, "20-24, 30-99")
    })
)

itVirtual(
  "after the map is recreated, every offset from the checked one on is unprocessed",
  () =>
    Effect.gen(function*() {
      const { broker, check, cluster, cover, topic } = yield* setUp
      yield* Effect.all([cover(10, 30), check, cover(30, 40), check])
      yield* removeTopic(broker, topic.name)
      yield* cluster.invalidate(topic.name)
      yield* ensureOffsetsTopic(cluster, "f")
      assert.strictEqual(yield* check, "30-99")
    })
)

itVirtual(
  "offsets that an earlier run has stored for repair stay unprocessed until the map covers them",
  () =>
    Effect.gen(function*() {
      const { at, check, controlLog, cover } = yield* setUp
      yield* controlLog.write(toRedeliveredRecords(at, between(2, 6)))
      yield* cover(2, 4)
      assert.strictEqual(yield* check, "4-5, 10-99")
      yield* cover(4, 6)
      assert.strictEqual(yield* check, "10-99")
      assert.isEmpty(RedeliveredRecord.list(controlLog.cached()))
    })
)

itVirtual("the control records keep their bytes", () =>
  Effect.sync(() =>
    assert.deepStrictEqual([
      CheckingRecord.make(["g"], true),
      CheckedOffsetsRecord.make(["g", "id"], { offsets: [7, null], generations: [0, 2] }),
      ProcessedRecord.make(["id", "writer"], [{ partition: 1, generation: 2, ranges: [{ first: 3, last: 4 }] }])
    ], [
      [`["checking","g"]`, "true"],
      [`["checked-offsets","g","id"]`, `{"offsets":[7,null],"generations":[0,2]}`],
      [`["processed","id","writer"]`, `[{"partition":1,"generation":2,"ranges":[{"first":3,"last":4}]}]`]
    ])
  ))
