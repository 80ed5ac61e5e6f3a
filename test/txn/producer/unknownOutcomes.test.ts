/** A request that may still arrive must join neither a commit nor the next transaction. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { defaultProducerSettings } from "../../../src/txn/producer/producerSettings.ts"
import { makeTransactionalProducer } from "../../../src/txn/producer/transactionalProducer.ts"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { passing } from "../../kit/passing.ts"
import { batch, OUT, seenInTheEnd } from "../ledger/hangingWorld.ts"

describe.each([1, 2] as const)("under transaction version %i", (transactionVersion) => {
  /** The open transaction has written "first". */
  const open = Effect.gen(function*() {
    const target = yield* makeEmbedded({ transactionVersion })
    target.createTopic(OUT)
    const cluster = yield* target.cluster("lane")
    const settings = { ...defaultProducerSettings, deliveryTimeoutMs: 3_000 }
    const producer = yield* makeTransactionalProducer({ cluster, purpose: "p", transactionalId: "t", settings })
    yield* passing(Effect.andThen(producer.begin, producer.produce([batch("first")])))
    return { producer, target }
  })

  const interruptProduce = Effect.fnUntraced(function*({ producer, target }) {
    target.faults(({ apiName }) => apiName === "Produce" ? { kind: "late", byMs: 2_000 } : null)
    const producing = yield* Effect.forkChild(producer.produce([batch("late")]))
    yield* passing(Effect.sleep(50))
    yield* Fiber.interrupt(producing)
    target.faults(() => null)
  })

  /** The broker appends the batch, but the producer never learns that. */
  const loseResponses = Effect.fnUntraced(function*({ producer, target }) {
    target.faults(({ apiName }) => apiName === "Produce" ? { kind: "loseAnswer", then: "close" } : null)
    const [outcome] = yield* passing(producer.produce([batch("unconfirmed")]))
    assert.strictEqual(outcome.error.written, "unknown")
    target.faults(() => null)
  })

  it.effect.each(
    [
      ["an interrupted write", interruptProduce],
      ["a write that is abandoned without a response", loseResponses],
      ["another request without a response", ({ producer }) => Effect.ignore(producer.participate(Effect.fail("lost")))]
    ] as const
  )("%s aborts the transaction, and a new epoch precedes the next", ([, fail]) =>
    Effect.gen(function*() {
      const { producer, target } = yield* open
      yield* fail({ producer, target })
      assert.strictEqual((yield* Effect.flip(producer.produce([batch("more")])))._tag, "TransactionMustAbort")
      assert.strictEqual((yield* passing(producer.commit)).kind, "aborted")
      assert.isFalse(yield* producer.ready)
      yield* passing(
        Effect.all([producer.begin, producer.produce([batch("next")]), Effect.sleep(3_000), producer.commit])
      )
      assert.deepStrictEqual(yield* seenInTheEnd(target), ["next"])
    }))
})
