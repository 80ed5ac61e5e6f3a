import { assert, describe, it } from "@effect/vitest"
import { decideStart, type StartDecision } from "../../../../src/integrity/equal/ownedPartitions.ts"
import type { TargetLog } from "../../../../src/integrity/equal/targetLogs.ts"

const MAX_PADDING = 100
const NEW: TargetLog = {
  targetId: "id",
  start: 0,
  end: 0,
  equalEnd: 0,
  firstOffset: null,
  lastTimestampMs: -1,
  problem: null
}
const PADDING: TargetLog = { ...NEW, end: 5, firstOffset: 10 }
const EMPTIED: TargetLog = { ...NEW, start: 20, end: 20, firstOffset: 10 }

describe("decideStart", () => {
  it.each<[name: string, log: TargetLog, logStart: number, expected: StartDecision]>([
    ["a new log begins at offset 0", NEW, 0, { kind: "begin", firstOffset: 0 }],
    ["a new log may need all the padding", NEW, MAX_PADDING, { kind: "begin", firstOffset: MAX_PADDING }],
    ["padding continues", PADDING, 10, { kind: "keep" }],
    ["padding follows the source's retention", PADDING, 11, { kind: "begin", firstOffset: 11 }],
    ["an emptied log that skips nothing continues", EMPTIED, 20, { kind: "keep" }],
    ["an emptied log that may skip a record needs proof", EMPTIED, 19, { kind: "confirm-writer" }]
  ])("%s", (_, log, logStart, expected) => {
    assert.deepStrictEqual(decideStart(log, { logStart, isCompacted: false }, MAX_PADDING), expected)
  })

  it.each([
    { logStart: MAX_PADDING + 1, isCompacted: false },
    { logStart: 0, isCompacted: true }
  ])("refuses a source with %j", (source) => {
    assert.strictEqual(decideStart(NEW, source, MAX_PADDING).kind, "refuse")
  })
})
