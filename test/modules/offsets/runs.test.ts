/** Compares a partition's runs with a table that has one row per record. */
import { assert, describe, it } from "vitest"
import * as fc from "fast-check"
import { exactRun, looseRun, type Run } from "../../../src/offsets/run.ts"
import { getMapBudget, planMerges } from "../../../src/offsets/merging.ts"
import { MAX_BLOCK_RUNS } from "../../../src/offsets/runBlock.ts"
import { mergeLoose, Runs } from "../../../src/offsets/runs.ts"

const runs = (...list: ReadonlyArray<Run>): Runs => {
  const made = new Runs()
  for (const run of list) made.add(run)
  return made
}

/** A table from source offset to target offset, in which the lower target offset wins. */
class Table {
  readonly #targetMaps = new Map<number, number>()

  add(run: Run): void {
    for (let n = 0; n < run.count; n++) {
      this.#targetMaps.set(run.source + n, Math.min(run.target + n, this.#targetMaps.get(run.source + n) ?? Infinity))
    }
  }
  from(source: number): number | null {
    const targets = [...this.#targetMaps].filter(([at]) => at >= source).map(([, target]) => target)
    return targets.length === 0 ? null : Math.min(...targets)
  }
  back(target: number): number | null {
    const targets = [...this.#targetMaps].filter(([, at]) => at >= target).map(([source]) => source)
    return targets.length === 0 ? null : Math.min(...targets)
  }
  get entries(): ReadonlyArray<readonly [number, number]> {
    return [...this.#targetMaps].sort(([a], [b]) => a - b)
  }
}

const exact = fc.tuple(fc.nat(60), fc.integer({ min: 1, max: 12 }), fc.nat(80)).map(([source, count, target]) =>
  exactRun(source, count, target)
)
const OFFSETS = Array.from({ length: 100 }, (_, n) => n)

/** Writes each source record once, as a mirror does: in shuffled runs, with gaps between them. */
const mirrored = fc.array(
  fc.record({
    count: fc.integer({ min: 1, max: 9 }),
    sourceHole: fc.nat(2),
    targetHole: fc.nat(2),
    order: fc.nat(1_000)
  }),
  { maxLength: 25 }
).map((pieces) => {
  let source = 0
  const placed = pieces.map(({ count, order, sourceHole, targetHole }) => {
    const at = source + sourceHole
    source = at + count
    return { source: at, count, targetHole, order }
  })
  let target = 0
  return placed.toSorted((a, b) => a.order - b.order).map((piece) => {
    const at = target
    target += piece.count + piece.targetHole
    return exactRun(piece.source, piece.count, at)
  })
})

describe("a list of runs", () => {
  const loose = fc.tuple(fc.nat(60), fc.integer({ min: 1, max: 12 }), fc.nat(80)).map(([source, count, target]) =>
    looseRun(source, count, target, target + 2 * count)
  )
  const lists = fc.array(fc.oneof(exact, exact, loose), { maxLength: 20 })

  it("gives the same map as its runs do one by one, whether it is sorted or not", async () => {
    await fc.assert(fc.property(lists, lists, fc.boolean(), (old, list, isSorted) => {
      const added = isSorted ? runs(...list).all : list
      const made = runs(...old)
      made.addAll(added)
      assert.deepStrictEqual(made.all, runs(...old, ...added).all)
    }))
  })

  it("rewrites each block once, however many of its runs fall into that block", () => {
    const everyOther = (first: number, target: number) =>
      Array.from({ length: 10_000 }, (_, n) => exactRun(first + 2 * n, 1, target + n))
    const [made, replayed] = [new Runs(), everyOther(1, 10_000)]
    made.addAll(everyOther(0, 0))
    const { version } = made
    made.addAll(replayed)
    assert.isAtMost(made.version - version, Math.ceil(10_000 / MAX_BLOCK_RUNS))
    assert.deepStrictEqual([made.size, made.exactOffset(9_998), made.exactOffset(9_999)], [20_000, 4_999, 14_999])
  })
})

describe("the runs of a partition", () => {
  it("give the same results as a per-record table, in any order and with repeats", async () => {
    await fc.assert(fc.property(fc.array(exact, { maxLength: 20 }), (added) => {
      const made = runs(...added)
      const table = new Table()
      for (const run of added) table.add(run)
      for (const at of OFFSETS) {
        const place = made.from(at)
        assert.deepStrictEqual(place === null ? null : place.offset, table.from(at))
        assert.isTrue(place === null || place.exact)
      }
      assert.deepStrictEqual(made.all, runs(...added.toReversed(), ...added).all)
      const spelled = made.all.flatMap((run) =>
        Array.from({ length: run.count }, (_, n) => [run.source + n, run.target + n] as const)
      )
      assert.deepStrictEqual(spelled, [...table.entries])
    }))
  })

  it("can be inverted if each record has one target offset", async () => {
    await fc.assert(fc.property(mirrored, (added) => {
      const table = new Table()
      for (const run of added) table.add(run)
      const { inverse } = runs(...added)
      for (let at = 0; at < 300; at++) assert.strictEqual(inverse.from(at)?.offset ?? null, table.back(at))
    }))
  })

  it("are joined if they are adjacent on source and target, in any order", () => {
    assert.deepStrictEqual(runs(exactRun(10, 5, 20), exactRun(0, 5, 10), exactRun(5, 5, 15)).all, [exactRun(0, 15, 10)])
    assert.strictEqual(runs(exactRun(0, 5, 0), exactRun(5, 5, 6)).size, 2)
  })

  it("never give too high an offset after merging, and stay exact where not merged", async () => {
    await fc.assert(
      fc.property(mirrored, fc.integer({ min: 1, max: 10 }), fc.integer({ min: 2, max: 5 }), (added, limit, each) => {
        const made = runs(...added)
        const truth = runs(...added)
        const budget = { ...getMapBudget(), lagPerMergedOffset: 0, minRunsPerMerge: 2, maxRunsPerMerge: each }
        for (const group of planMerges(made, limit, budget)) made.replace(mergeLoose(group))
        const firstExact = made.all.find((run) => !run.loose)?.source ?? Infinity
        for (let at = 0; at < 300; at++) {
          const merged = made.from(at)
          const full = truth.from(at)
          if (full !== null) assert.isAtMost(merged?.offset ?? Infinity, full.offset)
          if (at >= firstExact) assert.deepStrictEqual(merged, full)
        }
        for (let at = 0; at < 300; at++) {
          const merged = made.inverse.from(at)
          const full = truth.inverse.from(at)
          if (full !== null) assert.isAtMost(merged?.offset ?? Infinity, full.offset)
        }
        assert.isAtMost(made.size, limit + Math.ceil(truth.size / each))
      })
    )
  })

  it("prefer exact runs, and use loose ones only for the gaps", () => {
    const made = runs(exactRun(10, 10, 100), looseRun(0, 30, 0, 50))
    assert.deepStrictEqual(made.all, [looseRun(0, 10, 0, 50), exactRun(10, 10, 100), looseRun(20, 10, 0, 50)])
    assert.deepStrictEqual(made.from(5), { offset: 0, exact: false })
    assert.deepStrictEqual(made.from(30), null)
    made.add(exactRun(0, 10, 60))
    made.add(exactRun(20, 10, 110))
    assert.deepStrictEqual(made.all, [exactRun(0, 10, 60), exactRun(10, 20, 100)])
  })

  it("count the records that a consumer rereads from the translated offset", async () => {
    await fc.assert(fc.property(mirrored, fc.nat(300), (added, position) => {
      const made = runs(...added)
      const offset = made.from(position)?.offset ?? 0
      const before = Array.from({ length: position }, (_, source) => made.exactOffset(source))
      const again = before.filter((target) => target !== null && target >= offset)
      assert.strictEqual(made.countRereads(position, offset), again.length)
    }))
    // Two parts of a partition that were written in reverse order.
    assert.strictEqual(runs(exactRun(0, 10, 20), exactRun(10, 10, 0)).countRereads(13, 3), 10)
  })

  it("drop exactly the records that both clusters have deleted, except the last one", async () => {
    await fc.assert(fc.property(mirrored, fc.nat(150), (added, gone) => {
      const made = runs(...added)
      made.pruneBelow(gone, Infinity)
      const truth = runs(...added)
      const below = Math.min(gone, Math.max(...added.map((run) => run.source + run.count - 1)))
      for (let at = 0; at < 300; at++) assert.deepStrictEqual(made.from(at), truth.from(Math.max(at, below)))
      assert.isTrue(made.all.every((run) => run.source >= below))
    }))
  })

  it("stay exact for the records that only the target retains", async () => {
    await fc.assert(fc.property(mirrored, fc.nat(150), fc.nat(150), (added, gone, targetStart) => {
      const made = runs(...added)
      const truth = runs(...added)
      made.pruneBelow(gone, targetStart)
      for (let at = 0; at < 300; at++) {
        const copy = truth.exactOffset(at)
        if (at >= gone || (copy ?? 0) >= targetStart) assert.strictEqual(made.exactOffset(at), copy)
      }
    }))
  })

  it("continue after the source has deleted all their records", () => {
    const made = new Runs()
    for (let n = 0; n < 100; n++) made.add(exactRun(10 * n, 10, 11 * n))
    made.pruneBelow(2_000, 1_098)
    assert.deepStrictEqual(made.all, [exactRun(999, 1, 1_098)])
    assert.deepStrictEqual(made.endBefore(2_000), { offset: 1_099, exact: true })
    made.add(exactRun(2_000, 10, 2_200))
    assert.deepStrictEqual(made.from(2_000), { offset: 2_200, exact: true })
  })

  it("of a day of small transactions, each with a marker on the target, are merged in one call", () => {
    const made = new Runs()
    const count = 300_000
    for (let n = 0; n < count; n++) made.add(exactRun(10 * n, 10, 11 * n))
    assert.strictEqual(made.size, count)
    for (const group of planMerges(made, 99_000, getMapBudget())) made.replace(mergeLoose(group))
    assert.isAtMost(made.size, 100_000)
    assert.deepStrictEqual(made.from(10 * count - 5), { offset: 11 * count - 6, exact: true })
    assert.deepStrictEqual(made.from(65), { offset: 0, exact: false })
    made.add(exactRun(5, 1, 2))
    assert.strictEqual(made.exactOffset(5), 2)
  })
})

describe("of two runs for the same source offsets", () => {
  it.each([[3, 7], [7, 3]])("the lower target offset wins if both are loose (%i, then %i)", (first, second) => {
    const both = runs(looseRun(0, 5, first, 20), looseRun(0, 5, second, 20))
    assert.deepStrictEqual(both.from(0), { offset: 3, exact: false })
  })

  it("an exact one replaces a loose one with the same bounds", () => {
    assert.deepStrictEqual(runs(looseRun(0, 5, 10, 14), exactRun(0, 5, 10)).from(3), { offset: 13, exact: true })
  })
})
