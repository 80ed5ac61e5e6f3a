/**
 * Tracks how long a lane has been waiting for the target. A frozen broker or a network partition causes no error until
 * request.timeout.ms has passed, and /status should show the wait sooner.
 */
import { Clock, Effect } from "effect"
import type { BoundTransaction } from "../../txn/binding.ts"
import type { SendCost } from "./sendCost.ts"

/** Called when a write starts. Returns the function to call when it ends. */
export type OnWriteStart = (nowMs: number) => () => void

/**
 * Reports the transaction's writes. The commit is not reported, because it may be waiting for another process and not
 * for the target.
 */
export const withWriteTracking = <T extends BoundTransaction>(
  transaction: T,
  onStart: OnWriteStart,
  cost: SendCost
): T => {
  const tracked = <A, E>(write: Effect.Effect<A, E>): Effect.Effect<A, E> =>
    Effect.flatMap(Clock.currentTimeMillis, (now) => Effect.ensuring(write, Effect.sync(onStart(now))))
  const { finish, produce } = transaction
  return {
    ...transaction,
    produce: (batches) => tracked(cost.measure(batches, produce(batches))),
    ...(finish === undefined
      ? {}
      : { finish: (batches, ranges) => tracked(cost.measure(batches, finish(batches, ranges))) })
  }
}
