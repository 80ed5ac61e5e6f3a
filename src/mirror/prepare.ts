/** The steps between the queue and a write: deduplicate the records, and transform them into output batches. */
import { Effect, Result } from "effect"
import type { BindingStopped, SourceRange, Triage } from "../txn/binding.ts"
import { PackageUnavailable } from "../util/lazyRequire.ts"
import { fetchBytesOf, WHOLE_BUDGET } from "../util/memoryBudget.ts"
import { EMPTY, intersect, type RangeSet, rangeSet, subtract } from "../util/offsetRanges.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import {
  type CopiedDelivery,
  type CopyFailure,
  type CopyRules,
  failedOffsetsOf,
  sourceOffset
} from "./copy/copyUnit.ts"
import { GrowthAllowance } from "./copy/growth.ts"
import { MAX_MERGED_BYTES } from "./copy/planBatches.ts"
import { placeAgain } from "./copy/splitOutputs.ts"
import { type Delivery, deliveryBelow, deliveryFrom, deliveryWithin } from "./sources/delivery.ts"
import { isOverdue, isRepair } from "./sources/fetchHole.ts"
import { RecordBlocked, type TransformChain } from "./transforms/chain.ts"
import { acknowledgeRanges, toSourceRanges } from "./acknowledgements.ts"
import { BlockingFailure, findFailedRecord, reportBlockingFailure, withBlockingFailures } from "./blockingFailures.ts"
import type { CallScheduler } from "./callScheduler.ts"
import { CALL_BACKOFF } from "./deliveryCalls.ts"
import type { CopyProblem, CopyResult, LaneContext } from "./laneContext.ts"
import { narrowItem, postponeItem, type WaitReason, type QueueItem } from "./queueItem.ts"
import { SHARE_MERGE_RECORDS, SHARE_TRANSACTION_RECORDS } from "./shareLimits.ts"
import { copyAround, CREATE_TOPIC, suggestSkip } from "./skips.ts"

/** An item to write. Its outputs and failures cover its delivery, and no failure is retriable. */
export type Work = QueueItem & { readonly copied: CopiedDelivery }

/** The wait for another transaction's marker is routine, and usually short. */
const UNDECIDED: WaitReason = {
  reason:
    "another transaction with these records is still open. If its process has died, the lane aborts it after ledger.patience.ms",
  quietMs: 5_000,
  maxBackoffMs: 100
}

/** About this many failed records go into one write, which bounds the memory and the bytes of their dead-letter records. */
const MAX_FAILURES = 5_000

/** Failed records whose dead letters do not fit the transaction would be transformed again. */
const chooseMaxFailures = <E>({ options: { shareLimits } }: LaneContext<E>): number =>
  shareLimits?.limitsDeadLetters() === true ? SHARE_TRANSACTION_RECORDS : MAX_FAILURES

/** Transforms may add as much as one more fetch would, within the limits of a transaction. */
const makeAllowance = <E>({ options: { limits, memory = WHOLE_BUDGET } }: LaneContext<E>): GrowthAllowance =>
  new GrowthAllowance(
    Math.min(fetchBytesOf(memory), limits?.maxBytes ?? Infinity, limits?.budget?.limit().bytes ?? Infinity)
  )

export interface TriagedDelivery {
  /** The offsets that are already mirrored. */
  readonly done: RangeSet
  /** The part that is in another open transaction and must be checked again soon, if any. */
  readonly wait: Delivery | null
  /** The part to mirror now, if any. */
  readonly ours: Delivery | null
}

const partOrNull = (delivery: Delivery, ranges: RangeSet): Delivery | null =>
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
  const isAll = done.length === 0 && wait.length === 0
  const ours = isAll ? delivery : partOrNull(delivery, subtract(of(triage.ours), wait))
  return { done, wait: partOrNull(delivery, wait), ours }
}

/** Abandons the part that would be written after later records (R15). It is released, so it still counts as a source gap. */
const dropOvertaken = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, ours: Delivery | null) {
  const { sequencer } = lane.queue
  if (ours === null || ours.batches.length === 0 || sequencer === null) return ours
  const ranges = rangeSet(ours.ranges)
  const overtaken = yield* sequencer.findOvertaken(ours, ranges)
  if (overtaken.length === 0) return ours
  sequencer.drop(ours, overtaken)
  lane.transforms.forget(ours, overtaken)
  lane.options.events.overtaken(ours, overtaken)
  yield* acknowledgeRanges(lane, ours, overtaken, "release")
  return partOrNull(ours, subtract(ranges, overtaken))
})

/**
 * Asks the binding which part of a delivery still has to be mirrored, and acknowledges the rest. Every attempt does so,
 * because another lane may have mirrored or dead-lettered the records in the meantime.
 */
const deduplicate = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, delivery: Delivery): Effect.fn.Return<TriagedDelivery, BindingStopped> {
    const { options: { binding, events, source }, queue, transforms } = lane
    const elsewhere = source.doneElsewhere?.(delivery) ?? []
    const triage = elsewhere.length === 0 ? yield* binding.triage(toSourceRanges(delivery, delivery.ranges)) : {
      done: toSourceRanges(delivery, elsewhere),
      wait: [],
      ours: toSourceRanges(delivery, subtract(rangeSet(delivery.ranges), elsewhere))
    }
    const { done, ours, wait } = splitByTriage(delivery, triage, queue.isOrdered)
    if (done.length > 0) {
      if (isOverdue(delivery) && delivery.batches.length > 0) queue.sequencer?.lostRace(delivery, yield* nowMs)
      transforms.forget(delivery, done)
      events.alreadyDone(delivery, done)
      yield* acknowledgeRanges(lane, delivery, done, "accept")
    }
    return { done, wait, ours: yield* dropOvertaken(lane, ours) }
  }
)

const describeUnreadable = (why: string): CopyProblem => ({
  reason: `a record batch cannot be read: ${why}`,
  isUnreadable: true
})

/** Runs code that decodes batches, and returns a corrupt batch as a problem. */
export const tryReading = <A>(read: () => Promise<A>): Effect.Effect<Result.Result<A, CopyProblem>> =>
  Effect.result(Effect.tryPromise({
    try: read,
    catch: (thrown) => {
      // A missing codec stops the flow. The records are sound, so they must not be skipped or dead-lettered.
      if (thrown instanceof PackageUnavailable) throw thrown
      return describeUnreadable(thrown instanceof Error ? thrown.message : String(thrown))
    }
  }))

/** Copies a part of a delivery that has no skipped record. */
type CopyPart = (part: Delivery, rules: CopyRules) => Promise<CopiedDelivery>

/** Creates the missing topics of the outputs. `describe` words the problem if that fails. */
const ensureOutputs = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>,
  delivery: Delivery,
  copied: CopiedDelivery,
  describe: (topic: string, offset: number) => string
): Effect.fn.Return<CopyResult, WireError> {
  const outputs = copied.units.flatMap((unit) => unit.outputs)
  const topics = new Set(outputs.map((output) => output.topic))
  for (const topic of topics) {
    const problem = yield* lane.options.ensureOutput(topic, delivery.topic, delivery.partition)
    if (problem === null) continue
    const offset = Math.min(...outputs.filter((one) => one.topic === topic).map((one) => sourceOffset(one, 0)))
    const advice = { message: `${describe(topic, offset)}: ${problem}`, remedies: [CREATE_TOPIC] }
    return Result.fail({ ...suggestSkip(lane.options.skips, advice, delivery, offset), isUnreadable: false })
  }
  const { placement } = lane.options
  if (placement === undefined) return Result.succeed(copied)
  // Another lane may have found a topic missing meanwhile. Without its count, all keys would go to partition 0.
  const unknown = topics.values().find((topic) => placement.countPartitions(topic) === 0)
  if (unknown === undefined) return Result.succeed(placeAgain(copied, placement))
  return Result.fail({
    reason: `the partition count of ${unknown} on the target is not known yet`,
    isUnreadable: false
  })
})

const findSkipped = <E>({ options: { skips } }: LaneContext<E>, delivery: Delivery): RangeSet => {
  const all = skips?.of(delivery) ?? EMPTY
  return all.length === 0 ? all : intersect(rangeSet(delivery.ranges), all)
}

const copyWith = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, delivery: Delivery, copyPart: CopyPart): Effect.fn.Return<CopyResult, WireError> {
    const { options: { interceptCopy, placement, resolveTarget, shareLimits }, queue, transforms } = lane
    // Offsets without a batch would count as empty, and their records would be lost.
    if (delivery.isEvicted === true) return yield* Effect.die(new Error("a lane took records that it has evicted"))
    if (delivery.unreadable !== undefined) return Result.fail(describeUnreadable(delivery.unreadable))
    const resolved = yield* resolveTarget(delivery.topic, delivery.partition, delivery.topicId)
    if (!resolved.ok) return Result.fail({ reason: resolved.reason, isUnreadable: false })
    const skipped = findSkipped(lane, delivery)
    const limits = {
      maxFailures: chooseMaxFailures(lane),
      mergeBytes: lane.mergeLimits.get(delivery.topic) ?? MAX_MERGED_BYTES,
      mergeRecords: (shareLimits?.listLimitedTargets(delivery).length ?? 0) > 0 ? SHARE_MERGE_RECORDS : Infinity
    }
    const copy = (given: TransformChain | null) => {
      const chain = withBlockingFailures(lane.options, given)
      const rules = { ...resolved.rules, ...limits, chain, placement, ordered: queue.isOrdered }
      if (skipped.length === 0) return tryReading(() => copyPart(delivery, rules))
      transforms.forget(delivery, skipped)
      return tryReading(() => copyAround(delivery, skipped, (part) => copyPart(part, rules)))
    }
    const { chain } = resolved.rules
    const copied = yield* interceptCopy?.({
      delivery: skipped.length === 0
        ? delivery
        : deliveryWithin(delivery, subtract(rangeSet(delivery.ranges), skipped)),
      chain,
      copy,
      retrySoon: queue.retryNow
    }) ?? copy(chain)
    if (copied._tag === "Failure" || (chain === null && placement === undefined)) return copied
    const describe = (topic: string, offset: number) =>
      `a transform routes offset ${offset} to topic ${topic}, which is not available`
    return yield* ensureOutputs(lane, delivery, copied.success, describe)
  }
)

/**
 * Copies an item, unless it has its batches. A missing target topic or an unreadable batch is returned as a value, because it
 * blocks only its partition. The copy does not wait for a user's transform.
 */
const copyItem = <E>(
  lane: LaneContext<E>,
  item: QueueItem,
  allowance: GrowthAllowance
): Effect.Effect<CopyResult, WireError> => {
  const { copied, delivery, failure } = item
  const { options, transforms } = lane
  const failed = findFailedRecord(options.skips, item)
  if (failed !== undefined) {
    return Effect.sync(() => Result.fail({ ...reportBlockingFailure(options, delivery, failed), isUnreadable: false }))
  }
  // Its batches may contain a record that an operator has skipped since.
  if (copied !== null && findSkipped(lane, delivery).length === 0) {
    // The partition count by which its keys were placed may have changed since.
    if (failure === null && options.placement === undefined) return Effect.succeed(Result.succeed(copied))
    return Effect.catch(
      ensureOutputs(lane, delivery, copied, (topic) => `the target has no topic ${topic}`),
      ({ message }) => Effect.succeed(Result.fail({ reason: message, isUnreadable: false }))
    )
  }
  const copyPart: CopyPart = (part, rules) => transforms.copy(part, { ...rules, allowance })
  return Effect.map(copyWith(lane, delivery, copyPart), (result) => {
    if (result._tag === "Failure") transforms.forget(delivery, rangeSet(delivery.ranges))
    return result
  })
}

/** Copies an item that is still in the queue. A problem shows when the lane takes the item. */
export const copyAhead = <E>(lane: LaneContext<E>, item: QueueItem): Effect.Effect<void, WireError> => {
  item.isStarted = true
  const copying = copyWith(lane, item.delivery, lane.transforms.copy)
  return Effect.map(copying, (result) => void (item.copied = Result.getOrNull(result)))
}

/** Starts the calls for the unmirrored records of an item that is still in the queue. A problem shows when the lane takes it. */
export const callAhead = <E>(
  lane: LaneContext<E>,
  calls: CallScheduler,
  item: QueueItem
): Effect.Effect<void, WireError> => {
  const { delivery } = item
  item.isStarted = true
  if (calls.has(delivery)) return Effect.void
  const ranges = rangeSet(delivery.ranges)
  const mirrored = lane.options.source.ordering?.progressOf(delivery).doneWithin(ranges) ?? EMPTY
  return Effect.asVoid(copyWith(lane, deliveryWithin(delivery, subtract(ranges, mirrored)), calls.start))
}

const RESTORE_SERVICE = {
  text: "Restore the service that the transform calls. The flow retries the record, and then continues by itself"
}

/** Returns why a record waits for another call, and reports it as rejected if only the operator can help. */
const reportRetry = <E>(
  { options }: LaneContext<E>,
  delivery: Delivery,
  offset: number,
  { error, transform }: Pick<CopyFailure, "error" | "transform">
): WaitReason => {
  const { events, skips } = options
  if (error instanceof BlockingFailure) {
    return reportBlockingFailure(options, delivery, { offset, transform, error: error.cause })
  }
  if (error instanceof RecordBlocked) {
    events.rejected(delivery, offset)
    return { reason: `offset ${offset} cannot be mirrored: ${error.message}` }
  }
  const message = `transform "${transform}" requested a retry at offset ${offset}: ${error.message}`
  const advised = suggestSkip(skips, { message, remedies: [RESTORE_SERVICE] }, delivery, offset)
  return { ...advised, maxBackoffMs: CALL_BACKOFF.maxBackoffMs }
}

/** The item for the records from `offset` on, which the copy has not reached. */
const makeRest = <E>(
  lane: LaneContext<E>,
  item: QueueItem,
  offset: number,
  last: CopyFailure | undefined,
  now: number
) => {
  const rest = narrowItem(item, deliveryFrom(item.delivery, offset))
  if (last?.original.offset === offset) return postponeItem(rest, reportRetry(lane, rest.delivery, offset, last), now)
  const retry = lane.transforms.findLastingRetry(rest.delivery)
  if (retry === undefined) return rest
  // The scheduler has the record's backoff, so the item only waits for the call.
  const { reason, remedies = [] } = reportRetry(lane, rest.delivery, retry.record.offset, retry.outcome)
  return { ...rest, failure: { ...retry.failure, reason, remedies, retryAtMs: now } }
}

/**
 * Returns the part of a copied item that can be written, and appends the others to `waiting`. If order is not kept, a record
 * that a transform asks to retry is released where that is safe.
 */
const setAsideUnfinished = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, item: QueueItem, copied: CopiedDelivery, waiting: Array<QueueItem>) {
    const { delivery } = item
    const { failures, stoppedAt, units } = copied
    const { fatal = [], retriable = [] } = Object.groupBy(failures, (one) => one.retriable ? "retriable" : "fatal")
    if (stoppedAt === null && retriable.length === 0) return { ...item, copied } satisfies Work
    const now = yield* nowMs
    if (!lane.queue.isOrdered) {
      // Near the delivery limit the group would archive a released record. A repaired record is already archived.
      const mayRelease = ({ deliveryCount, error }: CopyFailure): boolean =>
        !isRepair(delivery) && deliveryCount < lane.options.source.deliveryLimit - 1 &&
        !(error instanceof RecordBlocked)
      yield* acknowledgeRanges(lane, delivery, failedOffsetsOf(retriable.filter(mayRelease)), "release")
      const kept = retriable.filter((failure) => !mayRelease(failure))
      // Those that block get an item of their own, because only the others are called again.
      for (const alike of Map.groupBy(kept, ({ error }) => error instanceof BlockingFailure).values()) {
        const [problem] = alike.map((failure) => reportRetry(lane, delivery, failure.original.offset, failure))
        const part = narrowItem(item, deliveryWithin(delivery, failedOffsetsOf(alike)))
        if (problem !== undefined) waiting.push(postponeItem({ ...part, copied: null }, problem, now))
      }
    }
    if (stoppedAt !== null) waiting.push(makeRest(lane, item, stoppedAt, failures.at(-1), now))
    const reached = stoppedAt === null ? delivery : deliveryBelow(delivery, stoppedAt)
    const finished = partOrNull(reached, subtract(rangeSet(reached.ranges), failedOffsetsOf(retriable)))
    return finished &&
      { ...narrowItem(item, finished), copied: { units, failures: fatal, stoppedAt: null } } satisfies Work
  }
)

/** Builds the outputs of items that were taken from the queue. The rest is acknowledged, released, or put back. */
export const prepareWork = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, items: ReadonlyArray<QueueItem>) {
  const work: Array<Work> = []
  const waiting: Array<QueueItem> = []
  /** If order is kept, the partitions that have an item in `waiting`. */
  const stopped = new Set<string>()
  const maxFailures = chooseMaxFailures(lane)
  let failures = 0
  const allowance = makeAllowance(lane)
  const isRoundOver = (): boolean => lane.transforms.isRoundOver || allowance.isUsedUp()
  for (const taken of items) {
    if (
      failures >= maxFailures || isRoundOver() ||
      (stopped.size > 0 && stopped.has(partitionNameOf(taken.delivery)))
    ) {
      waiting.push(taken)
      continue
    }
    const before = waiting.length
    const held = lane.options.admit(taken.delivery)
    const { ours, wait } = held === null
      ? yield* deduplicate(lane, taken.delivery)
      : { ours: null, wait: taken.delivery }
    if (ours !== null) {
      const item = narrowItem(taken, ours)
      const result = yield* copyItem(lane, item, allowance)
      if (result._tag === "Success") {
        const finished = yield* setAsideUnfinished(lane, item, result.success, waiting)
        if (finished !== null) work.push(finished)
        failures += result.success.failures.length
      } else {
        if (result.failure.isUnreadable) lane.options.events.rejected(ours)
        waiting.push(postponeItem(item, result.failure, yield* nowMs))
      }
    }
    if (wait !== null) waiting.push(postponeItem(narrowItem(taken, wait), held ?? UNDECIDED, yield* nowMs))
    if (lane.queue.isOrdered && waiting.length > before) stopped.add(partitionNameOf(taken.delivery))
  }
  lane.queue.putBack(waiting)
  if (isRoundOver()) { for (const { delivery } of work) lane.queue.moveLast(delivery) }
  return work
})
