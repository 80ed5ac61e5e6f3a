import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeFetchErrorReporter } from "../../../../src/mirror/laneReporter.ts"
import { describeStateAt, watchFlowState } from "./flowStates.ts"
import { TestClock } from "effect/testing"
import { makeBlockage } from "../../../kit/flowFindings.ts"

const bench = Effect.gen(function*() {
  const { lines, state } = yield* watchFlowState
  state.setState("running", null, 0)
  return { state, lines, trouble: makeFetchErrorReporter(state, (topic) => `east.${topic}`) }
})

describe("a partition that cannot be fetched", () => {
  it.effect("is logged once for all lanes, and shown as blocked until it recovers", () =>
    Effect.gen(function*() {
      const { lines, state, trouble } = yield* bench
      trouble("orders", 0, "no right")
      trouble("orders", 0, "no right")
      yield* TestClock.adjust("1 second")
      assert.deepStrictEqual(lines, ["warn orders-0 is blocked: cannot be read from the source: no right"])
      assert.deepStrictEqual(describeStateAt(state, 0), {
        state: "blocked",
        reason: "orders-0: cannot be read from the source: no right"
      })
      trouble("orders", 0, null)
      trouble("orders", 0, null)
      assert.strictEqual(describeStateAt(state, 0).state, "running")
      yield* TestClock.adjust("1 second")
      assert.deepStrictEqual(lines.slice(1), ["info orders-0 is no longer blocked"])
    }))

  it.effect("shares its two lines with the other partitions that have the same cause", () =>
    Effect.gen(function*() {
      const { lines, state, trouble } = yield* bench
      for (const reason of ["denied", null]) {
        for (let n = 0; n < 5_000; n++) trouble("orders", n, reason, { cluster: "source", errorCode: 29 })
        assert.strictEqual(state.blockedCount, reason === null ? 0 : 5_000)
        yield* TestClock.adjust("1 second")
      }
      const all = "5,000 partitions (orders-0, orders-1, orders-2 and 4997 more)"
      assert.deepStrictEqual(lines, [
        `warn orders-0 is blocked: cannot be read from the source: denied. This affects ${all}`,
        `info ${all} are no longer blocked`
      ])
    }))

  it.effect("explains the backlog of its own topic, whose partitions other processes read, but of no other", () =>
    Effect.gen(function*() {
      const { state, trouble } = yield* bench
      const listBacklogsAfter = (topic: string, partition: number) => {
        Object.assign(state.partition(topic, partition, topic), { lag: 700, lagSeconds: 90, polledAtMs: 90_000 })
        describeStateAt(state, 90_000)
        return state.problems.list().filter(({ code }) => code === "flow-lagging").map(({ message }) =>
          message.split("mostly in ")[1]
        )
      }
      trouble("orders", 0, "no right")
      assert.isEmpty(listBacklogsAfter("orders", 0))
      assert.isEmpty(listBacklogsAfter("orders", 1))
      assert.deepStrictEqual(listBacklogsAfter("clicks", 0), ["clicks-0 (700)"])
    }))

  it.effect("is logged once if the lane reports the same reason with its cause", () =>
    Effect.gen(function*() {
      const { lines, state } = yield* bench
      const at = state.partition("orders", 0, "east.orders")
      state.block(at, "shifted", { blocker: "equal" })
      state.block(at, "shifted", { cause: { cluster: "target" } })
      yield* TestClock.adjust("1 second")
      assert.deepStrictEqual(lines, ["warn orders-0 is blocked: shifted"])
    }))

  it.effect("is not logged as recovered when another cause takes over", () =>
    Effect.gen(function*() {
      const { lines, trouble } = yield* bench
      for (const errorCode of [6, 29]) {
        trouble("orders", 0, `error ${errorCode}`, { errorCode })
        yield* TestClock.adjust("1 second")
      }
      assert.deepStrictEqual(lines.map((line) => line.split(" ")[0]), ["warn", "warn"])
    }))

  it.effect("stays blocked after it recovers if the target also blocks it", () =>
    Effect.gen(function*() {
      const { state, trouble } = yield* bench
      trouble("orders", 0, "no right")
      state.block(state.partition("orders", 0, "east.orders"), "too large")
      trouble("orders", 0, null)
      assert.match(describeStateAt(state, 0).reason ?? "", /too large/)
    }))

  it.effect("is cleared by a new run of the flow", () =>
    Effect.gen(function*() {
      const { state, trouble } = yield* bench
      trouble("orders", 0, "no right")
      state.problems.report({ name: "target" }, [makeBlockage("takes nothing")])
      state.beginRun()
      assert.deepStrictEqual(describeStateAt(state, 0), { state: "running", reason: null })
    }))
})

it.effect("an unresponsive target is reported after ten seconds if there is no other reason", () =>
  Effect.gen(function*() {
    const { state, trouble } = yield* bench
    const [first, second] = [state.trackRequest(1_000), state.trackRequest(5_000)]
    assert.strictEqual(describeStateAt(state, 10_999).state, "running")
    assert.deepStrictEqual(describeStateAt(state, 13_500), {
      state: "blocked",
      reason: "\"west\" has not responded to produced records for 12 s"
    })
    first()
    assert.strictEqual(describeStateAt(state, 13_500).state, "running")
    trouble("orders", 0, "no right")
    assert.notMatch(describeStateAt(state, 60_000).reason ?? "", /not responded/)
    trouble("orders", 0, null)
    second()
    assert.strictEqual(describeStateAt(state, 60_000).state, "running")
  }))
