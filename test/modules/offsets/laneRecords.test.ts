import { assert, it } from "@effect/vitest"
import * as fc from "fast-check"
import type { WrittenBatch } from "../../../src/mirror/laneTransaction.ts"
import { buildMapRecord } from "../../../src/offsets/laneRecords.ts"

const first = { topic: "in", topicId: "", partition: 0 }
const mostly = <A>(usual: A, other: A) => fc.constantFrom(usual, usual, usual, usual, other)

const batch = fc.record({
  source: mostly(first, { ...first, topic: "other" }),
  topic: mostly("out", "routed"),
  partition: mostly(0, 1),
  recordCount: fc.integer({ min: 1, max: 3 }),
  sourceGap: mostly(0, 1),
  targetGap: mostly(0, 1),
  isPlaced: mostly(true, false)
})

it("the map record of whole batches equals the one built record by record", async () => {
  await fc.assert(
    fc.property(fc.array(batch), (batches) => {
      const whole: Array<WrittenBatch> = []
      const listed: Array<WrittenBatch> = []
      let [from, to] = [0, 0]
      for (const { isPlaced, sourceGap, targetGap, ...output } of batches) {
        const baseOffset = isPlaced ? to : -1
        const offsets = Array.from({ length: output.recordCount }, (_, n) => from + n)
        whole.push({ baseOffset, output: { ...output, offsets: from } })
        listed.push({ baseOffset, output: { ...output, offsets } })
        from += output.recordCount + sourceGap
        to += output.recordCount + targetGap
      }
      assert.deepStrictEqual(buildMapRecord("c", [], whole, new Map()), buildMapRecord("c", [], listed, new Map()))
    }),
    { numRuns: 500 }
  )
})
