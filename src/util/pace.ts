/**
 * Lets the periodic work of an idle flow run less often. service/idleFlow.ts decides when a flow is idle.
 *
 * A loop that only watches for changes calls `rest` in place of `Effect.sleep`. A loop that must meet a deadline does not.
 */
import { Clock, Context, Effect } from "effect"

/** An idle flow's intervals and long polls take this many times as long. */
const IDLE_FACTOR = 6
/** An idle flow's rests end together at these ticks. A timer for each of its many loops would cost more than their work. */
export const PACE_TICK_MS = 3_000

interface Rest {
  ticksLeft: number
  readonly end: () => void
}

export class Pace {
  #isIdle = false
  readonly #rests = new Set<Rest>()

  get isIdle(): boolean {
    return this.#isIdle
  }

  /** The caller that makes the flow idle must call `tick` until it wakes the flow. */
  setIdle(isIdle: boolean): void {
    this.#isIdle = isIdle
    if (!isIdle) this.#endRests([...this.#rests])
  }

  tick(): void {
    for (const rest of this.#rests) rest.ticksLeft--
    this.#endRests([...this.#rests].filter(({ ticksLeft }) => ticksLeft <= 0))
  }

  #endRests(rests: ReadonlyArray<Rest>): void {
    for (const rest of rests) if (this.#rests.delete(rest)) rest.end()
  }

  /** The timeout of a long poll that starts now. */
  stretch(waitMs: number): number {
    return this.#isIdle ? waitMs * IDLE_FACTOR : waitMs
  }

  /** Sleeps for `intervalMs`, or longer if the flow is idle and for as long as it stays so. */
  rest(intervalMs: number): Effect.Effect<void> {
    return Clock.clockWith((clock) => {
      if (!this.#isIdle) return Effect.sleep(intervalMs)
      const startedNs = clock.monotonicTimeNanosUnsafe()
      const sleepOut = (): Effect.Effect<void> => {
        const leftMs = intervalMs - Number(clock.monotonicTimeNanosUnsafe() - startedNs) / 1e6
        return leftMs > 0 ? Effect.sleep(leftMs) : Effect.void
      }
      return Effect.callback<void>((resume) => {
        // The fiber may have yielded since it has found the flow idle.
        if (!this.#isIdle) return resume(sleepOut())
        const rest = { ticksLeft: Math.round(this.stretch(intervalMs) / PACE_TICK_MS), end: () => resume(sleepOut()) }
        this.#rests.add(rest)
        return Effect.sync(() => this.#rests.delete(rest))
      })
    })
  }
}

/** Outside a flow, nothing is ever idle. */
export const CurrentPace = Context.Reference<Pace>("onceover/Pace", { defaultValue: () => new Pace() })

export const rest = (intervalMs: number): Effect.Effect<void> => CurrentPace.use((pace) => pace.rest(intervalMs))

/** Runs `step` after each rest. */
export const repeatAfterRest = <E, R>(step: Effect.Effect<unknown, E, R>, intervalMs: number) =>
  Effect.forever(Effect.andThen(rest(intervalMs), step))
