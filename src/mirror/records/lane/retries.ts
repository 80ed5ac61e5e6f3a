/** Retries the records in a lane's retry queue. Each partition is retried in order, and none waits for another. */
import { Effect } from "effect"
import type { BindingStopped } from "../../../txn/binding.ts"
import type { ProducerError } from "../../../txn/producer/produceErrors.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { nowMs } from "../../../kafka/wire/retry.ts"
import { rangeSet } from "../../../util/offsetRanges.ts"
import { copyOne } from "./prepare.ts"
import type { FlowStopped } from "../../errors.ts"
import type { Delivery } from "../sources/delivery.ts"
import {
  detachFromResponse,
  type LaneContext,
  RETRY_CEILING_MS,
  RETRY_FLOOR_MS,
  UNDECIDED,
  UNDECIDED_RETRY_MS
} from "./laneContext.ts"
import {
  deliveryAt,
  deliveryFrom,
  deliveryWithin,
  offsetsOf,
  type Pending,
  type PendingCopy,
  type PendingUnit
} from "./retryQueue.ts"
import { divertFirst, handleFatalFailure, narrow, reportRetry, writeRest } from "./recordErrors.ts"
import { splitAtLimit } from "./pollBuffer.ts"
import { triageDelivery } from "./triage.ts"
import { transact, type LaneTransaction } from "./transaction.ts"
import { splitUnfinished } from "./callBacklog.ts"

/**
 * How long a retry transaction keeps adding records. It must end before transaction.timeout.ms, or it would be aborted and
 * retried at the same size forever.
 */
const MAX_FILL_MS = 2_000

/**
 * A wait for another transaction's marker is routine. The partition is reported as blocked only after this many
 * milliseconds.
 */
const MARKER_WAIT_MS = 5_000

type RetryResult = Effect.Effect<boolean, ProducerError | BindingStopped | WireError | FlowStopped>

const release = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, item: Pending): Effect.fn.Return<void> {
  if (!lane.pending.done(item)) return
  lane.options.events.unblocked(item.delivery)
  yield* lane.options.source.resume(item.delivery.topic, item.delivery.partition)
})

/**
 * Reports that a retry-queue item is still blocked. After an abort it may keep a whole fetch response in memory, so its
 * own bytes are copied out.
 */
const reportBlocked = <E>(lane: LaneContext<E>, item: Pending): false => {
  const own = detachFromResponse(lane, item)
  if (own !== item) lane.pending.replace(item, [own])
  lane.options.events.blocked(item.delivery, item.reason)
  return false
}

const retryUnit = <E>(lane: LaneContext<E>, txn: LaneTransaction, item: PendingUnit): RetryResult =>
  Effect.gen(function*() {
    if (!(yield* writeRest(lane, txn, item))) {
      narrow(lane, txn, item)
      return reportBlocked(lane, item)
    }
    yield* release(lane, item)
    return true
  })

/**
 * Limits how long a retry transaction adds records. The first batch is always written, so that every retry can
 * progress.
 */
interface FillLimit {
  readonly untilMs: number
  over: boolean
}

const isOver = (fill: FillLimit): Effect.Effect<boolean> =>
  Effect.map(nowMs, (now) => fill.over ||= now >= fill.untilMs)

/** Splits a queued delivery and returns the first part. The rest stays in the retry queue for the next pass. */
const splitQueued = <E>(
  lane: LaneContext<E>,
  held: PendingCopy,
  [head, rest]: readonly [Delivery, Delivery],
  fill: FillLimit
): PendingCopy => {
  const item = { ...held, delivery: head }
  lane.pending.replace(held, [item, { ...held, delivery: rest }])
  fill.over = true
  return item
}

/** The part of a queued delivery that fits one transaction. */
const withinBudget = <E>(lane: LaneContext<E>, held: PendingCopy, fill: FillLimit): PendingCopy => {
  const limit = lane.options.limits?.budget?.limit()
  const [[head], [rest]] = limit === undefined ? [[], []] : splitAtLimit([held.delivery], limit)
  return head === undefined || rest === undefined ? held : splitQueued(lane, held, [head, rest], fill)
}

const retryCopy = <E>(lane: LaneContext<E>, txn: LaneTransaction, held: PendingCopy, fill: FillLimit): RetryResult =>
  Effect.gen(function*() {
    const fitting = withinBudget(lane, held, fill)
    const result = yield* copyOne(lane, fitting.delivery)
    if (result._tag === "Failure") {
      fitting.reason = result.failure.reason
      if (result.failure.isUnreadable) lane.options.events.rejected(fitting.delivery)
      return reportBlocked(lane, fitting)
    }
    const { copied, delivery, rest } = splitUnfinished(fitting.delivery, result.success)
    if (delivery.ranges.length === 0) return false
    const item = rest === null ? fitting : splitQueued(lane, fitting, [delivery, rest], fill)
    const unwritten = yield* divertFirst(lane, txn, delivery, copied)
    if (unwritten !== null) {
      lane.pending.replace(item, [unwritten])
      return reportBlocked(lane, unwritten)
    }
    const units: ReadonlyArray<PendingUnit> = copied.units.map((unit) => ({
      kind: "write",
      delivery,
      unit,
      remaining: unit.outputs,
      rejected: [],
      reason: item.reason
    }))
    const later: Array<PendingCopy> = []
    for (const failure of copied.failures) {
      const { offset } = failure.original
      const reason = failure.retriable
        ? reportRetry(lane, delivery, failure)
        : yield* handleFatalFailure(lane, txn, delivery, failure)
      if (reason === null) continue
      const part = failure.retriable && lane.ordered ? deliveryFrom(delivery, offset) : deliveryAt(delivery, offset)
      later.push(detachFromResponse(lane, { kind: "copy", delivery: part, reason }))
    }
    if (units.length + later.length === 0) yield* release(lane, item)
    else lane.pending.replace(item, [...units, ...later])
    for (const [n, unit] of units.entries()) {
      if (n > 0 && (yield* isOver(fill))) return true
      if (!(yield* retryUnit(lane, txn, unit))) return false
    }
    const [next] = later
    return next === undefined || reportBlocked(lane, next)
  })

/**
 * Deduplicates queued deliveries again, because another lane may have mirrored or dead-lettered them in the meantime. Returns the items
 * to retry now. If order is kept, it stops at the first item that has to wait.
 */
const selectRetryable = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>,
  items: ReadonlyArray<Pending>
): Effect.fn.Return<ReadonlyArray<Pending>, BindingStopped> {
  const now: Array<Pending> = []
  for (const item of items) {
    if (!lane.options.source.owns(item.delivery)) {
      now.push(item)
      continue
    }
    const queued = item.kind === "copy" ? item.delivery : deliveryWithin(item.delivery, rangeSet(offsetsOf(item)))
    const { done, ours, wait } = yield* triageDelivery(lane, queued)
    // Batches that are already built are kept while the other transaction may still abort.
    if (done.length === 0 && (wait === null || item.kind === "write")) {
      now.push(item)
      continue
    }
    const again: PendingCopy | null = ours === null ? null : { kind: "copy", delivery: ours, reason: item.reason }
    const atMs = yield* nowMs
    const undecidedSinceMs = (item.kind === "copy" ? item.undecidedSinceMs : undefined) ?? atMs
    const waiting: ReadonlyArray<PendingCopy> = wait === null
      ? []
      : [{ kind: "copy", delivery: wait, reason: UNDECIDED, undecidedSinceMs }]
    if (again !== null) now.push(again)
    if (again === null && wait === null) yield* release(lane, item)
    else lane.pending.replace(item, [...(again === null ? [] : [again]), ...waiting])
    if (wait !== null) {
      lane.undecided = true
      if (atMs - undecidedSinceMs >= MARKER_WAIT_MS) lane.options.events.blocked(wait, UNDECIDED)
      if (lane.ordered) break
    }
  }
  return now
})

/** Retries the items of one partition. Returns true if any made progress. */
const retryPartition = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>,
  txn: LaneTransaction,
  items: ReadonlyArray<Pending>,
  fill: FillLimit
) {
  let moved = false
  for (const item of items) {
    if (moved && (yield* isOver(fill))) break
    if (!lane.options.source.owns(item.delivery)) {
      // This item's lock is lost, and later items must not overtake it: the next pass returns them all to the sequencer.
      if (lane.sequencer !== null) break
      yield* release(lane, item)
      continue
    }
    if (!txn.claim(item.delivery, offsetsOf(item))) {
      if (lane.ordered) break
      continue
    }
    const tried = item.kind === "copy" ? retryCopy(lane, txn, item, fill) : retryUnit(lane, txn, item)
    if (yield* tried) moved = true
    else if (lane.ordered) break
  }
  return moved
})

/**
 * If one of a partition's queued items has lost its acquisition lock, moves them all back to the sequencer, where they
 * wait until the lost records are mirrored. Returns true if it did.
 */
const returnToSequencer = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, items: ReadonlyArray<Pending>) {
  const { options: { source }, sequencer } = lane
  if (sequencer === null || items.every(({ delivery }) => source.owns(delivery))) return false
  for (const item of items) {
    sequencer.takeBack(deliveryWithin(item.delivery, rangeSet(offsetsOf(item))))
    yield* release(lane, item)
  }
  return true
})

/** The items of a partition whose retried transforms have finished. Their outcomes do not wait for the backoff. */
const selectTransformed = <E>({ options: { calls }, ordered }: LaneContext<E>, items: ReadonlyArray<Pending>) => {
  const isDue = ({ delivery, kind }: Pending): boolean => kind === "copy" && calls?.isDue(delivery) === true
  if (!ordered) return items.filter(isDue)
  return items.slice(0, 1).some(isDue) ? items : []
}

/** Retries each partition's items in a transaction of their own. */
const retryPartitions = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, partitions: ReadonlyArray<ReadonlyArray<Pending>>) {
    let moved = false
    let isMore = false
    for (const held of partitions) {
      if (yield* returnToSequencer(lane, held)) continue
      const items = yield* selectRetryable(lane, held)
      if (items.length === 0) continue
      const fill: FillLimit = { untilMs: (yield* nowMs) + MAX_FILL_MS, over: false }
      if (yield* transact(lane, (txn) => retryPartition(lane, txn, items, fill))) moved = true
      if (fill.over) isMore = true
    }
    return { moved, isMore }
  }
)

/** Writes what the retried transforms have returned. */
export const writeTransformed = Effect.fnUntraced(function*<E>(lane: LaneContext<E>) {
  const due = lane.pending.partitions().map((items) => selectTransformed(lane, items))
  const { isMore, moved } = yield* retryPartitions(lane, due.filter((items) => items.length > 0))
  if (!moved) return
  lane.retryDelayMs = RETRY_FLOOR_MS
  lane.retryAtMs = Math.min(lane.retryAtMs, (yield* nowMs) + (isMore ? 0 : RETRY_FLOOR_MS))
})

/** Retries everything in the retry queue once the backoff has passed. */
export const retryHeld = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>
): Effect.fn.Return<void, ProducerError | BindingStopped | WireError | FlowStopped> {
  if (lane.options.calls !== undefined) yield* writeTransformed(lane)
  const now = yield* nowMs
  const skipCount = lane.options.skips?.count() ?? 0
  if (lane.pending.size === 0 || (now < lane.retryAtMs && skipCount === lane.skipCount)) return
  lane.skipCount = skipCount
  lane.undecided = false
  lane.aborted = false
  const { isMore, moved } = yield* retryPartitions(lane, lane.pending.partitions())
  lane.retryDelayMs = moved || lane.aborted ? RETRY_FLOOR_MS : Math.min(lane.retryDelayMs * 2, RETRY_CEILING_MS)
  lane.retryAtMs = (yield* nowMs) + (isMore ? 0 : lane.undecided ? UNDECIDED_RETRY_MS : lane.retryDelayMs)
})
