/** Transactions that stay open on the source, told from looks at the ends of its partitions. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import type { EndOffsets } from "../../../../src/kafka/admin/endOffsets.ts"
import { reportOpenTransactions } from "../../../../src/progress/lag/openTransactions.ts"
import { HOUR_MS, withJumpingClock } from "../../../kit/jumpingClock.ts"
import { findTask, watchFlowState } from "../../flow/status/flowStates.ts"

const at = (stable: number, high: number): EndOffsets => ({
  stable: new Map([["t-0", stable], ["t-1", 5]]),
  high: new Map([["t-0", high], ["t-1", 5]]),
  epochs: new Map()
})

const told = Effect.map(watchFlowState, ({ counts, lines: said, state }) => {
  const watch = () => {
    const look = reportOpenTransactions(state)
    return (ends: EndOffsets, after: string) => Effect.andThen(TestClock.adjust(after as never), look(ends))
  }
  return { state, said, counts, watch, look: watch() }
})

describe("a transaction of the source that stays open", () => {
  it.effect("is said after a minute though the wall clock is set back meanwhile", () =>
    withJumpingClock((jump) =>
      Effect.gen(function*() {
        const { look, said } = yield* told
        yield* look(at(10, 12), "0 seconds")
        jump(-HOUR_MS)
        yield* look(at(10, 12), "1 minute")
        assert.lengthOf(said, 1)
      })
    ))

  it.effect("is said once, after a minute, and is over when the last stable offset moves", () =>
    Effect.gen(function*() {
      const { counts, look, said, state } = yield* told
      yield* look(at(10, 12), "0 seconds")
      yield* look(at(10, 40), "59 seconds")
      assert.deepStrictEqual(said, [])
      yield* look(at(10, 50), "1 second")
      yield* look(at(10, 60), "5 seconds")
      assert.lengthOf(said, 1)
      assert.match(said[0] ?? "", /^warn t-0: .* starts at offset 10 .* holds back 40 offsets/)
      assert.strictEqual(findTask(state, "transactions")?.state, "problem")
      yield* look(at(60, 60), "5 seconds")
      assert.strictEqual(findTask(state, "transactions")?.state, "ok")
      assert.deepStrictEqual(counts, [1, 1, 0])
    }))

  it.effect("is over for the next run of the flow, too, when that finds none", () =>
    Effect.gen(function*() {
      const { counts, look, state, watch } = yield* told
      yield* look(at(10, 12), "0 seconds")
      yield* look(at(10, 12), "1 minute")
      assert.strictEqual(findTask(state, "transactions")?.state, "problem")
      yield* watch()(at(60, 60), "5 seconds")
      assert.strictEqual(findTask(state, "transactions")?.state, "ok")
      assert.deepStrictEqual(counts, [1, 0])
    }))

  it.effect("is none where transactions follow each other", () =>
    Effect.gen(function*() {
      const { look, said, state } = yield* told
      for (let n = 0; n < 20; n++) yield* look(at(10 * n, 10 * n + 5), "30 seconds")
      assert.deepStrictEqual(said, [])
      assert.isUndefined(findTask(state, "transactions"))
    }))
})
