/**
 * Limits the memory of records that wait for a retry. A single waiting record would keep its whole fetch buffer alive,
 * so records that use a small part of their buffer are copied, and the consumer can reuse the buffer. laneContext.ts
 * limits the total.
 */
import { splitBatches } from "../../../kafka/wire/batch/recordBatch.ts"
import { overlaps, rangeSet } from "../../../util/offsetRanges.ts"
import type { Output } from "../copy/copyUnit.ts"
import { type DeliveredBatch, lastOffsetOf } from "../sources/delivery.ts"
import { offsetsOf, type Pending } from "./retryQueue.ts"

/**
 * If its retry queue keeps more than this many bytes in memory, a lane pauses blocked partitions. Above twice as many,
 * it stops polling.
 */
export const HELD_BYTES = 32 * 1024 * 1024

const outputsOf = (item: Pending): ReadonlyArray<Output> =>
  item.kind === "write" ? [...item.unit.outputs, ...item.remaining] : []

const buffersOf = (item: Pending): ReadonlyArray<ArrayBufferLike> => [
  ...item.delivery.batches.map(({ view }) => view.buffer.buffer),
  ...outputsOf(item).map(({ bytes }) => bytes.buffer)
]

/** The total size of the buffers that the items keep alive. */
export const heldBytes = (items: Iterable<Pending>): number => {
  const buffers = new Set<ArrayBufferLike>()
  for (const item of items) for (const buffer of buffersOf(item)) buffers.add(buffer)
  let bytes = 0
  for (const buffer of buffers) bytes += buffer.byteLength
  return bytes
}

/** Copies outside Node's pool of small buffers, because a long-lived slice would keep the whole pool buffer alive. */
const ownBytes = (bytes: Buffer): Buffer => {
  const own = Buffer.allocUnsafeSlow(bytes.length)
  bytes.copy(own)
  return own
}

export const copyOf = ({ baseOffset, view }: DeliveredBatch): DeliveredBatch => {
  const [own] = splitBatches(ownBytes(view.bytes))
  return own === undefined ? { baseOffset, view } : { baseOffset, view: own }
}

/**
 * Copies a retry-queue item's bytes if they are at most a quarter of the buffers that it keeps alive. A larger item is
 * returned unchanged.
 */
export const compact = <I extends Pending>(item: I): I => {
  const ranges = rangeSet(offsetsOf(item))
  const batches = item.delivery.batches.filter((batch) =>
    overlaps(ranges, { first: batch.baseOffset, last: lastOffsetOf(batch) })
  )
  const outputs = new Set(outputsOf(item))
  let needed = 0
  for (const { view } of batches) needed += view.sizeInBytes
  for (const { bytes } of outputs) needed += bytes.length
  if (needed * 4 > heldBytes([item])) return item
  const delivery = { ...item.delivery, batches: batches.map(copyOf) }
  if (item.kind === "copy") return { ...item, delivery }
  const copies = new Map<Output, Output>()
  for (const output of outputs) copies.set(output, { ...output, bytes: ownBytes(output.bytes) })
  const own = (some: ReadonlyArray<Output>) => some.map((output) => copies.get(output) ?? output)
  return { ...item, delivery, unit: { ...item.unit, outputs: own(item.unit.outputs) }, remaining: own(item.remaining) }
}
