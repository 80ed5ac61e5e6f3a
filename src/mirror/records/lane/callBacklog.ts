/**
 * Keeps the deliveries that wait for a user's transforms (callScheduler.ts), and decides when the lane fetches more. If the
 * lane has a sequencer, the deliveries wait there instead.
 */
import { Effect } from "effect"
import { partitionNameOf, type TopicPartition } from "../../../kafka/wire/partitionName.ts"
import { nowMs } from "../../../kafka/wire/retry.ts"
import type { CopiedDelivery } from "../copy/copyUnit.ts"
import type { Delivery, Source } from "../sources/delivery.ts"
import { ROUND_MS } from "./callRate.ts"
import type { CallScheduler } from "./callScheduler.ts"
import { sliceDelivery, splitForTransaction } from "./pollBuffer.ts"
import { HELD_BYTES, heldBytes } from "./retryMemory.ts"
import type { TransactionBudget } from "./transactionBudget.ts"

/** The longest wait while calls are in progress. */
const CHECK_MS = 50
/** A poll cannot be interrupted when calls finish, so it is short. Its fetch continues, and a later poll takes the records. */
const SHORT_POLL_MS = 5
/** A lane that has enough work still fetches this often, so that slow partitions do not starve the others. */
const FETCH_INTERVAL_MS = 2 * ROUND_MS

export class CallBacklog<E> {
  /** The source for the rest of the lane. A partition is fetched only if neither the lane nor the backlog has paused it. */
  readonly source: Source<E>
  readonly #source: Source<E>
  readonly #calls: CallScheduler
  readonly #budget: TransactionBudget | undefined
  readonly #pausedByLane = new Set<string>()
  #paused = new Map<string, TopicPartition>()
  /** Each partition's deliveries are in the order in which they were polled. */
  #waiting: ReadonlyArray<Delivery> = []
  /** True if the last `admit` found more than fits in one transaction. */
  #hasMore = false
  #fetchedAtMs = -Infinity

  constructor(source: Source<E>, calls: CallScheduler, budget: TransactionBudget | undefined) {
    this.#source = source
    this.#calls = calls
    this.#budget = budget
    const setPaused = (isPaused: boolean) => (topic: string, partition: number) =>
      Effect.suspend(() => {
        const key = partitionNameOf({ topic, partition })
        if (isPaused) this.#pausedByLane.add(key)
        else this.#pausedByLane.delete(key)
        return this.#applyPause({ topic, partition })
      })
    this.source = { ...source, pause: setPaused(true), resume: setPaused(false) }
  }

  /** True if no delivery waits here, and no call is in progress. */
  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#calls.isIdle
  }

  /** Queues what was polled, and returns the deliveries of the partitions that the lane can continue with. */
  admit(polled: ReadonlyArray<Delivery>): ReadonlyArray<Delivery> {
    const ready: Array<Delivery> = []
    const busy: Array<Delivery> = []
    const all = [...this.#waiting.filter(this.#source.owns), ...polled]
    for (const deliveries of Map.groupBy(all, partitionNameOf).values()) {
      const list = this.#calls.isBusy(deliveries[0] as Delivery) ? busy : ready
      list.push(...deliveries)
    }
    const [fitting, rest] = splitForTransaction(ready, this.#budget)
    this.#hasMore = rest.length > 0
    this.#waiting = [...rest, ...busy]
    return fitting
  }

  /** Takes back admitted deliveries. Their partitions have had a turn, so they go last. */
  defer(deliveries: ReadonlyArray<Delivery>): void {
    const keys = new Set(deliveries.map(partitionNameOf))
    const { later = [], others = [] } = Object.groupBy(
      this.#waiting,
      (delivery) => keys.has(partitionNameOf(delivery)) ? "later" : "others"
    )
    this.#waiting = [...others, ...deliveries, ...later]
  }

  /** Waits for outcomes or for records. `maxMs` is null if nothing else limits the wait. */
  readonly poll = Effect.fnUntraced({ self: this }, function*(this: CallBacklog<E>, maxMs: number | null) {
    const { isRevoking, poll, pollWithin } = this.#source
    const hasWork = (yield* this.#calls.awaitChange(0)) || this.#hasMore || maxMs === 0
    const fetches = this.#shouldFetch(yield* nowMs, hasWork)
    // A pause discards fetched records, so it is left until needed. A rebalance does not wait for a paused partition.
    if (fetches || isRevoking?.() === true) yield* this.#pauseBusyPartitions()
    if (!fetches) {
      if (!hasWork) yield* this.#calls.awaitChange(Math.min(maxMs ?? CHECK_MS, CHECK_MS))
      return []
    }
    // A share consumer sends no fetch for a poll with a timeout of 0.
    const timeoutMs = hasWork ? 1 : this.#choosePollMs(yield* nowMs, maxMs)
    const polled = yield* timeoutMs === null || pollWithin === undefined ? poll : pollWithin(timeoutMs)
    if (polled.length > 0) this.#fetchedAtMs = yield* nowMs
    return polled
  })

  #choosePollMs(now: number, maxMs: number | null): number | null {
    if (this.isEmpty) return maxMs
    return Math.min(maxMs ?? Infinity, now < this.#fetchedAtMs + FETCH_INTERVAL_MS ? SHORT_POLL_MS : CHECK_MS)
  }

  #shouldFetch(now: number, hasWork: boolean): boolean {
    if (this.#waiting.length > 0 && !this.#source.pollsWhileHolding) return false
    if ((hasWork || !this.#calls.needsRecords) && now < this.#fetchedAtMs + FETCH_INTERVAL_MS) return false
    return heldBytes(this.#waiting.map((delivery) => ({ kind: "copy", delivery, reason: "" }))) < HELD_BYTES
  }

  #pauseBusyPartitions(): Effect.Effect<void> {
    const before = this.#paused
    const busy = [...this.#waiting, ...this.#calls.listSupplied()]
    this.#paused = new Map(busy.map((at) => [partitionNameOf(at), { topic: at.topic, partition: at.partition }]))
    const changed = [...before, ...this.#paused].filter(([key]) => before.has(key) !== this.#paused.has(key))
    return Effect.forEach(changed, ([, at]) => this.#applyPause(at), { discard: true })
  }

  #applyPause(at: TopicPartition): Effect.Effect<void> {
    const key = partitionNameOf(at)
    const { pause, resume } = this.#source
    return (this.#paused.has(key) || this.#pausedByLane.has(key) ? pause : resume)(at.topic, at.partition)
  }
}

/** If a copy reached a record without an outcome, reduces the delivery to the copied part. `rest` is null otherwise. */
export const splitUnfinished = (
  delivery: Delivery,
  copied: CopiedDelivery
): { readonly delivery: Delivery; readonly copied: CopiedDelivery; readonly rest: Delivery | null } => {
  const { failures, stoppedAt } = copied
  if (stoppedAt === null || failures.at(-1)?.original.offset === stoppedAt) return { delivery, copied, rest: null }
  return {
    delivery: sliceDelivery(delivery, 0, stoppedAt - 1),
    copied: { ...copied, stoppedAt: null },
    rest: sliceDelivery(delivery, stoppedAt, delivery.ranges.at(-1)?.last ?? stoppedAt)
  }
}
