/** Deduplication: asks the binding which part of a delivery still has to be mirrored. */
import { Effect } from "effect"
import type { BindingStopped, SourceRange, Triage } from "../../../txn/binding.ts"
import { type RangeSet, rangeSet, subtract, union } from "../../../util/offsetRanges.ts"
import { nowMs } from "../../../kafka/wire/retry.ts"
import { isOverdue } from "../sources/fetchHole.ts"
import type { Delivery } from "../sources/delivery.ts"
import type { LaneContext } from "./laneContext.ts"
import { deliveryWithin } from "./retryQueue.ts"
import { acknowledge, sourceRanges } from "./transaction.ts"

export interface TriagedDelivery {
  /** The offsets that the lane has finished with. */
  readonly done: RangeSet
  /** The part that is in another open transaction and must be checked again soon, if any. */
  readonly wait: Delivery | null
  /** The part to mirror now, if any. */
  readonly ours: Delivery | null
}

const part = (delivery: Delivery, ranges: RangeSet): Delivery | null =>
  ranges.length === 0 ? null : deliveryWithin(delivery, ranges)

/**
 * Splits a delivery into offsets that are already mirrored, that must wait, and that are to be mirrored now. If
 * partition order is kept, everything after an offset that is in another open transaction waits too.
 */
export const splitByTriage = (delivery: Delivery, triage: Triage, ordered: boolean): TriagedDelivery => {
  const of = (ranges: ReadonlyArray<SourceRange>): RangeSet =>
    rangeSet(
      ranges.filter((range) =>
        range.topicId === delivery.topicId && range.topic === delivery.topic && range.partition === delivery.partition
      )
    )
  const done = of(triage.done)
  const undecided = of(triage.wait)
  const [first] = undecided
  const wait = first === undefined || !ordered
    ? undecided
    : subtract(rangeSet([{ first: first.first, last: Number.MAX_SAFE_INTEGER - 1 }]), done)
  const all = done.length === 0 && wait.length === 0
  return { done, wait: part(delivery, wait), ours: all ? delivery : part(delivery, subtract(of(triage.ours), wait)) }
}

/** Gives up the part that would be written after later records (R15). It is released, so it still counts as a source gap. */
const dropOvertaken = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, parts: TriagedDelivery) {
  const { ours } = parts
  if (ours === null || ours.batches.length === 0 || lane.sequencer === null) return parts
  const ranges = rangeSet(ours.ranges)
  const overtaken = yield* lane.sequencer.findOvertaken(ours, ranges)
  if (overtaken.length === 0) return parts
  lane.sequencer.drop(ours, overtaken)
  lane.options.calls?.forget(ours, overtaken)
  lane.options.events.overtaken(ours, overtaken)
  yield* acknowledge(lane, ours, overtaken.map((range) => ({ ...range, type: "release" })))
  return { ...parts, done: union(parts.done, overtaken), ours: part(ours, subtract(ranges, overtaken)) }
})

/** Splits a delivery, and acknowledges the part that is not to be written. */
export const triageDelivery = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, delivery: Delivery): Effect.fn.Return<TriagedDelivery, BindingStopped> {
    const { binding, source } = lane.options
    const done = source.processedElsewhere?.(delivery) ?? []
    const triage = done.length === 0 ? yield* binding.triage(sourceRanges(delivery, delivery.ranges)) : {
      done: sourceRanges(delivery, done),
      wait: [],
      ours: sourceRanges(delivery, subtract(rangeSet(delivery.ranges), done))
    }
    const parts = splitByTriage(delivery, triage, lane.ordered)
    if (parts.done.length > 0) {
      if (isOverdue(delivery) && delivery.batches.length > 0) lane.sequencer?.lostRace(delivery, yield* nowMs)
      lane.options.calls?.forget(delivery, parts.done)
      lane.options.events.alreadyDone(delivery, parts.done)
      yield* acknowledge(lane, delivery, parts.done.map((range) => ({ ...range, type: "accept" })))
    }
    return yield* dropOvertaken(lane, parts)
  }
)
