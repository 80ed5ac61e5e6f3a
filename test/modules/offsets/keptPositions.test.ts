import { assert, describe, it } from "@effect/vitest"
import { indexPositions } from "../../../src/offsets/keptPositions.ts"
import { TOPIC } from "./snapshots.ts"
import { SyncedOffsetsRecord } from "../../../src/flow/state/groups.ts"

describe("the positions that a compaction keeps exact", () => {
  it.each([[0, [0, 5]], [1, [6]], [2, []]])(
    "are the latest and the stored ones of partition %i: %j",
    (partition, positions) => {
      const [key, value] = SyncedOffsetsRecord.make(["g", TOPIC.target], [[0, 5, 50], [1, 6, 60]])
      const latest = [
        { topic: TOPIC.source, partition: 0, position: 0 },
        { topic: TOPIC.source, partition: 1, position: null },
        { topic: "other", partition: 0, position: 9 }
      ]
      assert.deepStrictEqual(
        indexPositions([TOPIC], latest, new Map([[key, value!]]))(TOPIC.sourceId, partition),
        positions
      )
    }
  )
})
