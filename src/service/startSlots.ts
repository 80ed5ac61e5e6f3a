/**
 * Spreads the starts of many flows over time. Hundreds that start at once overload the process, so that all of them start late, and
 * their timeouts add more work.
 *
 * A flow releases its slot as soon as it runs, so a process that is busy with starts wastes no time between them. It also releases
 * the slot once the process has time to spare: no start waits for another one's clusters, because those may be far away or offline.
 */
import { Context, Effect, type Scope, Semaphore } from "effect"
import { nowMs } from "../kafka/wire/retry.ts"

const STARTS_AT_ONCE = 8
const TICK_MS = 500
/** A timer that fires later than this shows that the event loop has no time to spare. */
const MAX_LATENESS_MS = 10
/** A process that mirrors backlogs never has spare time. */
const MAX_TICKS = 10

const awaitSpareTime = Effect.gen(function*() {
  for (let tick = 0; tick < MAX_TICKS; tick++) {
    const dueMs = (yield* nowMs) + TICK_MS
    yield* Effect.sleep(TICK_MS)
    if ((yield* nowMs) - dueMs <= MAX_LATENESS_MS) return
  }
})

export interface StartSlots {
  /** Waits until one more flow may start. `awaitRunning` completes when that flow runs. */
  readonly take: (awaitRunning: Effect.Effect<void>) => Effect.Effect<void>
  /** Waits until the flows that are queued now have got their slots. */
  readonly awaitQueued: Effect.Effect<void>
}

export const makeStartSlots: Effect.Effect<StartSlots, never, Scope.Scope> = Effect.map(Effect.scope, (scope) => {
  const slots = Semaphore.makeUnsafe(STARTS_AT_ONCE)
  const releaseLater = (awaitRunning: Effect.Effect<void>) =>
    Effect.forkIn(Effect.andThen(Effect.raceFirst(awaitRunning, awaitSpareTime), slots.release(1)), scope)
  return {
    take: (awaitRunning) =>
      Effect.uninterruptibleMask((restore) =>
        Effect.asVoid(Effect.andThen(restore(slots.take(1)), releaseLater(awaitRunning)))
      ),
    awaitQueued: slots.withPermit(Effect.void)
  }
})

/**
 * A flow waits for this before work that is not urgent, so that the queued flows start first. The checks of the first flows would
 * otherwise take a third of the process's time while the last ones have yet to mirror a record.
 */
export const OtherStarts = Context.Reference<Effect.Effect<void>>("onceover/OtherStarts", {
  defaultValue: () => Effect.void
})
