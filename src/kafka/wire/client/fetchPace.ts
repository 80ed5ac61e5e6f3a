/**
 * Keeps the fetches from one broker just below consumer_byte_rate. A broker discards the records of a throttled fetch, so
 * large fetches get only half of the quota, and in a share group each discarded record loses one of its deliveries.
 * Does nothing until the first throttle. Times are monotonic milliseconds. Pure.
 */
import { MIN_WINDOW_MS, QuotaWindow, SAMPLE_MS } from "./quotaWindow.ts"

/** The part of the estimated quota that is used. */
const UTILIZATION = 0.96
/** The rate doubles this long after a throttle, slowly at first and then ever faster, to notice a raised quota. */
const DOUBLING_MS = 150_000
const FORGET_MS = 2 * DOUBLING_MS
/** With less in the window, it was probably another client that used up the quota. */
const SIGNIFICANT_BYTES = 32 * 1024
/** Bytes per second. */
const MIN_RATE = 1024
/** The partial batch at the end of a response counts against the quota. With fewer batches it would be too large a part. */
const MIN_BATCHES = 16
const LARGEST_DECAY = 0.99
/** How often a fetch checks whether the window has room. */
const RECHECK_MS = 100

export interface FetchResult {
  /** The request's limit. */
  readonly maxBytes: number
  /** The records in the response, and the largest first batch of a partition. */
  readonly bytes: number
  readonly batchBytes: number
  /** 0 unless consumer_byte_rate throttled the response. */
  readonly throttleMs: number
}

export class FetchPace {
  readonly #window = new QuotaWindow()
  /** Bytes per second, as estimated at the last throttle. */
  #quota = Infinity
  #throttledAtMs = Number.NEGATIVE_INFINITY
  #nextAtMs = 0
  #batchBytes = 0
  /** The largest of the recent batches. */
  #largestBytes = 0

  isActive(now: number): boolean {
    return now - this.#throttledAtMs < FORGET_MS
  }

  /** The rest of the pause that the last response calls for. */
  pauseMs(now: number): number {
    return Math.max(0, this.#nextAtMs - now)
  }

  /** The limit for the next request. With a limit of 1 the broker returns exactly one batch. */
  maxBytes(wanted: number, now: number): number {
    const bytes = Math.floor(this.#rate(now))
    return bytes >= wanted ? wanted : bytes < MIN_BATCHES * this.#batchBytes ? 1 : bytes
  }

  /** The time to wait before calling this again; 0: fetch now. */
  waitMs(wanted: number, now: number): number {
    if (!this.isActive(now)) return 0
    if (now < this.#nextAtMs) return this.pauseMs(now)
    const used = this.#window.bytes(now)
    const expected = Math.max(this.maxBytes(wanted, now), this.#batchBytes)
    return used === 0 || used + expected <= this.#rate(now) * this.#window.lengthMs(now) / 1000 ? 0 : RECHECK_MS
  }

  record({ batchBytes, bytes, maxBytes, throttleMs }: FetchResult, now: number): void {
    // An empty response also keeps the broker's current sample alive for longer.
    this.#window.add(bytes, now)
    if (bytes > 0) {
      this.#batchBytes = batchBytes
      this.#largestBytes = Math.max(batchBytes, LARGEST_DECAY * this.#largestBytes)
      // The time of the request itself counts towards the pause, up to one sample.
      this.#nextAtMs = Math.max(this.#nextAtMs, now - SAMPLE_MS) + 1000 * bytes / this.#rate(now)
    }
    if (throttleMs === 0) return
    this.#quota = Math.max(MIN_RATE, this.#estimate(maxBytes, throttleMs, now))
    this.#throttledAtMs = now
    this.#nextAtMs = now + throttleMs
  }

  /** An upper bound, since the size of the discarded response is unknown. A further throttle refines it. */
  #estimate(maxBytes: number, throttleMs: number, now: number): number {
    const used = this.#window.bytes(now)
    const spanMs = this.#window.lengthMs(now) + throttleMs
    const byRequest = 1000 * (used + Math.max(maxBytes, this.#largestBytes)) / spanMs
    if (used < SIGNIFICANT_BYTES) return this.isActive(now) ? this.#rate(now) / 2 : byRequest
    const byBrokerCap = 1000 * used / (spanMs - MIN_WINDOW_MS)
    // A single batch is usually throttled because it is larger than the last one, not because the rate is too high.
    const byRate = maxBytes === 1 ? Infinity : this.#rate(now)
    return Math.min(byRequest, byBrokerCap, byRate)
  }

  #rate(now: number): number {
    if (!this.isActive(now)) return Infinity
    return UTILIZATION * this.#quota * 2 ** (((now - this.#throttledAtMs) / DOUBLING_MS) ** 3)
  }
}
