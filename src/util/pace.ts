/**
 * Lets the periodic work of an idle flow run less often. service/idleFlow.ts decides when a flow is idle.
 *
 * A loop that only watches for changes calls `rest` in place of `Effect.sleep`. A loop that must meet a deadline does not.
 */
import { Clock, Context, Effect } from "effect"
import { Signal } from "./signal.ts"

/** An idle flow's intervals and long polls take this many times as long. */
const IDLE_FACTOR = 6

export class Pace {
  #isIdle = false
  readonly #woken = new Signal()

  get isIdle(): boolean {
    return this.#isIdle
  }

  setIdle(isIdle: boolean): void {
    const wakes = this.#isIdle && !isIdle
    this.#isIdle = isIdle
    if (wakes) this.#woken.notify()
  }

  /** The timeout of a long poll that starts now. */
  stretch(waitMs: number): number {
    return this.#isIdle ? waitMs * IDLE_FACTOR : waitMs
  }

  /** Sleeps for `intervalMs`, or longer if the flow is idle and for as long as it stays so. */
  rest(intervalMs: number): Effect.Effect<void> {
    if (!this.#isIdle) return Effect.sleep(intervalMs)
    const woken = this.#woken.next
    return Clock.clockWith((clock) => {
      const startedNs = clock.monotonicTimeNanosUnsafe()
      const sleepOut = () => {
        const sleptMs = Number(clock.monotonicTimeNanosUnsafe() - startedNs) / 1e6
        return Effect.sleep(Math.max(0, intervalMs - sleptMs))
      }
      return Effect.raceFirst(Effect.sleep(this.stretch(intervalMs)), Effect.flatMap(woken, sleepOut))
    })
  }
}

/** Outside a flow, nothing is ever idle. */
export const CurrentPace = Context.Reference<Pace>("onceover/Pace", { defaultValue: () => new Pace() })

export const rest = (intervalMs: number): Effect.Effect<void> => CurrentPace.use((pace) => pace.rest(intervalMs))

/** Runs `step` after each rest. */
export const repeatAfterRest = <E, R>(step: Effect.Effect<unknown, E, R>, intervalMs: number) =>
  Effect.forever(Effect.andThen(rest(intervalMs), step))
