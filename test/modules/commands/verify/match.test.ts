import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { type MatchCandidate, matchRecords } from "../../../../src/commands/verify/match.ts"
import type { RecordParts } from "../../../../src/commands/verify/digest.ts"

const one = (offset: number, parts: Partial<RecordParts> = {}, optional = false): MatchCandidate => {
  const all = { key: `k${offset}`, value: `v${offset}`, headers: "", timestamp: BigInt(offset), ...parts }
  return { topic: "t", offset, parts: all, optional, hash: `${all.key}/${all.value}/${all.headers}/${all.timestamp}` }
}
const like = (of: MatchCandidate, offset: number, parts: Partial<RecordParts> = {}): MatchCandidate => {
  const { optional: _, ...changed } = one(0, { ...of.parts, ...parts })
  return { ...changed, offset, optional: false }
}
const offsets = (list: ReadonlyArray<MatchCandidate>): ReadonlyArray<number> => list.map(({ offset }) => offset)

describe("candidate records", () => {
  it("are lost, duplicated, foreign or altered", () => {
    const source = [one(1), one(2), one(3), one(4)]
    const [a, b, c] = source as [MatchCandidate, MatchCandidate, MatchCandidate, MatchCandidate]
    const found = matchRecords(source, [like(a, 10), like(a, 12), like(b, 11, { value: "x" }), like(c, 13), one(99)])
    assert.deepStrictEqual(offsets(found.lost), [4])
    assert.deepStrictEqual(offsets(found.doubled), [12])
    assert.deepStrictEqual(offsets(found.foreign), [99])
    assert.deepStrictEqual(found.altered.map(({ source: s, target: t, what }) => [s.offset, t.offset, what]), [
      [2, 11, ["value"]]
    ])
  })

  it("that share nothing, or only a null key, are not paired as altered", () => {
    const found = matchRecords([one(1, { key: null })], [one(2, { key: null })])
    assert.deepStrictEqual([found.lost.length, found.foreign.length, found.altered.length], [1, 1, 0])
  })

  it("that are optional are not lost, and not foreign if the target has them", () => {
    const late = one(5, {}, true)
    assert.deepStrictEqual(matchRecords([late], []).lost, [])
    assert.deepStrictEqual(matchRecords([late], [like(late, 7)]).foreign, [])
    assert.deepStrictEqual(offsets(matchRecords([late], [like(late, 7), like(late, 8)]).doubled), [8])
  })

  it("with equal content are counted, and the later ones are reported as lost or duplicated", () => {
    const copies = (count: number, from: number) => Array.from({ length: count }, (_, i) => like(one(1), from + i))
    assert.deepStrictEqual(offsets(matchRecords(copies(5, 0), copies(3, 100)).lost), [3, 4])
    assert.deepStrictEqual(offsets(matchRecords(copies(2, 0), copies(5, 100)).doubled), [102, 103, 104])
  })

  it("are all accounted for, whatever the sides hold", async () => {
    const side = fc.array(fc.tuple(fc.integer({ min: 0, max: 3 }), fc.integer({ min: 0, max: 3 })), { maxLength: 20 })
    const build = (list: ReadonlyArray<readonly [number, number]>) =>
      list.map(([key, value], offset) =>
        one(offset, { key: key === 0 ? null : `k${key}`, value: `v${value}`, timestamp: 0n })
      )
    await fc.assert(fc.property(side, side, (ours, theirs) => {
      const [source, target] = [build(ours), build(theirs)]
      const { altered, doubled, foreign, lost } = matchRecords(source, target)
      const matched = source.length - lost.length - altered.length
      assert.strictEqual(target.length - doubled.length - foreign.length - altered.length, matched)
      assert.isAtLeast(matched, 0)
      for (const { source: s, target: t, what } of altered) {
        assert.isAbove(what.length, 0)
        assert.notStrictEqual(s.hash, t.hash)
      }
    }))
  })
})
