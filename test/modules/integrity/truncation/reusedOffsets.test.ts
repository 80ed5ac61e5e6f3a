import { assert, it } from "vitest"
import { SkipRecord } from "../../../../src/flow/state/commandRecords.ts"
import { findReusedFrom, keepTruncations, makeGapRules, planGap } from "../../../../src/flow/state/storedGaps.ts"
import { planGapResets } from "../../../../src/integrity/truncation/reusedOffsets.ts"
import { LogStartsRecord } from "../../../../src/flow/state/topicRecords.ts"
import { UnreadOffsetsRecord } from "../../../../src/flow/state/repair.ts"
import { planSkipRemovals } from "../../../../src/flow/state/flowCommands.ts"

const AT = { topic: "orders", topicId: "id", partition: 1 }
const GAP = { ...AT, records: 0, earlierRecords: 0, message: "", isAccepted: true, turn: 0, foundAtMs: 1 }
const reused = [{ ...AT, from: 20 }]

it("only the skips of reused offsets are removed", () => {
  const keys = [["1", "19"], ["1", "20"], ["0", "20"]].map(([partition, offset]) =>
    ["orders", "id", partition!, offset!] as const
  )
  const records = new Map(keys.map((key) => SkipRecord.make(key, true)))
  assert.deepStrictEqual(planSkipRemovals(records, reused), [SkipRecord.tombstone(keys[1]!)])
})

it("a deletion that was accepted does not cover the records that reuse its offsets", () => {
  const before = new Map([
    planGap({ ...GAP, kind: "deleted", from: 22, to: 25 }),
    LogStartsRecord.make(["orders", "id"], [25, 25, null]),
    UnreadOffsetsRecord.make(["id", "1"], 25)
  ])
  const after = new Map([...before, ...planGapResets(before, reused)])
  assert.deepStrictEqual(makeGapRules(() => after).listAccounted(AT), [{ first: 0, last: 19 }])
  assert.deepStrictEqual(LogStartsRecord.get(after, ["orders", "id"]), [25, 20, null])
  assert.strictEqual(UnreadOffsetsRecord.get(after, ["id", "1"]), 20)
  assert.isEmpty(planGapResets(after, reused))
})

it("a truncation stores its generation, and concerns no later one", () => {
  const record = planGap({ ...GAP, kind: "truncated", from: 20, to: 30, generation: 2 })
  assert.deepStrictEqual(record, [
    `["source-gap","orders","id","1","truncated"]`,
    `{"from":20,"to":30,"records":0,"earlierRecords":0,"message":"","isAccepted":true,"turn":0,"foundAtMs":1,"generation":2}`
  ])
  assert.deepStrictEqual([2, 3].map((generation) => findReusedFrom(new Map([record]), AT, generation)), [20, Infinity])
})

it("a truncation keeps where the last 32 before it began", () => {
  const truncate = (stored, generation: number) => {
    const gap = { ...GAP, kind: "truncated", from: 20 + generation, to: 90, generation } as const
    return { ...gap, ...keepTruncations(stored, gap) }
  }
  const record = planGap(truncate(truncate(undefined, 0), 1))
  assert.strictEqual(
    record[1],
    `{"from":21,"to":90,"records":0,"earlierRecords":0,"message":"","isAccepted":true,"turn":0,"foundAtMs":1,"generation":1,"earlier":[{"generation":0,"from":20}]}`
  )
  assert.deepStrictEqual([0, 1, 2].map((generation) => findReusedFrom(new Map([record]), AT, generation)), [
    20,
    21,
    Infinity
  ])
  const last = Array.from({ length: 34 }, (_, n) => n).reduce(truncate, undefined)
  assert.strictEqual(findReusedFrom(new Map([planGap(last)]), AT, 0), 21)
})
