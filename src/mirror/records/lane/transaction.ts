/**
 * A lane's transactions: begin, stage, commit, and then acknowledge or requeue. The binding (src/txn/binding.ts) implements them.
 *
 * Invariant: nothing is acknowledged on the source before the binding reports that the transaction is committed.
 */
import { Clock, Effect, Fiber, FiberSet } from "effect"
import type {
  BindingStopped,
  BoundTransaction,
  Outcome,
  PipelinedTransaction,
  OutputOffset,
  SelfAcknowledgingTransaction,
  SourceRange,
  StagedRange
} from "../../../txn/binding.ts"
import { isMissing, type ProduceFailure, type ProducerError } from "../../../txn/producer/produceErrors.ts"
import type { ProduceOutcome } from "../../../txn/producer/produceState.ts"
import {
  EMPTY,
  intersect,
  type OffsetRange,
  overlaps,
  type RangeSet,
  rangeSet,
  size,
  subtract,
  union
} from "../../../util/offsetRanges.ts"
import type { CopyUnit, Output } from "../copy/copyUnit.ts"
import type { Delivery, OffsetAck } from "../sources/delivery.ts"
import { observeWrites } from "./observeWrites.ts"
import { groupByDelivery, mergeAsAccepted, type CompletedWork, type CompletedUnit } from "./completed.ts"
import {
  ABORTED,
  AFTER_REJECTED,
  SEPARATE_ENTRY_MS,
  type LaneContext,
  type WrittenBatch,
  type MapRecordBuilder
} from "./laneContext.ts"
import { deliveryWithin } from "./retryQueue.ts"
import type { Sequencer } from "./sequencer.ts"
import { bufferPool } from "../../../util/bufferPool.ts"
import { nowMs } from "../../../kafka/wire/retry.ts"

export type WriteOutcome =
  | { readonly kind: "written" }
  /**
   * The target rejected the batch. With scope "records", splitting it or omitting a record helps. With "partition", the
   * partition accepts no batch, for example because of an ACL or a policy.
   */
  | { readonly kind: "rejected"; readonly scope: "records" | "partition"; readonly error: ProduceFailure }
  /** Not written, because an earlier batch of the partition was rejected or the transaction can only be aborted. */
  | { readonly kind: "skipped"; readonly mustAbort: boolean }

/** Explains why an output was not written. */
export const describeUnwritten = (outcome: WriteOutcome): string => {
  if (outcome.kind === "rejected") return outcome.error.message
  return outcome.kind === "skipped" && outcome.mustAbort ? ABORTED : AFTER_REJECTED
}

/** How long a failed or interrupted lane waits for a transaction to end. The target may be unreachable. */
export const END_TIMEOUT_MS = 5_000

/** One open transaction of a lane. */
export class LaneTransaction<T extends BoundTransaction = BoundTransaction> implements CompletedWork {
  readonly transaction: T
  readonly completed: Array<CompletedUnit> = []
  readonly left: Array<CompletedUnit> = []
  readonly outputOffsets: Array<OutputOffset> = []
  /** The outputs that contain source records, with their target offsets. */
  readonly written: Array<WrittenBatch> = []
  readonly #exactlyOnce: boolean
  readonly #onMissing: (topic: string) => void
  #mustAbort = false
  #staged = false
  #hasUnwritten = false
  /** By source partition. */
  readonly #claimed = new Map<string, RangeSet>()

  constructor(transaction: T, exactlyOnce: boolean, onMissing: (topic: string) => void) {
    this.transaction = transaction
    this.#exactlyOnce = exactlyOnce
    this.#onMissing = onMissing
  }

  /**
   * Reserves source offsets for this transaction. Returns false if it already has some of them. A broker redelivers records
   * that it considers lost, and a binding only detects duplicates between transactions, so the second delivery must wait.
   */
  claim(delivery: Delivery, ranges: ReadonlyArray<OffsetRange>): boolean {
    const key = `${delivery.topicId}/${delivery.topic}/${delivery.partition}`
    const claimed = this.#claimed.get(key) ?? EMPTY
    if (ranges.some((range) => overlaps(claimed, range))) return false
    this.#claimed.set(key, union(claimed, rangeSet(ranges)))
    return true
  }

  /** True once the ledger entry has been sent. No more records or source offsets may be added to the transaction. */
  get staged(): boolean {
    return this.#staged
  }

  /** True if an output of the last write was not written. */
  get hasUnwritten(): boolean {
    return this.#hasUnwritten
  }

  /** True if the transaction can only be aborted. */
  get mustAbort(): boolean {
    return this.#mustAbort
  }

  complete(delivery: Delivery, acks: ReadonlyArray<OffsetAck>, unit: CopyUnit | null): void {
    if (acks.length > 0) this.completed.push({ delivery, acks, unit })
  }

  /** Writes batches, in order within each partition. Waits for as long as the target is unreachable. */
  write(outputs: ReadonlyArray<Output>): Effect.Effect<ReadonlyArray<WriteOutcome>, ProducerError | BindingStopped> {
    if (outputs.length === 0) return Effect.succeed([])
    return Effect.map(
      this.transaction.produce(outputs),
      (outcomes) => outcomes.map((outcome, n) => this.#recordOutcome(outputs[n] as Output, outcome))
    )
  }

  /**
   * Writes the last outputs together with the ledger entry. The offset-map records follow while the binding checks the entry.
   * If an output is not written (`hasUnwritten`), the transaction can only be aborted.
   */
  *finishWith(
    this: LaneTransaction<PipelinedTransaction>,
    outputs: ReadonlyArray<Output>,
    ranges: ReadonlyArray<StagedRange>,
    buildOffsetMap: MapRecordBuilder | undefined
  ): Effect.fn.Return<void, ProducerError | BindingStopped> {
    const { finish, stage } = this.transaction
    this.#staged = true
    const outcomes = yield* finish(outputs, ranges)
    const result = outcomes.map((outcome, n) => this.#recordOutcome(outputs[n] as Output, outcome))
    this.#hasUnwritten = result.some(({ kind }) => kind !== "written")
    if (!this.#hasUnwritten) yield* stage([], this.outputOffsets, buildOffsetMap?.(ranges, this.written) ?? [])
  }

  #recordOutcome(output: Output, outcome: ProduceOutcome): WriteOutcome {
    if (outcome.ok) {
      this.outputOffsets.push({ topic: output.topic, partition: output.partition, baseOffset: outcome.baseOffset })
      if (output.source !== undefined) this.written.push({ output, baseOffset: outcome.baseOffset })
      return { kind: "written" }
    }
    if (isMissing(outcome.error)) this.#onMissing(output.topic)
    const result = classifyFailure(outcome.error, this.#exactlyOnce)
    if (result.kind === "skipped" && result.mustAbort) this.#mustAbort = true
    return result
  }
}

// A lane's transactions come from its binding, so the binding's kind determines their type.
export const isPipelined = <E>(
  lane: LaneContext<E>,
  _txn: LaneTransaction
): _txn is LaneTransaction<PipelinedTransaction> => lane.options.binding.kind === "pipelined"

const isSelfAcknowledging = <E>(
  lane: LaneContext<E>,
  _txn: LaneTransaction
): _txn is LaneTransaction<SelfAcknowledgingTransaction> => lane.options.binding.kind === "self-acknowledging"

/** Under exactly-once, a batch with an unknown outcome forces an abort. */
const classifyFailure = (error: ProduceFailure, exactlyOnce: boolean): WriteOutcome => {
  switch (error._tag) {
    case "RecordRefused":
      return { kind: "rejected", scope: "records", error }
    case "PartitionBlocked":
    case "DeliveryTimedOut":
      return { kind: "rejected", scope: "partition", error }
    case "HeldBack":
      return { kind: "skipped", mustAbort: exactlyOnce && error.written === "unknown" }
  }
}

const sendAcknowledgement = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, delivery: Delivery, acks: ReadonlyArray<OffsetAck>) {
    const summary = yield* lane.options.source.acknowledge(delivery, acks)
    lane.options.events.acknowledged(delivery, acks, summary, yield* Clock.currentTimeMillis)
  }
)

/** Acknowledges in the background, because in share mode the broker responds only with a later request. */
export const acknowledge = <E>(lane: LaneContext<E>, delivery: Delivery, acks: ReadonlyArray<OffsetAck>) =>
  acks.length === 0
    ? Effect.void
    : Effect.asVoid(FiberSet.run(lane.acknowledging, sendAcknowledgement(lane, delivery, acks)))

/** Converts a delivery's ranges to the binding's type. */
export const sourceRanges = (
  delivery: Delivery,
  ranges: ReadonlyArray<{ readonly first: number; readonly last: number }>
): ReadonlyArray<SourceRange> =>
  ranges.map((range) => ({
    topic: delivery.topic,
    topicId: delivery.topicId,
    partition: delivery.partition,
    first: range.first,
    last: range.last
  }))

/** Returns the buffers that were allocated for a `CopyUnit`'s output batches to the pool. */
const releaseBuffers = ({ outputs }: CopyUnit): void => {
  for (const { bytes, ownsBuffer } of outputs) if (ownsBuffer === true) bufferPool.release(bytes.buffer)
}

const acknowledgeCommitted = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, completed: ReadonlyArray<CompletedUnit>) {
    const now = yield* Clock.currentTimeMillis
    lane.options.events.transaction("committed")
    for (const { delivery, unit } of completed) {
      if (unit === null) continue
      lane.options.events.mirrored(delivery, unit, now)
      releaseBuffers(unit)
    }
    for (const [delivery, acks] of groupByDelivery(completed)) {
      if (lane.options.binding.kind === "self-acknowledging") {
        const confirmed = size(rangeSet(acks))
        lane.options.events.acknowledged(delivery, acks, { confirmed, refused: 0, reason: null }, now)
      } else yield* acknowledge(lane, delivery, acks)
    }
  }
)

/** Counts a transaction that was not committed. */
const countFailure = <E>({ options: { events } }: LaneContext<E>, outcome: Outcome): void =>
  events.transaction(outcome.kind !== "committed" && outcome.fenced === true ? "fenced" : "aborted")

/**
 * Queues the records of an uncommitted transaction for a retry. The lane still has the source bytes and copies them
 * again.
 */
const requeue = <E>(
  lane: LaneContext<E>,
  { mustAbort, completed }: Omit<CompletedWork, "left">,
  reason: string
): void => {
  // In reverse, because each item goes to the front of its partition's queue.
  for (const [delivery, acks] of groupByDelivery(completed).toReversed()) {
    const again = deliveryWithin(delivery, rangeSet(acks))
    lane.pending.addFirst({ kind: "copy", delivery: again, reason })
  }
  // If every output was rejected, the abort lost nothing, and the backoff must keep growing.
  if (completed.length === 0 && !mustAbort) return
  lane.aborted = true
  lane.retryAtMs = 0
}

/** A release is never part of a transaction, so this only narrows the type. */
const stagedType = (type: OffsetAck["type"]): NonNullable<StagedRange["type"]> => type === "release" ? "accept" : type

/** The types matter only to a transaction that acknowledges the records itself. */
const stagedRanges = <E>(lane: LaneContext<E>, txn: LaneTransaction): ReadonlyArray<StagedRange> =>
  groupByDelivery(txn.completed).flatMap(([delivery, typed]) => {
    const acks = isSelfAcknowledging(lane, txn) ? typed : mergeAsAccepted(typed)
    return sourceRanges(delivery, acks).map((range, n) => ({ ...range, type: stagedType(acks[n]?.type ?? "accept") }))
  })

const stage = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, txn: LaneTransaction): Effect.fn.Return<void, ProducerError | BindingStopped> {
    const { offsetMapBatches, source } = lane.options
    const ranges = stagedRanges(lane, txn)
    const staged = txn.transaction.stage(ranges, txn.outputOffsets, offsetMapBatches?.(ranges, txn.written) ?? [])
    if (!isSelfAcknowledging(lane, txn)) return yield* staged
    // The records now belong to the transaction, and the broker would reject a renewal of their locks.
    for (const { delivery, acks } of txn.completed) {
      yield* source.forget?.(delivery, acks) ?? Effect.void
    }
    yield* Effect.ensuring(staged, keepLeft(lane, txn))
  }
)

/**
 * KIP-1289: keeps the locks of records whose acknowledgements the source broker did not add to the transaction, so that
 * they can be retried. The broker accepts or redelivers the others when the transaction ends.
 */
const keepLeft = Effect.fnUntraced(function*<E>(
  { options: { source } }: LaneContext<E>,
  txn: LaneTransaction<SelfAcknowledgingTransaction>
): Effect.fn.Return<void> {
  const all = txn.transaction.left()
  for (const { delivery, acks } of txn.completed) {
    const ours = rangeSet(acks)
    const { partition, topicId } = delivery
    const left = intersect(ours, rangeSet(all.filter((at) => at.topicId === topicId && at.partition === partition)))
    // After an abort these records are fetched again, so their bytes are not needed.
    source.releaseBytes(delivery, subtract(ours, left))
    if (left.length === 0) continue
    yield* source.keep?.(delivery, left) ?? Effect.void
    txn.left.push({ delivery, acks: left.map((range) => ({ ...range, type: "accept" })), unit: null })
  }
})

/**
 * Writes the last outputs in the same request as the ledger entry. Call `txn.complete` for their source offsets first,
 * because the entry lists only those.
 */
export const writeLast = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>,
  txn: LaneTransaction<PipelinedTransaction>,
  outputs: ReadonlyArray<Output>
): Effect.fn.Return<void, ProducerError | BindingStopped> {
  yield* txn.finishWith(outputs, stagedRanges(lane, txn), lane.options.offsetMapBatches)
  if (txn.hasUnwritten) lane.separateEntryUntilMs = (yield* nowMs) + SEPARATE_ENTRY_MS
})

/** Aborts the transaction of a lane that is ending. If that times out, the coordinator aborts it later. */
const abortWithTimeout = ({ transaction }: LaneTransaction): Effect.Effect<void> =>
  Effect.ignore(Effect.timeoutOption(transaction.abort, END_TIMEOUT_MS))

/**
 * Begins a transaction, runs `body`, and adds the mirrored source offsets to the transaction with `stageRanges`, unless
 * `body` has done so.
 */
const begin = Effect.fnUntraced(function*<E, T extends BoundTransaction, A, E3>(
  lane: LaneContext<E>,
  open: Effect.Effect<T, BindingStopped>,
  body: (txn: LaneTransaction) => Effect.Effect<A, E3>,
  stageRanges: (txn: LaneTransaction<T>) => Effect.Effect<void, ProducerError | BindingStopped>
): Effect.fn.Return<
  { readonly txn: LaneTransaction<T>; readonly result: A },
  E3 | ProducerError | BindingStopped
> {
  const { binding, limits, events } = lane.options
  const budget = limits?.budget
  if (budget !== undefined) yield* budget.awaitCapacity
  const transaction = observeWrites(yield* open, { budget, sendCost: lane.sendCost, events })
  const txn = new LaneTransaction(transaction, binding.guarantee === "exactly-once", lane.options.onTopicMissing)
  const result = yield* body(txn).pipe(
    Effect.tap(() => txn.staged ? Effect.void : stageRanges(txn)),
    Effect.onError(() => abortWithTimeout(txn))
  )
  return { txn, result }
})

/** A lane that was frozen after its deduplication learns only at the commit that others have passed its records (R15). */
const checkNotOvertaken = Effect.fnUntraced(function*(sequencer: Sequencer, { completed }: LaneTransaction) {
  for (const [delivery, acks] of groupByDelivery(completed)) {
    if (delivery.batches.length === 0) continue
    const overtaken = yield* sequencer.findOvertaken(delivery, rangeSet(acks))
    if (overtaken.length > 0) return "the source has deleted some of its records, and later ones are mirrored"
  }
  return null
})

const commit = <E>(lane: LaneContext<E>, txn: LaneTransaction): Effect.Effect<Outcome, BindingStopped> => {
  if (lane.sequencer !== null) txn.transaction.addCheck?.(checkNotOvertaken(lane.sequencer, txn))
  return Effect.tap(
    txn.transaction.commit,
    ({ kind }) => kind === "committed" ? acknowledgeCommitted(lane, txn.completed) : Effect.void
  )
}

/**
 * Queues a transaction's records for a retry unless it was committed. No other transaction of the lane may be open,
 * because its records would overtake them.
 */
const recover = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, txn: CompletedWork, outcome: Outcome) {
  if (outcome.kind === "committed") return
  yield* Effect.logDebug(`transaction ${outcome.kind}: ${outcome.reason}`)
  // Count the failure before `binding.start`, which fails if the lane was fenced repeatedly.
  countFailure(lane, outcome)
  // `binding.start` resolves an unknown commit outcome, so that the retry knows which offsets were mirrored.
  if (outcome.kind === "unknown") yield* lane.options.binding.start
  const { binding, events } = lane.options
  if (binding.kind !== "self-acknowledging") return requeue(lane, txn, outcome.reason)
  for (const { delivery } of txn.left) events.blocked(delivery, outcome.reason)
  requeue(lane, { mustAbort: txn.mustAbort, completed: txn.left }, outcome.reason)
})

/**
 * After a failed commit, aborts the lane's next transaction too, because its records would overtake the failed ones.
 * Queues the records of both for a retry, in order.
 */
const recoverBoth = <E>(lane: LaneContext<E>, before: CompletedWork, outcome: Outcome, txn: LaneTransaction) =>
  Effect.gen(function*() {
    countFailure(lane, yield* txn.transaction.abort)
    // The later transaction first, because each goes to the front of the queue.
    requeue(lane, txn, ABORTED)
    yield* recover(lane, before, outcome)
  })

/** Waits for the commit in flight, if any. Afterwards the lane has no open transaction. */
export const awaitCommit = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>): Effect.fn.Return<void, BindingStopped> {
    const { committing } = lane
    if (committing === null) return
    const outcome = yield* Fiber.join(committing.fiber)
    lane.committing = null
    yield* recover(lane, committing.txn, outcome)
  }
)

/** Handles the outcome of the commit in flight if it has ended. Does not wait. */
export const reapCommit = <E>(lane: LaneContext<E>): Effect.Effect<void, BindingStopped> =>
  Effect.suspend(() => lane.committing?.fiber.pollUnsafe() === undefined ? Effect.void : awaitCommit(lane))

/**
 * Runs `body` in one transaction, which a failure or an interruption aborts. Its source records are acknowledged after
 * a commit, and queued for a retry after an abort.
 */
export const transact = Effect.fnUntraced(function*<E, A, E3>(
  lane: LaneContext<E>,
  body: (txn: LaneTransaction) => Effect.Effect<A, E3>
): Effect.fn.Return<A, E3 | ProducerError | BindingStopped> {
  yield* awaitCommit(lane)
  const open: Effect.Effect<BoundTransaction, BindingStopped> = lane.options.binding.begin
  const { result, txn } = yield* begin(lane, open, body, (one) => stage(lane, one))
  yield* recover(lane, txn, yield* commit(lane, txn))
  return result
})

/**
 * Like `transact`, but with a pipelined binding it returns after the writes and commits in the background. A transaction
 * writes after the previous one's writes are acknowledged, and commits after the previous commit is confirmed (ledger
 * rule R10).
 */
export const transactPipelined = Effect.fnUntraced(function*<E, A, E3>(
  lane: LaneContext<E>,
  body: (txn: LaneTransaction) => Effect.Effect<A, E3>
): Effect.fn.Return<void, E3 | ProducerError | BindingStopped> {
  const { binding, source } = lane.options
  if (binding.kind !== "pipelined" || !source.pollsWhileHolding) return yield* Effect.asVoid(transact(lane, body))
  // The ledger entry must also be written before the next transaction writes.
  const { txn } = yield* begin(lane, binding.begin, body, (one) => writeLast(lane, one, []))
  const before = lane.committing
  if (before !== null) {
    const outcome = yield* Effect.onError(Fiber.join(before.fiber), () => abortWithTimeout(txn))
    lane.committing = null
    if (outcome.kind !== "committed") return yield* recoverBoth(lane, before.txn, outcome, txn)
  }
  if (txn.hasUnwritten) return yield* recover(lane, txn, yield* commit(lane, txn))
  lane.committing = {
    txn,
    fiber: yield* Effect.forkIn(commit(lane, txn), lane.scope, { startImmediately: true })
  }
})
