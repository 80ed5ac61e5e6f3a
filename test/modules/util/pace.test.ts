import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { Pace, PACE_TICK_MS } from "../../../src/util/pace.ts"

const startRest = Effect.fnUntraced(function*(intervalMs: number) {
  const pace = new Pace()
  pace.set("idle-alone")
  const fiber = yield* Effect.forkChild(pace.rest(intervalMs), { startImmediately: true })
  return { pace, hasEnded: () => fiber.pollUnsafe() !== undefined }
})

describe("the rest of an idle flow", () => {
  it.effect("ends at the tick that completes six intervals", () =>
    Effect.gen(function*() {
      const { hasEnded, pace } = yield* startRest(PACE_TICK_MS)
      for (let ticks = 0; ticks < 6; ticks++) {
        yield* TestClock.adjust(PACE_TICK_MS)
        assert.isFalse(hasEnded())
        pace.tick()
      }
      assert.isTrue(hasEnded())
    }))

  it.effect("ends when the flow wakes, but not before its usual interval", () =>
    Effect.gen(function*() {
      const [short, long] = [yield* startRest(1_000), yield* startRest(5_000)]
      yield* TestClock.adjust(2_000)
      for (const { pace } of [short, long]) pace.set("busy")
      assert.isTrue(short.hasEnded())
      yield* TestClock.adjust(2_999)
      assert.isFalse(long.hasEnded())
      yield* TestClock.adjust(1)
      assert.isTrue(long.hasEnded())
    }))
})
