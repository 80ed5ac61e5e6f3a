/**
 * Measures a lane's transform calls, so that a share group member acquires one round of work and leaves the rest to others,
 * and so that the lane spares a service that is down.
 */

/** The work between two commits. A shorter round would spend more of its time on the commit. */
export const ROUND_MS = 400
/** How long calls that never wait for I/O may keep the event loop. */
export const SLICE_MS = 10
/** Scheduling a call costs about a tenth of this, so slower calls gain little if they are made inline. */
export const QUICK_CALL_MS = 0.1
/** The records to acquire for each concurrent call while the rate is unknown. */
const INITIAL_RECORDS = 16
/** Lets several members have a round within the 4,000 record locks that brokers allow a partition by default. */
const MAX_ROUND_RECORDS = 1_000
/** The most rounds that a member acquires at once. */
const MAX_ROUNDS = 5
/** No broker lets a partition have more records in flight, so a transform that does this many in a round needs no limit. */
const UNLIMITED_RECORDS = 10_000
/** The mean follows about this many calls. */
const AVERAGED_CALLS = 64
/** The share of failures follows about this many calls. */
const FAILURE_CALLS = 8
/** The time between calls while all of them fail. */
const MAX_INTERVAL_MS = 1_000

export class CallRate {
  readonly #concurrency: number
  #calls = 0
  #meanMs = 0
  #failedShare = 0

  constructor(concurrency: number) {
    this.#concurrency = concurrency
  }

  /** A call counts as at most one round, so that one that hung does not distort the mean for long. */
  add(tookMs: number, hasFailed: boolean): void {
    this.#failedShare += (Number(hasFailed) - this.#failedShare) / FAILURE_CALLS
    if (hasFailed) return
    this.#calls = Math.min(this.#calls + 1, AVERAGED_CALLS)
    this.#meanMs += (Math.min(tookMs, ROUND_MS) - this.#meanMs) / this.#calls
  }

  /** For a call during which no other could progress, such as a synchronous one. */
  addExclusive(tookMs: number, hasFailed: boolean): void {
    this.add(this.#concurrency * tookMs, hasFailed)
  }

  /** True until calls are known to be slow or to fail. */
  get isQuick(): boolean {
    return this.#meanMs <= this.#concurrency * QUICK_CALL_MS && this.intervalMs === 0
  }

  /** The least time between two calls that follow failures. It is 0 unless most calls fail, and a few successes bring it back there. */
  get intervalMs(): number {
    return MAX_INTERVAL_MS * Math.max(0, 2 * this.#failedShare - 1) ** 3
  }

  get #roundRecords(): number {
    return this.#concurrency * (this.#calls === 0 ? INITIAL_RECORDS : ROUND_MS / this.#meanMs)
  }

  /** True if one round takes a member's share of the record locks. A second delivery would get only the few that are left. */
  get isLockBound(): boolean {
    return this.#roundRecords >= MAX_ROUND_RECORDS
  }

  /**
   * How many records the lane should acquire at once; null if it need not limit them. Members commit a partition one after
   * another. If finished records wait for that, the commits are the bottleneck, so each has to cover more records.
   */
  computeLimit(finishedRecords: number): number | null {
    const round = this.#roundRecords
    if (round >= UNLIMITED_RECORDS) return null
    const limit = Math.min(round + finishedRecords, MAX_ROUNDS * round, MAX_ROUND_RECORDS)
    return Math.max(this.#concurrency, Math.floor(limit))
  }
}
