/** Ledger rule R14 over random histories: whichever markers are omitted (KAFKA-20734) or late, consumers read what was committed. */
import { assert, describe, expect, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import * as fc from "fast-check"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import type { Binding } from "../../../../src/txn/binding.ts"
import { delayedMarkers } from "../../../kit/delayedMarkers.ts"
import { passing } from "../../../kit/passing.ts"
import { importWithCanary } from "../../../simulation/mutations.ts"
import { batch, LEDGER, losing, make, notLeading, OTHER, OUT, seen } from "./hangingWorld.ts"
import type * as upgradedTarget from "./upgradedTarget.ts"

const steps = fc.record({
  pauseMs: fc.constantFrom(0, 0, 0, 1_500),
  topics: fc.constantFrom([OUT], [OUT, OUT], [OUT, OTHER], [OTHER]),
  /** During the write: the API that is unreachable for two seconds, or a leader that is down for longer than the producer waits. */
  trouble: fc.constantFrom(
    "none",
    "none",
    "all",
    "leader",
    "ListOffsets",
    "DescribeTransactions",
    "DescribeProducers",
    "WriteTxnMarkers"
  ),
  end: fc.constantFrom("commit", "abort"),
  leftOut: fc.subarray([OUT, LEDGER]),
  /** "delay": the lane's next marker times out and stays in flight. "deliver": such markers arrive inside this transaction. */
  markers: fc.constantFrom("none", "none", "delay", "deliver", "delay and deliver")
})
type Step = typeof steps extends fc.Arbitrary<infer A> ? A : never

type Network = ReturnType<typeof delayedMarkers>

const rangeOf = (offset: number) => ({
  topic: "orders",
  topicId: "AAECAwQFBgcICQoLDA0ODw",
  partition: 0,
  first: offset,
  last: offset
})

/** Runs one transaction. Returns the values that it committed to OUT, or null if it was aborted. */
const play = Effect.fnUntraced(
  function*(target: Embedded, binding: Binding, network: Network, step: Step, offset: number) {
    const { end, leftOut, markers, pauseMs, topics, trouble } = step
    if (markers.includes("delay")) network.delayNext()
    yield* TestClock.adjust(pauseMs)
    const transaction = yield* passing(binding.begin)
    target.faults(({ apiName, request }) => {
      if (trouble === "leader" && apiName === "DescribeProducers") return notLeading(request, [OUT, LEDGER])
      return trouble === "all" || trouble === apiName ? { kind: "refuse" } : null
    })
    const values = topics.map((_, n) => `v${offset}.${n}`)
    const batches = topics.map((topic, n) => batch(values[n] ?? "", topic))
    const writing = yield* Effect.forkChild(transaction.finish?.(batches, [rangeOf(offset)]) ?? Effect.die("no finish"))
    yield* passing(Effect.timeoutOption(Fiber.await(writing), trouble === "leader" ? 10_000 : 2_000))
    target.faults(() => null)
    yield* passing(Fiber.join(writing))
    const wasDelayed = network.wasUsed()
    if (markers.includes("deliver")) yield* passing(network.deliver)
    const { kind } = yield* losing(target, leftOut, passing(transaction[end]))
    if (end === "commit" && trouble === "none" && !wasDelayed) assert.strictEqual(kind, "committed")
    return kind === "committed" ? values.filter((_, n) => topics[n] === OUT) : null
  }
)

const check = Effect.fnUntraced(function*(version: 1 | 2, history: ReadonlyArray<Step>, network: Network) {
  const { laneOf, target } = yield* make(undefined, undefined, undefined, version)
  target.createTopic(OTHER)
  const { binding, worker } = yield* laneOf("0", network.wrap)
  const committed = yield* Effect.forEach(history, (step, offset) => play(target, binding, network, step, offset))
  const ranges = history.map((_, offset) => rangeOf(offset))
  // A commit reads only what lies below its own entry, and after an outage the reader may still be backing off.
  const sorted = passing(
    Effect.andThen(worker.reader.toEnd, Effect.forEach(ranges, (range) => binding.triage([range])))
  )
  for (let n = 0; n < 60; n++) {
    if (typeof seen(target) !== "string" && (yield* sorted).every(({ wait }) => wait.length === 0)) break
    yield* TestClock.adjust(500)
  }
  assert.deepStrictEqual(seen(target), committed.flatMap((values) => values ?? []))
  assert.deepStrictEqual(
    (yield* sorted).map(({ done, ours }) => [done.length, ours.length]),
    committed.map((values) => values === null ? [0, 1] : [1, 0])
  )
})

const run = (version: 1 | 2, history: ReadonlyArray<Step>, network = delayedMarkers()) =>
  Effect.runPromise(Effect.provide(Effect.scoped(check(version, history, network)), TestClock.layer()))

describe.each([1, 2] as const)("transaction version %i", (version) => {
  it("consumers and the ledger see exactly the committed transactions", () =>
    fc.assert(
      fc.property(fc.array(steps, { minLength: 3, maxLength: 8 }), (history) => run(version, history)),
      { numRuns: 80 }
    ))

  describe.each([["commit", "abort"], ["abort", "commit"]] as const)("a late %s marker", (first, next) => {
    const step: Step = { pauseMs: 0, topics: [OTHER], trouble: "none", end: "commit", leftOut: [], markers: "none" }
    // A lane alternates between two producers, so the first and third transactions share one.
    const history: ReadonlyArray<Step> = [
      { ...step, topics: [OUT], end: first, leftOut: [OUT] },
      step,
      { ...step, topics: [OUT], end: next, markers: "delay and deliver" },
      { ...step, topics: [OUT], end: next }
    ]

    it("does not end the producer's next transaction", () => run(version, history))

    if (version === 1) {
      it("does not end it even if the lane does not know of the marker, because it has a new epoch (R17)", () =>
        run(version, history, delayedMarkers("unsent")))
    } else {
      it("canary: it does if the lane does not know that the marker is still in flight", () =>
        expect(run(version, history, delayedMarkers("unsent"))).rejects.toThrow(/to deeply equal/))
    }
  })
})

it.effect("canary W25: trusting the target's transaction version loses committed records and exposes aborted ones", () =>
  Effect.gen(function*() {
    const module = new URL("./upgradedTarget.ts", import.meta.url)
    const { endAfterUpgrade } = yield* Effect.promise(() => importWithCanary<typeof upgradedTarget>("W25", module))
    assert.deepStrictEqual((yield* endAfterUpgrade("commit")).read, [])
    assert.deepStrictEqual((yield* endAfterUpgrade("abort")).read, ["v0"])
  }))
