/** A lane polls and copies the next deliveries during a write. */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Exit, Fiber, Result } from "effect"
import { TestClock } from "effect/testing"
import { Prefetcher, type CopyResult } from "../../../../src/mirror/records/lane/prefetch.ts"
import type { Delivery } from "../../../../src/mirror/records/sources/delivery.ts"
import { PollBuffer } from "../../../../src/mirror/records/lane/pollBuffer.ts"
import type { TransformStep } from "../../../../src/mirror/records/transforms/transform.ts"
import { delivery, rec, storedBatch } from "../../batches.ts"
import { makeWorld } from "../../fakes.ts"
import { runWorld } from "../../runWorld.ts"

const one = (offset: number): Delivery => delivery([[offset, offset]], [storedBatch([rec(offset)])])
const copied: CopyResult = Result.succeed({ units: [], failures: [], stoppedAt: null })
const ready = Effect.succeed(copied)
const going = (): boolean => false

/** A prefetcher, and a write that the test ends. */
const made = Effect.gen(function*() {
  const ahead = new Prefetcher(new PollBuffer(() => true), yield* Effect.scope)
  const answer = yield* Deferred.make<string>()
  return { ahead, answer, writing: Deferred.await(answer) }
})

describe("during a write", () => {
  it.effect("the next deliveries are polled and copied, and returned once, before any new poll", () =>
    Effect.scoped(Effect.gen(function*() {
      const { ahead, answer, writing } = yield* made
      const [first, second] = [one(0), one(1)]
      const written = yield* Effect.forkChild(ahead.during(writing, () => Effect.succeed([first]), () => ready, going))
      yield* TestClock.adjust(1)
      yield* Deferred.succeed(answer, "written")
      assert.strictEqual(yield* Fiber.join(written), "written")
      assert.deepStrictEqual(yield* ahead.next(Effect.succeed([second])), [first])
      assert.strictEqual(ahead.take(first), copied)
      assert.isUndefined(ahead.take(first))
      assert.deepStrictEqual(yield* ahead.next(Effect.succeed([second])), [second])
    })))

  it.effect("a source failure does not fail the write, and surfaces at the next poll", () =>
    Effect.scoped(Effect.gen(function*() {
      const { ahead, answer, writing } = yield* made
      const failing = Effect.fail("fenced")
      const written = yield* Effect.forkChild(ahead.during(writing, () => failing, () => ready, going))
      yield* TestClock.adjust(1)
      yield* Deferred.succeed(answer, "written")
      assert.strictEqual(yield* Fiber.join(written), "written")
      assert.deepStrictEqual(yield* Effect.exit(ahead.next(failing)), Exit.fail("fenced"))
    })))

  it.effect("a slow copy does not delay the end of the write, and no further copy starts", () =>
    Effect.scoped(Effect.gen(function*() {
      const { ahead, answer, writing } = yield* made
      const both = [one(0), one(1)]
      let begun = 0
      const slow = () => Effect.andThen(Effect.sync(() => begun++), Effect.delay(ready, "1 minute"))
      const written = yield* Effect.forkChild(ahead.during(writing, () => Effect.succeed(both), slow, going))
      yield* TestClock.adjust(1)
      yield* Deferred.succeed(answer, "written")
      assert.strictEqual(yield* Fiber.join(written), "written")
      const next = yield* Effect.forkChild(ahead.next(Effect.succeed([])))
      yield* TestClock.adjust("1 minute")
      assert.deepStrictEqual(yield* Fiber.join(next), both)
      assert.strictEqual(begun, 1)
    })))

  it.effect("a partition stays in order if its batch is rejected while later ones are copied", () =>
    Effect.gen(function*() {
      const filler = "x".repeat(300_000)
      const large = (offset: number): Delivery =>
        delivery([[offset, offset]], [storedBatch([rec(offset, `${offset} ${filler}`)])])
      let copies = 0
      const transform: TransformStep = {
        name: "seen",
        apply: (record) => {
          copies++
          return record
        }
      }
      let refusals = 0
      const world = makeWorld({
        mode: "consumer",
        deliveries: [0, 1, 2, 3, 4].map((offset) => [large(offset)]),
        transforms: [transform],
        refuses: ([value]) => value?.startsWith("1 ") === true && refusals++ < 3 ? "partition" : null
      })
      const { parts } = world
      const copiedAtWrite: Array<number> = []
      const begin = Effect.map(parts.binding.begin, (transaction) => ({
        ...transaction,
        produce: (batches: Parameters<typeof transaction.produce>[0]) =>
          Effect.andThen(
            Effect.delay(Effect.sync(() => void copiedAtWrite.push(copies)), "10 millis"),
            transaction.produce(batches)
          )
      }))
      const source = { ...parts.source, pollWithin: () => parts.source.poll }
      Object.assign(world, { parts: { ...parts, source, binding: { ...parts.binding, begin } } })
      yield* runWorld(world, 30)
      assert.deepStrictEqual(world.target.map(({ value }) => value?.toString("latin1", 0, 1)), [
        "0",
        "1",
        "2",
        "3",
        "4"
      ])
      assert.strictEqual(copiedAtWrite[0], 2, "the second was copied while the first was written")
    }))
})
