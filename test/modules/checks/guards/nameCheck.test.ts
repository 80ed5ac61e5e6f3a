import { assert, describe, it } from "@effect/vitest"
import { decideNameCheck, type NameCheck, type NameHistory } from "../../../../src/checks/guards/targetRenamed.ts"

const SAME: NameHistory = [{ target: "new", from: [] }]
const OTHER: NameHistory = [{ target: "old", from: [] }]
const BOTH: NameHistory = [...OTHER, { target: "new", from: [5] }]

describe("decideNameCheck", () => {
  it.each<[name: string, history: NameHistory | null, hasIdRecord: boolean, expected: NameCheck]>([
    ["a new topic with an id record", null, true, { kind: "nothing" }],
    ["a new topic without one", null, false, { kind: "store", history: SAME }],
    ["an unchanged name", SAME, false, { kind: "nothing" }],
    ["a changed name", OTHER, true, { kind: "compare", history: OTHER }],
    ["a name that has changed earlier", BOTH, true, { kind: "compare", history: BOTH }]
  ])("decides on %s", (_, history, hasIdRecord, expected) => {
    assert.deepStrictEqual(decideNameCheck("new", history, hasIdRecord), expected)
  })
})
