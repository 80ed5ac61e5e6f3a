/**
 * Records that wait for a retry: rejected or unreadable batches, and records that a transform asks to retry. In share mode
 * their acquisition locks are renewed, and in consumer mode the partition is paused. Other partitions continue.
 *
 * Invariants
 * 1. A source offset is acknowledged only after every record of its `CopyUnit` (offsets acknowledged together) is
 *    written or dead-lettered.
 * 2. If order is kept, the items of a partition are retried in order.
 */
import { type BatchView, splitBatches } from "../../../kafka/wire/batch/recordBatch.ts"
import { decodeRecords } from "../../../kafka/wire/batch/records.ts"
import { intersect, type OffsetRange, type RangeSet } from "../../../util/offsetRanges.ts"
import { type CopyUnit, type Output, sourceOffset } from "../copy/copyUnit.ts"
import { type Delivery, lastOffsetOf } from "../sources/delivery.ts"
import { splitOutput } from "./splitOutput.ts"
import type { MirrorRecord } from "../transforms/transform.ts"
import { partitionNameOf } from "../../../kafka/wire/partitionName.ts"

/**
 * A `CopyUnit` (offsets acknowledged together) with batches that are not written yet. Under exactly-once it is reduced
 * to those batches (`narrow` in recordErrors.ts).
 */
export interface PendingUnit {
  readonly kind: "write"
  readonly delivery: Delivery
  unit: CopyUnit
  /** The batches that are still to be written, in order. */
  remaining: ReadonlyArray<Output>
  /** Offsets that went to the dead-letter topic instead. */
  readonly rejected: Array<OffsetRange>
  reason: string
}

/** A part of a delivery that must be copied again. */
export interface PendingCopy {
  readonly kind: "copy"
  readonly delivery: Delivery
  /** Monotonic time since which these records have waited for another transaction's outcome. */
  readonly undecidedSinceMs?: number
  reason: string
}

export type Pending = PendingUnit | PendingCopy

/** The source offsets that the item covers. */
export const offsetsOf = (item: Pending): ReadonlyArray<OffsetRange> =>
  item.kind === "copy" ? item.delivery.ranges : [...item.unit.accept, ...item.unit.gaps]

/** The delivery without the offsets below `from`. */
export const deliveryFrom = (delivery: Delivery, from: number): Delivery => ({
  ...delivery,
  ranges: delivery.ranges.flatMap((range) =>
    range.last < from ? [] : [{ ...range, first: Math.max(range.first, from) }]
  ),
  batches: delivery.batches.filter((batch) => lastOffsetOf(batch) >= from)
})

/** The delivery reduced to the offsets in `ranges`. */
export const deliveryWithin = (delivery: Delivery, ranges: RangeSet): Delivery => ({
  ...delivery,
  ranges: delivery.ranges.flatMap((range) =>
    intersect([range], ranges).map((part) => ({ ...part, deliveryCount: range.deliveryCount }))
  )
})

/** The delivery reduced to one offset. */
export const deliveryAt = (delivery: Delivery, offset: number): Delivery => ({
  ...delivery,
  ranges: delivery.ranges.flatMap((range) =>
    offset < range.first || offset > range.last ? [] : [{ ...range, first: offset, last: offset }]
  ),
  batches: delivery.batches.filter((batch) => batch.baseOffset <= offset && lastOffsetOf(batch) >= offset)
})

const viewOf = (output: Output): BatchView => splitBatches(output.bytes)[0] as BatchView

/** Halves a rejected output. Returns null for a single record, which must then be the cause. */
export const halve = (output: Output): readonly [Output, Output] | null =>
  output.recordCount < 2 ? null : splitOutput(output, viewOf(output))

/** The single record of an output, as it would have been written. */
export const singleRecord = (output: Output): MirrorRecord => {
  const record = decodeRecords(viewOf(output))[0]
  if (record === undefined) throw new Error("the output batch contains no record")
  return {
    topic: output.topic,
    partition: output.partition,
    offset: sourceOffset(output, 0),
    timestamp: record.timestamp,
    key: record.key,
    value: record.value,
    headers: record.headers
  }
}

/** The records that wait for a retry, in order for each source partition. */
export class RetryQueue {
  readonly #byPartition = new Map<string, Array<Pending>>()

  static key(delivery: Delivery): string {
    return partitionNameOf(delivery)
  }

  add(item: Pending): void {
    const key = RetryQueue.key(item.delivery)
    const list = this.#byPartition.get(key)
    if (list === undefined) this.#byPartition.set(key, [item])
    else list.push(item)
  }

  /** Adds an item at the front of its partition's queue. */
  addFirst(item: Pending): void {
    const key = RetryQueue.key(item.delivery)
    this.#byPartition.set(key, [item, ...(this.#byPartition.get(key) ?? [])])
  }

  /** Why the partition is blocked: the reason of its first item. */
  reasonOf(delivery: Delivery): string | null {
    return this.#byPartition.get(RetryQueue.key(delivery))?.[0]?.reason ?? null
  }

  has(delivery: Delivery): boolean {
    return this.#byPartition.has(RetryQueue.key(delivery))
  }

  get size(): number {
    return this.#byPartition.size
  }

  items(): Iterable<Pending> {
    return [...this.#byPartition.values()].flat()
  }

  partitions(): ReadonlyArray<ReadonlyArray<Pending>> {
    return [...this.#byPartition.values()]
  }

  /** Removes an item. Returns true if its partition has none left. */
  done(item: Pending): boolean {
    const key = RetryQueue.key(item.delivery)
    const list = (this.#byPartition.get(key) ?? []).filter((other) => other !== item)
    if (list.length > 0) this.#byPartition.set(key, list)
    else this.#byPartition.delete(key)
    return list.length === 0
  }

  /** Replaces an item with others, at the same position. */
  replace(item: Pending, by: ReadonlyArray<Pending>): void {
    const key = RetryQueue.key(item.delivery)
    const list = (this.#byPartition.get(key) ?? []).flatMap((other) => (other === item ? by : [other]))
    if (list.length > 0) this.#byPartition.set(key, list)
    else this.#byPartition.delete(key)
  }
}
