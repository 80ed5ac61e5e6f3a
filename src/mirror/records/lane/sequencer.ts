/**
 * Keeps partition order through a share group (ledger rule R15). A delivery that arrives before its predecessors waits
 * here, outside any transaction, while the share consumer renews its locks.
 *
 * No wait depends on the share group, so none can deadlock: missing offsets are fetched by offset, which needs no lock.
 * A small fetch (a probe) checks them at once, because the group never delivers aborted or compacted records. If they
 * do hold records, another member probably has them, and this lane takes them over only after `Ordering.takeoverMs`.
 */
import { Effect, type Scope, Semaphore } from "effect"
import { EMPTY, type RangeSet, intersect, rangeSet, subtract, union } from "../../../util/offsetRanges.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { nowMs } from "../../../kafka/wire/retry.ts"
import { compactedOffsets } from "../sources/fetchHole.ts"
import type { Delivery, Ordering, Source } from "../sources/delivery.ts"
import type { LaneEvents } from "./laneEvents.ts"
import { batchSpans, PartitionQueue } from "./partitionQueue.ts"
import { splitForTransaction } from "./pollBuffer.ts"
import { HELD_BYTES, heldBytes } from "./retryMemory.ts"
import { deliveryWithin, type RetryQueue } from "./retryQueue.ts"
import type { TransactionBudget } from "./transactionBudget.ts"

/**
 * The size of the first fetch that checks whether missing offsets hold records. It is small because it usually finds
 * records that another member has acquired, and doubles while it finds none.
 */
const PROBE_BYTES = 16 * 1024
const FETCH_BYTES = 4 * 1024 * 1024
/** Fetches by offset that one lane has in flight. */
const MAX_FETCHES = 8
const RETRY_MS = 1_000
const LOG_START_TIMEOUT_MS = 5_000
/** Bounds of the poll timeout while deliveries wait. It grows with the wait, since most waits last one commit. */
const MIN_POLL_MS = 2
const MAX_POLL_MS = 100
/**
 * After a member that seemed dead commits its records, the lane waits this many times `takeoverMs` for that partition's
 * missing records, for the next `SLOW_MS`.
 */
const SLOW_FACTOR = 4
const SLOW_MS = 600_000

interface Partition {
  readonly at: Pick<Delivery, "topic" | "topicId" | "partition">
  readonly queue: PartitionQueue
  /** The lowest offset that the partition's deliveries wait for (-1: none). `sinceMs` is when that wait began. */
  awaited: number
  sinceMs: number
  /** The first missing offset that is known to hold a record; -1 if none is. */
  recordAt: number
  /** The wait for missing offsets below this one has timed out, so the lane fetches and mirrors them itself. */
  overdueBelow: number
  /** Until this time, the lane waits `SLOW_FACTOR` times longer for other members' records in this partition. */
  slowUntilMs: number
  probeBytes: number
  /** The source's log start offset when it was last requested; null: it has to be requested. */
  logStart: number | null
  /** The earliest time for the next fetch of missing offsets. Infinity while one is in flight. */
  fetchAtMs: number
  isPaused: boolean
  /** True while the first delivery waits for its transforms, and not for earlier offsets. */
  isBusy: boolean
  /** The delivery that was reported as blocked. */
  blocked: Delivery | null
}

export interface SequencerOptions {
  readonly ordering: Ordering
  readonly source: Pick<Source<unknown>, "owns" | "pause" | "resume">
  readonly pending: RetryQueue
  readonly events: Pick<LaneEvents, "blocked" | "unblocked">
  readonly budget: TransactionBudget | undefined
  readonly scope: Scope.Scope
  /** Whether the delivery's transforms are still running. Its partition then stays here. */
  readonly isBusy?: ((delivery: Delivery) => boolean) | undefined
}

const below = (offset: number): RangeSet => rangeSet([{ first: 0, last: offset - 1 }])

export class Sequencer {
  readonly #options: SequencerOptions
  readonly #partitions = new Map<string, Partition>()
  /** The partitions that have deliveries waiting. */
  readonly #active = new Set<Partition>()
  readonly #copied = new WeakSet<Delivery>()
  readonly #fetches = Semaphore.makeUnsafe(MAX_FETCHES)
  /** True if the last `admit` found more ready deliveries than fit in one transaction. */
  #hasMore = false

  constructor(options: SequencerOptions) {
    this.#options = options
  }

  /** How long the lane's next poll may block; null if no delivery waits. */
  pollTimeoutMs(now: number): number | null {
    if (this.#active.size === 0) return null
    if (this.#hasMore) return 0
    let newest = -Infinity
    for (const { isBusy, sinceMs } of this.#active) if (!isBusy) newest = Math.max(newest, sinceMs)
    return Math.ceil(Math.min(MAX_POLL_MS, Math.max(MIN_POLL_MS, (now - newest) / 8)))
  }

  /** A waiting delivery that the lane can transform in the meantime. Each is returned once. */
  nextToCopy(): Delivery | null {
    for (const { queue } of this.#active) {
      const delivery = queue.waiting.find((one) => !this.#copied.has(one))
      if (delivery === undefined) continue
      this.#copied.add(delivery)
      return delivery
    }
    return null
  }

  /**
   * Requeues a delivery that the lane has not written. Requeue all later deliveries of the partition too, or they would
   * overtake it.
   */
  takeBack(delivery: Delivery): void {
    this.#activate(delivery).queue.takeBack(delivery)
  }

  /** Requeues admitted deliveries that do not fit into this round. The next `admit` returns them again. */
  defer(deliveries: ReadonlyArray<Delivery>): void {
    for (const delivery of deliveries) this.takeBack(delivery)
    this.#hasMore ||= deliveries.length > 0
  }

  /**
   * Call when another member has committed records that this lane had given up waiting for and fetched itself. The lane
   * then waits longer, because writing the same records in parallel wastes the target's quota.
   */
  lostRace(delivery: Delivery, now: number): void {
    this.#activate(delivery).slowUntilMs = now + SLOW_MS
  }

  /**
   * The offsets that this lane can no longer write in order: the source has deleted them, and the ledger has later ones. Other
   * lanes pass such offsets, because they cannot fetch them.
   */
  findOvertaken(at: Partition["at"], ranges: RangeSet): Effect.Effect<RangeSet> {
    const { ordering } = this.#options
    const progress = ordering.progressOf(at)
    const earlier = intersect(ranges, below(progress.doneEnd()))
    const late = earlier.length === 0 || progress.isBypassed() ? EMPTY : subtract(earlier, progress.doneWithin(earlier))
    if (late.length === 0) return Effect.succeed(EMPTY)
    // A partition without a leader must not stall the lane, and nothing is dropped on a guess.
    const logStart = Effect.orElseSucceed(Effect.timeout(ordering.logStart(at), LOG_START_TIMEOUT_MS), () => 0)
    return Effect.map(logStart, (offset) => intersect(late, below(offset)))
  }

  drop(delivery: Delivery, ranges: RangeSet): void {
    this.#activate(delivery).queue.drop(ranges)
  }

  /** Queues what was polled, and returns all that the lane may process now: each partition in offset order. */
  readonly admit = Effect.fnUntraced({ self: this }, function*(this: Sequencer, polled: ReadonlyArray<Delivery>) {
    const { budget, events, isBusy, source } = this.#options
    const now = yield* nowMs
    const arrived = new Set<Partition>()
    for (const delivery of polled) {
      const partition = this.#activate(delivery)
      partition.queue.add(delivery)
      arrived.add(partition)
    }
    const ready: Array<Delivery> = []
    for (const partition of this.#active) {
      const { at, blocked, queue } = partition
      const admitted = queue.admit(source.owns)
      partition.isBusy = admitted[0] !== undefined && isBusy?.(admitted[0]) === true
      if (partition.isBusy) admitted.forEach((delivery) => queue.takeBack(delivery))
      else ready.push(...admitted)
      // The member with the missing records cannot write them while this lane still has earlier ones.
      if (admitted.length > 0) partition.sinceMs = now
      const awaited = queue.missing[0]?.first ?? -1
      if (awaited !== partition.awaited) {
        partition.awaited = awaited
        partition.sinceMs = now
        partition.blocked = null
        if (blocked !== null) events.unblocked(blocked)
      }
      if (awaited >= 0) yield* this.#startFetch(partition, now)
      if (queue.waiting.length > 0) continue
      arrived.delete(partition)
      this.#active.delete(partition)
      if (partition.isPaused) yield* source.resume(at.topic, at.partition)
      partition.isPaused = false
    }
    // A waiting partition is paused only under memory pressure, because the group may redeliver the missing range to this member.
    if (arrived.size > 0 && this.#waitingBytes() > HELD_BYTES) {
      for (const partition of arrived) {
        partition.isPaused = true
        yield* source.pause(partition.at.topic, partition.at.partition)
      }
    }
    const [fitting, rest] = splitForTransaction(ready, budget)
    this.#hasMore = false
    this.defer(rest)
    return fitting
  })

  #waitingBytes(): number {
    const waiting = [...this.#active].flatMap(({ queue }) => queue.waiting)
    return heldBytes(waiting.map((delivery) => ({ kind: "copy", delivery, reason: "" })))
  }

  #activate({ partition: index, topic, topicId }: Delivery): Partition {
    const key = `${topicId}/${topic}/${index}`
    let partition = this.#partitions.get(key)
    if (partition === undefined) {
      const at = { topic, topicId, partition: index }
      partition = {
        at,
        queue: new PartitionQueue(this.#options.ordering.progressOf(at)),
        awaited: -1,
        sinceMs: 0,
        recordAt: -1,
        overdueBelow: 0,
        slowUntilMs: -Infinity,
        probeBytes: PROBE_BYTES,
        logStart: null,
        fetchAtMs: -Infinity,
        isPaused: false,
        isBusy: false,
        blocked: null
      }
      this.#partitions.set(key, partition)
    }
    this.#active.add(partition)
    return partition
  }

  /**
   * Fetches a partition's missing offsets in the background, because a partition without a leader must not stall the
   * others.
   */
  #startFetch(partition: Partition, now: number): Effect.Effect<void> {
    const { events, ordering, pending, scope } = this.#options
    const { awaited, queue: { missing, waiting: [first] } } = partition
    // Fetch nothing for a partition with records in the retry queue: the lane could not write the result.
    if (now < partition.fetchAtMs || first === undefined || pending.has(first)) return Effect.void
    const waitMs = ordering.takeoverMs * (now < partition.slowUntilMs ? SLOW_FACTOR : 1)
    if (now - partition.sinceMs >= waitMs) partition.overdueBelow = (missing.at(-1)?.last ?? 0) + 1
    const isOverdue = awaited < partition.overdueBelow
    if (!isOverdue && awaited === partition.recordAt) return Effect.void
    partition.fetchAtMs = Infinity
    const wanted = isOverdue ? intersect(missing, below(partition.overdueBelow)) : missing
    const fetch = this.#fetches.withPermit(this.#fetch(partition, wanted, isOverdue)).pipe(
      Effect.catch(({ message }) => {
        if (partition.awaited === awaited) {
          partition.blocked = first
          events.blocked(first, `offset ${awaited} must be mirrored first, and fetching it failed: ${message}`)
        }
        return Effect.succeed(false)
      }),
      Effect.flatMap((moved) => Effect.map(nowMs, (then) => partition.fetchAtMs = moved ? then : then + RETRY_MS))
    )
    return Effect.asVoid(Effect.forkIn(fetch, scope, { startImmediately: true }))
  }

  /**
   * Checks whether the missing offsets hold records. If the wait for them has timed out (`isOverdue`), also queues
   * those records for this lane to mirror. Returns false if nothing could be read.
   */
  readonly #fetch = Effect.fnUntraced(
    { self: this },
    function*(this: Sequencer, partition: Partition, missing: RangeSet, isOverdue: boolean): Effect.fn.Return<
      boolean,
      WireError
    > {
      const { ordering } = this.#options
      const { at, queue } = partition
      const first = missing[0]?.first ?? 0
      const isLogStartCached = partition.logStart !== null
      const logStart = partition.logStart ??= yield* ordering.logStart(at)
      if (first < logStart) {
        // Another member may have acquired these records before retention deleted them, and be writing them now.
        // The lane does not wait for that member if the ledger has no offset of the partition yet, or already has later
        // ones.
        const doneEnd = queue.progress.doneEnd()
        if (isOverdue || doneEnd === 0 || doneEnd > first) {
          yield* ordering.reportDeleted?.(at, { missing: queue.missing, logStart }) ?? Effect.void
          queue.markEmpty(below(logStart))
        } else partition.recordAt = first
        return true
      }
      const fetched = yield* ordering.fetch(at, missing, isOverdue ? FETCH_BYTES : partition.probeBytes)
      if (fetched === null) {
        partition.logStart = null
        return isLogStartCached
      }
      const ranges = rangeSet(fetched.ranges)
      const records = intersect(ranges, rangeSet(batchSpans(fetched)))
      // Another member may have acquired compacted records before they were removed. If it wrote them later, an old value
      // would replace a newer one. So the lane adds these offsets to the ledger, which makes that member skip them.
      const compacted = compactedOffsets(fetched)
      queue.markEmpty(subtract(ranges, union(records, compacted)))
      partition.recordAt = records[0]?.first ?? -1
      partition.probeBytes = records.length > 0 ? PROBE_BYTES : Math.min(2 * partition.probeBytes, FETCH_BYTES)
      if (isOverdue && records.length > 0) this.#activate(fetched).queue.add(fetched)
      else if (compacted.length > 0) {
        this.#activate(fetched).queue.add({ ...deliveryWithin(fetched, compacted), batches: [] })
      }
      return true
    }
  )
}
