import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { findHoles } from "../../../../src/progress/repair/holes.ts"
import { contains, rangeSet } from "../../../../src/util/offsetRanges.ts"

const view = { passed: [{ first: 0, last: 99 }], logStart: 0, done: [], undecided: [], firstOffset: 0 }

describe("the holes of a share partition", () => {
  it("are the offsets below the group's start offset that are not done", () => {
    const { gone, missing } = findHoles({ ...view, done: [{ first: 0, last: 39 }, { first: 45, last: 120 }] })
    assert.deepStrictEqual([missing, gone], [[{ first: 40, last: 44 }], []])
  })

  it("are empty until the group has started", () => {
    assert.deepStrictEqual(findHoles({ ...view, passed: [] }), { missing: [], gone: [] })
  })

  it("exclude offsets in an open transaction", () => {
    assert.deepStrictEqual(
      findHoles({ ...view, done: [{ first: 10, last: 99 }], undecided: [[{ first: 0, last: 9 }]] }).missing,
      []
    )
  })

  it("are reported separately if the source has deleted them", () => {
    const { gone, missing } = findHoles({
      ...view,
      logStart: 50,
      done: [{ first: 0, last: 39 }, { first: 45, last: 59 }]
    })
    assert.deepStrictEqual([missing, gone], [[{ first: 60, last: 99 }], [{ first: 40, last: 44 }]])
  })

  it("do not reach before the first done offset if the group started at the end", () => {
    assert.deepStrictEqual(findHoles({ ...view, firstOffset: null, done: [{ first: 70, last: 79 }] }).missing, [{
      first: 80,
      last: 99
    }])
    assert.deepStrictEqual(findHoles({ ...view, firstOffset: null }).missing, [])
  })

  it("include archived offsets past records that the group still holds", () => {
    const passed = [{ first: 0, last: 9 }, { first: 20, last: 29 }]
    assert.deepStrictEqual(findHoles({ ...view, passed, done: [{ first: 0, last: 24 }] }).missing, [{
      first: 25,
      last: 29
    }])
  })

  it("match the rule, offset by offset", async () => {
    const ranges = fc.array(fc.record({ first: fc.nat(60), size: fc.nat(8) }), { maxLength: 5 }).map((list) =>
      rangeSet(list.map(({ first, size }) => ({ first, last: first + size })))
    )
    await fc.assert(
      fc.property(
        ranges,
        fc.nat(70),
        ranges,
        ranges,
        fc.option(fc.nat(70)),
        (passed, logStart, done, open, firstOffset) => {
          const { gone, missing } = findHoles({ passed, logStart, done, undecided: [open], firstOffset })
          const first = done[0]?.first ?? Infinity
          for (let offset = 0; offset < 80; offset++) {
            const needsRepair = contains(passed, offset) && !contains(done, offset) && !contains(open, offset)
            assert.strictEqual(
              contains(missing, offset),
              needsRepair && offset >= logStart && offset >= Math.min(firstOffset ?? Infinity, first),
              `missing ${offset}`
            )
            assert.strictEqual(
              contains(gone, offset),
              needsRepair && offset < logStart && offset >= first,
              `gone ${offset}`
            )
          }
        }
      )
    )
  })
})
