import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { MutableRangeSet } from "../../../src/util/mutableRangeSet.ts"
import * as Ranges from "../../../src/util/offsetRanges.ts"

const range = fc.tuple(fc.integer({ min: 0, max: 60 }), fc.integer({ min: 0, max: 12 })).map(([first, more]) => ({
  first,
  last: first + more
}))
/** Enough of them for several chunks, in any order, some of which join what lies in several. */
const many = fc.array(
  fc.tuple(
    fc.integer({ min: 0, max: 6000 }),
    fc.oneof({ weight: 30, arbitrary: fc.constant(0) }, { weight: 1, arbitrary: fc.integer({ min: 0, max: 4000 }) })
  ).map(([n, more]) => ({ first: 3 * n, last: 3 * n + more })),
  { minLength: 1500, maxLength: 4000 }
)

const grown = (ranges: Ranges.RangeSet): MutableRangeSet => {
  const set = new MutableRangeSet()
  set.addAll(ranges)
  return set
}

describe("a mutable range set", () => {
  it("matches an immutable range set, whatever the order of additions", async () => {
    await fc.assert(fc.property(fc.array(range, { maxLength: 30 }), (ranges) => {
      const expected = Ranges.rangeSet(ranges)
      const set = grown(ranges)
      assert.deepStrictEqual(set.all, expected)
      assert.strictEqual(set.end, expected.at(-1)?.last ?? -1)
    }))
  })
  it("stores thousands of ranges and intersects them correctly", async () => {
    await fc.assert(
      fc.property(many, fc.array(range, { maxLength: 5 }), fc.integer({ min: 0, max: 15_000 }), (ranges, few, from) => {
        const expected = Ranges.rangeSet(ranges)
        const set = grown(ranges)
        assert.deepStrictEqual(set.all, expected)
        const asked = Ranges.rangeSet(
          few.map(({ first, last }) => ({ first: from + 30 * first, last: from + 30 * last }))
        )
        assert.deepStrictEqual(set.within(asked), Ranges.intersect(asked, expected))
      }),
      { numRuns: 60 }
    )
  })
  it("merges into one range as its gaps are filled", () => {
    const set = new MutableRangeSet()
    for (let n = 0; n < 5000; n++) set.add(2 * n, 2 * n)
    assert.lengthOf(set.all, 5000)
    for (let n = 4998; n >= 0; n--) set.add(2 * n + 1, 2 * n + 1)
    assert.deepStrictEqual(set.all, [{ first: 0, last: 9998 }])
  })
  it("starts empty", () => {
    const set = new MutableRangeSet()
    set.add(5, 4)
    assert.deepStrictEqual([set.all, set.within([{ first: 0, last: 9 }]), set.end], [[], [], -1])
  })
})
