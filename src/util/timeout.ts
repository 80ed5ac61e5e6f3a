import { Effect, Fiber } from "effect"
import { plainError } from "./plainError.ts"

/** A step did not end, or made no progress, within its time limit. */
export class TimedOut extends plainError("TimedOut") {}

/** Interrupts a step after `timeoutMs`, and fails with the message `what`. */
export const failAfter =
  (timeoutMs: number, what: string) => <A, E, R>(step: Effect.Effect<A, E, R>): Effect.Effect<A, E | TimedOut, R> =>
    Effect.timeoutOrElse(step, { duration: timeoutMs, orElse: () => Effect.fail(new TimedOut({ what })) })

/** Gives a step `graceMs` to finish when it is interrupted. */
export const withGracePeriod = (graceMs: number) => <A, E, R>(step: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.acquireUseRelease(
    Effect.forkChild(Effect.interruptible(step)),
    Fiber.join,
    (fiber) => Effect.andThen(Effect.timeoutOption(Fiber.await(fiber), graceMs), Fiber.interrupt(fiber))
  )
