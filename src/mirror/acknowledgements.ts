/**
 * Binds source offsets to a transaction, and acknowledges them on the source. A lane does that in one of two ways
 * (`chooseAcknowledger`): after the commit, or with KIP-1289 inside the transaction.
 *
 * Invariant: an offset is accepted only after the binding has reported it as committed, in this transaction or an earlier one.
 */
import { Clock, Effect, FiberSet } from "effect"
import type { BindingStopped, SourceRange, StagedRange } from "../txn/binding.ts"
import type { ProducerError } from "../txn/producer/produceErrors.ts"
import { bufferPool } from "../util/bufferPool.ts"
import { fromOffsets, intersect, type OffsetRange, rangeSet, size, subtract } from "../util/offsetRanges.ts"
import { type Delivery, deliveryWithin, type OffsetAck, type OffsetAckType } from "./sources/delivery.ts"
import { UserCodeError } from "./transforms/userErrors.ts"
import type { LaneContext } from "./laneContext.ts"
import { type CompletedUnit, groupByDelivery, type LaneTransaction, mergeAsAccepted } from "./laneTransaction.ts"

/** Converts a delivery's ranges to the binding's type. */
export const toSourceRanges = (
  { partition, topic, topicId }: Delivery,
  ranges: ReadonlyArray<OffsetRange>
): ReadonlyArray<SourceRange> => ranges.map(({ first, last }) => ({ topic, topicId, partition, first, last }))

const sendAcknowledgement = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, delivery: Delivery, acks: ReadonlyArray<OffsetAck>) {
    const summary = yield* lane.options.source.acknowledge(delivery, acks)
    lane.options.events.acknowledged(delivery, acks, summary, yield* Clock.currentTimeMillis)
  }
)

/** Acknowledges in the background, because in share mode the broker responds only with a later request. */
const acknowledge = <E>(
  lane: LaneContext<E>,
  delivery: Delivery,
  acks: ReadonlyArray<OffsetAck>
): Effect.Effect<void> =>
  acks.length === 0
    ? Effect.void
    : Effect.asVoid(FiberSet.run(lane.acknowledging, sendAcknowledgement(lane, delivery, acks)))

/** For offsets that need no transaction. */
export const acknowledgeRanges = <E>(
  lane: LaneContext<E>,
  delivery: Delivery,
  ranges: ReadonlyArray<OffsetRange>,
  type: OffsetAckType
): Effect.Effect<void> => acknowledge(lane, delivery, ranges.map(({ first, last }) => ({ first, last, type })))

/** How a lane's transactions acknowledge their source offsets. */
export interface Acknowledger {
  /** Adds the completed source offsets and their offset-map records to the transaction. */
  readonly stage: (txn: LaneTransaction) => Effect.Effect<void, ProducerError | BindingStopped>
  /** Runs for each delivery of a committed transaction. */
  readonly onCommit: (delivery: Delivery, acks: ReadonlyArray<OffsetAck>, wallMs: number) => Effect.Effect<void>
  /** The records of a failed transaction that the lane has to write again. */
  readonly listRetries: (txn: LaneTransaction) => ReadonlyArray<Delivery>
}

const toStagedRanges = (
  { partition, topic, topicId }: Delivery,
  acks: ReadonlyArray<OffsetAck>
): ReadonlyArray<StagedRange> =>
  // A release is never part of a transaction.
  acks.map(({ first, last, type }) => ({
    topic,
    topicId,
    partition,
    first,
    last,
    type: type === "release" ? "accept" : type
  }))

/** The source offsets that the transaction covers, for a binding that ignores their acknowledge types. */
export const listCoveredRanges = ({ completed }: LaneTransaction): ReadonlyArray<StagedRange> =>
  groupByDelivery(completed).flatMap(([delivery, acks]) => toStagedRanges(delivery, mergeAsAccepted(acks)))

const stageRanges = <E>({ options }: LaneContext<E>, txn: LaneTransaction, ranges: ReadonlyArray<StagedRange>) =>
  txn.bound.stage(ranges, txn.outputOffsets, options.offsetMapBatches?.(ranges, txn.written) ?? [])

/** The lane keeps the records until their transaction has committed, and then acknowledges them. */
const acknowledgeAfterCommit = <E>(lane: LaneContext<E>): Acknowledger => ({
  stage: (txn) => Effect.suspend(() => stageRanges(lane, txn, listCoveredRanges(txn))),
  onCommit: (delivery, acks) => acknowledge(lane, delivery, acks),
  listRetries: ({ completed }) =>
    groupByDelivery(completed).map(([delivery, acks]) => deliveryWithin(delivery, rangeSet(acks)))
})

/** Keeps the locks of the records that the source broker did not add to the transaction, so that they can be retried. */
const keepUnbound = Effect.fnUntraced(function*<E>({ options: { source } }: LaneContext<E>, txn: LaneTransaction) {
  const unbound = txn.bound.left?.() ?? []
  for (const [delivery, acks] of groupByDelivery(txn.completed)) {
    const ours = rangeSet(acks)
    const { partition, topicId } = delivery
    const left = intersect(ours, rangeSet(unbound.filter((at) => at.topicId === topicId && at.partition === partition)))
    // After an abort these records are fetched again, so their bytes are not needed.
    source.releaseBytes(delivery, subtract(ours, left))
    if (left.length === 0) continue
    yield* source.keep?.(delivery, left) ?? Effect.void
    txn.unbound.push(deliveryWithin(delivery, left))
  }
})

/** KIP-1289: the source broker accepts the staged records if the transaction commits, and otherwise redelivers them. */
const acknowledgeInTransaction = <E>(lane: LaneContext<E>): Acknowledger => ({
  stage: Effect.fnUntraced(function*(txn: LaneTransaction) {
    const ranges = groupByDelivery(txn.completed).flatMap(([delivery, acks]) => toStagedRanges(delivery, acks))
    const staging = stageRanges(lane, txn, ranges)
    // The records now belong to the transaction, and the broker would reject a renewal of their locks.
    for (const { acks, delivery } of txn.completed) yield* lane.options.source.forget?.(delivery, acks) ?? Effect.void
    yield* Effect.ensuring(staging, keepUnbound(lane, txn))
  }),
  onCommit: (delivery, acks, wallMs) => {
    const summary = { confirmed: size(rangeSet(acks)), refused: 0, reason: null }
    return Effect.sync(() => lane.options.events.acknowledged(delivery, acks, summary, wallMs))
  },
  listRetries: ({ unbound }) => unbound
})

export const chooseAcknowledger = <E>(lane: LaneContext<E>): Acknowledger =>
  lane.options.binding.kind === "self-acknowledging" ? acknowledgeInTransaction(lane) : acknowledgeAfterCommit(lane)

const reportDiverted = <E>(
  { options }: LaneContext<E>,
  { delivery, diverted }: CompletedUnit,
  wallMs: number
): void => {
  const report = options.deadLetter === null ? options.events.skipped : options.events.deadLettered
  // The message of a user's error takes a formatted stack, so one of each class is read.
  const byCause = Map.groupBy(diverted, ({ error }) => error instanceof UserCodeError ? error.name : error.message)
  for (const same of byCause.values()) {
    if (same[0] !== undefined) report(delivery, fromOffsets(same.map(({ offset }) => offset)), same[0].error, wallMs)
  }
}

/** Counts the records of a committed transaction, frees its buffers, and acknowledges its offsets. */
export const acknowledgeCommitted = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, { onCommit }: Acknowledger, { completed }: LaneTransaction) {
    const { events } = lane.options
    const now = yield* Clock.currentTimeMillis
    events.transaction("committed")
    for (const one of completed) {
      if (one.diverted.length > 0) reportDiverted(lane, one, now)
      if (one.unit === null) continue
      events.mirrored(one.delivery, one.unit, now)
      for (const { bytes, ownsBuffer } of one.unit.outputs) if (ownsBuffer === true) bufferPool.release(bytes.buffer)
    }
    for (const [delivery, acks] of groupByDelivery(completed)) yield* onCommit(delivery, acks, now)
  }
)
