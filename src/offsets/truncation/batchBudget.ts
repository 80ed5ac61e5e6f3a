/**
 * Chooses the partitions whose last batch a running flow stores. Every start reads the whole control topic, so a large flow can
 * store only a few. That is enough, because one recent batch reveals a restore, and checkLogs.ts then doubts the other logs.
 */

export const STORE_INTERVAL_MS = 5_000
const BURST_RECORDS = 250
/** About 3 MB a week for each process. */
const MS_PER_RECORD = 30_000

export interface StoredBatchState {
  /** A lane has taken a batch since the flow last stored that of any partition. */
  hasRecentBatch: boolean
  batchStoredAtMs: number
}

export class BatchBudget {
  #records = BURST_RECORDS
  #refilledAtMs = -Infinity

  /** Spends the budget on partitions with a recent batch. They take turns, since a restore may affect only some brokers. */
  select<T extends { readonly watch: StoredBatchState }>(recent: ReadonlyArray<T>, nowMs: number): ReadonlyArray<T> {
    this.#records = Math.min(BURST_RECORDS, this.#records + (nowMs - this.#refilledAtMs) / MS_PER_RECORD)
    this.#refilledAtMs = nowMs
    if (this.#records < 1) return []
    const selected = recent.toSorted((a, b) => a.watch.batchStoredAtMs - b.watch.batchStoredAtMs)
      .slice(0, Math.floor(this.#records))
    for (const { watch } of recent) watch.hasRecentBatch = false
    for (const { watch } of selected) watch.batchStoredAtMs = nowMs
    this.#records -= selected.length
    return selected
  }
}
