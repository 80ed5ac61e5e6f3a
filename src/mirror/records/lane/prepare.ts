/** The steps between a poll and a write: put deliveries in order, deduplicate them, and copy their batches. */
import { Effect, type Result } from "effect"
import { PackageUnavailable } from "../../../util/lazyRequire.ts"
import { EMPTY, intersect, rangeSet, subtract } from "../../../util/offsetRanges.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { nowMs } from "../../../kafka/wire/retry.ts"
import { copyDelivery } from "../copy/copy.ts"
import type { CopiedDelivery, CopyRules } from "../copy/copyUnit.ts"
import { MAX_MERGED_BYTES } from "../copy/planBatches.ts"
import type { Delivery } from "../sources/delivery.ts"
import type { TransformChain } from "../transforms/chain.ts"
import { splitUnfinished } from "./callBacklog.ts"
import type { CallScheduler } from "./callScheduler.ts"
import { AFTER_UNWRITTEN, detachFromResponse, hold, holdUndecided, type LaneContext } from "./laneContext.ts"
import type { CopyResult, CopyProblem } from "./prefetch.ts"
import { deliveryWithin, RetryQueue } from "./retryQueue.ts"
import { copyAround } from "./skips.ts"
import { acknowledge } from "./transaction.ts"
import { triageDelivery } from "./triage.ts"

export interface Work {
  readonly delivery: Delivery
  readonly copied: CopiedDelivery
}

/** A poll's deliveries, split into those to write now and those for the retry queue. */
export interface Prepared {
  readonly work: ReadonlyArray<Work>
  /**
   * Effects that add deliveries to the retry queue. Run them after `work` is written, so that each partition's queue
   * stays in offset order.
   */
  readonly holds: ReadonlyArray<Effect.Effect<void>>
}

/**
 * Whether to release an unreadable delivery: bytes that were corrupted in transit are intact after a redelivery. Near
 * the delivery count limit it is not released, because the group could archive it.
 */
const shouldRedeliver = <E>(lane: LaneContext<E>, { ranges, unreadable }: Delivery): boolean =>
  unreadable !== undefined && ranges.every((range) => range.deliveryCount < lane.options.source.deliveryLimit - 1)

const release = <E>(lane: LaneContext<E>, delivery: Delivery) =>
  acknowledge(lane, delivery, delivery.ranges.map(({ first, last }) => ({ first, last, type: "release" })))

/**
 * Returns the deliveries that wait for no earlier offset. Unreadable ones are released before they are put in order:
 * after that, later records would overtake a released one.
 */
const admit = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, polled: ReadonlyArray<Delivery>) {
  const accepted: Array<Delivery> = []
  for (const delivery of polled) {
    lane.options.events.acquired(delivery)
    if (shouldRedeliver(lane, delivery)) yield* release(lane, delivery)
    else accepted.push(delivery)
  }
  return lane.sequencer === null ? lane.backlog?.admit(accepted) ?? accepted : yield* lane.sequencer.admit(accepted)
})

/** Returns the part of the delivery to mirror now, or null. The part that has to wait is added to `holds`. */
const deduplicate = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, delivery: Delivery, holds: Array<Effect.Effect<void>>) {
    const { ours, wait } = yield* triageDelivery(lane, delivery)
    if (wait === null) return ours
    // The retry queue must stay in offset order, so the offsets before those in another open transaction are queued first.
    if (lane.ordered && ours !== null) holds.push(holdUndecided(lane, ours))
    holds.push(holdUndecided(lane, wait))
    return lane.ordered ? null : ours
  }
)

const unreadable = (why: string): CopyProblem => ({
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
      return unreadable(thrown instanceof Error ? thrown.message : String(thrown))
    }
  }))

const missingTarget = (reason: string): Effect.Effect<CopyResult> =>
  Effect.result(Effect.fail({ reason, isUnreadable: false }))

/** Copies a part of a delivery that has no skipped record. */
type CopyPart = (part: Delivery, rules: CopyRules) => Promise<CopiedDelivery>

const copyNothing = ({ ranges }: Delivery): CopiedDelivery => ({
  units: [],
  failures: [],
  stoppedAt: ranges[0]?.first ?? null
})

/** Starts the calls for the records, and copies those that have an outcome if that is due. */
const copyTransformed = (calls: CallScheduler, onlyStarts: boolean): CopyPart => async (part, rules) => {
  const { chain } = rules
  if (chain === null || part.ranges.length === 0) return copyDelivery(part, rules)
  const { outcomeAt } = calls.request(part, { ...rules, chain })
  if (onlyStarts || !calls.isDue(part)) return copyNothing(part)
  const copied = await copyDelivery(part, { ...rules, outcomeAt })
  calls.forget(part, rangeSet(splitUnfinished(part, copied).delivery.ranges))
  return copied
}

const copyWith = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, delivery: Delivery, copyPart: CopyPart): Effect.fn.Return<CopyResult, WireError> {
    const made = lane.prefetcher.take(delivery)
    const skips = lane.options.skips?.of(delivery) ?? EMPTY
    const skipped = skips.length === 0 ? skips : intersect(rangeSet(delivery.ranges), skips)
    // Prefetched batches may contain a record that an operator has skipped since, so they are rebuilt in that case.
    if (made !== undefined && skipped.length === 0) return made
    if (delivery.unreadable !== undefined) {
      return yield* Effect.result(Effect.fail(unreadable(delivery.unreadable)))
    }
    const resolved = yield* lane.options.resolveTarget(delivery.topic, delivery.partition, delivery.topicId)
    if (!resolved.ok) return yield* missingTarget(resolved.reason)
    const mergeBytes = lane.mergeLimits.get(delivery.topic) ?? MAX_MERGED_BYTES
    const batchMs = lane.sendCost.batchMs(yield* nowMs)
    const copy = (chain: TransformChain | null) => {
      const rules = { ...resolved.rules, chain, ordered: lane.ordered, mergeBytes, batchMs }
      if (skipped.length === 0) return tryReading(() => copyPart(delivery, rules))
      lane.options.calls?.forget(delivery, skipped)
      return tryReading(() => copyAround(delivery, skipped, (part) => copyPart(part, rules)))
    }
    const { chain } = resolved.rules
    const copied = yield* lane.options.interceptCopy?.({
      delivery: skipped.length === 0
        ? delivery
        : deliveryWithin(delivery, subtract(rangeSet(delivery.ranges), skipped)),
      chain,
      copy,
      retrySoon: lane.retrySoon
    }) ?? copy(chain)
    if (copied._tag === "Failure" || chain === null) return copied
    for (const topic of new Set(copied.success.units.flatMap((unit) => unit.outputs.map((output) => output.topic)))) {
      const problem = yield* lane.options.ensureOutput(topic, delivery.topic, delivery.partition)
      if (problem !== null) {
        return yield* missingTarget(
          `a transform routes records to topic ${topic}, which the target does not have: ${problem}`
        )
      }
    }
    return copied
  }
)

/**
 * Copies a delivery. A missing target topic or an unreadable batch is returned as a value: it blocks only its partition.
 * The copy does not wait for a user's transform, so pass the result to `splitUnfinished`.
 */
export const copyOne = <E>(lane: LaneContext<E>, delivery: Delivery): Effect.Effect<CopyResult, WireError> => {
  const { calls } = lane.options
  if (calls === undefined) return copyWith(lane, delivery, copyDelivery)
  return Effect.map(copyWith(lane, delivery, copyTransformed(calls, false)), (copied) => {
    if (copied._tag === "Failure") calls.forget(delivery, rangeSet(delivery.ranges))
    return copied
  })
}

/** Starts the calls for a delivery that the lane cannot write yet. A problem shows when the lane copies it. */
export const startCalls = <E>(lane: LaneContext<E>, delivery: Delivery): Effect.Effect<void, WireError> => {
  const { calls, source: { ordering } } = lane.options
  if (calls === undefined || calls.has(delivery)) return Effect.void
  const ranges = rangeSet(delivery.ranges)
  const unmirrored = subtract(ranges, ordering?.progressOf(delivery).doneWithin(ranges) ?? EMPTY)
  return Effect.asVoid(copyWith(lane, deliveryWithin(delivery, unmirrored), copyTransformed(calls, true)))
}

/**
 * Decides which of the polled records to write now, and builds their outputs. The rest is acknowledged, queued for a
 * retry, released, or left for the next round.
 */
export const deduplicateAndCopy = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, polled: ReadonlyArray<Delivery>) {
    const deliveries = yield* admit(lane, polled)
    const work: Array<Work> = []
    const holds: Array<Effect.Effect<void>> = []
    /** Partitions with records for the retry queue. If order is kept, their later records are not written. */
    const held = new Set<string>()
    /** By partition: the records that wait for a user's transform, and all later ones. */
    let unfinished: Map<string, Array<Delivery>> | undefined
    for (const given of deliveries) {
      const key = RetryQueue.key(given)
      const earlier = unfinished?.get(key)
      if (earlier !== undefined) {
        earlier.push(given)
        continue
      }
      const before = holds.length
      const delivery = yield* deduplicate(lane, given, holds)
      if (delivery === null) {
        if (holds.length > before) held.add(key)
        continue
      }
      if (lane.ordered && (lane.pending.has(delivery) || held.has(key))) {
        holds.push(hold(lane, { kind: "copy", delivery, reason: AFTER_UNWRITTEN }))
        continue
      }
      const copied = yield* copyOne(lane, delivery)
      if (copied._tag === "Failure") {
        if (copied.failure.isUnreadable) lane.options.events.rejected(delivery)
        holds.push(hold(lane, { kind: "copy", delivery, reason: copied.failure.reason }))
        held.add(key)
        continue
      }
      const part = splitUnfinished(delivery, copied.success)
      if (part.delivery.ranges.length > 0) work.push(part)
      if (part.rest === null) continue
      unfinished ??= new Map()
      unfinished.set(key, [detachFromResponse(lane, { kind: "copy", delivery: part.rest, reason: "" }).delivery])
    }
    const queue = lane.sequencer ?? lane.backlog
    if (unfinished !== undefined) queue?.defer([...unfinished.values()].flat())
    return { work, holds } satisfies Prepared
  }
)
