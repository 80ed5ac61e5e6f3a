/**
 * A lane is one group member and one producer. This file is its pipeline, in the order of `mirrorRound`:
 *
 *   1. poll        into one queue for each partition (poller.ts, queue.ts)
 *   2. transform   what is ready and not mirrored yet (prepare.ts)
 *   3. produce     records and dead letters, in a transaction (write.ts)
 *   4. bind        the source offsets to that transaction, by a ledger entry or KIP-1289 (acknowledgements.ts)
 *   5. commit      and acknowledge, or roll back into the queue
 *
 * Whatever a step cannot finish goes back into the queue, and takes the same steps again.
 *
 * Invariants
 * 1. A source offset is accepted only after all its outputs are committed on the target.
 * 2. A blocked partition never blocks another.
 * 3. On shutdown the lane finishes the current round and stops polling. Closing the source releases unacknowledged records.
 */
import { Effect, Fiber, FiberSet, type Scope } from "effect"
import type { BindingStopped, BoundTransaction, Outcome } from "../txn/binding.ts"
import type { ProducerError } from "../txn/producer/produceErrors.ts"
import { rangeSet } from "../util/offsetRanges.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { poll as pollUntil } from "../kafka/wire/poll.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { CONTEXT_BYTES } from "./copy/deadLetters.ts"
import { acknowledgeCommitted, type Acknowledger, chooseAcknowledger } from "./acknowledgements.ts"
import { type CallScheduler, SLOW_CALL_MS } from "./callScheduler.ts"
import { type LaneContext, type LaneOptions, makeContext } from "./laneContext.ts"
import { groupByDelivery, LaneTransaction, observeWrites } from "./laneTransaction.ts"
import { makePoller, type Poller } from "./poller.ts"
import { prepareWork, type Work } from "./prepare.ts"
import { MAX_PARTITIONS } from "./queue.ts"
import type { Sequencer } from "./sequencer.ts"
import { fitsWithEntry, outputsOf, writeWithEntry, writeWork } from "./write.ts"

export type LaneError = ProducerError | BindingStopped | WireError

/** How long a failed or interrupted lane waits for a transaction to end. The target may be unreachable. */
const END_TIMEOUT_MS = 5_000
const DRAIN_CHECK_MS = 10

interface Lane<E> {
  readonly context: LaneContext<E>
  readonly poller: Poller<E>
  readonly acknowledger: Acknowledger
}

type FailedOutcome = Exclude<Outcome, { readonly kind: "committed" }>

/** Runs until `stopping`. Fails on a fatal error of the source or the target. */
export const runLane = <E>(options: LaneOptions<E>): Effect.Effect<void, E | LaneError, Scope.Scope> =>
  Effect.gen(function*() {
    const context = yield* makeContext(options)
    const lane = { context, poller: makePoller(context), acknowledger: chooseAcknowledger(context) }
    yield* options.binding.start
    const loop = Effect.gen(function*() {
      for (let isIdle = false; !options.stopping();) {
        yield* lane.poller.poll(isIdle)
        isIdle = !(yield* mirrorRound(lane))
      }
      yield* awaitCommit(lane)
      if (options.calls !== undefined) yield* drainCalls(lane, options.calls)
      context.queue.tidy(undefined)
      yield* FiberSet.awaitEmpty(context.acknowledging)
    })
    yield* Effect.raceFirst(loop, FiberSet.join(context.acknowledging)).pipe(
      // If a commit in flight were interrupted, consumers of the target could block until the transaction times out.
      Effect.onError(() => Effect.ignore(Effect.timeoutOption(Effect.interruptible(awaitCommit(lane)), END_TIMEOUT_MS)))
    )
  })

/** Takes what is ready in the queue through one transaction. Returns false if nothing was. */
const mirrorRound = Effect.fnUntraced(function*<E>(lane: Lane<E>) {
  const { context } = lane
  if (context.committing?.fiber.pollUnsafe() !== undefined) yield* awaitCommit(lane)
  const { isLimited, items } = yield* context.queue.take(false)
  const work = yield* prepareWork(context, items)
  if (work.length === 0) return false
  const txn = yield* begin(context)
  yield* produce(lane, txn, work, isLimited).pipe(
    Effect.flatMap((lastWork) => bind(lane, txn, lastWork)),
    Effect.onError(() => abortWithTimeout(txn))
  )
  yield* commitOrRollBack(lane, txn)
  return true
})

const begin = Effect.fnUntraced(function*<E>({ options }: LaneContext<E>) {
  const { binding, events, limits, onTopicMissing } = options
  const budget = limits?.budget
  if (budget !== undefined) yield* budget.awaitCapacity
  const bound: BoundTransaction = yield* binding.begin
  return new LaneTransaction(observeWrites(bound, { budget, events }), {
    isExactlyOnce: binding.guarantee === "exactly-once",
    onTopicMissing,
    startedAtMs: yield* nowMs
  })
})

const write = <E>({ context, poller }: Lane<E>, txn: LaneTransaction, work: ReadonlyArray<Work>) =>
  poller.prefetchDuring(writeWork(context, txn, work), outputsOf(work))

/**
 * Adds the first work to the transaction, and what arrives while it is open. A large transaction's records are written as they
 * are polled. Returns the last work unwritten, which for a small transaction is all of it, so that `bind` can save a request.
 */
const produce = Effect.fnUntraced(
  function*<E>(lane: Lane<E>, txn: LaneTransaction, first: ReadonlyArray<Work>, isLimited: boolean) {
    const { context, poller } = lane
    const { queue, sizer } = context
    const unwritten: Array<Work> = []
    const partitions = new Set<string>()
    sizer.begin(yield* nowMs)
    for (let work = first; work.length > 0;) {
      for (const one of work) {
        const { copied: { failures, units }, delivery: { lockTimeoutMs } } = one
        for (const { bytes, records } of units) sizer.add({ bytes, records, lockTimeoutMs })
        sizer.add({ bytes: failures.length * CONTEXT_BYTES, records: failures.length, lockTimeoutMs })
        partitions.add(partitionNameOf(one.delivery))
        txn.claim(one.delivery)
        unwritten.push(one)
      }
      const isComplete = isLimited || partitions.size >= MAX_PARTITIONS || !poller.mayWait
      const waitMs = isComplete ? null : sizer.waitMs(yield* nowMs)
      if (waitMs === null) break
      if (sizer.isLarge) yield* write(lane, txn, unwritten.splice(0))
      if (txn.hasLeftovers) break
      yield* poller.pollMore(waitMs)
      work = yield* prepareWork(context, (yield* queue.take(true)).items)
    }
    sizer.end(yield* nowMs)
    return unwritten
  }
)

/** True if the next transaction is written while this one commits. */
const overlapsCommits = <E>({ options: { binding, source } }: LaneContext<E>): boolean =>
  binding.kind === "pipelined" && source.pollsWhileHolding

/** Writes the last work, and makes the transaction's outcome decide whether its source offsets count as mirrored. */
const bind = Effect.fnUntraced(function*<E>(lane: Lane<E>, txn: LaneTransaction, lastWork: ReadonlyArray<Work>) {
  const { acknowledger, context, poller } = lane
  const { finish } = txn.bound
  if (lastWork.length > 0) {
    if (finish !== undefined && fitsWithEntry(context, txn, lastWork, yield* nowMs)) {
      return yield* poller.prefetchDuring(writeWithEntry(context, txn, finish, lastWork), outputsOf(lastWork))
    }
    yield* write(lane, txn, lastWork)
  }
  // The ledger entry must be written before the next transaction writes.
  if (finish !== undefined && overlapsCommits(context)) yield* writeWithEntry(context, txn, finish, [])
  else yield* acknowledger.stage(txn)
})

/**
 * With a pipelined binding, the commit runs in the background. A transaction writes after the previous one's writes are
 * acknowledged, and commits after the previous commit is confirmed (ledger rule R10).
 */
const commitOrRollBack = Effect.fnUntraced(function*<E>(lane: Lane<E>, txn: LaneTransaction) {
  const { acknowledger, context } = lane
  const before = context.committing
  if (before !== null) {
    const outcome = yield* Effect.onError(Fiber.join(before.fiber), () => abortWithTimeout(txn))
    context.committing = null
    if (outcome.kind !== "committed") {
      // This transaction's records would overtake the earlier one's. They are put back first, so that those precede them.
      countFailure(context, yield* txn.bound.abort)
      context.queue.rollBack(acknowledger.listRetries(txn))
      return yield* rollBack(lane, before.txn, outcome)
    }
  }
  if (overlapsCommits(context) && !txn.mustAbort && !txn.hasLeftovers) {
    const fiber = yield* Effect.forkIn(commit(lane, txn), context.scope, { startImmediately: true })
    context.committing = { txn, fiber }
    return
  }
  const outcome = yield* commit(lane, txn)
  if (outcome.kind !== "committed") yield* rollBack(lane, txn, outcome)
})

const commit = <E>(
  { acknowledger, context }: Lane<E>,
  txn: LaneTransaction
): Effect.Effect<Outcome, BindingStopped> => {
  const { queue } = context
  if (queue.sequencer !== null) txn.bound.addCheck?.(checkNotOvertaken(queue.sequencer, txn))
  return Effect.tap(txn.bound.commit, ({ kind }) => {
    if (kind !== "committed") return Effect.void
    queue.recordCommit(txn)
    return acknowledgeCommitted(context, acknowledger, txn)
  })
}

/** A lane that was frozen after its deduplication learns only at the commit that others have passed its records (R15). */
const checkNotOvertaken = Effect.fnUntraced(function*(sequencer: Sequencer, { completed }: LaneTransaction) {
  for (const [delivery, acks] of groupByDelivery(completed)) {
    if (delivery.batches.length === 0) continue
    const overtaken = yield* sequencer.findOvertaken(delivery, rangeSet(acks))
    if (overtaken.length > 0) return "the source has deleted some of its records, and later ones are mirrored"
  }
  return null
})

/** Waits for the commit in flight, if any. Afterwards the lane has no open transaction. */
const awaitCommit = Effect.fnUntraced(function*<E>(lane: Lane<E>): Effect.fn.Return<void, BindingStopped> {
  const { committing } = lane.context
  if (committing === null) return
  const outcome = yield* Fiber.join(committing.fiber)
  lane.context.committing = null
  if (outcome.kind !== "committed") yield* rollBack(lane, committing.txn, outcome)
})

/**
 * Returns a failed transaction's records to the queue. No other transaction of the lane may be open, because its records would
 * overtake them.
 */
const rollBack = Effect.fnUntraced(
  function*<E>({ acknowledger, context }: Lane<E>, txn: LaneTransaction, outcome: FailedOutcome) {
    yield* Effect.logDebug(`transaction ${outcome.kind}: ${outcome.reason}`)
    // Count the failure before `binding.start`, which fails if the lane was fenced repeatedly.
    countFailure(context, outcome)
    // `binding.start` resolves an unknown commit outcome, so that the retry knows which offsets were mirrored.
    if (outcome.kind === "unknown") yield* context.options.binding.start
    context.queue.rollBack(acknowledger.listRetries(txn))
    const reason = `the transaction with these records had to be aborted: ${outcome.reason}`
    context.queue.recordAbort(txn, reason, yield* nowMs)
  }
)

const countFailure = <E>({ options: { events } }: LaneContext<E>, outcome: Outcome): void =>
  events.transaction(outcome.kind !== "committed" && outcome.fenced === true ? "fenced" : "aborted")

/** Aborts the transaction of a lane that is ending. If that times out, the coordinator aborts it later. */
const abortWithTimeout = ({ bound }: LaneTransaction): Effect.Effect<void> =>
  Effect.ignore(Effect.timeoutOption(bound.abort, END_TIMEOUT_MS))

/** Commits what a user's transforms have finished, so that the next start does not repeat their calls. */
const drainCalls = Effect.fnUntraced(function*<E>(lane: Lane<E>, calls: CallScheduler) {
  calls.stop()
  yield* pollUntil(Effect.void, { intervalMs: DRAIN_CHECK_MS, timeoutMs: SLOW_CALL_MS, until: () => calls.isIdle })
  while (yield* mirrorRound(lane)) yield* awaitCommit(lane)
})
