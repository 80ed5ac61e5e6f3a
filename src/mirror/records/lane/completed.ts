/** The source offsets that a transaction covers, and the resulting acknowledgements for each delivery. */
import type { CopyUnit } from "../copy/copyUnit.ts"
import type { Delivery, OffsetAck } from "../sources/delivery.ts"

/** Offsets to acknowledge once the transaction is committed. */
export interface CompletedUnit {
  readonly delivery: Delivery
  readonly acks: ReadonlyArray<OffsetAck>
  /** For the metrics. Null for records that were skipped or dead-lettered. */
  readonly unit: CopyUnit | null
}

/** What the lane needs to retry the records of a transaction that did not commit. */
export interface CompletedWork {
  readonly completed: ReadonlyArray<CompletedUnit>
  /** KIP-1289 only: the offsets whose acknowledgements the source broker did not add to the transaction. */
  readonly left: ReadonlyArray<CompletedUnit>
  readonly mustAbort: boolean
}

/** Merges adjacent ranges. Overlapping ones stay separate, so that the binding can reject a duplicate offset. */
const mergeAdjacent = (acks: ReadonlyArray<OffsetAck>): ReadonlyArray<OffsetAck> => {
  const all: Array<OffsetAck> = []
  for (const one of acks.toSorted((a, b) => a.first - b.first)) {
    const before = all.at(-1)
    if (before?.type === one.type && before.last + 1 === one.first) all[all.length - 1] = { ...before, last: one.last }
    else all.push(one)
  }
  return all
}

/** Merges adjacent ranges of any type. A compacted topic would otherwise have two ranges for each record. */
export const mergeAsAccepted = (acks: ReadonlyArray<OffsetAck>): ReadonlyArray<OffsetAck> =>
  acks.length === 1 ? acks : mergeAdjacent(acks.map(({ first, last }) => ({ first, last, type: "accept" })))

/**
 * Groups acknowledgements by delivery, in order, and merges adjacent ranges of the same type. Hundreds of batches then make
 * one range in the ledger, the offset map and the source's acknowledgement.
 */
export const groupByDelivery = (
  completed: ReadonlyArray<CompletedUnit>
): ReadonlyArray<readonly [Delivery, ReadonlyArray<OffsetAck>]> =>
  Array.from(
    Map.groupBy(completed, ({ delivery }) => delivery),
    ([delivery, parts]) => [delivery, mergeAdjacent(parts.flatMap(({ acks }) => acks))]
  )
