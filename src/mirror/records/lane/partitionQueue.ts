/**
 * The deliveries of one share partition that a lane has acquired but may not write yet, because earlier offsets must be
 * mirrored first (ledger rule R15). Pure.
 *
 * Invariant: an offset is admitted to the lane only when every earlier offset is listed as mirrored in the ledger, was
 * admitted before it, or holds no record. The lane writes and commits what it was given in that order.
 */
import {
  between,
  EMPTY,
  firstUncovered,
  intersect,
  type OffsetRange,
  overlaps,
  type RangeSet,
  rangeSet,
  size,
  subtract,
  union
} from "../../../util/offsetRanges.ts"
import { type Delivery, lastOffsetOf, type PartitionProgress } from "../sources/delivery.ts"
import { deliveryWithin } from "./retryQueue.ts"

const firstOf = ({ ranges }: Delivery): number => ranges[0]?.first ?? 0

/** The offsets that the delivery's batches span. */
export const batchSpans = ({ batches }: Delivery): ReadonlyArray<OffsetRange> =>
  batches.map((batch) => ({ first: batch.baseOffset, last: lastOffsetOf(batch) }))

const partOf = (delivery: Delivery, ranges: RangeSet): Delivery => ({
  ...deliveryWithin(delivery, ranges),
  batches: delivery.batches.filter((batch) => overlaps(ranges, { first: batch.baseOffset, last: lastOffsetOf(batch) }))
})

export class PartitionQueue {
  readonly progress: PartitionProgress
  #waiting: ReadonlyArray<Delivery> = []
  /** No offset below this one needs to be waited for; null before the first delivery. */
  #cleared: number | null = null
  /** Offsets that were passed to the lane for writing, and that the ledger does not list as mirrored yet. */
  #admitted: RangeSet = EMPTY
  /** Offsets without a record to mirror: aborted, markers, or deleted by retention. */
  #empty: RangeSet = EMPTY
  #missing: RangeSet = EMPTY

  constructor(progress: PartitionProgress) {
    this.progress = progress
  }

  get waiting(): ReadonlyArray<Delivery> {
    return this.#waiting
  }

  /** The earlier offsets that must be mirrored before the waiting deliveries, as of the last `admit`. */
  get missing(): RangeSet {
    return this.#missing
  }

  add(delivery: Delivery): void {
    this.#waiting = [...this.#waiting, delivery].sort((a, b) => firstOf(a) - firstOf(b))
  }

  /** Requeues a delivery that `admit` returned and the lane has not written. */
  takeBack(delivery: Delivery): void {
    this.#admitted = subtract(this.#admitted, rangeSet(delivery.ranges))
    this.add(delivery)
  }

  markEmpty(ranges: RangeSet): void {
    this.#empty = union(this.#empty, ranges)
  }

  /** Stops waiting for admitted offsets that the lane will never write. */
  drop(ranges: RangeSet): void {
    this.#admitted = subtract(this.#admitted, ranges)
    this.markEmpty(ranges)
  }

  /** Removes and returns what the lane may process now, in order. Deliveries whose locks are lost are dropped. */
  admit(owns: (delivery: Delivery) => boolean): ReadonlyArray<Delivery> {
    this.#waiting = this.#waiting.filter(owns)
    this.#missing = EMPTY
    const [head] = this.#waiting
    if (head === undefined || !this.progress.isReady()) return []
    const cleared = this.#cleared ?? this.progress.start() ?? firstOf(head)
    const end = this.#waiting.reduce((most, { ranges }) => Math.max(most, (ranges.at(-1)?.last ?? 0) + 1), 0)
    const from = Math.min(cleared, firstOf(head), this.#admitted[0]?.first ?? Infinity)
    const done = this.progress.doneWithin(between(from, end))
    this.#admitted = subtract(this.#admitted, done)
    const passed = union(done, this.#empty)
    this.#cleared = firstUncovered(passed, cleared)
    this.#empty = subtract(this.#empty, between(0, this.#cleared))
    // While a process mirrors without the ledger (R13), nothing is waited for. Its records never appear in the ledger,
    // so this lane would time out, fetch them and duplicate them.
    const skipped = union(passed, between(0, this.progress.isBypassed() ? end : this.#cleared))

    const ready: Array<Delivery> = []
    // Deliveries can interleave: admitting a part of one may unblock a part of an earlier one.
    for (let before = -1; ready.length > before && this.#waiting.length > 0;) {
      before = ready.length
      this.#waiting = this.#waiting.flatMap((delivery) => this.#admitPart(delivery, done, skipped, ready))
    }
    if (this.#waiting.length > 0) {
      const held = rangeSet(this.#waiting.flatMap(({ ranges }) => ranges))
      const known = union(union(skipped, this.#admitted), held)
      this.#missing = subtract(between(0, held.at(-1)?.last ?? 0), known)
    }
    return ready
  }

  /** Appends the part of the delivery that waits for no earlier offset to `ready`, and returns the rest. */
  #admitPart(delivery: Delivery, done: RangeSet, skipped: RangeSet, ready: Array<Delivery>): ReadonlyArray<Delivery> {
    const own = rangeSet(delivery.ranges)
    // Redelivered records that the lane is still writing wait for that commit. The lane then only acknowledges them.
    const fresh = subtract(subtract(own, done), this.#admitted)
    const limit = firstUncovered(union(union(skipped, this.#admitted), fresh), 0)
    const next = intersect(fresh, between(0, limit))
    const part = union(next, intersect(own, done))
    if (part.length === 0) return [delivery]
    this.#admitted = union(this.#admitted, next)
    const isWhole = size(part) === size(own)
    // Pass on the same `Delivery` object where possible: output batches that were built in advance are cached by object.
    ready.push(isWhole ? delivery : partOf(delivery, part))
    return isWhole ? [] : [partOf(delivery, subtract(own, part))]
  }
}
