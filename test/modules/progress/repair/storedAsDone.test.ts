import { assert, describe, it } from "@effect/vitest"
import type { ControlRecord } from "../../../../src/flow/control/recordKind.ts"
import { planEvidenceRemovals, ProcessedRecord } from "../../../../src/flow/state/upgrade.ts"
import { readStoredAsDone } from "../../../../src/progress/repair/storedAsDone.ts"
import { between } from "../../../../src/util/offsetRanges.ts"
import { delivery } from "../../mirror/batches.ts"
import {
  CheckedOffsetsRecord,
  isChecking,
  planEndOfCheck,
  planStartOfCheck,
  readChecked,
  toRedeliveredRecords
} from "../../../../src/flow/state/repair.ts"

const AT = delivery([[0, 9]], [])

const checkUpTo = (offset: number, generation = 0) =>
  CheckedOffsetsRecord.make(["g", AT.topicId], { offsets: [offset], generations: [generation] })
const storeProcessed = (writer: string, from: number, to: number) =>
  ProcessedRecord.make([AT.topicId, writer], [{ partition: 0, generation: 0, ranges: between(from, to) }])

const setUp = (initial: ReadonlyArray<ControlRecord>) => {
  const records = new Map<string, string>()
  const apply = (changes: ReadonlyArray<ControlRecord>) => {
    for (const [key, value] of changes) {
      if (value === null) records.delete(key)
      else records.set(key, value)
    }
  }
  apply(initial)
  return { apply, records }
}

describe("checked offsets", () => {
  it.each([[0, between(2, Infinity)], [1, between(2, 5)], [2, []]])(
    "of generation 1 apply to generation %i as %j",
    (generation, checked) => {
      const { records } = setUp([checkUpTo(5, 1), ...toRedeliveredRecords(AT, between(0, 2))])
      assert.deepStrictEqual(readChecked(records, "g")(AT, generation), checked)
      assert.deepStrictEqual(readChecked(records, "other")(AT, generation), [])
    }
  )

  it("begin as unknown for a partition without a start offset, and end once", () => {
    const { apply, records } = setUp(
      planStartOfCheck(new Map(), "g", [2, 0].map((partition) => ({ ...AT, partition, offset: 7 })))
    )
    assert.deepStrictEqual(CheckedOffsetsRecord.get(records, ["g", AT.topicId]), {
      offsets: [7, null, 7],
      generations: [0, 0, 0]
    })
    assert.isTrue(isChecking(records, "g"))
    apply(planEndOfCheck(records, "g"))
    assert.isFalse(isChecking(records, "g"))
    assert.deepStrictEqual(planEndOfCheck(records, "g"), [])
  })

  it("count as processed together with what every writer has stored, and replace what they cover", () => {
    const { records } = setUp([
      checkUpTo(5),
      storeProcessed("a", 2, 5),
      storeProcessed("b", 4, 6),
      storeProcessed("c", 6, 9)
    ])
    assert.deepStrictEqual(readStoredAsDone(records, "g")(AT), between(0, 9))
    assert.deepStrictEqual(readStoredAsDone(records, "g")({ ...AT, partition: 1 }), [])
    assert.deepStrictEqual(planEvidenceRemovals(records, "g"), [ProcessedRecord.tombstone([AT.topicId, "a"])])
  })
})
