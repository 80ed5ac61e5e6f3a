/**
 * Keeps partition order through a share group (ledger rule R15). A delivery that arrives before its predecessors waits
 * in the lane's queue, outside any transaction, while the share consumer renews its locks.
 *
 * No wait depends on the share group, so none can deadlock: missing offsets are fetched by offset, which needs no lock.
 * A small fetch (a probe) checks them at once, because the group never delivers aborted or compacted records. If they
 * do hold records, another member probably has them, and this lane takes them over only after `Ordering.takeoverMs`.
 *
 * The queue calls `arrange` to find the deliveries that are early, and then `fetchMissing`. An example: the ledger has the offsets up
 * to 99, and this lane gets 200 to 299, so it waits for 100. A probe finds a record there, so the lane fetches no more. Usually another
 * member now commits 100 to 199. If none does in time, the wait is overdue, and the lane fetches and queues those records itself.
 *
 * Offsets that compaction has removed are first committed as done, because another member may still hold their old values. A record that
 * the source has deleted is not written if a later offset of its partition is done. The lane checks that when it deduplicates, and again
 * before it commits. It logs such offsets, and releases them.
 */
import { Effect, type Scope, Semaphore } from "effect"
import { EMPTY, type RangeSet, intersect, rangeSet, subtract, union } from "../util/offsetRanges.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import type { SourcePartition } from "../kafka/wire/partitionName.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { compactedOffsets } from "./sources/fetchHole.ts"
import { type Delivery, deliveryWithin, type Ordering, spanOf } from "./sources/delivery.ts"
import type { LaneEvents } from "./laneEvents.ts"
import { PartitionOrder } from "./partitionOrder.ts"
import type { QueueItem } from "./queueItem.ts"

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

/** A partition's deliveries wait for earlier offsets. */
interface Wait {
  /** The lowest of those offsets. */
  readonly offset: number
  /** The delivery that was reported as blocked, because the offset could not be fetched. */
  blocked: Delivery | null
}

/** What the fetches of missing offsets have shown. */
interface Probe {
  /** The first missing offset that is known to hold a record, or null if none is. */
  recordAt: number | null
  /** The source's log start offset when it was last requested, or null if it has to be requested. */
  logStart: number | null
  /** The size of the next probe. */
  bytes: number
}

/** A partition has at most one fetch of missing offsets in flight. */
type FetchState =
  | { readonly kind: "idle" }
  | { readonly kind: "in flight" }
  /** The last fetch could read nothing. */
  | { readonly kind: "backoff"; readonly untilMs: number }

/** When this lane stops waiting for another member, and mirrors the missing records itself. */
interface Takeover {
  /** When the wait began, or when the lane last had records that it could write. */
  waitingSinceMs: number
  /** The wait for the missing offsets below this one has timed out. */
  overdueBelow: number
  /** When another member last committed records that this lane had taken over, or null if none has. */
  lostRaceAtMs: number | null
}

interface Partition {
  readonly at: SourcePartition
  readonly order: PartitionOrder
  /** Null while no delivery is early. */
  wait: Wait | null
  fetch: FetchState
  readonly probe: Probe
  readonly takeover: Takeover
}

export interface SequencerOptions {
  readonly ordering: Ordering
  readonly events: Pick<LaneEvents, "blocked" | "unblocked">
  /** Adds offsets that the sequencer has fetched to the lane's queue. */
  readonly enqueue: (delivery: Delivery) => void
  readonly scope: Scope.Scope
}

const below = (offset: number): RangeSet => rangeSet([{ first: 0, last: offset - 1 }])

const mayFetch = (fetch: FetchState, now: number): boolean =>
  fetch.kind === "idle" || (fetch.kind === "backoff" && now >= fetch.untilMs)

const hasTimedOut = ({ lostRaceAtMs, waitingSinceMs }: Takeover, takeoverMs: number, now: number): boolean => {
  const hasSlowMember = lostRaceAtMs !== null && now < lostRaceAtMs + SLOW_MS
  return now - waitingSinceMs >= takeoverMs * (hasSlowMember ? SLOW_FACTOR : 1)
}

export class Sequencer {
  readonly #options: SequencerOptions
  readonly #partitions = new Map<string, Partition>()
  readonly #fetches = Semaphore.makeUnsafe(MAX_FETCHES)

  constructor(options: SequencerOptions) {
    this.#options = options
  }

  /** How long the lane's next poll may block while the partition waits for earlier offsets. */
  pollTimeoutMs(at: SourcePartition, now: number): number {
    const waitedMs = now - this.#find(at).takeover.waitingSinceMs
    return Math.ceil(Math.min(MAX_POLL_MS, Math.max(MIN_POLL_MS, waitedMs / 8)))
  }

  /** Call when the lane takes a delivery from its queue. */
  startWriting(delivery: Delivery): void {
    this.#find(delivery).order.startWriting(rangeSet(delivery.ranges))
  }

  /** Call when the lane puts a delivery back into its queue. */
  stopWriting(delivery: Delivery): void {
    this.#find(delivery).order.stopWriting(rangeSet(delivery.ranges))
  }

  /**
   * Call when another member has committed records that this lane had given up waiting for and fetched itself. The lane
   * then waits longer, because writing the same records in parallel wastes the target's quota.
   */
  lostRace(delivery: Delivery, now: number): void {
    this.#find(delivery).takeover.lostRaceAtMs = now
  }

  /**
   * The offsets that this lane can no longer write in order: the source has deleted them, and the ledger has later ones. Other
   * lanes pass such offsets, because they cannot fetch them.
   */
  findOvertaken(at: SourcePartition, ranges: RangeSet): Effect.Effect<RangeSet> {
    const { ordering } = this.#options
    const progress = ordering.progressOf(at)
    const earlier = intersect(ranges, below(progress.doneEnd()))
    const late = earlier.length === 0 || progress.isBypassed() ? EMPTY : subtract(earlier, progress.doneWithin(earlier))
    if (late.length === 0) return Effect.succeed(EMPTY)
    // A partition without a leader must not stall the lane, and nothing is dropped on a guess.
    const logStart = Effect.orElseSucceed(Effect.timeout(ordering.logStart(at), LOG_START_TIMEOUT_MS), () => 0)
    return Effect.map(logStart, (offset) => intersect(late, below(offset)))
  }

  /** Stops waiting for offsets that the lane has taken and will never write. */
  drop(at: SourcePartition, ranges: RangeSet): void {
    const { order } = this.#find(at)
    order.stopWriting(ranges)
    order.markEmpty(ranges)
  }

  /** Returns a partition's items in the order of writing, with `isEarly` set. */
  arrange(at: SourcePartition, items: ReadonlyArray<QueueItem>, now: number): ReadonlyArray<QueueItem> {
    const partition = this.#find(at)
    const { order, takeover, wait } = partition
    const { early, ready } = order.arrange(items)
    for (const item of ready) item.isEarly = false
    for (const item of early) item.isEarly = true
    // The member with the missing records cannot write them while this lane still has earlier ones.
    if (ready.length > 0) takeover.waitingSinceMs = now
    const awaited = order.missing[0]?.first
    if (awaited !== wait?.offset) {
      partition.wait = awaited === undefined ? null : { offset: awaited, blocked: null }
      takeover.waitingSinceMs = now
      if (wait?.blocked) this.#options.events.unblocked(wait.blocked)
    }
    return [...ready, ...early]
  }

  #find({ partition: index, topic, topicId }: SourcePartition): Partition {
    const key = `${topicId}/${topic}/${index}`
    let partition = this.#partitions.get(key)
    if (partition === undefined) {
      const at = { topic, topicId, partition: index }
      partition = {
        at,
        order: new PartitionOrder(this.#options.ordering.progressOf(at)),
        wait: null,
        fetch: { kind: "idle" },
        probe: { recordAt: null, logStart: null, bytes: PROBE_BYTES },
        takeover: { waitingSinceMs: 0, overdueBelow: 0, lostRaceAtMs: null }
      }
      this.#partitions.set(key, partition)
    }
    return partition
  }

  /**
   * Fetches the offsets that a partition's arranged items wait for. It does so in the background, because a partition without
   * a leader must not stall the others.
   */
  fetchMissing(items: ReadonlyArray<QueueItem>, now: number): Effect.Effect<void> {
    const { events, ordering, scope } = this.#options
    const first = items.find(({ isEarly }) => isEarly)?.delivery
    // Fetch nothing after a record that has failed: the lane could not write the result.
    if (first === undefined || items.some(({ failure, isEarly }) => !isEarly && failure !== null)) return Effect.void
    const partition = this.#find(first)
    const { order: { missing }, probe, takeover, wait } = partition
    if (wait === null || !mayFetch(partition.fetch, now)) return Effect.void
    if (hasTimedOut(takeover, ordering.takeoverMs, now)) takeover.overdueBelow = (missing.at(-1)?.last ?? 0) + 1
    const isOverdue = wait.offset < takeover.overdueBelow
    // A probe has found a record there, so another member probably has it.
    if (!isOverdue && wait.offset === probe.recordAt) return Effect.void
    partition.fetch = { kind: "in flight" }
    const wanted = isOverdue ? intersect(missing, below(takeover.overdueBelow)) : missing
    const fetch = this.#fetches.withPermit(this.#fetch(partition, wanted, isOverdue)).pipe(
      Effect.catch(({ message }) => {
        // The wait may have ended during the fetch.
        if (partition.wait?.offset === wait.offset) {
          partition.wait.blocked = first
          events.blocked(first, `offset ${wait.offset} must be mirrored first, and fetching it failed: ${message}`)
        }
        return Effect.succeed(false)
      }),
      Effect.flatMap((hasRead) =>
        Effect.map(nowMs, (then) => {
          partition.fetch = hasRead ? { kind: "idle" } : { kind: "backoff", untilMs: then + RETRY_MS }
        })
      )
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
      const { enqueue, ordering } = this.#options
      const { at, order, probe } = partition
      const first = missing[0]?.first ?? 0
      const isLogStartCached = probe.logStart !== null
      const logStart = probe.logStart ??= yield* ordering.logStart(at)
      if (first < logStart) {
        // Another member may have acquired these records before retention deleted them, and be writing them now.
        // The lane does not wait for that member if the ledger has no offset of the partition yet, or already has later
        // ones.
        const doneEnd = order.progress.doneEnd()
        if (isOverdue || doneEnd === 0 || doneEnd > first) {
          yield* ordering.reportDeleted?.(at, { missing: order.missing, logStart }) ?? Effect.void
          order.markEmpty(below(logStart))
        } else probe.recordAt = first
        return true
      }
      const fetched = yield* ordering.fetch(at, missing, isOverdue ? FETCH_BYTES : probe.bytes)
      if (fetched === null) {
        probe.logStart = null
        return isLogStartCached
      }
      const ranges = rangeSet(fetched.ranges)
      const records = intersect(ranges, rangeSet(fetched.batches.map(spanOf)))
      // Another member may have acquired compacted records before they were removed. If it wrote them later, an old value
      // would replace a newer one. So the lane adds these offsets to the ledger, which makes that member skip them.
      const compacted = compactedOffsets(fetched)
      order.markEmpty(subtract(ranges, union(records, compacted)))
      probe.recordAt = records[0]?.first ?? null
      probe.bytes = records.length > 0 ? PROBE_BYTES : Math.min(2 * probe.bytes, FETCH_BYTES)
      if (isOverdue && records.length > 0) enqueue(fetched)
      else if (compacted.length > 0) {
        enqueue({ ...deliveryWithin(fetched, compacted), batches: [] })
      }
      return true
    }
  )
}
