/**
 * Splits polls into portions that suit one transaction. A broker writes a marker to each partition of a transaction, and the
 * coordinator logs the full partition list at every addition. A transaction over thousands of partitions can take a minute.
 */
import { Effect } from "effect"
import { intersect } from "../../../util/offsetRanges.ts"
import { type Delivery, lastOffsetOf } from "../sources/delivery.ts"
import type { ByteLimit, TransactionBudget } from "./transactionBudget.ts"

/** The approximate limit of partitions in one transaction. */
export const MAX_PARTITIONS = 500

/** The delivery reduced to the offsets from `first` to `last`. */
export const sliceDelivery = (delivery: Delivery, first: number, last: number): Delivery => ({
  ...delivery,
  ranges: delivery.ranges.flatMap((range) =>
    intersect([range], [{ first, last }]).map((part) => ({ ...range, ...part }))
  ),
  batches: delivery.batches.filter((batch) => batch.baseOffset <= last && lastOffsetOf(batch) >= first)
})

/** The delivery's size on the source. A batch counts in proportion to its offsets that lie within the delivery. */
export const deliveredBytes = ({ batches, ranges }: Delivery): number =>
  batches.reduce((sum, batch) => {
    const first = Math.max(ranges[0]?.first ?? 0, batch.baseOffset)
    const offsets = Math.min(ranges.at(-1)?.last ?? -1, lastOffsetOf(batch)) - first + 1
    return sum + Math.max(0, offsets) * batch.view.sizeInBytes / (batch.view.lastOffsetDelta + 1)
  }, 0)

/**
 * Splits deliveries into those that fit the limit and the rest, both in order. The first part is never empty: it holds at
 * least one batch, or one record if batches may be split.
 */
export const splitAtLimit = (
  all: ReadonlyArray<Delivery>,
  { bytes, splitsBatches }: ByteLimit
): readonly [ReadonlyArray<Delivery>, ReadonlyArray<Delivery>] => {
  let room = bytes
  for (const [n, delivery] of all.entries()) {
    const start = delivery.ranges[0]?.first ?? 0
    const end = delivery.ranges.at(-1)?.last ?? -1
    for (const batch of delivery.batches) {
      const first = Math.max(start, batch.baseOffset)
      const offsets = Math.min(end, lastOffsetOf(batch)) - first + 1
      if (offsets <= 0) continue
      const bytesPerOffset = batch.view.sizeInBytes / (batch.view.lastOffsetDelta + 1)
      const isFirst = room === bytes
      if (offsets * bytesPerOffset <= room || (isFirst && !splitsBatches)) {
        room -= offsets * bytesPerOffset
        continue
      }
      const at = isFirst ? first + Math.max(1, Math.floor(room / bytesPerOffset)) : first
      const parts = (from: number, to: number) => from > to ? [] : [sliceDelivery(delivery, from, to)]
      return [[...all.slice(0, n), ...parts(start, at - 1)], [...parts(at, end), ...all.slice(n + 1)]]
    }
  }
  return [all, []]
}

/** Splits deliveries into those that one transaction can take and the rest, both in order. */
export const splitForTransaction = (
  all: ReadonlyArray<Delivery>,
  budget: TransactionBudget | undefined
): readonly [ReadonlyArray<Delivery>, ReadonlyArray<Delivery>] => {
  const [fitting, rest] = budget === undefined ? [all, []] : splitAtLimit(all, budget.limit())
  return fitting.length > MAX_PARTITIONS
    ? [fitting.slice(0, MAX_PARTITIONS), [...fitting.slice(MAX_PARTITIONS), ...rest]]
    : [fitting, rest]
}

export class PollBuffer {
  readonly #budget: TransactionBudget | undefined
  readonly #owns: (delivery: Delivery) => boolean
  #left: ReadonlyArray<Delivery> = []

  /** `owns` tells whether a buffered delivery still belongs to the lane. If not, another lane may have mirrored it. */
  constructor(owns: (delivery: Delivery) => boolean, budget?: TransactionBudget) {
    this.#owns = owns
    this.#budget = budget
  }

  /** Returns buffered deliveries, in order. Polls only if there are none. */
  next<E>(poll: Effect.Effect<ReadonlyArray<Delivery>, E>): Effect.Effect<ReadonlyArray<Delivery>, E> {
    return Effect.suspend(() => {
      const left = this.#left.filter((delivery) => this.#owns(delivery))
      return left.length > 0
        ? Effect.succeed(this.#takeFitting(left))
        : Effect.map(poll, (all) => this.#takeFitting(all))
    })
  }

  /** Puts deliveries back at the front of the buffer. */
  putBack(deliveries: ReadonlyArray<Delivery>): void {
    this.#left = [...deliveries, ...this.#left]
  }

  #takeFitting(all: ReadonlyArray<Delivery>): ReadonlyArray<Delivery> {
    const [fitting, rest] = splitForTransaction(all, this.#budget)
    this.#left = rest
    return fitting
  }
}
