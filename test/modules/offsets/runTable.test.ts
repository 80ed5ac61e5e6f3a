/** Compares RunTable's packed storage with a plain array of runs. */
import { assert, describe, it } from "vitest"
import * as fc from "fast-check"
import { sourceEndOf, exactRun, looseRun, openRun, type Run } from "../../../src/offsets/run.ts"
import { RunTable } from "../../../src/offsets/runTable.ts"

/** Builds a run, given the lowest source offset that it may have. */
type Made = (from: number) => Run

const target = fc.oneof(
  { weight: 9, arbitrary: fc.integer({ min: 5e9, max: 5e9 + 1e6 }) },
  { weight: 1, arbitrary: fc.constantFrom(0, 2 ** 50) }
)
const gap = fc.constantFrom(0, 0, 0, 1, 2, 2 ** 33)
const count = fc.oneof(
  { weight: 9, arbitrary: fc.integer({ min: 1, max: 1_000 }) },
  { weight: 1, arbitrary: fc.constant(2 ** 33) }
)
const made: fc.Arbitrary<Made> = fc.record({ gap, count, target, kind: fc.nat(9) }).map(
  ({ count, gap, kind, target }) => (from) =>
    kind === 0
      ? openRun(from + gap, count, target)
      : kind === 1
      ? looseRun(from + gap, count, target, target + 7)
      : exactRun(from + gap, count, target)
)

const change = fc.record({
  pushed: fc.array(made, { maxLength: 400, size: "max" }),
  from: fc.oneof(fc.constant(0), fc.nat()),
  /** Occasionally replaces all runs, as when the source has deleted their records. */
  taken: fc.oneof(fc.nat(5), fc.nat(600), fc.constant(Infinity)),
  /** What happens to each replaced run, in order. */
  fate: fc.array(fc.constantFrom("goes", "moves", "splits"), { minLength: 1, maxLength: 3 })
})

const changed = (run: Run, fate: string | undefined): ReadonlyArray<Run> =>
  fate === "goes"
    ? []
    : fate === "moves" || run.count === 1
    ? [exactRun(run.source, run.count, run.target + 5)]
    : [exactRun(run.source, 1, run.target), exactRun(run.source + 1, run.count - 1, 3)]

const lowestTarget = (runs: ReadonlyArray<Run>): number | null =>
  runs.reduce<number | null>((least, run) => Math.min(least ?? run.target, run.target), null)

describe("a run table", () => {
  it("holds the same runs as an array, whether few or many, dense or sparse", async () => {
    await fc.assert(
      fc.property(fc.array(change, { maxLength: 6, size: "max" }), (changes) => {
        const table = new RunTable()
        let list: ReadonlyArray<Run> = []
        for (const { fate, from, pushed, taken } of changes) {
          for (const make of pushed) {
            const last = list.at(-1)
            const run = make(last === undefined ? 0 : sourceEndOf(last))
            list = [...list, run]
            table.push(run)
          }
          const at = from % (list.length + 1)
          const to = Math.min(list.length, at + taken)
          const runs = list.slice(at, to).flatMap((run, n) => changed(run, fate[n % fate.length]))
          list = [...list.slice(0, at), ...runs, ...list.slice(to)]
          table.replace(at, to, runs)
          assert.deepStrictEqual(table.slice(), list)
          assert.strictEqual(table.size, list.length)
        }
        assert.deepStrictEqual([...table.scanReaching(0)], list)
        const target = list[list.length >> 1]?.high ?? 0
        const reaches = ({ high }: Run) => high >= target
        assert.deepStrictEqual([...table.scanReaching(target)].filter(reaches), list.filter(reaches))
        assert.deepStrictEqual(table.slice(70, 300), list.slice(70, 300))
        assert.isUndefined(table.at(list.length))
        for (let n = 0; n < list.length; n += 1 + Math.floor(list.length / 20)) {
          const run = list[n] as Run
          assert.deepStrictEqual(table.at(n), run)
          assert.strictEqual(table.indexAfter(run.source), n)
          assert.strictEqual(table.lowestFrom(n)?.offset, lowestTarget(list.slice(n)))
        }
        assert.strictEqual(table.indexAfter(Infinity), list.length)
        assert.isNull(table.lowestFrom(list.length))
      }),
      { numRuns: 60, endOnFailure: true }
    )
  })
})
