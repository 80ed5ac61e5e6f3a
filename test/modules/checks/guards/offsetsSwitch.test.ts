import { assert, describe, it } from "@effect/vitest"
import { mayBeUnfinished } from "../../../../src/checks/guards/offsetsSwitch.ts"
import type { LogReading, TargetLog } from "../../../../src/integrity/equal/targetLogs.ts"

const read = (log: Partial<TargetLog>): LogReading => ({
  kind: "read",
  log: { targetId: "id", start: 0, end: 10, equalEnd: 10, firstOffset: 0, lastTimestampMs: -1, problem: null, ...log }
})

describe("mayBeUnfinished", () => {
  it.each<[name: string, reading: LogReading, committed: number, expected: boolean]>([
    ["a missing partition", { kind: "missing", reason: "" }, 0, false],
    ["an unreadable partition", { kind: "unreadable", reason: "" }, 10, true],
    ["committed copies", read({}), 10, false],
    ["an uncommitted copy", read({}), 9, true],
    ["another producer's records", read({ end: 12 }), 10, false],
    ["padding", read({ firstOffset: 10 }), 10, true],
    ["deleted padding", read({ start: 10, firstOffset: 10 }), 0, false]
  ])("judges %s", (_, reading, committed, expected) => {
    assert.strictEqual(mayBeUnfinished(reading, committed), expected)
  })
})
