import { assert, describe, it } from "@effect/vitest"
import { chooseSourceOffset, type SourceOffsetChoice } from "../../../../src/sync/groups/groupsBack.ts"

describe("chooseSourceOffset, in a log that starts at 5 and is mirrored from 10", () => {
  it.each<[translated: number | null, committed: number | null, expected: SourceOffsetChoice]>([
    [null, 7, { kind: "unknown" }],
    [20, null, { kind: "translated", offset: 20 }],
    [20, 10, { kind: "translated", offset: 20 }],
    [20, 9, { kind: "kept", offset: 9 }],
    [20, 2, { kind: "kept", offset: 5 }]
  ])("with %s translated and %s committed", (translated, committed, expected) => {
    assert.deepStrictEqual(chooseSourceOffset(translated, { began: 10, committed, logStart: 5 }), expected)
  })
})
