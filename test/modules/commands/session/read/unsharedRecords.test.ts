import { assert, it } from "vitest"
import { decideUnshared, type SharingFacts } from "../../../../../src/commands/session/read/unsharedRecords.ts"
import { emptyReport } from "../../../../../src/commands/verify/report.ts"
import { findUnsharedEnds } from "../../../../../src/flow/state/upgrade.ts"

const EQUAL = emptyReport([], "orders", 0)
const PLANNED: SharingFacts = {
  sourceStart: 10,
  sourceEnd: 50,
  targetEnd: 70,
  stored: { source: 0, target: 0 },
  hasStranded: false,
  deletedEnd: 0,
  comparison: EQUAL
}

const differ = (counts: object) => ({ comparison: { ...EQUAL, ...counts } })
const explain = (counts: object) => differ({ explained: { ...EQUAL.explained, ...counts } })

it.each<[string, Partial<SharingFacts>, number, number]>([
  ["a planned failover", {}, 0, 0],
  ["retention and compaction", explain({ removedOnSource: 1, removedOnTarget: 1 }), 0, 0],
  ["no comparison", { comparison: null }, 50, 70],
  ["stranded records", { hasStranded: true }, 50, 0],
  ["a lost record", differ({ lost: 1 }), 50, 0],
  ["a stale key", differ({ stale: 1 }), 50, 0],
  ["an altered record", differ({ altered: 1 }), 50, 70],
  ["a skipped record", explain({ skipped: 1 }), 50, 0],
  ["a dead-lettered record", explain({ deadLettered: 1 }), 50, 0],
  ["a foreign record", differ({ foreign: 1 }), 0, 70],
  ["deleted copies", { deletedEnd: 20 }, 20, 0],
  ["earlier causes", { stored: { source: 11, target: 5 } }, 11, 5],
  ["an earlier cause that has expired", { stored: { source: 10, target: 0 } }, 0, 0]
])("finds the records that only one cluster has after %s", (_, facts, source, target) => {
  assert.deepStrictEqual(decideUnshared({ ...PLANNED, ...facts }), { source, target })
})

it("takes no record for shared if an earlier release has reversed the topic", () => {
  assert.deepStrictEqual(findUnsharedEnds({ done: [{ first: 0, last: 6 }], targetOffset: 5 }), { source: 7, target: 5 })
})
