/**
 * The rate at which the flow's group advances in each partition, which covers the lanes of every process and needs no message from
 * them. It counts offsets, so the source's markers and aborted records raise it.
 */

interface PolledLag {
  readonly end: number
  readonly lag: number | null
  readonly polledAtMs: number | null
}

interface Progress {
  readonly atMs: number
  readonly processed: number
}

/** Three polls of the lag span about ten seconds. */
const KEPT_POLLS = 3

export class GroupRates {
  readonly #polls = new WeakMap<PolledLag, ReadonlyArray<Progress>>()

  /** Offsets per second between the last polls that this function has seen, so call it every few seconds. */
  measure(at: PolledLag): number {
    if (at.lag === null || at.polledAtMs === null) return 0
    const last = { atMs: at.polledAtMs, processed: at.end - at.lag }
    let polls = this.#polls.get(at) ?? []
    if (polls.at(-1)?.atMs !== last.atMs) {
      polls = [...polls, last].slice(-KEPT_POLLS)
      this.#polls.set(at, polls)
    }
    const [first = last] = polls
    return last.atMs > first.atMs ? 1000 * Math.max(0, last.processed - first.processed) / (last.atMs - first.atMs) : 0
  }
}
