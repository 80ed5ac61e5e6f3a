import { assert, it } from "@effect/vitest"
import { Clock, Duration, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { makeStartSlots } from "../../../../src/service/startSlots.ts"

/** Starts 24 flows, each of which runs after `startMs`. Each timer of the slots fires `lateMs` late. */
const startFlows = Effect.fnUntraced(function*(lateMs: number, startMs = Infinity) {
  const clock = yield* Clock.clockWith(Effect.succeed)
  const late = Object.assign(Object.create(clock), {
    sleep: (duration) => clock.sleep(Duration.sum(duration, Duration.millis(lateMs)))
  })
  const { awaitQueued, take } = yield* makeStartSlots
  let started = 0
  const start = Effect.andThen(
    Effect.map(take(clock.sleep(Duration.millis(startMs))), () => started++),
    Effect.never
  )
  const fibers = yield* Effect.forEach(
    Array.from({ length: 24 }),
    () => Effect.forkScoped(Effect.provideService(start, Clock.Clock, late))
  )
  return { awaitQueued, fibers, countAfter: (ms: number) => Effect.map(TestClock.adjust(ms), () => started) }
})

it.effect("the first flows start at once, and the others do not wait for them", () =>
  Effect.gen(function*() {
    const { countAfter } = yield* startFlows(0)
    assert.deepStrictEqual([yield* countAfter(0), yield* countAfter(600), yield* countAfter(600)], [8, 16, 24])
  }))

it.effect("a process without spare time starts its flows more slowly, but starts them all", () =>
  Effect.gen(function*() {
    const { countAfter } = yield* startFlows(100)
    assert.deepStrictEqual([yield* countAfter(5_000), yield* countAfter(2_000), yield* countAfter(6_000)], [8, 16, 24])
  }))

it.effect("a process without spare time starts the next flow as soon as one runs", () =>
  Effect.gen(function*() {
    const { countAfter } = yield* startFlows(100, 200)
    assert.deepStrictEqual([yield* countAfter(100), yield* countAfter(200), yield* countAfter(200)], [8, 16, 24])
  }))

it.effect("a flow that is stopped while it waits takes no slot", () =>
  Effect.gen(function*() {
    const { countAfter, fibers } = yield* startFlows(0)
    yield* countAfter(0)
    yield* Fiber.interruptAll(fibers.slice(8, 16))
    assert.strictEqual(yield* countAfter(600), 16)
  }))

it.effect("work that can wait follows the flows that were queued before it, and holds no slot", () =>
  Effect.gen(function*() {
    const { awaitQueued, countAfter } = yield* startFlows(0)
    yield* countAfter(0)
    const waiting = yield* Effect.forkChild(awaitQueued)
    assert.strictEqual(yield* countAfter(600), 16)
    assert.isUndefined(waiting.pollUnsafe())
    assert.strictEqual(yield* countAfter(1_200), 24)
    yield* Fiber.join(waiting)
  }))
