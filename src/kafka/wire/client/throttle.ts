/**
 * Client quotas (KIP-219). A broker responds at once, reports a throttle time, and reads nothing more from that connection
 * until the time has passed. It computes the time from the bytes in its quota window: `bytes / quota - window`.
 */
import { type Clock, Effect } from "effect"
import { type PooledConnection, unsentWithin } from "./brokerPool.ts"
import type { WireError } from "../errors.ts"
import { at } from "../batch/recordBatch.ts"
import { monotonicMs, nowMs } from "../retry.ts"

// A client-side copy of the window in which a broker measures a byte rate quota. Times are in milliseconds.

/** Kafka's defaults: quota.window.num (11) samples of quota.window.size.seconds (1). */
export const SAMPLE_MS = 1_000
export const WINDOW_MS = 11 * SAMPLE_MS
/** A broker divides by at least this much time. It also caps a fetch at the quota for this time. */
const MIN_WINDOW_MS = WINDOW_MS - SAMPLE_MS

/**
 * A broker does not announce that a quota has ended. A client that has not been throttled for this long drops whatever it does to
 * stay within one, so that it is back at full speed within 30 seconds.
 */
export const FORGET_MS = 24_000

class QuotaWindow {
  readonly #samples: Array<{ readonly startMs: number; lastMs: number; bytes: number }> = []

  add(bytes: number, now: number): void {
    this.#expire(now)
    const last = this.#samples.at(-1)
    if (last === undefined || now - last.startMs >= SAMPLE_MS) this.#samples.push({ startMs: now, lastMs: now, bytes })
    else {
      last.bytes += bytes
      last.lastMs = now
    }
  }

  bytes(now: number): number {
    this.#expire(now)
    return this.#samples.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** The time by which the broker divides the bytes. It throttles for `bytes / quota - lengthMs`. */
  lengthMs(now: number): number {
    this.#expire(now)
    const elapsedMs = now - (this.#samples[0]?.startMs ?? now)
    return elapsedMs < MIN_WINDOW_MS ? MIN_WINDOW_MS + elapsedMs % SAMPLE_MS : elapsedMs
  }

  #expire(now: number): void {
    while (now - (this.#samples[0]?.lastMs ?? now) >= WINDOW_MS) this.#samples.shift()
  }
}

// Keeps the fetches from one broker just below consumer_byte_rate. A broker discards the records of a throttled fetch, so
// large fetches get only half of the quota, and in a share group each discarded record loses one of its deliveries.
// Does nothing until the first throttle. Times are monotonic milliseconds.

/** The part of the estimated quota that is used. */
const UTILIZATION = 0.96
/** The rate doubles this long after a throttle, slowly at first and then ever faster, to notice a raised quota. */
const DOUBLING_MS = 22_000
const GROWTH_EXPONENT = 12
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
    return Math.max(0, Math.min(this.#nextAtMs, this.#throttledAtMs + FORGET_MS) - now)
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
    return UTILIZATION * this.#quota * 2 ** (((now - this.#throttledAtMs) / DOUBLING_MS) ** GROWTH_EXPONENT)
  }
}

/** Two throttles that are less than this far apart belong to the same period of throttling. */
export const PAUSE_MS = 10_000

/** A period of throttling in wall-clock milliseconds. Both times are 0 if the client was never throttled. */
export interface ThrottlePeriod {
  /** Gaps shorter than PAUSE_MS do not start a new period. */
  readonly sinceMs: number
  readonly untilMs: number
}

export type QuotaName = "producer_byte_rate" | "consumer_byte_rate" | "controller_mutation_rate" | "request_percentage"

/** The quota that applies to an API in addition to request_percentage. A response does not name the one that was exceeded. */
const QUOTA_OF_API: Readonly<Record<string, QuotaName>> = {
  Produce: "producer_byte_rate",
  Fetch: "consumer_byte_rate",
  ShareFetch: "consumer_byte_rate",
  CreateTopics: "controller_mutation_rate",
  CreatePartitions: "controller_mutation_rate",
  DeleteTopics: "controller_mutation_rate"
}

/** A broker throttles for request_percentage for one sample at most. */
const MAX_REQUEST_THROTTLE_MS = SAMPLE_MS

interface FetchResponse {
  readonly responses: ReadonlyArray<{ readonly partitions: ReadonlyArray<{ readonly records: Buffer | null }> }>
}

/** The throttling of all connections of one client. Times are wall-clock milliseconds. */
export class Quotas {
  period: ThrottlePeriod = { sinceMs: 0, untilMs: 0 }
  /** Time during which at least one connection was throttled or paused to avoid a throttle, up to `heldBack.untilMs`. */
  totalMs = 0
  /** The quota that most likely caused the last throttle. */
  exceeded: QuotaName | null = null
  /** When the last throttle of a Produce request ends. */
  produceUntilMs = 0
  /** The last throttle that only request_percentage can have caused. */
  #requestQuotaAtMs = Number.NEGATIVE_INFINITY
  /** The last throttle that was too long for request_percentage. */
  #longThrottle: { readonly quota: QuotaName; readonly untilMs: number } | null = null
  #produceRate = Infinity
  /** By broker id: each broker enforces its own quota. */
  readonly #produced = new Map<number, QuotaWindow>()
  readonly #fetchPaces = new Map<number, FetchPace>()

  /** Reads the throttle time of any response. */
  learn(ready: PooledConnection, api: string, response: object, clock: Clock.Clock): void {
    const ms = throttleTimeOf(response)
    if (ms === 0) return
    ready.throttledUntilMs = monotonicMs(clock) + ms
    ready.link.throttled?.(ms)
    const now = clock.currentTimeMillisUnsafe()
    this.#count(ms, now)
    const own = QUOTA_OF_API[api]
    if (own === undefined) this.#requestQuotaAtMs = now
    else if (ms > MAX_REQUEST_THROTTLE_MS) this.#longThrottle = { quota: own, untilMs: now + ms }
    const isRequestQuota = ms <= MAX_REQUEST_THROTTLE_MS && now - this.#requestQuotaAtMs < WINDOW_MS
    this.exceeded = own === undefined || isRequestQuota ? "request_percentage" : own
  }

  /** The quota that the recent throttles prove to be exceeded. Null if they could be from either of two. */
  findProven(now: number): QuotaName | null {
    if (this.#longThrottle !== null && now - this.#longThrottle.untilMs < FORGET_MS) return this.#longThrottle.quota
    return now - this.#requestQuotaAtMs < FORGET_MS ? "request_percentage" : null
  }

  #count(ms: number, now: number): void {
    const { sinceMs, untilMs } = this.period
    this.totalMs += Math.max(0, now + ms - Math.max(now, untilMs))
    this.period = { sinceMs: now > untilMs + PAUSE_MS ? now : sinceMs, untilMs: Math.max(untilMs, now + ms) }
  }

  /** Counts a Produce request. Call it after `learn` has seen the response. */
  produced(broker: number, bytes: number, throttleMs: number, now: number): void {
    let window = this.#produced.get(broker)
    if (window === undefined) this.#produced.set(broker, window = new QuotaWindow())
    window.add(bytes, now)
    if (throttleMs <= 0) return
    this.produceUntilMs = Math.max(this.produceUntilMs, now + throttleMs)
    const rate = 1000 * window.bytes(now) / (window.lengthMs(now) + throttleMs)
    this.#produceRate = this.exceeded === "producer_byte_rate" ? rate : Infinity
  }

  /** Shared by all fetchers of the broker, as the quota is. */
  fetchPace(broker: number): FetchPace {
    let pace = this.#fetchPaces.get(broker)
    if (pace === undefined) this.#fetchPaces.set(broker, pace = new FetchPace())
    return pace
  }

  /** Counts a Fetch or ShareFetch response after `learn` has seen it. */
  fetched(broker: number, maxBytes: number, response: FetchResponse, clock: Clock.Clock): void {
    let bytes = 0
    let batchBytes = 0
    for (const { partitions } of response.responses) {
      for (const { records } of partitions) {
        if (records === null || records.length < at.partitionLeaderEpoch) continue
        bytes += records.length
        // A batch's length counts the bytes that follow it.
        batchBytes = Math.max(
          batchBytes,
          Math.min(records.length, records.readInt32BE(at.length) + at.partitionLeaderEpoch)
        )
      }
    }
    const throttleMs = this.exceeded === "consumer_byte_rate" ? throttleTimeOf(response) : 0
    const pace = this.fetchPace(broker)
    const now = monotonicMs(clock)
    pace.record({ maxBytes, bytes, batchBytes, throttleMs }, now)
    if (pace.pauseMs(now) > 0) this.#count(Math.round(pace.pauseMs(now)), clock.currentTimeMillisUnsafe())
  }

  /** The bytes produced to all brokers in the last quota window. */
  producedBytes(now: number): number {
    return this.#produced.values().reduce((sum, window) => sum + window.bytes(now), 0)
  }

  /** The bytes per second that producer_byte_rate leaves this client on one broker; Infinity if it is not exceeded. */
  produceRate(now: number): number {
    return now - this.produceUntilMs < FORGET_MS ? this.#produceRate : Infinity
  }
}

/** 0 if the response is not throttled or has no such field. */
const throttleTimeOf = (response: object): number => {
  const { throttleTimeMs: ms } = response as { readonly throttleTimeMs?: unknown }
  return typeof ms === "number" && ms > 0 ? ms : 0
}

/** Waits until the connection's throttle ends and returns the rest of `leftMs`. With `extendsTimeout` the wait does not count. */
export const awaitThrottleEnd = (
  ready: PooledConnection,
  leftMs: number,
  extendsTimeout: boolean
): Effect.Effect<number, WireError> =>
  Effect.flatMap(nowMs, (now) => {
    const heldMs = ready.throttledUntilMs - now
    if (heldMs <= 0) return Effect.succeed(leftMs)
    if (extendsTimeout) return Effect.as(Effect.sleep(heldMs), leftMs)
    const sleep = unsentWithin(
      Effect.sleep(heldMs),
      leftMs,
      ready.link.address,
      "the broker's quota allows no request"
    )
    return Effect.as(sleep, leftMs - heldMs)
  })
