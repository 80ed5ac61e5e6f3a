import { assert, it } from "vitest"
import { ReplayRecord } from "../../../../src/flow/state/commandRecords.ts"
import { classifyDeadLettered } from "../../../../src/progress/lag/deadLetteredOffsets.ts"
import { between, format } from "../../../../src/util/offsetRanges.ts"

it("a dead-lettered record is not pending if a replay that an earlier release has overwritten may have covered it", () => {
  const [key, value] = ReplayRecord.make(["id", "0"], {
    generation: 2,
    requested: "5",
    from: 5,
    to: 10,
    earlierTargetId: null
  })
  const classify = (generation: number) => {
    const at = { topic: "orders", topicId: "id", partition: 0, generation, offsets: between(0, 10) }
    const { covered, pending, undetermined } = classifyDeadLettered(at, new Map([[key, value!]]), null)
    return [undetermined, pending, covered].map(format)
  }
  assert.deepStrictEqual([0, 1, 2].map(classify), [["0-4", "", "5-9"], ["", "0-4", "5-9"], ["", "0-9", ""]])
})
