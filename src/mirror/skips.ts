/** Leaves out the records that `onceover skip` names. They are acknowledged in order, like records that a transform drops. */
import type { RangeSet } from "../util/offsetRanges.ts"
import { type CopiedDelivery, type CopyFailure, type CopyUnit, makeUnitWithoutOutput } from "./copy/copyUnit.ts"
import { type Delivery, deliveryBelow, deliveryFrom } from "./sources/delivery.ts"
import type { Advice, Remedy } from "../flow/findings/finding.ts"

export interface Skips {
  /** The number of skipped records in all partitions. When it changes, the lane retries its failed records at once. */
  readonly count: () => number
  /** The skipped offsets of the delivery's partition. */
  readonly of: (delivery: Delivery) => RangeSet
  /** The command that skips this record. */
  readonly advise: (delivery: Delivery, offset: number) => Remedy
}

/** The remedy for a record whose dead-letter topic or routed topic is missing. */
export const CREATE_TOPIC = {
  text: "The flow keeps trying. Fix what the message names, so that the mirror can create or use that topic"
}

/** Why a record cannot be mirrored. A skip cannot be undone, so its command follows the remedies that keep the record. */
export const suggestSkip = (
  skips: Skips | null | undefined,
  { message, remedies }: Advice,
  delivery: Delivery,
  offset: number
): { readonly reason: string; readonly remedies: ReadonlyArray<Remedy> } => ({
  reason: message,
  remedies: skips ? [...remedies, skips.advise(delivery, offset)] : remedies
})

/** Copies the parts of a delivery around `skipped`, which must be a subset of its offsets. */
export const copyAround = async (
  delivery: Delivery,
  skipped: RangeSet,
  copy: (part: Delivery) => Promise<CopiedDelivery>
): Promise<CopiedDelivery> => {
  const units: Array<CopyUnit> = []
  const failures: Array<CopyFailure> = []
  let rest = delivery
  for (const range of skipped) {
    const before = await copy(deliveryBelow(rest, range.first))
    units.push(...before.units)
    failures.push(...before.failures)
    if (before.stoppedAt !== null) return { units, failures, stoppedAt: before.stoppedAt }
    units.push(makeUnitWithoutOutput([range]))
    rest = deliveryFrom(rest, range.last + 1)
  }
  const last = await copy(rest)
  return { units: [...units, ...last.units], failures: [...failures, ...last.failures], stoppedAt: last.stoppedAt }
}
