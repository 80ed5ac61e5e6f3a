/** Times each write of a transaction once, and reports it to everything that depends on the target's speed. */
import { Effect } from "effect"
import type { BoundTransaction } from "../../../txn/binding.ts"
import type { Outgoing } from "../../../txn/producer/produceState.ts"
import { monotonicMs } from "../../../kafka/wire/retry.ts"
import type { LaneEvents } from "./laneEvents.ts"
import type { SendCost } from "./sendCost.ts"
import type { TransactionBudget } from "./transactionBudget.ts"

export interface WriteObservers {
  readonly budget?: TransactionBudget | undefined
  readonly sendCost?: SendCost
  readonly events?: Pick<LaneEvents, "writeStarted">
}

/** The commit is not timed, because it may be waiting for another process and not for the target. */
export const observeWrites = <T extends BoundTransaction>(
  transaction: T,
  { budget, events, sendCost }: WriteObservers
): T => {
  const total = { bytes: 0, tookMs: 0 }
  const observe = <A, E>(batches: ReadonlyArray<Outgoing>, write: Effect.Effect<A, E>): Effect.Effect<A, E> =>
    Effect.clockWith((clock) => {
      const startMs = monotonicMs(clock)
      const bytes = batches.reduce((sum, batch) => sum + batch.bytes.length, 0)
      total.bytes += bytes
      budget?.charge(bytes, startMs)
      const onEnd = events?.writeStarted(clock.currentTimeMillisUnsafe())
      const record = Effect.sync(() => {
        const endMs = monotonicMs(clock)
        total.tookMs += endMs - startMs
        sendCost?.record(batches, endMs - startMs, endMs)
      })
      return Effect.ensuring(Effect.tap(write, record), Effect.sync(() => onEnd?.()))
    })
  const { commit, finish, produce } = transaction
  return {
    ...transaction,
    produce: (batches) => observe(batches, produce(batches)),
    ...(finish === undefined ? {} : { finish: (batches, ranges) => observe(batches, finish(batches, ranges)) }),
    commit: Effect.andThen(Effect.suspend(() => budget?.adjust(total) ?? Effect.void), commit)
  }
}
