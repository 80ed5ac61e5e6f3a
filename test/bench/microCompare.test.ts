import { assert, describe, it } from "@effect/vitest"
import { readBaseline } from "../../bench/micro/baseline.ts"
import { casesOf, GROUPS } from "../../bench/micro/cases.ts"
import { compare, compareAll } from "../../bench/micro/compare.ts"

const problems = (before: number, now: number): number =>
  compare("instructions", { a: before }, { a: now }).problems.length

describe("comparing micro benchmarks with their baseline", () => {
  it("fails above 20%, but not at 20%", () => {
    assert.deepStrictEqual([problems(100_000, 120_000), problems(100_000, 120_101)], [0, 1])
  })
  it("reports the case, both figures and the change", () => {
    assert.deepStrictEqual(compare("heapBytes", { "read it": 1000 }, { "read it": 2500 }).problems, [
      "read it: 2,500 heap bytes per operation, 1,000 in the baseline (+150.0 %)"
    ])
  })
  it("reports an improvement without failing", () => {
    const { gains, problems: worse } = compare("bufferBytes", { a: 1_048_576 }, { a: 0 })
    assert.deepStrictEqual(worse, [])
    assert.deepStrictEqual(gains, ["a: 0 buffer bytes per operation, 1,048,576 in the baseline (-100.0 %)"])
  })
  it("ignores one extra object, but fails for a new copy", () => {
    const bytes = (now: number) => compare("bufferBytes", { a: 0 }, { a: now }).problems.length
    assert.deepStrictEqual([bytes(64), bytes(16_384)], [0, 1])
  })
  it("fails if a case has no baseline, or a baseline has no case", () => {
    assert.deepStrictEqual(compare("instructions", { old: 1 }, { new: 1 }).problems, [
      "new: has no instructions in the baseline",
      "old: is in the baseline, but no case has this name"
    ])
  })
  it("fails if a figure is NaN", () => {
    assert.lengthOf(compare("time", { a: 1 }, { a: NaN }).problems, 1)
  })
  it("reports a missing unit once", () => {
    assert.deepStrictEqual(compareAll({ heapBytes: { a: 1 } }, { heapBytes: { a: 1 }, time: { a: 1, b: 2 } }), {
      problems: ["the baseline has no time: create it with \"npm run bench -- check --update\""],
      gains: []
    })
  })
})

describe("micro benchmarks", () => {
  it("have unique names and an allocation baseline", async () => {
    const names: Array<string> = []
    for (const group of GROUPS) names.push(...(await casesOf(group)).map(({ name }) => name))
    const { figures } = readBaseline()
    for (const unit of ["heapBytes", "bufferBytes"] as const) {
      assert.deepStrictEqual(Object.keys(figures[unit] ?? {}).sort(), [...new Set(names)].sort(), unit)
    }
    assert.strictEqual(new Set(names).size, names.length)
  })
})
