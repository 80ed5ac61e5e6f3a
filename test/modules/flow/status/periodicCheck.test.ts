/** How the runner of periodic checks waits, and when it shows a failure. */
import { assert, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { Unavailable } from "../../../../src/flow/errors.ts"
import { type PeriodicCheck, runCheck } from "../../../../src/flow/status/periodicCheck.ts"
import { Signal } from "../../../../src/util/signal.ts"
import { makeFailure } from "../../../kit/flowFindings.ts"
import { findTask, watchFlowState } from "./flowStates.ts"

/** Runs a check that fails while `isDown` holds for the time, and otherwise does what `options.check` does. */
const start = Effect.fnUntraced(function*(isDown: (atMs: number) => boolean, options: Partial<PeriodicCheck> = {}) {
  const watched = yield* watchFlowState
  const times: Array<number> = []
  const check = Effect.flatMap(Clock.currentTimeMillis, (atMs) => {
    times.push(atMs)
    return isDown(atMs) ? Effect.fail(new Unavailable({ what: "no leader" })) : options.check ?? Effect.void
  })
  const periodic = { owner: "probe", purpose: "probe the topic", wait: 300_000, ...options, check }
  const fiber = yield* Effect.forkChild(runCheck(watched.state, periodic), { startImmediately: true })
  return { ...watched, fiber, times, listReasons: () => findTask(watched.state, "probe")?.reasons ?? [] }
})

it.effect("a failure of half a minute is neither shown, counted nor logged, although the interval is longer", () =>
  Effect.gen(function*() {
    const { counts, lines, state, times } = yield* start((atMs) => atMs < 30_000)
    yield* TestClock.adjust("6 minutes")
    assert.deepStrictEqual(times, [0, 15_000, 30_000, 330_000])
    assert.deepStrictEqual([findTask(state, "probe"), counts, lines], [undefined, [], []])
  }))

it.effect("a failure that lasts for a minute is shown until the check succeeds", () =>
  Effect.gen(function*() {
    const { counts, listReasons } = yield* start((atMs) => atMs < 100_000)
    yield* TestClock.adjust("61 seconds")
    assert.match(listReasons().join(), /^could not probe the topic: no leader/)
    assert.strictEqual(counts.at(-1), 1)
    yield* TestClock.adjust("45 seconds")
    assert.deepStrictEqual([listReasons(), counts.at(-1)], [[], 0])
  }))

it.effect("a failed check does not clear what the check before it has found", () =>
  Effect.gen(function*() {
    const check = Effect.succeed([makeFailure("the topic is open")])
    const { fiber, listReasons } = yield* start((atMs) => atMs > 0, { check })
    yield* TestClock.adjust("310 seconds")
    assert.deepStrictEqual(listReasons(), ["the topic is open"])
    yield* Fiber.interrupt(fiber)
    assert.deepStrictEqual(listReasons(), [])
  }))

it.effect.each([["source", 0], ["target", 1]] as const)(
  "a promoted flow whose check fails on the %s has %i problems",
  ([end, expected]) =>
    Effect.gen(function*() {
      const { listReasons, state } = yield* start(() => true, { uses: [end] })
      state.topicStates = new Map([["orders", "promoted"]])
      yield* TestClock.adjust("2 minutes")
      assert.lengthOf(listReasons(), expected)
    })
)

it.effect("a change during a check ends the wait after it", () =>
  Effect.gen(function*() {
    const changed = new Signal()
    const { times } = yield* start(() => false, { check: Effect.sleep(2_000), nextChange: () => changed.next })
    yield* TestClock.adjust(1_000)
    changed.notify()
    yield* TestClock.adjust("1 minute")
    assert.deepStrictEqual(times, [0, 2_000])
  }))
