/**
 * Adapts the fetch size to the link. Only one fetch per broker is in flight, so a high latency needs large responses, while a
 * low bandwidth needs small ones.
 */
import type { WireError } from "../errors.ts"

// Shrinks the fetch size after a timeout. request.timeout.ms covers the whole response, so on a slow link a fetch of the
// same size would time out forever. Brokers always return at least one whole batch, however small the limit.

/** The step is large because in a share group every failed fetch uses up a delivery attempt. */
const STEP = 8
const MAX_DIVISOR = STEP * STEP
/** The size grows again if a response takes less than this fraction of the timeout. From a distant broker it may quadruple. */
const QUICK = 1 / 6

export class FetchSizeOnTimeout {
  #divisor = 1
  #quickMs = 0

  /** Whether the fetch size is currently reduced. */
  get isReduced(): boolean {
    return this.#divisor > 1
  }

  /** The fetch size to request, given the normal size. At least 1. */
  of(bytes: number): number {
    return Math.ceil(bytes / this.#divisor)
  }

  /** Records a failed fetch. Only a timeout of a sent request shrinks the size. */
  failed(error: WireError, tookMs: number): void {
    if (error._tag !== "ConnectionError" || error.kind !== "timeout" || error.outcome === "unsent") return
    this.#divisor = Math.min(MAX_DIVISOR, STEP * this.#divisor)
    this.#quickMs = QUICK * tookMs
  }

  /** Records a fetch response. A small one is no evidence of bandwidth. */
  succeeded(requested: number, bytes: number, tookMs: number): void {
    if (bytes >= requested / 2 && tookMs < this.#quickMs) this.#divisor = Math.max(1, this.#divisor / 2)
  }
}

/** A response with more latency than this comes from another region. */
const FAR_MS = 50
/** A response that takes longer indicates low bandwidth: twice the size could outlast record locks or the request timeout. */
const SLOW_LINK_MS = 5_000
/** The minimum transfer rate assumed for a nearby broker. */
const BYTES_PER_MS = 400_000
/** A round trip below NEAR_MS proves that the broker is nearby, for the next NEAR_RESPONSES large responses. */
const NEAR_MS = 15
const NEAR_RESPONSES = 32

export class FetchSizeByLatency {
  readonly #onTimeout = new FetchSizeOnTimeout()
  /** Whether latency, not transfer time, dominates a fetch. */
  #isFar = false
  #nearFor = 0

  /** Whether a recent round trip was too short for a broker in another region. */
  get isNear(): boolean {
    return this.#nearFor > 0
  }

  /** The fetch size to request, given the size for a nearby broker. */
  of(bytes: number): number {
    if (this.#onTimeout.isReduced) return this.#onTimeout.of(bytes)
    return this.#isFar ? 2 * bytes : bytes
  }

  /** Records a failed fetch, which may have been too large for its timeout. */
  failed(error: WireError, tookMs: number): void {
    this.#isFar = false
    this.#onTimeout.failed(error, tookMs)
  }

  /** Records a fetch response. A small one is no evidence of distance, because the broker may have waited for records. */
  succeeded(requested: number, bytes: number, tookMs: number): void {
    this.roundTrip(tookMs)
    this.#onTimeout.succeeded(requested, bytes, tookMs)
    if (bytes < requested / 2) return
    const latencyMs = tookMs - bytes / BYTES_PER_MS
    this.#nearFor = Math.max(0, this.#nearFor - 1)
    this.#isFar = this.#nearFor === 0 && latencyMs > FAR_MS && tookMs < SLOW_LINK_MS
  }

  /**
   * Records the round trip of any request. Large responses are also slow when the broker or this process is busy, and
   * larger fetches would then only cost memory. One fast round trip rules out a distant broker.
   */
  roundTrip(tookMs: number): void {
    if (tookMs >= NEAR_MS) return
    this.#nearFor = NEAR_RESPONSES
    this.#isFar = false
  }
}
