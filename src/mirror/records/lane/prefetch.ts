/**
 * Polls and copies the next deliveries during a write. Decoding takes most of a lane's time, and the target would be idle
 * meanwhile. Prefetched deliveries are not deduplicated yet. If deduplication later removes offsets from one, it is
 * copied again.
 *
 * Only the lane's next poll waits for a prefetch. Failures are ignored, because the lane repeats the failed step.
 */
import { Effect, Fiber, type Result, type Scope } from "effect"
import type { CopiedDelivery, Output } from "../copy/copyUnit.ts"
import type { Delivery, Source } from "../sources/delivery.ts"
import type { PollBuffer } from "./pollBuffer.ts"

/** Why a delivery cannot be copied now. */
export interface CopyProblem {
  readonly reason: string
  /** True if the bytes are corrupt or their schema could not be copied. That may be permanent, so a job stops waiting. */
  readonly isUnreadable: boolean
}

export type CopyResult = Result.Result<CopiedDelivery, CopyProblem>

/** Prefetching pays off from this many bytes of outputs that were rebuilt instead of passed through. */
const PREFETCH_MIN_BYTES = 256 * 1024

export const isWorthPrefetching = (outputs: ReadonlyArray<Output>): boolean =>
  outputs.reduce((sum, { bytes, ownsBuffer }) => ownsBuffer === true ? sum + bytes.length : sum, 0) >=
    PREFETCH_MIN_BYTES

export class Prefetcher {
  readonly #buffer: PollBuffer
  readonly #scope: Scope.Scope
  readonly #copies = new WeakMap<Delivery, CopyResult>()
  #reading: Fiber.Fiber<void> | null = null

  constructor(buffer: PollBuffer, scope: Scope.Scope) {
    this.#buffer = buffer
    this.#scope = scope
  }

  /** Returns the next deliveries. Waits for a running prefetch, so that polls never overlap. */
  next<E>(poll: Effect.Effect<ReadonlyArray<Delivery>, E>): Effect.Effect<ReadonlyArray<Delivery>, E> {
    return Effect.suspend(() => {
      const reading = this.#reading
      this.#reading = null
      const next = this.#buffer.next(poll)
      return reading === null ? next : Effect.andThen(Fiber.join(reading), next)
    })
  }

  /** Removes and returns the delivery's prefetched copy, if any. The caller then owns its outputs. */
  take(delivery: Delivery): CopyResult | undefined {
    const copy = this.#copies.get(delivery)
    this.#copies.delete(delivery)
    return copy
  }

  /** Caches a delivery's output batches until the lane writes it. A failure is not cached, so the lane tries again. */
  keep(delivery: Delivery, copy: CopyResult): void {
    if (copy._tag === "Success") this.#copies.set(delivery, copy)
  }

  /** Runs `write`, and meanwhile copies what has been fetched. Starts no further copy after the write ends or on `stopping`. */
  during<A, E, R, E2, E3>(
    write: Effect.Effect<A, E, R>,
    pollWithin: NonNullable<Source<E2>["pollWithin"]>,
    copy: (delivery: Delivery) => Effect.Effect<CopyResult, E3>,
    stopping: () => boolean
  ): Effect.Effect<A, E, R> {
    if (this.#reading !== null) return write
    return Effect.gen({ self: this }, function*() {
      let isWritten = false
      const read = Effect.gen({ self: this }, function*() {
        const deliveries = yield* this.#buffer.next(pollWithin(0))
        this.#buffer.putBack(deliveries)
        for (const delivery of deliveries) {
          if (isWritten || stopping()) return
          this.keep(delivery, yield* copy(delivery))
        }
      })
      // The fiber does not start immediately, so the write's requests are sent first.
      this.#reading = yield* Effect.forkIn(Effect.ignore(read), this.#scope)
      return yield* Effect.ensuring(write, Effect.sync(() => void (isWritten = true)))
    })
  }
}
