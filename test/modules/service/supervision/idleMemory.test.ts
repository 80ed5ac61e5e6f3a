import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { releaseIdleMemory } from "../../../../src/service/idleMemory.ts"

describe("releasing idle memory", () => {
  it.effect("collects garbage once when the flows are idle, and again only after many more records", () =>
    Effect.gen(function*() {
      let mirrored = 0
      let collected = 0
      yield* Effect.forkChild(
        releaseIdleMemory({ mirrored: () => mirrored, resident: () => 0, collect: () => collected++ })
      )
      const afterChecks = (looks: number): Effect.Effect<number> =>
        Effect.map(TestClock.adjust(looks * 5_000), () => collected)
      assert.strictEqual(yield* afterChecks(1), 0, "what came before the first look is not known")
      assert.strictEqual(yield* afterChecks(1), 1)
      assert.strictEqual(yield* afterChecks(10), 1)
      for (let look = 0; look < 5; look++) {
        mirrored += 200
        assert.strictEqual(yield* afterChecks(1), 1, "records come all the time")
      }
      assert.strictEqual(yield* afterChecks(3), 2)
      mirrored++
      assert.strictEqual(yield* afterChecks(3), 2, "a record now and then")
      mirrored = 0
      assert.strictEqual(yield* afterChecks(3), 3, "a reload has stopped the flow")
      mirrored = 1_000
      assert.strictEqual(yield* afterChecks(3), 4, "the new flow counts from 0")
    }))

  it.effect("collects the garbage of a long start with few records, once they have ended", () =>
    Effect.gen(function*() {
      let [mirrored, resident, collected] = [0, 200e6, 0]
      const collect = () => collected++
      yield* Effect.forkChild(releaseIdleMemory({ mirrored: () => mirrored, resident: () => resident, collect }))
      yield* TestClock.adjust("20 seconds")
      mirrored = 600
      resident = 800e6
      yield* TestClock.adjust("30 seconds")
      assert.strictEqual(collected, 1, "only the collection before the first record")
      yield* TestClock.adjust("1 minute")
      assert.strictEqual(collected, 2)
      mirrored++
      yield* TestClock.adjust("5 minutes")
      assert.strictEqual(collected, 2, "the process has not grown since")
    }))

  it.effect("under constant load, collects garbage rarely, and only after the process has grown considerably", () =>
    Effect.gen(function*() {
      let mirrored = 0
      let resident = 100e6
      let collected = 0
      const collect = () => {
        collected++
        resident = 100e6
      }
      yield* Effect.forkChild(releaseIdleMemory({ mirrored: () => mirrored++, resident: () => resident, collect }))
      yield* TestClock.adjust("5 minutes")
      resident = 110e6
      yield* TestClock.adjust("1 hour")
      assert.strictEqual(collected, 0, "a little more is nothing")
      resident = 130e6
      yield* TestClock.adjust("5 seconds")
      assert.strictEqual(collected, 1)
      yield* TestClock.adjust("2 minutes")
      resident = 130e6
      yield* TestClock.adjust("7 minutes")
      assert.strictEqual(collected, 1, "ten minutes are not over")
      yield* TestClock.adjust("1 minute")
      assert.strictEqual(collected, 2)
      resident = 130e6
      yield* TestClock.adjust("1 hour")
      assert.strictEqual(collected, 2, "what the load needs is no growth")
    }))
})
