/** A client-side copy of the window in which a broker measures a byte rate quota. Times are in milliseconds. Pure. */

/** Kafka's defaults: quota.window.num (11) samples of quota.window.size.seconds (1). */
export const SAMPLE_MS = 1_000
export const WINDOW_MS = 11 * SAMPLE_MS
/** A broker divides by at least this much time. It also caps a fetch at the quota for this time. */
export const MIN_WINDOW_MS = WINDOW_MS - SAMPLE_MS

export class QuotaWindow {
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
