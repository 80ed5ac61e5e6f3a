/** Waits for a change that Kafka does not announce, by repeating a check on a schedule. */
import { Effect, Schedule } from "effect"
import { nowMs } from "./retry.ts"

interface PollOptions<A> {
  readonly intervalMs: number
  readonly until: (result: A) => boolean
  /** The first check that ends after this time is the last. No check is interrupted. */
  readonly timeoutMs?: number
  /** Called before each pause. */
  readonly onWait?: (result: A) => void
}

/** Checks at once, and again after each interval. Returns the last result, which after a timeout does not satisfy `until`. */
export const poll = <A, E, R>(
  check: Effect.Effect<A, E, R>,
  { intervalMs, onWait, timeoutMs = Infinity, until }: PollOptions<NoInfer<A>>
): Effect.Effect<A, E, R> =>
  Effect.flatMap(nowMs, (startMs) => {
    const schedule = Schedule.spaced(intervalMs).pipe(
      Schedule.setInputType<A>(),
      Schedule.passthrough,
      Schedule.while(({ input }) => !until(input)),
      // Schedule.upTo reads the wall clock, which can jump.
      Schedule.while(() => Effect.map(nowMs, (now) => now - startMs < timeoutMs)),
      Schedule.tap(({ input }) => Effect.sync(() => onWait?.(input)))
    )
    return Effect.repeat(check, schedule)
  })

/** Repeats a check for as long as it returns null. */
export const pollForResult = <A, E, R>(
  check: Effect.Effect<A | null, E, R>,
  intervalMs: number
): Effect.Effect<A, E, R> =>
  // Without a timeout, only a result ends the schedule.
  poll(check, { intervalMs, until: (result) => result !== null }) as Effect.Effect<A, E, R>
