import { assert, describe, it } from "@effect/vitest"
import { CallRate } from "../../../src/mirror/callRate.ts"

describe("the rate of two concurrent calls", () => {
  it.each([
    { callsMs: [], finished: 0, limit: 32, isLockBound: false },
    { callsMs: [10, 30], finished: 0, limit: 40, isLockBound: false },
    { callsMs: [20], finished: 7, limit: 47, isLockBound: false },
    { callsMs: [20], finished: 500, limit: 200, isLockBound: false },
    { callsMs: [60_000, 0], finished: 0, limit: 4, isLockBound: false },
    { callsMs: [0.8], finished: 500, limit: 1_000, isLockBound: true },
    { callsMs: [0.08], finished: 0, limit: null, isLockBound: true }
  ])("of $callsMs ms allows $limit records while $finished wait", ({ callsMs, finished, isLockBound, limit }) => {
    const rate = new CallRate(2)
    for (const ms of callsMs) rate.add(ms, false)
    // The duration of a failed call does not count.
    rate.add(300, true)
    assert.strictEqual(rate.computeLimit(finished), limit)
    assert.strictEqual(rate.isLockBound, isLockBound)
  })

  it.each([[5, 0, 0], [100, 0, 1_000], [100, 1, 422], [100, 6, 0]])(
    "after %i failures and %i successes spaces them by %i ms",
    (failures, successes, intervalMs) => {
      const rate = new CallRate(2)
      for (let n = 0; n < failures + successes; n++) rate.add(1, n < failures)
      assert.strictEqual(Math.round(rate.intervalMs), intervalMs)
    }
  )
})
