/** An item of a lane's queue: a delivery, what is known about it, and the memory that it takes. */
import { endOf, rangeSet } from "../util/offsetRanges.ts"
import type { CopiedDelivery, Output } from "./copy/copyUnit.ts"
import {
  copyUnpooled,
  type Delivery,
  deliveryBelow,
  deliveryFrom,
  deliveryWithin,
  detachBatch,
  firstOffsetOf
} from "./sources/delivery.ts"
import type { Finding } from "../flow/findings/finding.ts"
import type { FailedRecord } from "../flow/status/flowState.ts"

/** What /status and the log show for a blocked partition. */
export interface BlockReason extends Partial<Pick<Finding, "cause" | "remedies">> {
  readonly reason: string
  /** Set if the reason is a transform's failure, which no retry ends. */
  readonly failedRecord?: FailedRecord
}

/** Why records cannot be written now. */
export interface WaitReason extends BlockReason {
  /** A routine problem is reported only once it has lasted this long. Default: 0. */
  readonly quietMs?: number
  readonly maxBackoffMs?: number
}

/** A problem over its consecutive attempts. Times are monotonic, so that setting the wall clock back delays no retry. */
export interface FailedAttempts extends BlockReason {
  readonly sinceMs: number
  readonly backoffMs: number
  retryAtMs: number
  /** True if the partition counts as blocked. */
  readonly isLasting: boolean
}

export const FIRST_BACKOFF_MS = 50
const MAX_BACKOFF_MS = 15_000

/** Counts a failed attempt. `before` is null for the first one. */
export const extendFailure = (before: FailedAttempts | null, problem: WaitReason, now: number): FailedAttempts => {
  const { maxBackoffMs = MAX_BACKOFF_MS, quietMs = 0, ...why } = problem
  const sinceMs = before?.sinceMs ?? now
  const backoffMs = before === null ? FIRST_BACKOFF_MS : Math.min(2 * before.backoffMs, maxBackoffMs)
  return { ...why, sinceMs, backoffMs, retryAtMs: now + backoffMs, isLasting: now - sinceMs >= quietMs }
}

export interface QueueItem {
  readonly delivery: Delivery
  /** Its output batches, if they were built in advance or are left from an attempt to write them. */
  copied: CopiedDelivery | null
  /** Why the last attempt failed at its first record. */
  readonly failure: FailedAttempts | null
  /** True while earlier offsets of its share partition must be mirrored first. */
  isEarly: boolean
  /** True once the lane has begun to transform it in advance. */
  isStarted: boolean
  /** True once `detachItem` has seen it. */
  readonly isDetached: boolean
}

export const makeItem = (delivery: Delivery): QueueItem => ({
  delivery,
  copied: null,
  failure: null,
  isEarly: false,
  isStarted: false,
  isDetached: false
})

/** The item reduced to a part of its delivery. A failure belongs to the first record, so progress resets the backoff. */
export const narrowItem = (item: QueueItem, part: Delivery): QueueItem =>
  part === item.delivery
    ? item
    : { ...makeItem(part), failure: firstOffsetOf(part) === firstOffsetOf(item.delivery) ? item.failure : null }

/** Makes the item wait for its backoff. */
export const postponeItem = (item: QueueItem, problem: WaitReason, now: number): QueueItem => ({
  ...item,
  failure: extendFailure(item.failure, problem, now)
})

const outputsOf = ({ copied }: QueueItem): ReadonlyArray<Output> => copied?.units.flatMap((unit) => unit.outputs) ?? []

/** The total size of the buffers that the items keep alive. */
export const heldBytes = (items: Iterable<QueueItem>): number => {
  const buffers = new Set<ArrayBufferLike>()
  for (const item of items) {
    for (const { view } of item.delivery.batches) buffers.add(view.buffer.buffer)
    for (const { bytes } of outputsOf(item)) buffers.add(bytes.buffer)
  }
  return buffers.values().reduce((sum, { byteLength }) => sum + byteLength, 0)
}

/**
 * Copies an item's bytes if they are at most a quarter of the buffers that it keeps alive. A single waiting record would
 * otherwise keep its whole fetch response in memory. The result has the same `delivery` object if nothing was copied.
 */
export const detachItem = (item: QueueItem): QueueItem => {
  const { copied, delivery } = item
  const { batches } = deliveryWithin(delivery, rangeSet(delivery.ranges))
  const needed = [...batches.map(({ view }) => view), ...outputsOf(item)].reduce(
    (sum, one) => sum + one.bytes.length,
    0
  )
  if (needed * 4 > heldBytes([item])) return { ...item, isDetached: true }
  const detachOutput = (output: Output): Output => ({ ...output, bytes: copyUnpooled(output.bytes) })
  return {
    ...item,
    delivery: { ...delivery, batches: batches.map(detachBatch) },
    copied: copied &&
      { ...copied, units: copied.units.map((unit) => ({ ...unit, outputs: unit.outputs.map(detachOutput) })) },
    isDetached: true
  }
}

/** The delivery without its bytes. */
export const evictDelivery = (delivery: Delivery): Delivery => ({ ...delivery, batches: [], isEvicted: true })

export const isEvicted = ({ delivery }: QueueItem): boolean => delivery.isEvicted === true

/** Splits an evicted item into the part that `fetched` covers, with those batches, and the rest if there is one. */
export const restoreItem = (item: QueueItem, { batches, ranges }: Delivery): ReadonlyArray<QueueItem> => {
  const restored = { ...deliveryBelow(item.delivery, endOf(ranges)), batches, isEvicted: false }
  const rest = deliveryFrom(item.delivery, endOf(ranges))
  return [{ ...narrowItem(item, restored), isDetached: true }, ...rest.ranges.length === 0 ? [] : [makeItem(rest)]]
}
