/**
 * Decides when a broker's share session fetches next, how much, and how long the broker may wait. brokerLoop.ts sends the
 * requests. Times are monotonic milliseconds. Pure.
 */
import { FetchSizeByLatency } from "../../kafka/wire/client/fetchSize.ts"
import { FORGET_MS } from "../../kafka/wire/client/throttle.ts"
import type { FetchSummary } from "./laggingPartitions.ts"
import { PartitionRotation, type PartitionSubset } from "./partitionRotation.ts"
import type { TopicIdPartition } from "../shareSession.ts"
import type { Pace } from "../../util/pace.ts"

// Paces a share session under a broker quota. A broker acquires the records for a ShareFetch before it checks the quota, and
// sends an empty response if the quota is exceeded. Those records stay locked to a member that never received them, until the
// locks expire or the session closes. So the member stops fetching, acknowledges the records that it did receive, and reopens
// the session. Times are monotonic milliseconds.

/**
 * How long a throttled member waits for its records to be acknowledged, so that it can reopen the session. After that it
 * fetches again and lets the locks on the unsent records expire.
 */
const DRAIN_MS = 5_000
/**
 * Each throttled response doubles the pause between fetches, within these bounds. Fewer requests help against a
 * request_percentage quota.
 */
const MIN_PAUSE_MS = 100
const MAX_PAUSE_MS = 2_000
const PAUSE_DECAY = 0.95

class SessionThrottle {
  #throttledAtMs = Number.NEGATIVE_INFINITY
  #drainUntilMs = 0
  #pauseMs = 0
  #nextFetchMs = 0

  fetched(throttleMs: number, hasRecords: boolean, now: number): void {
    if (throttleMs > 0) {
      this.#throttledAtMs = now
      this.#pauseMs = Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, 2 * this.#pauseMs))
      if (!hasRecords) this.#drainUntilMs = now + throttleMs + DRAIN_MS
    } else this.#pauseMs = this.isRecent(now) ? Math.floor(this.#pauseMs * PAUSE_DECAY) : 0
    this.#nextFetchMs = now + throttleMs + this.#pauseMs
  }

  isRecent(now: number): boolean {
    return now - this.#throttledAtMs < FORGET_MS
  }

  /** Whether the broker may have locked records for this session and then discarded the response because of a quota. */
  hasDiscarded(now: number): boolean {
    return now < this.#drainUntilMs
  }

  /** Call when the session is closed, which releases the records that the broker locked but never sent. */
  released(): void {
    this.#drainUntilMs = 0
  }

  /** The time until the next fetch may be sent. */
  waitMs(now: number): number {
    return Math.max(0, this.#nextFetchMs - now, this.#drainUntilMs - now)
  }
}

/** A response of this size usually means that more records are available. */
const LARGE_RESPONSE_BYTES = 256 * 1024
/** A response below this fraction of its byte limit was limited by something else. */
const FULL_FRACTION = 7 / 8
/** The longest that a member expects acknowledgements to take to free its locks. After that it fetches as usual. */
const LOCK_WAIT_MS = 1_000

export interface PacingOptions {
  /** Maximum wait of a fetch; a poll may request less. An acknowledgement can queue behind a fetch for this long. */
  readonly fetchMaxWaitMs: number
  /**
   * Maximum wait of a fetch while this member has unacknowledged records from that broker. It is short because their
   * acknowledgements queue after the fetch, and a partition at share.partition.max.record.locks returns nothing until they
   * arrive.
   */
  readonly fetchMaxWaitHeldMs: number
  /** Lowers a poll's `maxBytes` while the application is slow, so that it does not lock more than it can process. */
  readonly maxFetchBytes: () => number
}

/** The state of a session when it sends a fetch. */
export interface FetchOccasion {
  readonly demand: { readonly maxWaitMs: number; readonly maxBytes: number }
  readonly ready: ReadonlyMap<string, TopicIdPartition>
  readonly portion: PartitionSubset
  /** The partitions that are near the record lock limit. */
  readonly locked: ReadonlySet<string>
  /** No poll is waiting. */
  readonly isPrefetch: boolean
  readonly pace?: Pace
  /** The member has unacknowledged records from this broker. */
  readonly isHolding: boolean
}

export interface PacedFetch extends FetchOccasion {
  readonly isBrief: boolean
  readonly maxWaitMs: number
  /** The size to request, unless a quota lowers it. */
  readonly wantedBytes: number
  readonly requestedAtMs: number
}

export interface PacedResponse extends Omit<FetchSummary, "locked"> {
  readonly throttleTimeMs: number
  /** `fetchAll` is waiting for this broker. */
  readonly isAwaited: boolean
}

export class SharePacer {
  readonly rotation = new PartitionRotation()
  readonly fetchSize = new FetchSizeByLatency()
  readonly throttle = new SessionThrottle()
  #hasBacklog = false
  #atLockLimitUntilMs = 0
  /** After a fetch that probably hit the record lock limit, fetching pauses until this time or the next acknowledgement. */
  #lockedOutUntilMs = 0
  /** The last response, if the record lock limit may have cut it short. */
  #cutShort: { readonly returned: FetchSummary["returned"]; readonly atMs: number } | null = null
  readonly #options: PacingOptions

  constructor(options: PacingOptions) {
    this.#options = options
  }

  /** The last response was large, so the broker probably has more records that wait for this member to free its locks. */
  get hasBacklog(): boolean {
    return this.#hasBacklog
  }

  /**
   * Whether the record lock limit may be holding records back. The member counts only its own locks, so it misses a limit that
   * several members reach together.
   */
  isAtLockLimit(nowMs: number): boolean {
    return nowMs < this.#atLockLimitUntilMs
  }

  /** Call when a response leaves one of its partitions near the record lock limit. */
  reachedLockLimit(nowMs: number): void {
    this.#atLockLimitUntilMs = nowMs + LOCK_WAIT_MS
  }

  /** Call when a response has records, and no partition is near the limit or has acknowledgements to send. */
  leftLockLimit(): void {
    this.#atLockLimitUntilMs = 0
  }

  /**
   * `findLocked` returns the partitions that are near the record lock limit. Fetching them from a distant broker would return
   * nothing, and delay their acknowledgements by a round trip. Sparing a nearby broker that fetch gains only a few percent.
   */
  nextFetchAtMs(nowMs: number, findLocked: () => ReadonlySet<string>): number {
    const atMs = Math.max(this.#lockedOutUntilMs, nowMs + this.throttle.waitMs(nowMs))
    if (this.#cutShort === null || this.fetchSize.isNear) return atMs
    const locked = findLocked()
    const isLocked = this.#cutShort.returned.some(({ key }) => locked.has(key))
    return isLocked ? Math.max(atMs, this.#cutShort.atMs + LOCK_WAIT_MS) : atMs
  }

  /**
   * In a partial fetch, acknowledged partitions would be fetched too and take part of the byte limit. Near the record lock
   * limit, the response would contain only the first partition whose locks were freed. And a throttled response would not
   * confirm the acknowledgements.
   */
  mayCarryAcks(portion: PartitionSubset, nowMs: number): boolean {
    return !portion.isPartial && !this.#hasBacklog && !this.throttle.isRecent(nowMs)
  }

  /** Whether a fetch should follow an acknowledgement request without waiting for its response. */
  shouldPipeline(nowMs: number): boolean {
    return this.#hasBacklog && !this.fetchSize.isNear && !this.throttle.isRecent(nowMs)
  }

  acknowledged(tookMs: number): void {
    this.#lockedOutUntilMs = 0
    this.fetchSize.roundTrip(tookMs)
  }

  plan(occasion: FetchOccasion, nowMs: number): PacedFetch {
    const options = this.#options
    const { demand, isHolding, isPrefetch, pace, portion } = occasion
    const longest = isHolding
      ? options.fetchMaxWaitHeldMs
      : pace?.stretch(options.fetchMaxWaitMs) ?? options.fetchMaxWaitMs
    // Skip the long poll if it would delay an acknowledgement or another fetch.
    const isBrief = portion.isPartial || isPrefetch || (isHolding && (this.#hasBacklog || this.isAtLockLimit(nowMs)))
    // The protocol takes whole milliseconds.
    const maxWaitMs = isBrief ? 0 : Math.ceil(Math.min(demand.maxWaitMs, longest))
    const mostBytes = options.maxFetchBytes()
    // A timeout must shrink the size that was really requested.
    const wantedBytes = Math.min(this.fetchSize.of(Math.min(demand.maxBytes, mostBytes)), mostBytes)
    return { ...occasion, isBrief, maxWaitMs, wantedBytes, requestedAtMs: nowMs }
  }

  record(fetch: PacedFetch, response: PacedResponse, nowMs: number): void {
    const { fetchMaxWaitHeldMs } = this.#options
    const { locked, portion } = fetch
    const { maxBytes, returned } = response
    const { isRotating } = this.rotation
    const bytes = returned.reduce((sum, one) => sum + one.bytes, 0)
    this.throttle.fetched(response.throttleTimeMs, returned.length > 0, nowMs)
    this.fetchSize.succeeded(fetch.wantedBytes, bytes, nowMs - fetch.requestedAtMs)
    this.#cutShort = !portion.isPartial && bytes < FULL_FRACTION * maxBytes ? { returned, atMs: nowMs } : null
    if (returned.length > 0) this.#hasBacklog = bytes >= LARGE_RESPONSE_BYTES
    else if (!isRotating && locked.keys().some((key) => portion.partitions.has(key))) {
      // These partitions are at the record lock limit and return nothing until an acknowledgement arrives. The others had few
      // records.
      this.#lockedOutUntilMs = nowMs + fetchMaxWaitHeldMs
    } else if (fetch.isBrief && !portion.isPartial && !response.isAwaited) {
      this.#lockedOutUntilMs = nowMs + fetchMaxWaitHeldMs
    }
    this.rotation.onResponse(fetch.ready, portion, { returned, locked, maxBytes }, nowMs)
  }
}
