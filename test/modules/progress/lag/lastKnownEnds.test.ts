import { assert, describe, it } from "@effect/vitest"
import { decideOnSample } from "../../../../src/progress/lag/lastKnownEnds.ts"

const STORED = ["nothing", "older", "current"] as const

describe("decideOnSample", () => {
  it.each([
    [{ isLeader: true, isMirroring: true, isStale: false }, ["keep", "delete", "keep"]],
    [{ isLeader: true, isMirroring: true, isStale: true }, ["write", "write", "keep"]],
    [{ isLeader: true, isMirroring: false, isStale: false }, ["write", "keep", "keep"]],
    [{ isLeader: true, isMirroring: false, isStale: true }, ["write", "write", "keep"]],
    [{ isLeader: false, isMirroring: true, isStale: false }, ["keep", "keep", "keep"]],
    [{ isLeader: false, isMirroring: true, isStale: true }, ["keep", "keep", "keep"]],
    [{ isLeader: false, isMirroring: false, isStale: false }, ["write", "keep", "keep"]],
    [{ isLeader: false, isMirroring: false, isStale: true }, ["write", "keep", "keep"]]
  ])("with %j and no, an older or a current record: %j", (facts, expected) => {
    assert.deepStrictEqual(STORED.map((stored): string => decideOnSample({ ...facts, stored })), expected)
  })
})
