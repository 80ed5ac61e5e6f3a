/**
 * The records that a lane has polled and is not writing, in one queue for each source partition. An item waits for earlier
 * offsets, for a call of a user's transform, for a time, or for nothing. A transaction takes what waits for nothing, from any
 * partition, and puts back what it could not write or commit.
 *
 * Invariants
 * 1. If partition order is kept, an item is taken only together with all items before it.
 * 2. What a partition waits for never holds up another. So the queue never stops the lane for the memory that waiting items
 *    take. It evicts them instead: they keep their offsets and record locks, and their bytes are fetched again for each attempt.
 * 3. An evicted item is never taken.
 */
import { Effect, type Fiber, type Scope } from "effect"
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { type MemoryShare, WHOLE_BUDGET } from "../util/memoryBudget.ts"
import { between, endOf, intersect, rangeSet, size } from "../util/offsetRanges.ts"
import {
  type Delivery,
  deliveryBelow,
  deliveryFrom,
  detachBatch,
  firstOffsetOf,
  type Source,
  type SourceLog
} from "./sources/delivery.ts"
import type { TransformRunner } from "./callScheduler.ts"
import type { LaneEvents } from "./laneEvents.ts"
import {
  type BlockReason,
  detachItem,
  evictDelivery,
  extendFailure,
  type FailedAttempts,
  heldBytes,
  isEvicted,
  makeItem,
  narrowItem,
  postponeItem,
  type QueueItem,
  restoreItem
} from "./queueItem.ts"
import { Sequencer } from "./sequencer.ts"
import { PartitionAllowance, type ShareLimits } from "./shareLimits.ts"
import { splitAtLimit, type TransactionBudget } from "./transactionBudget.ts"

/**
 * The approximate limit of partitions in one transaction. A broker writes a marker to each, and the coordinator logs the full
 * list at every addition. A transaction over thousands of partitions can take a minute.
 */
export const MAX_PARTITIONS = 500

/** While the queues keep more than this in memory, or more than half of the lane's share, the partitions that have items are paused. */
const HELD_BYTES = 32 * 1024 * 1024
/** Above this multiple of that limit, the items of blocked partitions are evicted. */
const BLOCKED_FACTOR = 1 / 2
/** Above this one, so are all others that wait, usually for another member's records. */
const WAITING_FACTOR = 2

/** The most partitions whose evicted records are being fetched, or are fetched and not yet tried. */
const MAX_REFETCHES = 8
const REFETCH_BYTES = 1024 * 1024
/** For a record that has failed, and will probably fail again. A larger batch is still returned whole. */
const RETRY_BYTES = 16 * 1024
const REFETCH_CHECK_MS = 10
const REFETCH_QUIET_MS = 5_000

/** An abort is not a rejection, so its backoff stays short. */
const ABORT_BACKOFF = { maxBackoffMs: 1_000, quietMs: 1_000 }
/** A transaction that is aborted after this long may have timed out. */
const SLOW_ABORT_MS = 5_000
/** Each commit raises a partition's `limit` by this factor, and lifts it once it is above `MAX_LIMIT`. */
const LIMIT_GROWTH = 1.25
const MAX_LIMIT = 1_000_000
/** The `limit` of partitions whose rejected batch has aborted a transaction. It only keeps them apart from the others. */
const REJECTED = 2 * MAX_LIMIT

/** What the queue needs to know about a transaction that has ended. */
export interface Attempt {
  readonly startedAtMs: number
  readonly deliveries: ReadonlyArray<Delivery>
  /** The names of the source partitions that have a record which the target did not take. */
  readonly rejectedPartitions: ReadonlySet<string>
}

export interface QueueOptions {
  readonly source: Pick<
    Source<unknown>,
    "mode" | "ordering" | "owns" | "releaseBytes" | "log" | "acknowledge" | "deliveryLimit"
  >
  readonly events: Pick<LaneEvents, "blocked" | "unblocked">
  readonly transforms: TransformRunner
  readonly budget: TransactionBudget | undefined
  readonly shareLimits?: ShareLimits | undefined
  readonly memory?: MemoryShare
  readonly scope: Scope.Scope
}

type RefetchResult =
  | { readonly kind: "fetched"; readonly fetched: Delivery }
  /** The log no longer has the record at the first offset. */
  | { readonly kind: "missing"; readonly logStart: number }
  | { readonly kind: "failed"; readonly message: string }

/** A background fetch of an evicted delivery's first records. */
interface Refetch {
  readonly delivery: Delivery
  readonly fiber: Fiber.Fiber<RefetchResult>
}

interface Partition {
  /** Names the partition in events. It has no batches. */
  readonly at: Delivery
  items: ReadonlyArray<QueueItem>
  /** The consecutive aborts of its transactions that have no known cause. */
  aborts: FailedAttempts | null
  /** The most offsets in its next transaction. Only partitions with the same limit share one. */
  limit: number
  isBlocked: boolean
}

export interface TakenItems {
  /** Those of a partition are in order. */
  readonly items: ReadonlyArray<QueueItem>
  /** True if they follow an abort, and their transaction must take nothing more. */
  readonly isLimited: boolean
}

/** What the lane can expect from its queue. */
export interface Outlook {
  /** When an item may be ready: 0 if one is, and Infinity if none waits for a time or for earlier offsets. */
  readonly waitMs: number
  /** True if an item is ready that has not failed. There is then no need to poll. */
  readonly hasFresh: boolean
}

/** The delivery reduced to its first `count` offsets. */
const takeOffsets = (delivery: Delivery, count: number): Delivery => {
  let left = count
  for (const { first, last } of delivery.ranges) {
    if (last - first >= left) return deliveryBelow(delivery, first + left)
    left -= last - first + 1
  }
  return delivery
}

/** True if the source was truncated, and a later leader has written other records at the delivery's offsets. */
const isRewritten = ({ leaderEpoch = -1 }: Delivery, { batches }: Delivery): boolean =>
  leaderEpoch >= 0 && batches.some(({ view }) => view.partitionLeaderEpoch > leaderEpoch)

const fetchAgain = Effect.fnUntraced(function*(log: SourceLog, { delivery, failure }: QueueItem) {
  const { partition, ranges, topic, topicId } = delivery
  const at = { topic, topicId, partition }
  const fetched = yield* log.fetch(at, rangeSet(ranges), failure === null ? REFETCH_BYTES : RETRY_BYTES)
  if (fetched !== null && !isRewritten(delivery, fetched)) return { kind: "fetched", fetched } as const
  return { kind: "missing", logStart: yield* log.logStart(at) } as const
}, Effect.catch(({ message }) => Effect.succeed({ kind: "failed", message } as const)))

export class LaneQueue {
  /** True if each partition is written in the order of its deliveries, and stops at a record that cannot be written. */
  readonly isOrdered: boolean
  /** Null in consumer mode, and where order is not kept. */
  readonly sequencer: Sequencer | null
  readonly #options: QueueOptions
  readonly #allowance: PartitionAllowance
  /** In round-robin order. */
  readonly #partitions = new Map<string, Partition>()
  /** Null once the fetch is done, until the lane has tried its records. Such a partition is not evicted. */
  readonly #refetches = new Map<Partition, Refetch | null>()

  constructor(options: QueueOptions) {
    const { events, scope, source: { mode, ordering } } = options
    this.#options = options
    this.#allowance = new PartitionAllowance(options.shareLimits)
    this.isOrdered = mode === "consumer" || ordering !== undefined
    this.sequencer = ordering === undefined
      ? null
      : new Sequencer({ ordering, events, scope, enqueue: (delivery) => this.add(delivery) })
  }

  get isEmpty(): boolean {
    return this.#partitions.values().every(({ items }) => items.length === 0)
  }

  add(delivery: Delivery): void {
    const partition = this.#open(delivery)
    partition.items = [...partition.items, makeItem(delivery)]
  }

  /** Removes what waits for nothing and fits one transaction. `isAdding`: that transaction already has records. */
  readonly take = Effect.fnUntraced({ self: this }, function*(this: LaneQueue, isAdding: boolean) {
    const now = yield* nowMs
    const ready: Array<QueueItem> = []
    /** The deliveries of `ready`, each reduced to what its partition may add to the transaction. */
    const offered: Array<Delivery> = []
    let limit = isAdding ? Infinity : null
    this.#allowance.beginOffers(isAdding)
    if (this.#refetches.size > 0) yield* this.#finishRefetches(now)
    for (const partition of this.#partitions.values()) {
      if (ready.length >= MAX_PARTITIONS) break
      if (partition.items.length === 0) continue
      // Another lane may have mirrored what this one no longer owns.
      partition.items = partition.items.filter(({ delivery }) => this.#options.source.owns(delivery))
      if (this.sequencer !== null) partition.items = this.sequencer.arrange(partition.at, partition.items, now)
      const own = this.#listReady(partition, now)
      if (own.length > 0 && (limit ??= partition.limit) === partition.limit) {
        const fitting = this.#allowance.fit(own.map(({ delivery }) => delivery))
        ready.push(...own.slice(0, fitting.length))
        offered.push(...fitting)
      }
      const mayRefetch = own.length === 0 && this.#refetches.size < MAX_REFETCHES && !this.#refetches.has(partition)
      if (mayRefetch && partition.items.some(isEvicted)) yield* this.#startRefetch(partition, now)
      if (this.sequencer !== null) yield* this.sequencer.fetchMissing(partition.items, now)
    }
    const items = this.#fit(offered, limit ?? Infinity).map((part, n) => this.#remove(ready[n] as QueueItem, part))
    return { items, isLimited: (limit ?? Infinity) < Infinity } satisfies TakenItems
  })

  /** Returns items that were taken to the front of their queues, in the given order. */
  putBack(items: ReadonlyArray<QueueItem>): void {
    for (const [partition, returned] of Map.groupBy(items, ({ delivery }) => this.#open(delivery))) {
      for (const { delivery } of returned) this.sequencer?.stopWriting(delivery)
      partition.items = [...returned, ...partition.items]
      if (returned.some(({ failure }) => failure?.isLasting)) this.#report(partition)
    }
  }

  /** Lets all other partitions come before this one. */
  moveLast(delivery: Delivery): void {
    const key = this.#keyOf(delivery)
    const partition = this.#open(delivery)
    this.#partitions.delete(key)
    this.#partitions.set(key, partition)
  }

  /** Puts back the records of a transaction that was not committed. */
  rollBack(deliveries: ReadonlyArray<Delivery>): void {
    this.putBack(deliveries.map((delivery) => this.#rejoin(delivery)))
  }

  /**
   * Decides how a transaction's partitions are retried. The first abort changes nothing. After another one, or after a
   * timeout, they get half as many offsets at a time, until the transactions are short enough or the cause is alone in one.
   */
  recordAbort({ deliveries, rejectedPartitions, startedAtMs }: Attempt, reason: string, now: number): void {
    const half = Math.ceil(deliveries.reduce((sum, { ranges }) => sum + size(ranges), 0) / 2)
    for (const partition of new Set(deliveries.map((delivery) => this.#open(delivery)))) {
      if (rejectedPartitions.has(partitionNameOf(partition.at))) partition.limit = Math.min(partition.limit, REJECTED)
      else if (partition.limit === REJECTED) partition.limit = Infinity
      if (rejectedPartitions.size > 0) continue
      const isFirst = partition.aborts === null
      partition.aborts = extendFailure(partition.aborts, { reason, ...ABORT_BACKOFF }, now)
      if (isFirst) partition.aborts.retryAtMs = now
      if (!isFirst || now - startedAtMs >= SLOW_ABORT_MS) partition.limit = half
      if (partition.aborts.isLasting) this.#report(partition)
    }
  }

  recordCommit({ deliveries, rejectedPartitions }: Attempt): void {
    for (const partition of new Set(deliveries.map((delivery) => this.#partitions.get(this.#keyOf(delivery))))) {
      if (partition === undefined) continue
      partition.aborts = null
      if (partition.limit === Infinity || rejectedPartitions.has(partitionNameOf(partition.at))) continue
      partition.limit = partition.limit > MAX_LIMIT ? Infinity : Math.ceil(partition.limit * LIMIT_GROWTH)
    }
  }

  /** Ends the backoff of every item. */
  readonly retryNow = (): void => {
    for (const { failure } of this.#items()) if (failure !== null) failure.retryAtMs = 0
  }

  /**
   * Reports the partitions that are no longer blocked, forgets the empty ones, and frees the fetch buffers of items that may
   * wait for long, or all their bytes. Call it while no item is being copied or written.
   */
  tidy(committing: Attempt | undefined): void {
    for (const [key, partition] of this.#partitions) {
      if (partition.items.length === 0) {
        partition.limit = Infinity
        const isOpen = partition.aborts !== null && committing?.deliveries.some((one) => this.#keyOf(one) === key)
        if (isOpen === true) continue
        partition.aborts = null
        this.#partitions.delete(key)
      }
      if (partition.isBlocked && this.#findReason(partition) === undefined) {
        partition.isBlocked = false
        this.#options.events.unblocked(partition.at)
      }
      const mayWaitLong = this.#hasFailed(partition) || this.#options.transforms.mayTakeLong
      if (mayWaitLong) partition.items = partition.items.map((item) => this.#detach(item))
    }
    if (this.#options.source.log === undefined) return
    this.#evictAbove(BLOCKED_FACTOR * this.#maxHeldBytes, ({ isBlocked }) => isBlocked)
    this.#evictAbove(
      WAITING_FACTOR * this.#maxHeldBytes,
      (partition) => this.#isHalted(partition) || partition.items[0]?.isEarly === true
    )
  }

  survey(now: number): Outlook {
    let waitMs = Infinity
    let hasFresh = false
    for (const { aborts, at, items } of this.#partitions.values()) {
      for (const item of this.isOrdered ? items.slice(0, 1) : items) {
        const retryAtMs = Math.max(aborts?.retryAtMs ?? 0, item.failure?.retryAtMs ?? 0)
        if (item.isEarly) waitMs = Math.min(waitMs, this.sequencer?.pollTimeoutMs(at, now) ?? Infinity)
        else if (now < retryAtMs) waitMs = Math.min(waitMs, Math.ceil(retryAtMs - now))
        else if (isEvicted(item)) waitMs = Math.min(waitMs, REFETCH_CHECK_MS)
        else if (this.#isReady(item, now)) {
          waitMs = 0
          // A limited partition may need many transactions for its records, and the others must be polled meanwhile.
          if (this.#allowance.isLimited(item.delivery)) continue
          // Only a first abort has no backoff.
          hasFresh ||= item.failure === null && (aborts === null || aborts.retryAtMs === aborts.sinceMs)
        }
      }
    }
    return { waitMs, hasFresh }
  }

  /** The items that the lane may transform in advance, in the order in which it will probably take them. */
  listUnstarted(): ReadonlyArray<QueueItem> {
    return this.#unfailedItems().filter(({ copied, isStarted }) => !isStarted && copied === null).toArray()
  }

  /** The first of these items that one transaction can take whole. */
  listFitting(items: ReadonlyArray<QueueItem>): ReadonlyArray<QueueItem> {
    const unlimited = items.filter(({ delivery }) => !this.#allowance.isLimited(delivery))
    const parts = this.#fit(unlimited.map(({ delivery }) => delivery), Infinity)
    return unlimited.filter(({ delivery }, n) => delivery === parts[n])
  }

  /** The items that wait for a call or for nothing. */
  listActive(): ReadonlyArray<QueueItem> {
    return this.#unfailedItems().filter(({ isEarly }) => !isEarly).toArray()
  }

  /**
   * The partitions that must not be fetched. One that waits for earlier offsets is paused only under memory pressure, because
   * the group may redeliver the missing range to this member.
   */
  listFull(): ReadonlyArray<TopicPartition> {
    const isOver = heldBytes(this.#items()) > this.#maxHeldBytes
    const isFull = (partition: Partition): boolean =>
      partition.items.length > 0 &&
      (isOver || (this.isOrdered && this.#hasFailed(partition)) || partition.items.some(isEvicted) ||
        this.#allowance.hasEnough(partition.items))
    return this.#partitions.values().filter(isFull).map(({ at }) => at).toArray()
  }

  /** True if the items that the lane is about to write take so much memory that it must not poll at all. */
  get isFull(): boolean {
    return heldBytes(this.listActive()) >= this.#maxHeldBytes
  }

  get #maxHeldBytes(): number {
    return Math.min(HELD_BYTES, (this.#options.memory ?? WHOLE_BUDGET).bytes() / 2)
  }

  #items(): Iterable<QueueItem> {
    return this.#partitions.values().flatMap(({ items }) => items)
  }

  /** The items that have their bytes, have not failed, and need not wait for one that has. */
  #unfailedItems(): IteratorObject<QueueItem> {
    const partitions = this.#partitions.values().filter((partition) => !this.isOrdered || !this.#isHalted(partition))
    return partitions.flatMap(({ items }) => items).filter((item) => item.failure === null && !isEvicted(item))
  }

  /** The sequencer compares offsets, which a recreated topic uses again. */
  #keyOf(delivery: Delivery): string {
    return this.sequencer === null ? partitionNameOf(delivery) : `${delivery.topicId}/${partitionNameOf(delivery)}`
  }

  #open(delivery: Delivery): Partition {
    const key = this.#keyOf(delivery)
    let partition = this.#partitions.get(key)
    if (partition === undefined) {
      partition = { at: { ...delivery, batches: [] }, items: [], aborts: null, limit: Infinity, isBlocked: false }
      this.#partitions.set(key, partition)
    }
    return partition
  }

  #hasFailed({ aborts, items }: Partition): boolean {
    return items.some(({ failure, isEarly }) => !isEarly && (failure !== null || aborts !== null))
  }

  /** True if an item has failed, or the first one is evicted. */
  #isHalted(partition: Partition): boolean {
    return this.#hasFailed(partition) || partition.items[0]?.delivery.isEvicted === true
  }

  #isReady({ delivery, failure, isEarly }: QueueItem, now: number): boolean {
    if (isEarly || delivery.isEvicted === true) return false
    return now >= (failure?.retryAtMs ?? 0) && !this.#options.transforms.isBusy(delivery)
  }

  #listReady({ aborts, items }: Partition, now: number): ReadonlyArray<QueueItem> {
    if (now < (aborts?.retryAtMs ?? 0)) return []
    if (!this.isOrdered) return items.filter((item) => this.#isReady(item, now))
    const [head] = items
    if (head === undefined || !this.#isReady(head, now)) return []
    // An item that has failed will probably fail again, so the later ones are not copied in vain.
    if (head.failure !== null) return [head]
    const end = items.findIndex((item) => item.isEarly || item.failure !== null || isEvicted(item))
    return end < 0 ? items : items.slice(0, end)
  }

  /** The first deliveries, up to a transaction's limits. The last one may be only a part. */
  #fit(deliveries: ReadonlyArray<Delivery>, maxOffsets: number): ReadonlyArray<Delivery> {
    const all = deliveries.slice(0, MAX_PARTITIONS)
    const { budget } = this.#options
    const fitting = budget === undefined || all.length === 0 ? all : splitAtLimit(all, budget.limit())[0]
    let room = maxOffsets
    return room === Infinity ? fitting : fitting.flatMap((delivery) => {
      const part = room > 0 ? [takeOffsets(delivery, room)] : []
      room -= size(delivery.ranges)
      return part
    })
  }

  /** Removes the first part of an item, or all of it. Its partition has been served, so it goes last. */
  #remove(item: QueueItem, part: Delivery): QueueItem {
    const partition = this.#open(part)
    const isWhole = endOf(part.ranges) === endOf(item.delivery.ranges)
    const rest = isWhole ? [] : [makeItem(deliveryFrom(item.delivery, endOf(part.ranges)))]
    partition.items = partition.items.toSpliced(partition.items.indexOf(item), 1, ...rest)
    this.moveLast(part)
    this.sequencer?.startWriting(part)
    this.#allowance.add(part)
    return isWhole ? item : narrowItem(item, part)
  }

  /**
   * Makes an item of records that are rolled back. Dead letters are written first, so a delivery's written records can lie
   * between its unwritten ones. The two parts then become one again, or a record that succeeds now would be out of order.
   */
  #rejoin(written: Delivery): QueueItem {
    const partition = this.#open(written)
    const unwritten = partition.items.find(({ delivery }) =>
      delivery.token === written.token && firstOffsetOf(delivery) < endOf(written.ranges)
    )
    if (!this.isOrdered || unwritten === undefined) return makeItem(written)
    partition.items = partition.items.filter((item) => item !== unwritten)
    const both = [written, unwritten.delivery]
    const batches = new Map(both.flatMap((one) => one.batches).map((batch) => [batch.baseOffset, batch]))
    const joined: Delivery = {
      ...written,
      ranges: both.flatMap(({ ranges }) => ranges).sort((a, b) => a.first - b.first),
      // The fetch buffer may already count as unused for the unwritten part.
      batches: [...batches.values()].sort((a, b) => a.baseOffset - b.baseOffset).map(detachBatch)
    }
    this.#options.source.releaseBytes(joined, joined.ranges)
    return { ...makeItem(isEvicted(unwritten) ? evictDelivery(joined) : joined), failure: unwritten.failure }
  }

  #detach(item: QueueItem): QueueItem {
    if (item.isDetached || item.isEarly || isEvicted(item)) return item
    const own = detachItem(item)
    if (own.delivery !== item.delivery) this.#options.source.releaseBytes(item.delivery, item.delivery.ranges)
    return own
  }

  /** Evicts the selected partitions' items if they take more memory than this together. */
  #evictAbove(maxBytes: number, isSelected: (partition: Partition) => boolean): void {
    const { source, transforms } = this.#options
    const selected = this.#partitions.values().filter((one) => isSelected(one) && !this.#refetches.has(one)).toArray()
    if (heldBytes(selected.flatMap(({ items }) => items)) <= maxBytes) return
    const evict = (item: QueueItem): QueueItem => {
      const { delivery, failure, isEarly } = item
      if (delivery.batches.length === 0) return item
      transforms.forget(delivery, rangeSet(delivery.ranges))
      source.releaseBytes(delivery, delivery.ranges)
      return { ...makeItem(evictDelivery(delivery)), failure, isEarly }
    }
    for (const partition of selected) partition.items = partition.items.map(evict)
  }

  /** Fetches in the background, because a partition without a leader must not stall the others. */
  readonly #startRefetch = Effect.fnUntraced(
    { self: this },
    function*(this: LaneQueue, partition: Partition, now: number) {
      const { scope, source: { log } } = this.#options
      const isDue = (item: QueueItem): boolean =>
        isEvicted(item) && !item.isEarly &&
        now >= Math.max(partition.aborts?.retryAtMs ?? 0, item.failure?.retryAtMs ?? 0)
      const item = (this.isOrdered ? partition.items.slice(0, 1) : partition.items).find(isDue)
      if (log === undefined || item === undefined || this.isFull) return
      const fiber = yield* Effect.forkIn(fetchAgain(log, item), scope, { startImmediately: true })
      this.#refetches.set(partition, { delivery: item.delivery, fiber })
    }
  )

  /** True until the lane knows whether the partition's refetched records fail again. */
  #awaitsAttempt(partition: Partition, now: number): boolean {
    const { transforms } = this.#options
    const isCalling = ({ delivery }: QueueItem): boolean =>
      transforms.has(delivery) && transforms.findLastingRetry(delivery) === undefined
    const failed = partition.items.filter(({ failure }) => failure !== null)
    return failed.some(isCalling) || this.#listReady(partition, now).some(({ isDetached }) => isDetached)
  }

  /** Runs in the lane's own fiber, because a consumer must not be rewound during a poll. */
  readonly #finishRefetches = Effect.fnUntraced({ self: this }, function*(this: LaneQueue, now: number) {
    for (const [partition, refetch] of this.#refetches) {
      if (refetch === null) {
        if (!this.#awaitsAttempt(partition, now)) this.#refetches.delete(partition)
        continue
      }
      const exit = refetch.fiber.pollUnsafe()
      if (exit === undefined) continue
      this.#refetches.set(partition, null)
      const item = partition.items.find(({ delivery }) => delivery === refetch.delivery)
      if (item === undefined || !this.#options.source.owns(item.delivery)) continue
      const replacements = yield* this.#applyRefetch(item, yield* exit, now)
      partition.items = partition.items.toSpliced(partition.items.indexOf(item), 1, ...replacements)
      if (replacements[0]?.failure?.isLasting === true && isEvicted(replacements[0])) this.#report(partition)
    }
  })

  /**
   * Returns the items that replace an evicted one. Offsets that the log no longer has are released and never acknowledged, so the
   * flow finds them as it finds any other gap or truncation.
   */
  #applyRefetch(item: QueueItem, result: RefetchResult, now: number): Effect.Effect<ReadonlyArray<QueueItem>> {
    const { scope, source } = this.#options
    const { delivery } = item
    const postpone = (why: string) => {
      const reason = `offset ${firstOffsetOf(delivery)} could not be fetched again: ${why}`
      return Effect.succeed([postponeItem(item, { reason, quietMs: REFETCH_QUIET_MS }, now)])
    }
    if (result.kind === "fetched") return Effect.succeed(restoreItem(item, result.fetched))
    if (result.kind === "failed") return postpone(result.message)
    const isDeleted = firstOffsetOf(delivery) < result.logStart
    // Near the delivery count limit, a share group would archive records that may still exist.
    if (!isDeleted && delivery.ranges.some(({ deliveryCount }) => deliveryCount >= source.deliveryLimit - 1)) {
      return postpone("the source's log does not have it")
    }
    const end = isDeleted ? result.logStart : endOf(delivery.ranges)
    const acks = intersect(rangeSet(delivery.ranges), between(0, end)).map((range) => (
      { ...range, type: "release" } as const
    ))
    const rest = deliveryFrom(delivery, end)
    const release = Effect.forkIn(Effect.ignore(source.acknowledge(delivery, acks)), scope, { startImmediately: true })
    return Effect.as(release, rest.ranges.length === 0 ? [] : [makeItem(rest)])
  }

  /** That of the lowest offset. If order is not kept, each retry moves its item to the front, which must not change the reason. */
  #findReason({ aborts, items }: Partition): BlockReason | undefined {
    const [first] = items.filter(({ failure }) => failure?.isLasting)
      .sort((a, b) => firstOffsetOf(a.delivery) - firstOffsetOf(b.delivery))
    return first?.failure ?? (aborts?.isLasting === true ? aborts : undefined)
  }

  #report(partition: Partition): void {
    const why = this.#findReason(partition)
    partition.isBlocked = why !== undefined
    if (why !== undefined) this.#options.events.blocked(partition.at, why.reason, why)
  }
}
