import { assert, describe, it } from "@effect/vitest"
import { resolveStartOffset } from "../../../../src/sync/groups/sharePositions.ts"

describe("resolveStartOffset", () => {
  it.each([
    { reset: "earliest", start: 0, since: 9, expected: 0 },
    { reset: "latest", start: 3, since: 9, expected: 9 },
    { reset: "earliest", start: undefined, since: 9, expected: "unknown" },
    { reset: "latest", start: 3, since: undefined, expected: "unknown" },
    { reset: "by_duration:pt1h", start: 3, since: 9, expected: "unknown" },
    { reset: undefined, start: 3, since: 9, expected: "unknown" }
  ])("%j", ({ expected, reset, since, start }) => {
    const offset = resolveStartOffset(reset, start, since)
    assert.strictEqual(offset.isKnown ? offset.value : "unknown", expected)
  })
})
