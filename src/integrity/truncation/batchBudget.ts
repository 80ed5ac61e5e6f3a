/**
 * Chooses the partitions whose last batch a running flow stores in its control topic, if it has no offset map to store them all.
 * Every start reads that topic in full, so a large flow can store only a few.
 */
import { TokenBucket } from "../../util/tokenBucket.ts"

export const STORE_INTERVAL_MS = 5_000
const BURST_RECORDS = 250
/** About 3 MB a week for each process. */
const MS_PER_RECORD = 30_000

export class BatchBudget<P extends object> {
  readonly #records = new TokenBucket(BURST_RECORDS, MS_PER_RECORD)
  readonly #recent = new Set<P>()
  readonly #storedAtMs = new WeakMap<P, number>()

  /** Takes a partition from which a lane has taken a batch. */
  add(partition: P): void {
    this.#recent.add(partition)
  }

  /** Spends the budget on partitions with a recent batch. They take turns, since a restore may affect only some brokers. */
  select(nowMs: number): ReadonlyArray<P> {
    this.#records.refill(nowMs)
    if (this.#records.tokens < 1) return []
    const getStoredAt = (partition: P): number => this.#storedAtMs.get(partition) ?? -1
    const selected = [...this.#recent].toSorted((a, b) => getStoredAt(a) - getStoredAt(b))
      .slice(0, Math.floor(this.#records.tokens))
    this.#recent.clear()
    for (const partition of selected) this.#storedAtMs.set(partition, nowMs)
    this.#records.tokens -= selected.length
    return selected
  }
}
