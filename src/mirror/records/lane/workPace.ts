/**
 * Bounds a lane's work by time if the flow calls a user's transform, whose cost cannot be known from the size of a delivery.
 *
 * - A copy that takes too long ends early, and the lane commits that part before it continues with the rest.
 * - A share group member acquires only what it can transform in one round, which leaves the other records to other members.
 */
import { Effect, type Clock } from "effect"
import { isUserCode, readCallSettings } from "../../../config/transforms.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { monotonicMs } from "../../../kafka/wire/retry.ts"
import type { CopiedDelivery } from "../copy/copyUnit.ts"
import type { Delivery } from "../sources/delivery.ts"
import { sliceDelivery } from "./pollBuffer.ts"

/** The work between two commits. A shorter round would spend more of its time on the commit. */
export const ROUND_MS = 400
/** Leaves room for an error in the measured rate, and is below the lowest ledger.patience.ms. */
export const MAX_COPY_MS = 2 * ROUND_MS
/** The records to acquire for each concurrent call while the rate is unknown. */
const INITIAL_RECORDS = 16
/** No broker lets a partition have more records in flight, so a transform that is this fast needs no limit. */
const MAX_RECORDS = 10_000

export class WorkPace {
  readonly #clock: Clock.Clock
  readonly #concurrency: number
  /** Sums over the lane's copies, in which each copy counts half as much as the next. */
  #records = 0
  #tookMs = 0
  #awaitsTurnUntilMs = -Infinity

  constructor(clock: Clock.Clock, concurrency: number) {
    this.#clock = clock
    this.#concurrency = concurrency
  }

  /** How many records the lane should acquire at once; null if it need not limit them. */
  readonly recordLimit = (): number | null => {
    const limit = this.#records === 0 ? INITIAL_RECORDS * this.#concurrency : ROUND_MS * this.#records / this.#tookMs
    return limit >= MAX_RECORDS ? null : Math.max(this.#concurrency, Math.floor(limit))
  }

  /** Returns a function that reports whether this time has passed. */
  startTimer(durationMs: number): () => boolean {
    const endMs = monotonicMs(this.#clock) + durationMs
    return () => monotonicMs(this.#clock) >= endMs
  }

  async measure(copy: () => Promise<CopiedDelivery>): Promise<CopiedDelivery> {
    const startMs = monotonicMs(this.#clock)
    const copied = await copy()
    const endMs = monotonicMs(this.#clock)
    const records = copied.units.reduce((sum, unit) => sum + unit.records + unit.filtered, copied.failures.length)
    if (records === 0) return copied
    this.#records = this.#records / 2 + records
    this.#tookMs = this.#tookMs / 2 + (endMs - startMs)
    this.#awaitsTurnUntilMs = endMs + Math.min(MAX_COPY_MS, endMs - startMs)
    return copied
  }

  /** True after a copy, for as long again as it took. The members before this one probably finish theirs in that time. */
  expectsTurn(nowMs: number): boolean {
    return nowMs < this.#awaitsTurnUntilMs
  }
}

/** Returns undefined if the flow has only built-in transforms, or none. */
export const makeWorkPace = ({ transforms }: ResolvedFlow): Effect.Effect<WorkPace | undefined> => {
  const limits = transforms.filter(isUserCode).map((spec) => readCallSettings(spec).concurrency)
  return Effect.clockWith((clock) =>
    Effect.succeed(limits.length === 0 ? undefined : new WorkPace(clock, Math.max(...limits)))
  )
}

/** If a copy ran out of time, reduces the delivery to the copied part. `rest` is null otherwise. */
export const splitUnfinished = (
  delivery: Delivery,
  copied: CopiedDelivery
): { readonly delivery: Delivery; readonly copied: CopiedDelivery; readonly rest: Delivery | null } => {
  const { failures, stoppedAt } = copied
  if (stoppedAt === null || failures.at(-1)?.original.offset === stoppedAt) return { delivery, copied, rest: null }
  return {
    delivery: sliceDelivery(delivery, 0, stoppedAt - 1),
    copied: { ...copied, stoppedAt: null },
    rest: sliceDelivery(delivery, stoppedAt, delivery.ranges.at(-1)?.last ?? stoppedAt)
  }
}
