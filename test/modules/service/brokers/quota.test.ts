/** A target quota (KIP-219) slows a flow down, but must not raise an alert by itself. In virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { observeWrites } from "../../../../src/mirror/laneTransaction.ts"
import { FlowState } from "../../../../src/flow/status/flowState.ts"
import { atLeastOnce } from "../../../../src/txn/atLeastOnce.ts"
import { parseProducerSettings } from "../../../../src/txn/producer/producerSettings.ts"
import { produce } from "../../../../src/kafka/wire/messages/produce.ts"
import { rec, storedBatch } from "../../mirror/batches.ts"
import { describeStateAt } from "../../flow/status/flowStates.ts"
import { makeBlockage } from "../../../kit/flowFindings.ts"

const QUOTA_MS = 100_000

describe("a target quota that throttles for longer than the request timeout", () => {
  it.effect("does not count as blocked or unresponsive; only the time after the throttle does", () =>
    Effect.gen(function*() {
      const west = yield* makeEmbedded()
      west.createTopic("orders")
      const cluster = yield* west.cluster("test")
      const state = new FlowState({
        name: "f",
        source: "east",
        target: "west",
        mode: "share",
        lanes: 1,
        wanted: "at-least-once",
        wallMs: 0
      })
      state.setState("running", null, 0)
      state.targetThrottle = () => cluster.quotas.period
      const { make } = atLeastOnce({
        cluster,
        settings: yield* parseProducerSettings({}),
        onStall: ({ reason }) => state.problems.report({ name: "target" }, [makeBlockage(reason)])
      })
      const binding = yield* make({ name: "lane", member: () => null, beforeUnfencedWrite: Effect.void })
      const transaction = observeWrites(yield* binding.begin, {
        events: { writeStarted: (wallMs) => state.trackRequest(wallMs) }
      })
      const write = Effect.forkChild(
        transaction.produce([{ topic: "orders", partition: 0, bytes: storedBatch([rec(0)]) }])
      )
      west.control(produce, () => ({ kind: "throttle", ms: QUOTA_MS }))
      const first = yield* write
      yield* TestClock.adjust("1 second")
      assert.isTrue((yield* Fiber.join(first))[0]?.ok)

      west.control(produce, () => ({ kind: "loseRequest", then: "silence" }))
      const second = yield* write
      const now = Effect.map(Clock.currentTimeMillis, (wallMs) => describeStateAt(state, wallMs))
      for (let seconds = 1; seconds < QUOTA_MS / 1_000; seconds++) {
        yield* TestClock.adjust("1 second")
        assert.deepStrictEqual(yield* now, { state: "running", reason: null })
      }
      yield* TestClock.adjust("15 seconds")
      assert.match((yield* now).reason ?? "", /has not responded to produced records for 1\d s/)
      yield* TestClock.adjust("1 minute")
      assert.isTrue((yield* Fiber.join(second))[0]?.ok)
      assert.strictEqual(west.state.topics.get("orders")?.partitions[0]?.log.endOffset, 2)
    }))
})

it("a quota that stops all progress for two minutes is reported as blocking, until a record is mirrored or none is waiting", () => {
  const state = new FlowState({
    name: "f",
    source: "east",
    target: "west",
    mode: "share",
    lanes: 1,
    wanted: "exactly-once",
    wallMs: 0
  })
  state.setState("running", null, 0)
  state.targetThrottle = () => ({ sinceMs: 10_000, untilMs: 200_000 })
  const at = state.partition("orders", 0, "east.orders")
  const now = (wallMs: number) => describeStateAt(state, wallMs).state
  assert.strictEqual(now(150_000), "running", "nothing waits")
  at.lag = 1
  assert.strictEqual(now(129_000), "running")
  assert.strictEqual(now(130_000), "blocked")
  assert.match(describeStateAt(state, 130_000).reason ?? "", /quota, and nothing was mirrored for 120 s/)
  state.recordMirrored(at, 1, 131_000)
  assert.strictEqual(now(132_000), "running")
  assert.strictEqual(now(300_000), "running", "it is over")
})
