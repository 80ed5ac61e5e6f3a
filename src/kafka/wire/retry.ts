/**
 * Retries within a deadline.
 *
 * Backoff is exponential with full jitter, so that processes do not all retry at once. No attempt runs past the deadline,
 * and the caller gets the last real error, not a generic timeout.
 */
import { Clock, Effect, Random } from "effect"
import { ConnectionError, type WireError } from "./errors.ts"
import { formatMs } from "../../util/text.ts"

/** Monotonic time in milliseconds, so that deadlines are not affected by changes to the wall clock. */
export const monotonicMs = (clock: Clock.Clock): number => Number(clock.monotonicTimeNanosUnsafe() / 1000n) / 1000

/**
 * The monotonic time, for timeouts and durations within a process. The name `nowMs` always means this clock. The current time
 * since the epoch, which can be stored, shown or compared with a record's timestamp, is named `wallMs`.
 */
export const nowMs: Effect.Effect<number> = Clock.clockWith((clock) => Effect.succeed(monotonicMs(clock)))

/** min(max, base x 2^attempt), attempts counted from 0. */
export const backoffCeilingMs = (attempt: number, baseMs: number, maxMs: number): number =>
  Math.min(maxMs, baseMs * 2 ** Math.min(attempt, 30))

/** A random delay between 0 and the backoff ceiling. */
export const backoffMs = (attempt: number, baseMs: number, maxMs: number): Effect.Effect<number> =>
  Effect.map(Random.next, (share) => Math.ceil(share * backoffCeilingMs(attempt, baseMs, maxMs)))

/** Whether a retry may succeed, after a metadata or coordinator refresh if the error's class requires one. */
export const isRetriable = (error: WireError): boolean => {
  switch (error._tag) {
    case "BrokerError":
      return error.class === "retriable" || error.class === "refresh" || error.class === "coordinator"
    case "ConnectionError":
      return error.kind !== "tls" && error.kind !== "authentication"
    case "ProtocolError":
    case "UnsupportedError":
      return false
  }
}

export interface RetryOptions {
  /** The total time for all attempts. */
  readonly timeoutMs: number
  readonly backoffMs: number
  readonly backoffMaxMs: number
  /** Selects the errors to retry. Default: `isRetriable`. */
  readonly shouldRetry?: (error: WireError) => boolean
  /** Runs before each retry, for example to refresh metadata. */
  readonly beforeRetry?: (error: WireError) => Effect.Effect<void>
}

const timeoutError = (options: RetryOptions): ConnectionError =>
  new ConnectionError({
    address: "cluster",
    kind: "timeout",
    outcome: "unknown",
    what: `the operation timed out after ${formatMs(options.timeoutMs)}`
  })

/** Runs `effect` until it succeeds, fails with a non-retriable error, or times out. */
export const retryWithin = Effect.fnUntraced(function*<A, R>(
  effect: Effect.Effect<A, WireError, R>,
  options: RetryOptions
): Effect.fn.Return<A, WireError, R> {
  const deadline = (yield* nowMs) + options.timeoutMs
  const passes = options.shouldRetry ?? isRetriable
  let last: WireError | null = null
  for (let attempt = 0;; attempt++) {
    const left = deadline - (yield* nowMs)
    const result = yield* Effect.result(effect.pipe(
      Effect.timeoutOrElse({ duration: Math.max(1, left), orElse: () => Effect.fail(last ?? timeoutError(options)) })
    ))
    if (result._tag === "Success") return result.success
    last = result.failure
    if (!passes(last)) return yield* Effect.fail(last)
    const wait = yield* backoffMs(attempt, options.backoffMs, options.backoffMaxMs)
    if ((yield* nowMs) + wait >= deadline) return yield* Effect.fail(last)
    yield* Effect.sleep(wait)
    if (options.beforeRetry !== undefined) yield* options.beforeRetry(last)
  }
})

/** The minimum backoff of a group member, because retry.backoff.ms may be 0. */
export const MIN_BACKOFF_MS = 50
