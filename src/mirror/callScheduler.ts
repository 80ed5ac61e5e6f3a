/**
 * Calls a user's transforms in the background. The lane never waits for a call: it copies the records that have an outcome,
 * and returns to the others later. So a slow call keeps no transaction open, and holds up only its own partition.
 *
 * Calls that are quick and wait for nothing need none of this, so the lane makes them while it copies (inlineCalls.ts).
 *
 * Partitions share the lane's `concurrency`, round-robin. If every call in progress is slow, a partition without a call
 * may start one above that limit, or a single hanging call would stop a lane that has the default of 1.
 *
 * A call that fails temporarily is repeated after its record's own backoff, while the calls for later records continue. When
 * most calls fail, the partitions whose last call failed share one call in up to a second. The others are not slowed down.
 */
import { type Clock, Effect, Latch, type Scope } from "effect"
import { isUserCode, readCallSettings } from "../config/transforms.ts"
import type { ResolvedFlow } from "../config/types.ts"
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { monotonicMs } from "../kafka/wire/retry.ts"
import { bufferBytesOf, type MemoryShare, WHOLE_BUDGET } from "../util/memoryBudget.ts"
import { contains, type RangeSet, rangeSet, size, subtract } from "../util/offsetRanges.ts"
import { copyDelivery } from "./copy/copy.ts"
import type { CopiedDelivery, CopyRules } from "./copy/copyUnit.ts"
import { type Delivery, deliveryBelow, deliveryFrom, firstOffsetOf } from "./sources/delivery.ts"
import type { MirrorRecord, TransformOutcome } from "./transforms/transform.ts"
import { CallRate, ROUND_MS, SLICE_MS } from "./callRate.ts"
import { type CallRetry, type CallRules, DeliveryCalls, isTemporaryFailure, type WindowLimit } from "./deliveryCalls.ts"
import { InlineCalls, type StartedCall } from "./inlineCalls.ts"

/** A call that has taken this long no longer keeps other partitions waiting. */
export const SLOW_CALL_MS = 1_000
/** How long one partition comes first. A time slice of one call would slow every partition down to the slowest one. */
const TIME_SLICE_MS = 200
/** How often the lane checks whether unfinished records have been skipped, or mirrored by another lane. */
const RECHECK_MS = 2_000
/** For each surplus delivery of a partition, the lane waits this long before it fetches another. */
const FETCH_BACKOFF_MS = 1_000
/** The deliveries of a lane share at most this much memory for their outcomes. */
const MAX_OUTCOME_BYTES = 8 * 1024 * 1024
/** Each delivery may use this much for its outcomes, and again for the records that it has decompressed. */
const MIN_DELIVERY_BYTES = 64 * 1024
/** This part of the memory for decompressed records is not divided evenly, but kept for the largest batches. */
const SPARE_FRACTION = 1 / 4

interface PartitionCalls extends TopicPartition {
  /** In offset order. */
  deliveries: ReadonlyArray<DeliveryCalls>
  running: number
  /** When the lane last received records after all those that it had. */
  extendedAtMs: number
  /** The temporary failures since the last success. */
  failures: number
}

const countRetries = ({ deliveries }: PartitionCalls): number =>
  deliveries.reduce((sum, { retryCount }) => sum + retryCount, 0)

/** How a lane runs its transforms. The methods are documented in `CallScheduler`. */
export type TransformRunner = Pick<
  CallScheduler,
  "copy" | "findLastingRetry" | "forget" | "has" | "isBusy" | "isRoundOver" | "mayTakeLong"
>

/** Built-in transforms run while a delivery is copied, so no call is ever left in progress. */
export const INLINE_RUNNER: TransformRunner = {
  mayTakeLong: false,
  isRoundOver: false,
  copy: copyDelivery,
  findLastingRetry: () => undefined,
  forget: () => {},
  has: () => false,
  isBusy: () => false
}

const copyNothing = ({ ranges }: Delivery): CopiedDelivery => ({
  units: [],
  failures: [],
  stoppedAt: ranges[0]?.first ?? null
})

export class CallScheduler {
  /** True if records may stay in the queue for long while they are transformed. */
  readonly mayTakeLong: boolean = true
  readonly #rate: CallRate
  readonly #inline: InlineCalls
  readonly #memory: MemoryShare
  readonly #clock: Clock.Clock
  readonly #concurrency: number
  readonly #partitions = new Map<string, PartitionCalls>()
  /** The partitions that have a call to start, in round-robin order. */
  readonly #queue = new Set<PartitionCalls>()
  /** The start times of the calls in progress, oldest first. */
  readonly #startTimes: Array<number> = []
  readonly #changed = Latch.makeUnsafe(false)
  #deliveryCount = 0
  #timeSliceEndMs = -Infinity
  /** When a partition last started a call after one that had failed. */
  #lastProbeMs = -Infinity
  /** Null if no call has started in this iteration of the event loop. */
  #sliceEndMs: number | null = null
  #isStopped = false

  constructor(clock: Clock.Clock, concurrency: number, memory = WHOLE_BUDGET) {
    this.#memory = memory
    this.#clock = clock
    this.#concurrency = concurrency
    this.#rate = new CallRate(concurrency)
    this.#inline = new InlineCalls(clock, this.#rate)
  }

  /** True if the next copy would make its own calls. */
  get callsInline(): boolean {
    return !this.#isStopped && this.#rate.isQuick && this.isIdle
  }

  /** True if the lane has spent so long in inline calls that it should commit before it copies more. */
  get isRoundOver(): boolean {
    return !this.#isStopped && this.#inline.isRoundOver
  }

  /** True if no call is in progress or waits to start. */
  get isIdle(): boolean {
    if (this.#startTimes.length > 0 || this.#queue.size > 0) return false
    return this.#isStopped || this.#partitions.values().every((partition) => countRetries(partition) === 0)
  }

  /** True if a record of another partition would get the next call. */
  get needsRecords(): boolean {
    if (this.#queue.size === 0) return true
    return this.#areAllSlow(monotonicMs(this.#clock)) && this.#queue.values().every(({ running }) => running > 0)
  }

  /**
   * The partitions that need no more records now. Members that kept acquiring while they wait for earlier offsets would cut a
   * partition into small ranges, each of which takes a commit. They still fetch now and then, to receive redelivered records.
   */
  listSupplied(): ReadonlyArray<TopicPartition> {
    const nowMs = monotonicMs(this.#clock)
    const overlap = this.#rate.isLockBound ? 0 : 1
    return [...this.#partitions.values()].filter((partition) =>
      this.#queue.has(partition) ||
      nowMs < partition.extendedAtMs + (partition.deliveries.length - overlap) * FETCH_BACKOFF_MS
    )
  }

  /** How many records a share group member should acquire at once; null if it need not limit them. */
  readonly recordLimit = (): number | null => {
    const all = this.#partitions.values().flatMap(({ deliveries }) => deliveries)
    const finished = all.filter((calls) => calls.isComplete(Infinity))
    return this.#rate.computeLimit(finished.reduce((sum, { ranges }) => sum + size(ranges), 0))
  }

  /** Returns the calls for these records, and starts them if that has not been done. */
  request(delivery: Delivery, rules: CallRules): DeliveryCalls {
    const found = this.#find(delivery)
    const isCovered = found !== undefined && subtract(rangeSet(delivery.ranges), found.ranges).length === 0
    const calls = isCovered ? found : this.#add(delivery, rules)
    calls.checkedAtMs = monotonicMs(this.#clock)
    this.#startCalls()
    return calls
  }

  /** Starts the calls for these records, and leaves their copy for later. */
  readonly start = async (delivery: Delivery, rules: CopyRules): Promise<CopiedDelivery> => {
    const { chain } = rules
    if (chain === null || delivery.ranges.length === 0) return copyDelivery(delivery, rules)
    this.request(delivery, { ...rules, chain })
    return copyNothing(delivery)
  }

  /** Starts the calls for these records, and copies those that have an outcome if that is due. */
  readonly copy = async (delivery: Delivery, rules: CopyRules): Promise<CopiedDelivery> => {
    const { chain } = rules
    if (chain === null || delivery.ranges.length === 0) return copyDelivery(delivery, rules)
    if (this.callsInline && !this.has(delivery)) return this.#copyInline(delivery, { ...rules, chain })
    const { outcomeAt } = this.request(delivery, { ...rules, chain })
    if (!this.isDue(delivery)) return copyNothing(delivery)
    const copied = await copyDelivery(delivery, { ...rules, outcomeAt })
    const { failures, stoppedAt } = copied
    const isUnfinished = stoppedAt !== null && failures.at(-1)?.original.offset !== stoppedAt
    this.forget(delivery, rangeSet((isUnfinished ? deliveryBelow(delivery, stoppedAt) : delivery).ranges))
    return copied
  }

  async #copyInline(delivery: Delivery, rules: CopyRules & CallRules): Promise<CopiedDelivery> {
    this.forget(delivery, rangeSet(delivery.ranges))
    const { copied, handover } = await this.#inline.copy(delivery, rules)
    if (handover === null || copied.stoppedAt === null || this.#isStopped) return copied
    const rest = deliveryFrom(delivery, copied.stoppedAt)
    if (handover !== "slow") {
      const calls = this.#add(rest, rules)
      const partition = this.#partitions.get(partitionNameOf(rest)) as PartitionCalls
      const record = calls.start(this.#windowLimit)
      if (record !== undefined) this.#watch(partition, calls, record, handover)
      this.#setDeliveries(partition, partition.deliveries)
    }
    this.request(rest, rules)
    return copied
  }

  /** True if the calls for the delivery have been requested. */
  has(delivery: Delivery): boolean {
    return this.#find(delivery) !== undefined
  }

  /** The retry that the delivery waits for, once it has lasted long enough to be reported. */
  findLastingRetry(delivery: Delivery): CallRetry | undefined {
    const retry = this.#find(delivery)?.firstRetry
    return retry?.failure.isLasting === true ? retry : undefined
  }

  /** True if the delivery has outcomes that the lane should commit now. */
  isDue(delivery: Delivery): boolean {
    const calls = this.#find(delivery)
    if (calls === undefined) return false
    if (calls.isComplete(this.#maxBytes)) return true
    // Unfinished deliveries become due at the same times, so that they share a transaction.
    const roundStartMs = Math.floor(monotonicMs(this.#clock) / ROUND_MS) * ROUND_MS
    return calls.readyAtMs < (this.#isStopped ? Infinity : roundStartMs - 1.5 * ROUND_MS)
  }

  /** True if the lane should leave the delivery for a later round. */
  isBusy(delivery: Delivery): boolean {
    if (this.isDue(delivery)) return false
    return this.#isStopped || monotonicMs(this.#clock) < (this.#find(delivery)?.checkedAtMs ?? -Infinity) + RECHECK_MS
  }

  /** Call for offsets that the lane has copied, or will not copy. */
  forget(delivery: Delivery, ranges: RangeSet): void {
    const partition = this.#partitions.get(partitionNameOf(delivery))
    if (partition === undefined) return
    for (const calls of partition.deliveries) {
      if (calls.token === delivery.token) calls.forget(ranges, monotonicMs(this.#clock))
    }
    this.#setDeliveries(partition, partition.deliveries.filter((calls) => calls.ranges.length > 0))
  }

  /** Drops the deliveries that the lane has lost, and starts the calls that time has made possible. Call it in every round. */
  refresh(owns: (delivery: Delivery) => boolean): void {
    this.#inline.beginRound()
    for (const [key, partition] of this.#partitions) {
      this.#setDeliveries(partition, partition.deliveries.filter(({ remaining }) => owns(remaining)))
      if (partition.deliveries.length === 0 && partition.running === 0) this.#partitions.delete(key)
    }
    this.#startCalls()
  }

  /** Returns true once a delivery is complete or the queue has emptied since the last wait, and false after `maxMs`. */
  awaitChange(maxMs: number): Effect.Effect<boolean> {
    const wait = Effect.suspend(() =>
      maxMs === 0 || this.#changed.isOpen() ? Effect.void : Effect.timeoutOption(this.#changed.await, maxMs)
    )
    return Effect.map(wait, () => this.#changed.closeUnsafe())
  }

  /** Starts no more calls. Every outcome is due from now on. */
  stop(): void {
    this.#isStopped = true
    this.#queue.clear()
    this.#inline.endRound()
  }

  get #maxBytes(): number {
    return this.#divide(Math.min(MAX_OUTCOME_BYTES, bufferBytesOf(this.#memory)))
  }

  get #windowLimit(): WindowLimit {
    const bytes = Math.min(MAX_OUTCOME_BYTES, this.#divide((1 - SPARE_FRACTION) * bufferBytesOf(this.#memory)))
    return { bytes, findSpareBytes: this.#findSpareBytes }
  }

  readonly #findSpareBytes = (): number =>
    this.#partitions.values().flatMap(({ deliveries }) => deliveries)
      .reduce((left, { borrowedBytes }) => left - borrowedBytes, SPARE_FRACTION * bufferBytesOf(this.#memory))

  #divide(bytes: number): number {
    return Math.max(MIN_DELIVERY_BYTES, bytes / this.#deliveryCount)
  }

  /** A lane splits and narrows its deliveries, so their calls are found by the first offset. */
  #find(delivery: Delivery): DeliveryCalls | undefined {
    const first = delivery.ranges[0]?.first ?? -1
    return this.#partitions.get(partitionNameOf(delivery))?.deliveries.find(({ ranges, token }) =>
      token === delivery.token && contains(ranges, first)
    )
  }

  #add(delivery: Delivery, rules: CallRules): DeliveryCalls {
    const calls = new DeliveryCalls(delivery, rules)
    this.forget(delivery, calls.ranges)
    const key = partitionNameOf(delivery)
    const partition = this.#partitions.get(key) ?? {
      topic: delivery.topic,
      partition: delivery.partition,
      deliveries: [],
      running: 0,
      extendedAtMs: 0,
      failures: 0
    }
    this.#partitions.set(key, partition)
    this.#setDeliveries(partition, [...partition.deliveries, calls].sort((a, b) => firstOffsetOf(a) - firstOffsetOf(b)))
    if (partition.deliveries.at(-1) === calls) partition.extendedAtMs = monotonicMs(this.#clock)
    return calls
  }

  #setDeliveries(partition: PartitionCalls, deliveries: ReadonlyArray<DeliveryCalls>): void {
    this.#deliveryCount += deliveries.length - partition.deliveries.length
    partition.deliveries = deliveries
    if (!this.#isStopped && this.#findStartable(partition, monotonicMs(this.#clock)) !== undefined) {
      this.#queue.add(partition)
    } else this.#queue.delete(partition)
  }

  /** Records that wait for a retry count toward `concurrency`, so with the default of 1 a partition's calls stay in order. */
  #findStartable(partition: PartitionCalls, nowMs: number): DeliveryCalls | undefined {
    const mayContinue = countRetries(partition) < this.#concurrency
    return partition.deliveries.find((calls) =>
      (mayContinue && calls.canStart(this.#maxBytes)) || calls.findDueRetry(nowMs) !== undefined
    )
  }

  #areAllSlow(nowMs: number): boolean {
    return nowMs - (this.#startTimes.at(-1) ?? nowMs) >= SLOW_CALL_MS
  }

  /** The partition that may start a call now, if any. */
  #choose(nowMs: number): PartitionCalls | undefined {
    const hasRoom = this.#startTimes.length < this.#concurrency
    if (!hasRoom && !this.#areAllSlow(nowMs)) return undefined
    const share = hasRoom ? Math.ceil(this.#concurrency / this.#queue.size) : 1
    if (nowMs >= this.#timeSliceEndMs) {
      const [first] = this.#queue
      if (first !== undefined && this.#queue.delete(first)) this.#queue.add(first)
      this.#timeSliceEndMs = nowMs + TIME_SLICE_MS
    }
    const { intervalMs } = this.#rate
    let leastFailed: PartitionCalls | undefined
    for (const partition of this.#queue) {
      if (partition.running >= share) continue
      if (intervalMs === 0 || partition.failures === 0) return partition
      if (partition.failures < (leastFailed?.failures ?? Infinity)) leastFailed = partition
    }
    return nowMs >= this.#lastProbeMs + intervalMs ? leastFailed : undefined
  }

  #isSliceOver(nowMs: number): boolean {
    if (this.#sliceEndMs !== null) return nowMs >= this.#sliceEndMs
    this.#sliceEndMs = nowMs + SLICE_MS
    setImmediate(() => {
      this.#sliceEndMs = null
      this.#startCalls()
    })
    return false
  }

  #startCalls(): void {
    while (this.#queue.size > 0) {
      const nowMs = monotonicMs(this.#clock)
      const partition = this.#choose(nowMs)
      if (partition === undefined || this.#isSliceOver(nowMs)) return
      const calls = this.#findStartable(partition, nowMs)
      if (calls !== undefined) this.#call(partition, calls, nowMs)
      if (this.#findStartable(partition, nowMs) === undefined) this.#queue.delete(partition)
      if (this.#queue.size === 0) this.#notify()
    }
  }

  #call(partition: PartitionCalls, calls: DeliveryCalls, startMs: number): void {
    const retry = calls.findDueRetry(startMs)
    if (retry !== undefined) retry.isRunning = true
    const record = retry?.record ?? calls.start(this.#windowLimit)
    if (record === undefined) return this.#notify()
    if (partition.failures > 0) this.#lastProbeMs = startMs
    this.#watch(partition, calls, record, { result: calls.rules.chain.apply(record), startMs }, retry !== undefined)
  }

  #watch(
    partition: PartitionCalls,
    calls: DeliveryCalls,
    record: MirrorRecord,
    call: StartedCall,
    isRetry = false
  ): void {
    const { result, startMs } = call
    const finish = (outcome: TransformOutcome, slots: number): void => {
      const nowMs = monotonicMs(this.#clock)
      const hasFailed = isTemporaryFailure(outcome)
      this.#rate.add(slots * (nowMs - startMs), hasFailed)
      partition.failures = hasFailed ? partition.failures + 1 : 0
      calls.finish(record, outcome, nowMs)
      // The end of a retry lets the partition continue.
      if (isRetry) this.#setDeliveries(partition, partition.deliveries)
      if (calls.isComplete(this.#maxBytes)) this.#notify()
    }
    // No other call can progress during a synchronous one.
    if (!(result instanceof Promise)) return finish(result, this.#concurrency)
    partition.running++
    this.#startTimes.push(startMs)
    void result.then((outcome) => {
      partition.running--
      this.#startTimes.splice(this.#startTimes.indexOf(startMs), 1)
      finish(outcome, 1)
      this.#startCalls()
    })
  }

  /** Opening the latch may resume the lane synchronously, which must not happen in the middle of an update. */
  #notify(): void {
    queueMicrotask(() => this.#changed.openUnsafe())
  }
}

/** Returns undefined if the flow has only built-in transforms, or none. */
export const makeCallScheduler = (
  { transforms }: ResolvedFlow,
  memory: MemoryShare
): Effect.Effect<CallScheduler | undefined, never, Scope.Scope> => {
  const limits = transforms.filter(isUserCode).map((spec) => readCallSettings(spec).concurrency)
  if (limits.length === 0) return Effect.undefined
  return Effect.acquireRelease(
    Effect.clockWith((clock) => Effect.succeed(new CallScheduler(clock, Math.max(...limits), memory))),
    (calls) => Effect.sync(() => calls.stop())
  )
}
