/**
 * Lets the periodic work of an idle flow run less often. service/idleFlow.ts decides when a flow is idle.
 *
 * A loop that only watches for changes calls `rest` in place of `Effect.sleep`, and one that detects failures calls `restIfAlone`. A
 * loop that must meet a deadline calls neither.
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

/** "idle-alone": no other process could take over, so failures need not be detected quickly either. */
export type Activity = "busy" | "idle" | "idle-alone"

export class Pace {
  #activity: Activity = "busy"
  readonly #rests = new Set<Rest>()

  get isIdle(): boolean {
    return this.#activity !== "busy"
  }

  get isIdleAlone(): boolean {
    return this.#activity === "idle-alone"
  }

  /** The caller that makes the flow idle must call `tick` until it wakes the flow. */
  set(activity: Activity): void {
    this.#activity = activity
    if (!this.isIdle) this.#endRests([...this.#rests])
  }

  tick(): void {
    for (const rest of this.#rests) rest.ticksLeft--
    this.#endRests([...this.#rests].filter(({ ticksLeft }) => ticksLeft <= 0))
  }

  #endRests(rests: ReadonlyArray<Rest>): void {
    for (const rest of rests) if (this.#rests.delete(rest)) rest.end()
  }

  /** The timeout of a long poll that starts now. A longer one would delay a take-over. */
  stretch(waitMs: number): number {
    return this.isIdleAlone ? waitMs * IDLE_FACTOR : waitMs
  }

  /** How long a rest that starts now may last. */
  stretchRest(intervalMs: number): number {
    return this.isIdle ? intervalMs * IDLE_FACTOR : intervalMs
  }

  /** Sleeps for `intervalMs`, or longer if the flow is idle and for as long as it stays so. */
  rest(intervalMs: number): Effect.Effect<void> {
    return Clock.clockWith((clock) => {
      if (!this.isIdle) return Effect.sleep(intervalMs)
      const startedNs = clock.monotonicTimeNanosUnsafe()
      const sleepOut = (): Effect.Effect<void> => {
        const leftMs = intervalMs - Number(clock.monotonicTimeNanosUnsafe() - startedNs) / 1e6
        return leftMs > 0 ? Effect.sleep(leftMs) : Effect.void
      }
      return Effect.callback<void>((resume) => {
        // The fiber may have yielded since it has found the flow idle.
        if (!this.isIdle) return resume(sleepOut())
        const rest = {
          ticksLeft: Math.round(this.stretchRest(intervalMs) / PACE_TICK_MS),
          end: () => resume(sleepOut())
        }
        this.#rests.add(rest)
        return Effect.sync(() => this.#rests.delete(rest))
      })
    })
  }
}

/** Outside a flow, nothing is ever idle. */
export const CurrentPace = Context.Reference<Pace>("onceover/Pace", { defaultValue: () => new Pace() })

export const rest = (intervalMs: number): Effect.Effect<void> => CurrentPace.use((pace) => pace.rest(intervalMs))

export const restIfAlone = (intervalMs: number): Effect.Effect<void> =>
  CurrentPace.use((pace) => pace.isIdleAlone ? pace.rest(intervalMs) : Effect.sleep(intervalMs))

/** Runs `step` after each rest. */
export const repeatAfterRest = <E, R>(step: Effect.Effect<unknown, E, R>, intervalMs: number) =>
  Effect.forever(Effect.andThen(rest(intervalMs), step))
