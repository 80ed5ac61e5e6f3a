/**
 * Tracks the records that a member has acquired from one broker, and when their locks expire. Pure: the caller passes the
 * time. All times except `acquiredAtMs` are monotonic, because a wall clock jump would expire every lock or renew none.
 *
 * Invariants
 * 1. An offset is held, being acknowledged (`taken`) or resolved, never more than one of these.
 * 2. `lockEndsAtMs` errs early: it counts from when the request was sent, the broker from when it handled it.
 * 3. A `Hold` (one partition's acquired records from one response) is lost when its share session ends.
 */
import type { Lease } from "../util/bufferPool.ts"
import * as Ranges from "../util/offsetRanges.ts"
import type { OffsetRange, RangeSet } from "../util/offsetRanges.ts"
import type { SourcePartition } from "../kafka/wire/partitionName.ts"
import type { AckPart, AckType } from "./ack/ackBatches.ts"
import { partitionKey } from "./shareSession.ts"
import { formatMs } from "../util/text.ts"

export interface AcquiredRange extends OffsetRange {
  /** 1 for the first delivery. */
  readonly deliveryCount: number
}

/** One partition's record batches from a fetch response, with the offsets that this member acquired. */
export interface Acquired extends SourcePartition {
  /** Ascending and disjoint. Includes offsets without a data record (compacted, control records). */
  readonly ranges: ReadonlyArray<AcquiredRange>
  /** Raw record batches. They may contain offsets that were not acquired, and the last batch may be incomplete. */
  readonly records: Buffer
  /** Drops the reference to `records`, to free memory. The record locks are kept. */
  readonly dropRecords: () => void
  /** Declares that the bytes of these offsets are no longer needed. When all are finished, the buffer is reused. */
  readonly finish: (ranges: ReadonlyArray<OffsetRange>) => void
  readonly broker: number
  /** Wall clock time of the response. Used to report ages, never for lock expiry. */
  readonly acquiredAtMs: number
  readonly lockTimeoutMs: number
  /** Generation of the share session. It increases each time the session is lost. */
  readonly generation: number
  /** True if any lock was lost (session ended, leader changed or lock expired). Those records will be redelivered. */
  readonly lost: boolean
  /** The reason for the first loss, or null. */
  readonly lostWhy: string | null
  /** Offsets that are still locked and have no acknowledgement in progress. */
  readonly held: RangeSet
}

/** Kafka's default share.partition.max.record.locks. Fetch responses do not report the actual limit. */
export const DEFAULT_MAX_RECORD_LOCKS = 2_000

const EMPTY_BUFFER = Buffer.alloc(0)

export const REDELIVERED = "the broker redelivered the records because it no longer had this member's lock"

export class Hold implements Acquired {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  readonly ranges: ReadonlyArray<AcquiredRange>
  records: Buffer
  readonly broker: number
  readonly acquiredAtMs: number
  readonly lockTimeoutMs: number
  readonly generation: number
  held: RangeSet
  /** Number of offsets with an acknowledgement in progress. */
  taken = 0
  lostWhy: string | null = null
  #lease: Lease | null
  #unfinished: RangeSet
  lockedAtMs: number
  lockEndsAtMs: number
  /** False after the broker denied a renewal. The lock will then expire. */
  renewable = true

  constructor(
    of: Omit<Acquired, "dropRecords" | "finish" | "lost" | "lostWhy" | "held"> & {
      readonly requestedAtMs: number
      /** A reference count on the pooled buffer that contains `records`, or null if the buffer is not pooled. */
      readonly lease: Lease | null
    }
  ) {
    this.topic = of.topic
    this.topicId = of.topicId
    this.partition = of.partition
    this.ranges = of.ranges
    this.records = of.records
    this.broker = of.broker
    this.acquiredAtMs = of.acquiredAtMs
    this.lockTimeoutMs = of.lockTimeoutMs
    this.generation = of.generation
    this.held = Ranges.rangeSet(of.ranges)
    this.#unfinished = this.held
    this.#lease = of.lease
    of.lease?.retain()
    this.lockedAtMs = of.requestedAtMs
    this.lockEndsAtMs = of.requestedAtMs + of.lockTimeoutMs
  }

  readonly dropRecords = (): void => {
    this.records = EMPTY_BUFFER
  }
  readonly finish = (ranges: ReadonlyArray<OffsetRange>): void => {
    if (this.#lease === null) return
    this.#unfinished = Ranges.subtract(this.#unfinished, Ranges.rangeSet(ranges))
    if (this.#unfinished.length > 0) return
    this.records = EMPTY_BUFFER
    this.#lease.release()
    this.#lease = null
  }
  get lost(): boolean {
    return this.lostWhy !== null
  }
  get isResolved(): boolean {
    return this.held.length === 0 && this.taken === 0
  }
  /** Renewal is due at half the lock duration, which leaves time to retry one lost request. */
  get renewAtMs(): number {
    return this.lockedAtMs + (this.lockEndsAtMs - this.lockedAtMs) / 2
  }

  /** Marks the offsets of `parts` that are still locked as being acknowledged. Returns the others as `missing`. */
  take(
    parts: ReadonlyArray<AckPart>
  ): { readonly taken: ReadonlyArray<AckPart>; readonly missing: ReadonlyArray<AckPart> } {
    const taken: Array<AckPart> = []
    const missing: Array<AckPart> = []
    for (const part of parts) {
      const mine = Ranges.intersect(this.held, [part])
      for (const range of mine) taken.push(toAckPart(range, part.type))
      for (const range of Ranges.subtract([part], mine)) missing.push(toAckPart(range, part.type))
      this.held = Ranges.subtract(this.held, mine)
      this.taken += Ranges.size(mine)
    }
    return { taken, missing }
  }
  /** Ends a range's acknowledgement, whether it succeeded or the lock was lost. */
  finishAck(range: OffsetRange): void {
    this.taken -= range.last - range.first + 1
  }
  /** Returns a range to `held` after its acknowledgement was rejected with the lock intact. */
  restore(range: OffsetRange): void {
    this.finishAck(range)
    this.held = Ranges.add(this.held, range)
  }
  /** Stops tracking and renewing these ranges, because a KIP-1289 transaction acknowledges them. */
  forget(ranges: RangeSet): void {
    this.held = Ranges.subtract(this.held, ranges)
  }
  /** Undoes `forget` for ranges that no transaction acknowledged. */
  keep(ranges: RangeSet): void {
    this.held = Ranges.union(this.held, Ranges.intersect(Ranges.rangeSet(this.ranges), ranges))
  }
  lose(ranges: RangeSet, why: string): RangeSet {
    const gone = Ranges.intersect(this.held, ranges)
    this.held = Ranges.subtract(this.held, ranges)
    this.lostWhy ??= why
    return gone
  }
  loseAll(why: string): RangeSet {
    return this.lose(this.held, why)
  }
  renewed(requestedAtMs: number, lockTimeoutMs: number): void {
    this.lockedAtMs = requestedAtMs
    this.lockEndsAtMs = requestedAtMs + lockTimeoutMs
  }
}

const toAckPart = (range: OffsetRange, type: AckType): AckPart => ({ first: range.first, last: range.last, type })

/** Offsets whose record locks were just lost, and the fetch result that they belong to. */
export interface LostRanges {
  readonly hold: Hold
  readonly ranges: RangeSet
}

/** The records that this member has acquired in one share session, as one `Hold` per partition and response. */
export class HoldTracker {
  readonly #holds = new Set<Hold>()
  /** A response may have thousands of partitions, and each looks up its own. */
  readonly #byPartition = new Map<string, Set<Hold>>()

  get holds(): ReadonlySet<Hold> {
    return this.#holds
  }
  get isEmpty(): boolean {
    return this.#holds.size === 0
  }
  add(hold: Hold): void {
    const key = partitionKey(hold)
    this.#holds.add(hold)
    this.#byPartition.set(key, (this.#byPartition.get(key) ?? new Set()).add(hold))
  }
  #listOf(at: Pick<Hold, "topicId" | "partition">): Iterable<Hold> {
    return this.#byPartition.get(partitionKey(at)) ?? []
  }
  /** Keys of the partitions that may have reached the broker's record lock limit. */
  shortOfLocks(): ReadonlySet<string> {
    const locks = new Map<string, number>()
    for (const hold of this.#holds) {
      const key = partitionKey(hold)
      locks.set(key, (locks.get(key) ?? 0) + Ranges.size(hold.held))
    }
    return new Set(locks.keys().filter((key) => (locks.get(key) ?? 0) >= DEFAULT_MAX_RECORD_LOCKS))
  }
  /** Removes the fetch results whose offsets are all acknowledged or lost. */
  sweep(holds: Iterable<Hold> = this.#holds): void {
    for (const hold of holds) {
      if (!hold.isResolved) continue
      const key = partitionKey(hold)
      const own = this.#byPartition.get(key)
      this.#holds.delete(hold)
      own?.delete(hold)
      if (own?.size === 0) this.#byPartition.delete(key)
    }
  }

  /**
   * The fetch results whose locks to renew now. When one is due, those due within an eighth of the lock duration are
   * included, so that many small ones share a request.
   */
  renewals(nowMs: number): ReadonlyArray<Hold> {
    if (![...this.#holds].some((h) => canRenew(h) && h.renewAtMs <= nowMs)) return []
    return [...this.#holds].filter((h) => canRenew(h) && h.renewAtMs - h.lockTimeoutMs / 8 <= nowMs)
  }
  /** When the next record lock must be renewed or expires. Infinity if there is none. */
  nextDueMs(renewing: boolean): number {
    let due = Infinity
    for (const hold of this.#holds) {
      if (hold.held.length === 0) continue
      due = Math.min(due, renewing && hold.renewable ? hold.renewAtMs : hold.lockEndsAtMs)
    }
    return due
  }
  /** Drops the records whose locks have expired, and returns their offsets. */
  expire(nowMs: number): ReadonlyArray<LostRanges> {
    const expired: Array<LostRanges> = []
    for (const hold of this.#holds) {
      if (hold.held.length === 0 || hold.lockEndsAtMs > nowMs) continue
      expired.push({ hold, ranges: hold.loseAll(`the acquisition lock of ${formatMs(hold.lockTimeoutMs)} expired`) })
    }
    this.sweep()
    return expired
  }
  /** Drops the older locks on offsets that the broker has redelivered in `by`. */
  supersede(by: Hold): ReadonlyArray<LostRanges> {
    const lost: Array<LostRanges> = []
    for (const hold of this.#listOf(by)) {
      const ranges = Ranges.intersect(hold.held, by.held)
      if (ranges.length === 0) continue
      hold.lose(ranges, REDELIVERED)
      lost.push({ hold, ranges })
    }
    if (lost.length > 0) this.sweep(this.#listOf(by))
    return lost
  }
  /** Marks all record locks as lost, or only those of partition `only`. */
  loseAll(why: string, only?: { readonly topicId: string; readonly partition: number }): ReadonlyArray<LostRanges> {
    const lost: Array<LostRanges> = []
    const holds = only === undefined ? this.#holds : this.#listOf(only)
    for (const hold of holds) {
      const ranges = hold.loseAll(why)
      if (ranges.length > 0) lost.push({ hold, ranges })
    }
    this.sweep(holds)
    return lost
  }
}

const canRenew = (hold: Hold): boolean => hold.renewable && hold.held.length > 0
