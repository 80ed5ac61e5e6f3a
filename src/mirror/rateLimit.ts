/**
 * max.bytes.per.second for the lanes of one flow. Times are monotonic.
 *
 * Each write counts against the limit, and a lane waits before it begins its next transaction, so no transaction is
 * open during a wait. Unused credit and the open transactions together stay below 3 seconds' worth of bytes, so the
 * limit holds within 10% over any 30 seconds.
 */

/**
 * Up to this many milliseconds of unused rate can be used later. That makes up for a slow fetch or commit.
 */
const CREDIT_MS = 1_200
/**
 * The open transactions of all lanes together hold at most this many milliseconds' worth of bytes at the configured
 * rate. One lane's holds at most half of that.
 */
const TRANSACTIONS_MS = 1_000
/** The lanes do not use the whole rate if they are this far below it. */
const UNUSED_MS = 250

export class RateLimit {
  readonly bytesPerSecond: number
  /** One lane's part of the rate. */
  readonly laneRate: number
  /** The limit for one lane's transaction. */
  readonly transactionBytes: number
  readonly #onWait: (ms: number) => void
  /** When the average rate is back within the limit, given the bytes written so far; null before the first write. */
  #paidAtMs: number | null = null
  #reportedUntilMs = -Infinity

  /** `onWait` receives the time during which at least one lane waits. */
  constructor(bytesPerSecond: number, lanes: number, onWait: (ms: number) => void) {
    this.bytesPerSecond = bytesPerSecond
    this.laneRate = bytesPerSecond / lanes
    this.transactionBytes = Math.ceil(bytesPerSecond * TRANSACTIONS_MS / 1000 / Math.max(2, lanes))
    this.#onWait = onWait
  }

  charge(bytes: number, nowMs: number): void {
    this.#paidAtMs = Math.max(this.#paidAtMs ?? nowMs, nowMs - CREDIT_MS) + 1000 * bytes / this.bytesPerSecond
  }

  /** Returns how long a lane must wait before it begins a transaction, and reports that wait. */
  startWait(nowMs: number): number {
    const untilMs = this.#paidAtMs ?? nowMs
    if (untilMs <= nowMs) return 0
    if (untilMs > this.#reportedUntilMs) this.#onWait(untilMs - Math.max(nowMs, this.#reportedUntilMs))
    this.#reportedUntilMs = untilMs
    return untilMs - nowMs
  }

  hasUnusedRate(nowMs: number): boolean {
    return nowMs - (this.#paidAtMs ?? -Infinity) > UNUSED_MS
  }
}
