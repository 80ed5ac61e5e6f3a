import { assert, describe, it } from "vitest"
import { computeThroughput, percentile } from "../../bench/figures.ts"
import { makeValues, VALUE_BYTES } from "../../bench/records.ts"

const samples = (...rows: ReadonlyArray<[seconds: number, cpuSeconds: number, offsets: number]>) =>
  rows.map(([seconds, cpuSeconds, offsets]) => ({ atMs: seconds * 1000, cpuSeconds, offsets }))

describe("figures of a run", () => {
  it("exclude startup, CPU time of earlier runs, and the wait at the end", () => {
    const run = samples(
      [0, 70, 0],
      [5, 74, 10],
      [6, 75, 20],
      [7, 76, 60],
      [8, 77, 100 - 5],
      [9, 78, 100],
      [20, 90, 100]
    )
    assert.deepStrictEqual(computeThroughput(run, 2e9), { mbPerSecond: 750, cpuSecondsPerGb: 2 / 1.5, seconds: 2 })
  })

  it("count the brokers' CPU time in the same window", () => {
    const run = samples([0, 0, 0], [1, 1, 25], [2, 2, 75], [3, 3, 100])
      .map((one) => ({ ...one, brokerSeconds: 50 + one.cpuSeconds ** 2 }))
    assert.strictEqual(computeThroughput(run, 1e9).brokerSecondsPerGb, 6)
  })

  it("are rejected if the window has no progress", () => {
    for (const run of [samples([0, 0, 0]), samples([0, 0, 0], [1, 1, 60], [2, 1, 60], [3, 2, 100])]) {
      assert.throws(() => computeThroughput(run, 1e9), /too short/)
    }
  })

  it("use interpolated percentiles", () => {
    assert.deepStrictEqual([0, 0.5, 1].map((fraction) => percentile([100, 9, 20, 10], fraction)), [9, 15, 100])
  })

  it("count values that are distinct JSON documents of the stated size", () => {
    const values = makeValues()
    assert.deepStrictEqual(new Set(values.map(({ length }) => length)), new Set([VALUE_BYTES]))
    const ids = values.map((value) => (JSON.parse(value.toString()) as { eventId: string }).eventId)
    assert.strictEqual(new Set(ids).size, values.length)
  })
})
