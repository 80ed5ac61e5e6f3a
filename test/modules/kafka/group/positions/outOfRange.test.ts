import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { detectTruncation, diagnoseOutOfRange } from "../../../../../src/kafka/group/positions/validatePositions.ts"

const at = { topic: "orders", partition: 3 }

describe("an out-of-range position", () => {
  it("below the log start offset reports the deleted range and resumes at the log start", () => {
    const gap = diagnoseOutOfRange(at, 10, { start: 60, end: 100 })
    assert.deepInclude(gap, { kind: "expired", from: 10, to: 60, count: 50, topic: "orders", partition: 3 })
    assert.match(
      gap?.message ?? "",
      /offsets 10 to 59 \(at most 50 records\) are gone from the source/
    )
  })
  it("past the log end offset has its own message and is not reported as expired", () => {
    const gap = diagnoseOutOfRange(at, 120, { start: 60, end: 100 })
    assert.deepInclude(gap, { kind: "beyond", from: 120, to: 60 })
    assert.match(gap?.message ?? "", /above the end of the source's log/)
  })
  it("within the log, including both boundaries, is not a gap", async () => {
    await fc.assert(fc.property(fc.nat(1_000), fc.nat(1_000), fc.nat(1_000), (start, length, into) => {
      assert.isNull(diagnoseOutOfRange(at, start + Math.min(into, length), { start, end: start + length }))
    }))
  })
})

describe("a position after a leader change", () => {
  it("reports the truncation offset if the log was truncated below it", () => {
    const gap = detectTruncation(at, 50, { leaderEpoch: 3, endOffset: 40 })
    assert.deepInclude(gap, { kind: "truncated", from: 50, to: 40, count: 10 })
  })
  it("is valid if the old epoch reaches it or the epoch is unknown", () => {
    assert.isNull(detectTruncation(at, 50, { leaderEpoch: 3, endOffset: 50 }))
    assert.isNull(detectTruncation(at, 50, { leaderEpoch: 3, endOffset: 70 }))
    assert.isNull(detectTruncation(at, 50, { leaderEpoch: -1, endOffset: -1 }))
  })
})
