/**
 * Finds the source offsets that a producer cannot reproduce: transactions, and offsets without a record. Pure.
 *
 * With `offsets: equal`, the first such offset is an "obstacle": every later copy would land at the wrong offset, so the partition
 * is blocked there.
 */
import { type Delivery, deliveryBelow, deliveryFrom, lastOffsetOf } from "../../mirror/sources/delivery.ts"
import { describeGap, describeTransactionalBatch } from "./messages.ts"

export interface Obstacle {
  readonly offset: number
  readonly reason: string
}

export const findObstacle = ({ batches, ranges }: Pick<Delivery, "batches" | "ranges">): Obstacle | null => {
  let offset = ranges[0]?.first ?? 0
  const last = ranges.at(-1)?.last ?? -1
  for (const batch of batches) {
    const { baseOffset, view } = batch
    if (lastOffsetOf(batch) < offset) continue
    const lacksOffsets = baseOffset > offset || view.recordCount <= view.lastOffsetDelta
    if (offset > last || lacksOffsets) break
    if (view.isTransactional) return { offset, reason: describeTransactionalBatch(offset) }
    offset = lastOffsetOf(batch) + 1
  }
  return offset > last ? null : { offset, reason: describeGap(offset) }
}

/** Splits a delivery before its first obstacle, so that the records up to there are mirrored. */
export const splitAtObstacle = (delivery: Delivery): ReadonlyArray<Delivery> => {
  const offset = findObstacle(delivery)?.offset ?? 0
  return offset <= (delivery.ranges[0]?.first ?? 0)
    ? [delivery]
    : [deliveryBelow(delivery, offset), deliveryFrom(delivery, offset)]
}
