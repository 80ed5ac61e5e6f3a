/** Partitions that wait for topics which the target does not take. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Metric } from "effect"
import { TestClock } from "effect/testing"
import { makeFlowMetrics } from "../../../../src/metrics/flowMetrics.ts"
import { copyDelivery } from "../../../../src/mirror/copy/copy.ts"
import { BlockedPartitions } from "../../../../src/service/catchUp/blockedPartitions.ts"
import { makeLaneReporter } from "../../../../src/mirror/laneReporter.ts"
import { FlowState } from "../../../../src/flow/status/flowState.ts"
import { nowMs } from "../../../../src/kafka/wire/retry.ts"
import { delivery, rec, storedBatch } from "../../mirror/batches.ts"

const flow = { name: "flow", source: "east", target: "west", mode: "share", lanes: 1, wanted: "exactly-once" } as const

describe("a partition whose records name topics that the target refuses", () => {
  it.effect("is waited for half a minute, however many topics they name, and as long as it takes once they are there", () =>
    Effect.gen(function*() {
      const state = new FlowState({ ...flow, wallMs: 0 })
      const places = new BlockedPartitions(state, () => null)
      let refusal: string | null = "no topics on Mondays"
      const ensure = places.watching(() => Effect.sync(() => refusal))
      const abandonReason = Effect.map(nowMs, (now) => places.abandonReason("orders-0", now))
      const ask = Effect.gen(function*() {
        for (const topic of ["a", "b"]) yield* ensure(topic, "orders", 0)
      })
      state.block(state.partition("orders", 0, "east.orders"), "no place")
      for (let seconds = 0; seconds < 29; seconds++) {
        yield* ask
        yield* TestClock.adjust("1 second")
      }
      assert.isNull(yield* abandonReason)
      yield* TestClock.adjust("1 second")
      assert.match(
        (yield* abandonReason) ?? "",
        /^orders-0 is not mirrored to its end: .* no topic a: no topics on Mondays$/
      )
      refusal = null
      yield* ask
      assert.isNull(yield* abandonReason)
    }))
})

describe("a partition with a record that the target refuses", () => {
  it.effect("is waited for until nothing else of it has come for half a minute, and as long as it takes once it is taken", () =>
    Effect.gen(function*() {
      const state = new FlowState({ ...flow, wallMs: 0 })
      const places = new BlockedPartitions(state, () => null)
      const at = state.partition("orders", 0, "east.orders")
      const abandonReason = Effect.map(nowMs, (now) => places.abandonReason("orders-0", now))
      state.markNonRetriable(at)
      state.block(at, "too large")
      for (let seconds = 0; seconds < 60; seconds++) {
        assert.isNull(yield* abandonReason)
        at.mirrored++
        yield* TestClock.adjust("1 second")
      }
      assert.isNull(yield* abandonReason)
      yield* TestClock.adjust("30 seconds")
      assert.strictEqual(yield* abandonReason, "orders-0 is not mirrored to its end: too large")
      state.unblock(at)
      state.block(at, "the target is down")
      yield* TestClock.adjust("1 hour")
      assert.isNull(yield* abandonReason)
    }))

  it.effect("is one no more when something of it was taken since, until it is refused again", () =>
    Effect.gen(function*() {
      const state = new FlowState({ ...flow, wallMs: 0 })
      const metrics = yield* makeFlowMetrics("flow", "share")
      const places = new BlockedPartitions(state, () => null)
      const events = makeLaneReporter(state, metrics, (topic) => `east.${topic}`, () => undefined)
      const given = delivery([[0, 0]], [storedBatch([rec(0)])])
      const units =
        (yield* Effect.promise(() => copyDelivery(given, { targetTopic: "t", chain: null, ordered: false }))).units
      const abandonReason = Effect.map(nowMs, (now) => places.abandonReason("orders-0", now))
      events.rejected(given)
      for (const unit of units) events.mirrored(given, unit, 0)
      events.blocked(given, "the target is down")
      assert.isNull(yield* abandonReason)
      yield* TestClock.adjust("1 hour")
      assert.isNull(yield* abandonReason)
      events.rejected(given)
      assert.isNull(yield* abandonReason)
      yield* TestClock.adjust("30 seconds")
      assert.isNotNull(yield* abandonReason)
    }).pipe(Effect.provideService(Metric.MetricRegistry, new Map())))
})
