/** A transaction that waits out the outage in which the marker of the one before it is left out (KAFKA-20734). */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { writeTxnMarkers } from "../../../src/wire/messages/writeTxnMarkers.ts"
import { passing } from "../../kit/passing.ts"
import { batch, commit, losing, make, OTHER, OUT, refused, seen } from "./hangingWorld.ts"

const FORBIDDEN = 31
const RANGE = { topic: "orders", topicId: "AAECAwQFBgcICQoLDA0ODw", partition: 0, first: 2, last: 2 }

/** v0 is committed, and hangs. The same producer's next transaction writes to `topic` while the target is away. */
const inOutage = Effect.fnUntraced(function*(topic: string) {
  const { lane, target } = yield* make()
  target.createTopic(OTHER)
  const binding = yield* lane
  yield* losing(target, [OUT], commit(binding, 0))
  yield* commit(binding, 1, OTHER)
  const transaction = yield* passing(binding.begin)
  target.faults(() => ({ kind: "refuse" }))
  const writing = yield* Effect.forkChild(transaction.produce([batch("v2", topic)]))
  yield* passing(Effect.sleep(5_000))
  const end = Effect.fnUntraced(function*(how: "abort" | "commit") {
    yield* transaction.stage([RANGE], [])
    yield* passing(transaction[how])
    yield* TestClock.adjust(100)
    return seen(target)
  })
  return { target, transaction, written: passing(Fiber.join(writing)), end }
})

describe("a transaction that waits for the target, behind a committed one whose marker was left out", () => {
  it.effect.each(
    [
      { how: "abort", values: ["v0"] },
      { how: "commit", values: ["v0", "v2"] }
    ] as const
  )("decides its own records, and no others, with its $how", ({ how, values }) =>
    Effect.scoped(Effect.gen(function*() {
      const { end, target, written } = yield* inOutage(OUT)
      target.faults(() => null)
      yield* written
      assert.deepStrictEqual(yield* end(how), values)
    })))

  it.effect.each(["DescribeProducers", "WriteTxnMarkers"])(
    "does not write while %s gets no answer",
    (unanswered) =>
      Effect.scoped(Effect.gen(function*() {
        const { end, target, written } = yield* inOutage(OUT)
        let times = 0
        target.faults(({ apiName }) => apiName === unanswered && times++ < 2 ? { kind: "refuse" } : null)
        yield* written
        assert.deepStrictEqual(yield* end("abort"), ["v0"])
      }))
  )

  it.effect("looks also where it comes to the partition only afterwards", () =>
    Effect.scoped(Effect.gen(function*() {
      const { end, target, transaction, written } = yield* inOutage(OTHER)
      target.faults(() => null)
      yield* written
      yield* passing(transaction.produce([batch("v3")]))
      assert.deepStrictEqual(yield* end("abort"), ["v0"])
    })))

  it.effect("goes on where it may not write the marker: its own commit ends both", () =>
    Effect.scoped(Effect.gen(function*() {
      const { end, target, written } = yield* inOutage(OUT)
      target.faults(({ apiKey, request }) => apiKey === writeTxnMarkers.key ? refused(request, FORBIDDEN) : null)
      yield* written
      assert.deepStrictEqual(yield* end("commit"), ["v0", "v2"])
    })))
})
