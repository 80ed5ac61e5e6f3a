/**
 * A lane is one group member and one producer. Each round polls, deduplicates and copies (prepare.ts), produces (here), and
 * commits and acknowledges (transaction.ts). Records that cannot be written go to a retry queue (retries.ts).
 *
 * Invariants
 * 1. A source offset is accepted only after all its outputs are committed on the target.
 * 2. A blocked partition never blocks another.
 * 3. On shutdown the lane finishes the current round and stops polling. Closing the source releases unacknowledged records.
 */
import { Effect, FiberSet, type Scope } from "effect"
import type { BindingStopped, PipelinedTransaction } from "../../../txn/binding.ts"
import type { ProducerError } from "../../../txn/producer/produceErrors.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { poll as pollUntil } from "../../../kafka/wire/poll.ts"
import { nowMs } from "../../../kafka/wire/retry.ts"
import type { CopyUnit, Output } from "../copy/copyUnit.ts"
import type { FlowStopped } from "../../errors.ts"
import type { Delivery, Source } from "../sources/delivery.ts"
import {
  AFTER_UNWRITTEN,
  AFTER_REJECTED,
  hold,
  isFull,
  type LaneContext,
  type LaneOptions,
  makeContext,
  DELIVERED_TWICE,
  unitAcks
} from "./laneContext.ts"
import type { CallBacklog } from "./callBacklog.ts"
import { type CallScheduler, SLOW_CALL_MS } from "./callScheduler.ts"
import { MAX_PARTITIONS } from "./pollBuffer.ts"
import { isWorthPrefetching } from "./prefetch.ts"
import { copyOne, deduplicateAndCopy, type Prepared, startCalls, type Work } from "./prepare.ts"
import { divertFirst, handleFailures, narrow, writeRest } from "./recordErrors.ts"
import { retryHeld, writeTransformed } from "./retries.ts"
import { type PendingCopy, type PendingUnit, RetryQueue } from "./retryQueue.ts"
import {
  awaitCommit,
  isPipelined,
  END_TIMEOUT_MS,
  reapCommit,
  transactPipelined,
  describeUnwritten,
  writeLast,
  type WriteOutcome,
  type LaneTransaction
} from "./transaction.ts"
import { TransactionSizer, type TransactionPart } from "./transactionSizer.ts"

export type LaneError = ProducerError | BindingStopped | WireError | FlowStopped

/** Returns the output batches of a `CopyUnit` that the target did not write, and the first reason. */
const findUnwritten = (
  unit: CopyUnit,
  outcomes: ReadonlyArray<WriteOutcome>,
  from: number
): { readonly remaining: ReadonlyArray<Output>; readonly reason: string } => {
  const remaining: Array<Output> = []
  let reason = ""
  unit.outputs.forEach((output, n) => {
    const outcome = outcomes[from + n]
    if (outcome?.kind === "written") return
    remaining.push(output)
    if (outcome !== undefined && (reason === "" || reason === AFTER_REJECTED)) reason = describeUnwritten(outcome)
  })
  return { remaining, reason: reason === "" ? AFTER_REJECTED : reason }
}

/**
 * Handles a delivery's produce results: written offsets are acknowledged after the commit, and the others are retried
 * now or queued for a retry. Returns the index in `outcomes` at which the next delivery's results start.
 */
const handleOutcomes = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>,
  txn: LaneTransaction,
  { copied, delivery }: Work,
  outcomes: ReadonlyArray<WriteOutcome>,
  from: number
) {
  let index = from
  let waiting = lane.ordered && lane.pending.has(delivery)
  for (const unit of copied.units) {
    const { reason, remaining } = findUnwritten(unit, outcomes, index)
    index += unit.outputs.length
    if (remaining.length === 0 && !waiting) {
      txn.complete(delivery, unitAcks(unit, []), unit)
      continue
    }
    const item: PendingUnit = { kind: "write", delivery, unit, remaining, rejected: [], reason }
    // A rejected batch is split at once, because usually it is only too large as a whole.
    if (waiting || !(yield* writeRest(lane, txn, item))) {
      waiting = lane.ordered
      narrow(lane, txn, item)
      yield* hold(lane, item)
    }
  }
  yield* handleFailures(lane, txn, delivery, copied)
  return index
})

/**
 * True if the retry queue is empty, every record was copied, and no batch was rejected recently. The ledger entry can
 * then share a request with the last batches.
 */
const canSendWithEntry = <E>(lane: LaneContext<E>, work: ReadonlyArray<Work>, now: number): boolean =>
  lane.pending.size === 0 && now >= lane.separateEntryUntilMs &&
  work.every(({ copied }) => copied.stoppedAt === null && copied.failures.length === 0)

const outputsOf = (work: ReadonlyArray<Work>): ReadonlyArray<Output> =>
  work.flatMap(({ copied }) => copied.units.flatMap((unit) => unit.outputs))

/**
 * Writes the last batches together with the ledger entry, which already lists their offsets as mirrored. If the target
 * rejects a batch, the transaction is aborted and all its records are retried.
 */
const completeAndWrite = <E>(
  lane: LaneContext<E>,
  txn: LaneTransaction<PipelinedTransaction>,
  work: ReadonlyArray<Work>
) => {
  for (const { copied, delivery } of work) {
    for (const unit of copied.units) txn.complete(delivery, unitAcks(unit, []), unit)
  }
  return writeLast(lane, txn, outputsOf(work))
}

/** Produces the outputs of `given`. `isLast` is true for the transaction's last write. */
const write = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, txn: LaneTransaction, given: ReadonlyArray<Work>, isLast: boolean) {
    const work: Array<Work> = []
    /**
     * Partitions in which a transform asked to retry a record, or a dead-letter write failed. Their later deliveries
     * must wait, to keep partition order.
     */
    const stopped = new Set<string>()
    const waiting: Array<PendingCopy> = []
    for (const one of given) {
      const key = RetryQueue.key(one.delivery)
      if (stopped.has(key)) waiting.push({ kind: "copy", delivery: one.delivery, reason: AFTER_UNWRITTEN })
      else if (txn.claim(one.delivery, one.delivery.ranges)) {
        const retry = one.copied.failures.length === 0 ? null : yield* divertFirst(lane, txn, one.delivery, one.copied)
        if (retry === null) work.push(one)
        else waiting.push(retry)
        if (retry !== null || one.copied.stoppedAt !== null) stopped.add(key)
      } else yield* hold(lane, { kind: "copy", delivery: one.delivery, reason: DELIVERED_TWICE })
    }
    if (
      isLast && isPipelined(lane, txn) && !txn.mustAbort && waiting.length === 0 &&
      canSendWithEntry(lane, work, yield* nowMs)
    ) {
      return yield* completeAndWrite(lane, txn, work)
    }
    const outcomes = yield* txn.write(outputsOf(work))
    let index = 0
    for (const one of work) index = yield* handleOutcomes(lane, txn, one, outcomes, index)
    for (const item of waiting) yield* hold(lane, item)
  }
)

/** Writes, and prefetches the next deliveries meanwhile if these outputs were expensive to build. */
const writeAndPrefetch = <E>(
  lane: LaneContext<E>,
  txn: LaneTransaction,
  work: ReadonlyArray<Work>,
  isLast: boolean
) =>
  Effect.suspend(() => {
    const { source: { isRevoking, pollWithin }, stopping } = lane.options
    const written = write(lane, txn, work, isLast)
    // A user's transforms run during the write anyway.
    if (lane.backlog !== null) return written
    const isEnding = (): boolean => stopping() || isRevoking?.() === true
    return pollWithin === undefined || lane.pending.size > 0 || isEnding() || !isWorthPrefetching(outputsOf(work))
      ? written
      : lane.prefetcher.during(written, pollWithin, (delivery) => copyOne(lane, delivery), isEnding)
  })

const sizeOf = (work: ReadonlyArray<Work>): ReadonlyArray<TransactionPart> =>
  work.flatMap(({ copied, delivery: { lockTimeoutMs } }) =>
    copied.units.map(({ bytes, records }) => ({ bytes, records, lockTimeoutMs }))
  )

/** True if the lane may delay a commit to collect more records. */
const mayWait = <E>({ backlog, options: { binding, source, stopping }, pending }: LaneContext<E>): boolean =>
  binding.guarantee === "exactly-once" && source.pollWithin !== undefined && pending.size === 0 && !stopping() &&
  source.isRevoking?.() !== true && backlog?.isEmpty !== false

/** Lets records accumulate for the next poll. Taking each record as it arrives would cost a request each. */
const gather = <E>({ options: { source } }: LaneContext<E>, waitMs: number): Effect.Effect<void> =>
  waitMs === 0 ? Effect.void : source.gather?.(waitMs) ?? Effect.sleep(waitMs)

/** Starts the transforms of the deliveries that wait for earlier offsets, and waits for outcomes or records. */
const pollWithCalls = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, backlog: CallBacklog<E>) {
  const { sequencer } = lane
  for (let early = sequencer?.nextToCopy(); early; early = sequencer?.nextToCopy()) yield* startCalls(lane, early)
  return yield* backlog.poll(sequencer?.pollTimeoutMs(yield* nowMs) ?? null)
})

/**
 * Polls the source. While deliveries wait for earlier offsets of their partition, the poll timeout is short, and an
 * idle lane first transforms one of those deliveries in advance.
 */
const poll = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, sizer: TransactionSizer, isIdle: boolean) {
  const { backlog, prefetcher, options: { source }, sequencer } = lane
  const early = isIdle && backlog === null ? sequencer?.nextToCopy() ?? null : null
  if (early !== null) prefetcher.keep(early, yield* copyOne(lane, early))
  const timeoutMs = sequencer?.pollTimeoutMs(yield* nowMs) ?? null
  if (!isIdle && timeoutMs === null && mayWait(lane)) yield* gather(lane, sizer.waitBeforePollMs(yield* nowMs))
  if (backlog !== null) return yield* prefetcher.next(pollWithCalls(lane, backlog))
  return yield* prefetcher.next(timeoutMs === null ? source.poll : source.pollWithin?.(timeoutMs) ?? source.poll)
})

/** Waits and then takes what has arrived. */
const pollMore = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, pollWithin: NonNullable<Source<E>["pollWithin"]>, waitMs: number) {
    yield* gather(lane, waitMs)
    return yield* deduplicateAndCopy(lane, yield* lane.prefetcher.next(pollWithin(0)))
  }
)

/**
 * Produces one transaction: the first poll, and what arrives while the transaction is open. A large transaction's
 * records are produced as they are polled. A small one's are produced just before the commit, in one request.
 */
const produceAll = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, txn: LaneTransaction, sizer: TransactionSizer, first: Prepared) {
    const { pollWithin } = lane.options.source
    sizer.begin(yield* nowMs)
    let unwritten: ReadonlyArray<Work> = []
    const partitions = new Set<string>()
    let { holds, work } = first
    for (;;) {
      unwritten = [...unwritten, ...work]
      for (const part of sizeOf(work)) sizer.add(part)
      for (const { delivery } of work) partitions.add(RetryQueue.key(delivery))
      const isComplete = holds.length > 0 || partitions.size >= MAX_PARTITIONS || txn.mustAbort
      const waitMs = isComplete || !mayWait(lane) ? null : sizer.waitMs(yield* nowMs)
      if (waitMs === null || pollWithin === undefined) break
      if (sizer.isLarge) {
        yield* writeAndPrefetch(lane, txn, unwritten, false)
        unwritten = []
      }
      ;({ holds, work } = yield* pollMore(lane, pollWithin, waitMs))
      if (work.length === 0) break
    }
    sizer.end(yield* nowMs)
    if (unwritten.length > 0) yield* writeAndPrefetch(lane, txn, unwritten, holds.length === 0)
    for (const held of holds) yield* held
  }
)

/** Writes the prepared records in a transaction, which also commits and acknowledges them. */
const mirrorPrepared = <E>(lane: LaneContext<E>, sizer: TransactionSizer, prepared: Prepared) =>
  prepared.work.length > 0
    ? transactPipelined(lane, (txn) => produceAll(lane, txn, sizer, prepared))
    : Effect.all(prepared.holds, { discard: true })

const DRAIN_CHECK_MS = 10

/** Commits what a user's transforms have finished, so that the next start does not repeat their calls. */
const drainCalls = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, sizer: TransactionSizer, calls: CallScheduler) {
  calls.stop()
  yield* pollUntil(Effect.void, { intervalMs: DRAIN_CHECK_MS, timeoutMs: SLOW_CALL_MS, until: () => calls.isIdle })
  yield* writeTransformed(lane)
  for (let hasWork = true; hasWork;) {
    const prepared = yield* deduplicateAndCopy(lane, [])
    hasWork = prepared.work.length > 0
    yield* mirrorPrepared(lane, sizer, prepared)
    yield* awaitCommit(lane)
  }
})

/** Runs until `stopping`. Fails on a fatal error of the source or the target, or if a record stops the flow. */
export const runLane = <E>(parts: LaneOptions<E>): Effect.Effect<void, E | LaneError, Scope.Scope> =>
  Effect.gen(function*() {
    const lane = yield* makeContext(parts)
    const sizer = new TransactionSizer(parts.limits ?? null)
    yield* parts.binding.start
    const loop = Effect.gen(function*() {
      let isIdle = false
      while (!parts.stopping()) {
        parts.calls?.refresh(parts.source.owns)
        if (lane.pending.size === 0 || (parts.source.pollsWhileHolding && !isFull(lane))) {
          const deliveries: ReadonlyArray<Delivery> = yield* poll(lane, sizer, isIdle)
          yield* reapCommit(lane)
          const prepared = yield* deduplicateAndCopy(lane, deliveries)
          isIdle = prepared.work.length === 0
          yield* mirrorPrepared(lane, sizer, prepared)
        } else yield* Effect.sleep("100 millis")
        if (lane.pending.size > 0) {
          yield* awaitCommit(lane)
          yield* retryHeld(lane)
        }
      }
      yield* awaitCommit(lane)
      if (parts.calls !== undefined) yield* drainCalls(lane, sizer, parts.calls)
      yield* FiberSet.awaitEmpty(lane.acknowledging)
    })
    yield* Effect.raceFirst(loop, FiberSet.join(lane.acknowledging)).pipe(
      // Wait for a commit in flight. If the commit were interrupted, consumers of the target could block until the
      // transaction times out.
      Effect.onError(() => Effect.ignore(Effect.timeoutOption(Effect.interruptible(awaitCommit(lane)), END_TIMEOUT_MS)))
    )
  })
