/** `run --until-caught-up` waits for a repair check that starts after its request and finds no holes. */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { makeRepairs, type RepairPartitionState } from "../../../../src/progress/repair/repairs.ts"
import { runCheck } from "../../../../src/flow/status/periodicCheck.ts"
import { ProtocolError } from "../../../../src/kafka/wire/protocol/bytes.ts"
import type { PartitionLedgerState } from "../../../../src/txn/ledger/positions.ts"
import { findTask, watchFlowState } from "../../flow/status/flowStates.ts"

it.effect("a check is repeated soon if it finds a hole, or offsets in another lane's open transaction", () =>
  Effect.scoped(Effect.gen(function*() {
    const cluster = yield* (yield* makeEmbedded()).cluster("worker")
    const standing: RepairPartitionState = {
      topic: "t",
      topicId: "AAECAwQFBgcICQoLDA0ODw",
      partition: 0,
      passed: [{ first: 0, last: 9 }],
      logStart: 0
    }
    let known: PartitionLedgerState = { done: [{ first: 0, last: 9 }], undecided: [] }
    let looks = 0
    const repairs = yield* makeRepairs({
      cluster,
      purpose: "repair",
      readCommitted: true,
      firstOffset: () => 0,
      maxBytes: 1_000,
      intervalMs: 3_600_000,
      partitions: () => 1,
      partitionStates: Effect.sync(() => {
        looks++
        return [standing]
      }),
      readEvidence: Effect.succeed({ of: () => known, isBypassed: () => false }),
      controlLog: { cached: () => new Map<string, string>(), write: () => Effect.void },
      onRepaired: () => {},
      log: () => {}
    })
    yield* Effect.forkScoped(repairs.run)
    yield* TestClock.adjust("10 hours")
    known = { done: [{ first: 0, last: 4 }], undecided: [[{ first: 5, last: 9 }]] }
    const before = looks
    const clean = yield* Effect.forkChild(repairs.awaitNoHoles(() => null))
    yield* TestClock.adjust(1)
    assert.strictEqual(looks, before + 1)
    yield* TestClock.adjust("10 seconds")
    assert.isUndefined(clean.pollUnsafe())
    known = { done: [{ first: 0, last: 9 }], undecided: [] }
    yield* TestClock.adjust("1 second")
    assert.isDefined(clean.pollUnsafe())
    yield* Fiber.join(clean)
  })))

it.effect("offsets without records at the end of the log do not delay the result", () =>
  Effect.scoped(Effect.gen(function*() {
    const embedded = yield* makeEmbedded()
    const topic = embedded.createTopic("t")
    const cluster = yield* embedded.cluster("worker")
    const repairs = yield* makeRepairs({
      cluster,
      purpose: "repair",
      readCommitted: true,
      firstOffset: () => 0,
      maxBytes: 1_000,
      intervalMs: 3_600_000,
      partitions: () => 1,
      partitionStates: Effect.succeed([
        { topic: "t", topicId: topic.id, partition: 0, passed: [{ first: 0, last: 0 }], logStart: 0 }
      ]),
      readEvidence: Effect.succeed({ of: () => ({ done: [], undecided: [] }), isBypassed: () => false }),
      controlLog: { cached: () => new Map<string, string>(), write: () => Effect.void },
      onRepaired: () => {},
      log: () => {}
    })
    yield* Effect.forkScoped(repairs.run)
    const clean = yield* Effect.forkChild(repairs.awaitNoHoles(() => null))
    for (let n = 0; n < 100 && clean.pollUnsafe() === undefined; n++) yield* TestClock.adjust("100 millis")
    assert.isDefined(clean.pollUnsafe())
  })))

it.effect("a repair that the target rejects does not block forever, and is reported", () =>
  Effect.scoped(Effect.gen(function*() {
    const embedded = yield* makeEmbedded()
    const topic = embedded.createTopic("t")
    embedded.append("t", 0, [{ value: "too large" }])
    const cluster = yield* embedded.cluster("worker")
    const repairs = yield* makeRepairs({
      cluster,
      purpose: "repair",
      readCommitted: true,
      firstOffset: () => 0,
      maxBytes: 1_000,
      intervalMs: 3_600_000,
      partitions: () => 1,
      partitionStates: Effect.succeed([
        { topic: "t", topicId: topic.id, partition: 0, passed: [{ first: 0, last: 0 }], logStart: 0 }
      ]),
      readEvidence: Effect.succeed({ of: () => ({ done: [], undecided: [] }), isBypassed: () => false }),
      controlLog: { cached: () => new Map<string, string>(), write: () => Effect.void },
      onRepaired: () => {},
      log: () => {}
    })
    yield* Effect.forkScoped(repairs.run)
    const abandonReason = (name: string, nowMs: number) => nowMs < 60_000 ? null : `${name} is refused`
    const clean = yield* Effect.forkChild(repairs.awaitNoHoles(abandonReason))
    yield* TestClock.adjust("50 seconds")
    assert.lengthOf(yield* repairs.take, 1)
    assert.isUndefined(clean.pollUnsafe())
    yield* TestClock.adjust("20 seconds")
    assert.deepStrictEqual(yield* Fiber.join(clean), ["t-0 is refused"])
  })))

it.effect("a check that keeps failing or is paused is shown after a minute, until it succeeds", () =>
  Effect.scoped(Effect.gen(function*() {
    const { counts, lines, state } = yield* watchFlowState
    let [isFailing, isBypassed] = [true, false]
    const repairs = yield* makeRepairs({
      cluster: yield* (yield* makeEmbedded()).cluster("worker"),
      purpose: "repair",
      readCommitted: true,
      firstOffset: () => 0,
      maxBytes: 1_000,
      intervalMs: 5_000,
      partitions: () => 1,
      partitionStates: Effect.suspend(() => isFailing ? new ProtocolError({ what: "broken" }) : Effect.succeed([])),
      readEvidence: Effect.succeed({ of: () => ({ done: [], undecided: [] }), isBypassed: () => isBypassed }),
      controlLog: { cached: () => new Map<string, string>(), write: () => Effect.void },
      onRepaired: () => {},
      log: () => {}
    })
    yield* Effect.forkScoped(runCheck(state, repairs.makeReport(state)))
    const after = (ms: number) =>
      Effect.map(TestClock.adjust(ms), () => [findTask(state, "repair")?.state, counts.at(-1) ?? 0, lines.length])
    yield* Effect.forkScoped(repairs.run)
    assert.deepStrictEqual(yield* after(59_000), [undefined, 0, 0])
    assert.deepStrictEqual(yield* after(30_000), ["problem", 1, 1])
    isFailing = false
    assert.deepStrictEqual(yield* after(10_000), ["ok", 0, 2])
    isBypassed = true
    assert.deepStrictEqual(yield* after(90_000), ["problem", 1, 3])
  })))
