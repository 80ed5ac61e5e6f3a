/**
 * Fills a lane's queue: decides when to poll and for how long, pauses partitions, and transforms records in advance.
 *
 * A lane without a user's transform only ever waits for records (`RecordPoller`). A lane with one also waits for the calls that run
 * in the background (`CallPoller`). Both reach the source through a `Fetcher`.
 */
import { Effect, Fiber } from "effect"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import type { Output } from "./copy/copyUnit.ts"
import type { Delivery } from "./sources/delivery.ts"
import { acknowledgeRanges } from "./acknowledgements.ts"
import { ROUND_MS } from "./callRate.ts"
import type { CallScheduler } from "./callScheduler.ts"
import type { LaneContext } from "./laneContext.ts"
import { callAhead, copyAhead } from "./prepare.ts"
import { deliveredBytes } from "./transactionBudget.ts"
import { LONGEST_WAIT_MS } from "./transactionSizer.ts"

/** The source's own poll timeout is at most this long. */
const LONG_POLL_MS = 500
/** The longest wait while calls are in progress. */
const CHECK_MS = 50
/** A poll cannot be interrupted when calls finish, so it is short. Its fetch continues, and a later poll takes the records. */
const SHORT_POLL_MS = 5
/** A lane that has enough calls to make still fetches this often, so that slow partitions do not starve the others. */
const FETCH_INTERVAL_MS = 2 * ROUND_MS
/** Prefetching pays off from this many bytes of outputs that were rebuilt instead of passed through. */
const PREFETCH_MIN_BYTES = 256 * 1024

const isWorthPrefetching = (outputs: ReadonlyArray<Output>): boolean =>
  outputs.reduce((sum, { bytes, ownsBuffer }) => ownsBuffer === true ? sum + bytes.length : sum, 0) >=
  PREFETCH_MIN_BYTES

export interface Poller<E> {
  /** True if the lane may delay a commit to collect more records. */
  readonly mayWait: boolean
  /** Returns when the queue may have records to take. `isIdle`: the lane's last round had none. */
  readonly poll: (isIdle: boolean) => Effect.Effect<void, E | WireError>
  /** Waits, and then adds what has arrived. For a transaction that is open. */
  readonly pollMore: (waitMs: number) => Effect.Effect<void, E>
  /** Runs `write`, and meanwhile prepares the next deliveries if that pays off for these outputs. */
  readonly prefetchDuring: <A, E2>(write: Effect.Effect<A, E2>, outputs: ReadonlyArray<Output>) => Effect.Effect<A, E2>
}

export const makePoller = <E>(lane: LaneContext<E>): Poller<E> =>
  lane.options.calls === undefined ? new RecordPoller(lane) : new CallPoller(lane, lane.options.calls)

class RecordPoller<E> implements Poller<E> {
  readonly #lane: LaneContext<E>
  readonly #fetcher: Fetcher<E>
  #prefetch: Fiber.Fiber<void> | null = null

  constructor(lane: LaneContext<E>) {
    this.#lane = lane
    this.#fetcher = new Fetcher(lane)
  }

  get mayWait(): boolean {
    return this.#fetcher.mayGather
  }

  readonly poll = Effect.fnUntraced({ self: this }, function*(this: RecordPoller<E>, isIdle: boolean) {
    const { queue } = this.#lane
    const fetcher = this.#fetcher
    yield* this.#awaitPrefetch()
    fetcher.refreshQueue()
    if (queue.sequencer !== null && isIdle) {
      // The wait for earlier offsets is a good time for transforms. They hold up the lane, so it takes one item at a time.
      const early = queue.listUnstarted().find(({ isEarly }) => isEarly)
      if (early !== undefined) yield* copyAhead(this.#lane, early)
    }
    const now = yield* nowMs
    const { hasFresh, waitMs } = queue.survey(now)
    if (hasFresh) return
    if (!isIdle && this.mayWait) yield* fetcher.gatherBeforePoll(waitMs, now)
    yield* fetcher.pauseOnly(queue.listFull())
    yield* fetcher.mayFetch ? fetcher.fetch(waitMs) : Effect.sleep(Math.min(waitMs, LONGEST_WAIT_MS))
  })

  readonly pollMore = Effect.fnUntraced({ self: this }, function*(this: RecordPoller<E>, waitMs: number) {
    yield* this.#fetcher.gather(waitMs)
    yield* this.#awaitPrefetch()
    yield* this.#fetcher.addArrived()
  })

  /** If these outputs were expensive to build, decoding takes most of the lane's time, and the target would be idle during it. */
  prefetchDuring<A, E2>(write: Effect.Effect<A, E2>, outputs: ReadonlyArray<Output>): Effect.Effect<A, E2> {
    if (this.#prefetch !== null || this.#fetcher.isEnding || !isWorthPrefetching(outputs)) return write
    let isWritten = false
    // The lane repeats a step that fails here. The fiber does not start immediately, so the write's requests are sent first.
    return Effect.flatMap(Effect.forkIn(Effect.ignore(this.#copyNext(() => isWritten)), this.#lane.scope), (fiber) => {
      this.#prefetch = fiber
      return Effect.ensuring(write, Effect.sync(() => void (isWritten = true)))
    })
  }

  readonly #copyNext = Effect.fnUntraced({ self: this }, function*(this: RecordPoller<E>, isWritten: () => boolean) {
    const { queue } = this.#lane
    yield* this.#fetcher.addArrived()
    for (const item of queue.listFitting(queue.listUnstarted())) {
      if (isWritten() || this.#fetcher.isEnding) return
      yield* copyAhead(this.#lane, item)
    }
  })

  /** Polls never overlap, and an item is not taken while it is being copied. */
  #awaitPrefetch(): Effect.Effect<void> {
    const fiber = this.#prefetch
    this.#prefetch = null
    return fiber === null ? Effect.void : Fiber.join(fiber)
  }
}

class CallPoller<E> implements Poller<E> {
  readonly #lane: LaneContext<E>
  readonly #calls: CallScheduler
  readonly #fetcher: Fetcher<E>

  constructor(lane: LaneContext<E>, calls: CallScheduler) {
    this.#lane = lane
    this.#calls = calls
    this.#fetcher = new Fetcher(lane)
  }

  get mayWait(): boolean {
    return this.#fetcher.mayGather && !this.#isCalling
  }

  /** True while calls are in progress, or the queue has records that wait for their outcomes. */
  get #isCalling(): boolean {
    return !this.#calls.isIdle || this.#lane.queue.listActive().length > 0
  }

  readonly poll = Effect.fnUntraced({ self: this }, function*(this: CallPoller<E>, isIdle: boolean) {
    const { options: { source }, queue } = this.#lane
    this.#calls.refresh(source.owns)
    this.#fetcher.refreshQueue()
    // The calls need not wait for earlier offsets.
    if (queue.sequencer !== null) {
      const { callsInline } = this.#calls
      for (const item of queue.listUnstarted()) {
        if (item.isEarly || !callsInline) yield* callAhead(this.#lane, this.#calls, item)
      }
    }
    const now = yield* nowMs
    const { waitMs } = queue.survey(now)
    if (!isIdle && this.mayWait) yield* this.#fetcher.gatherBeforePoll(waitMs, now)
    yield* this.#fetchOrAwaitCalls(waitMs)
  })

  pollMore(waitMs: number): Effect.Effect<void, E> {
    return Effect.andThen(this.#fetcher.gather(waitMs), () => this.#fetcher.addArrived())
  }

  /** The calls run during the write anyway. */
  prefetchDuring<A, E2>(write: Effect.Effect<A, E2>): Effect.Effect<A, E2> {
    return write
  }

  /** Waits for outcomes if the lane has enough calls to make, and otherwise for records. */
  readonly #fetchOrAwaitCalls = Effect.fnUntraced({ self: this }, function*(this: CallPoller<E>, maxMs: number) {
    const [calls, fetcher] = [this.#calls, this.#fetcher]
    const hasWork = (yield* calls.awaitChange(0)) || maxMs === 0
    const isFetchDue = (yield* nowMs) >= fetcher.fetchedAtMs + FETCH_INTERVAL_MS
    const needsRecords = !hasWork && calls.needsRecords
    const fetches = (isFetchDue || needsRecords) && fetcher.mayFetch
    // A pause discards fetched records, so it is left until needed. A rebalance does not wait for a paused partition.
    if (fetches || this.#lane.options.source.isRevoking?.() === true) yield* fetcher.pauseOnly(this.#listSupplied())
    if (fetches) yield* fetcher.fetch(Math.min(maxMs, this.#limitPollMs(hasWork, isFetchDue)))
    else if (!hasWork) yield* calls.awaitChange(Math.min(maxMs, CHECK_MS))
  })

  /** The sooner the lane may have outcomes to commit, the shorter the poll. */
  #limitPollMs(hasWork: boolean, isFetchDue: boolean): number {
    if (hasWork) return 0
    if (!this.#isCalling) return Infinity
    return isFetchDue ? CHECK_MS : SHORT_POLL_MS
  }

  /** The partitions that need no more records now. */
  #listSupplied(): ReadonlyArray<TopicPartition> {
    const { queue } = this.#lane
    // A member that keeps order fetches its next range while it waits for its turn, so only the scheduler can determine that.
    const waiting = queue.sequencer === null ? queue.listActive().map(({ delivery }) => delivery) : []
    return [...queue.listFull(), ...this.#calls.listSupplied(), ...waiting]
  }
}

/** Moves deliveries from the source into the queue, and pauses partitions. */
class Fetcher<E> {
  readonly #lane: LaneContext<E>
  /** By name. */
  readonly #paused = new Map<string, TopicPartition>()
  /** Paused partitions that had a delivery all the same. A new assignment may have lifted their pause. */
  readonly #leaking = new Set<string>()
  /** How many records operators had skipped at the last poll. */
  #skipCount: number
  /** When a poll last returned records. */
  fetchedAtMs = -Infinity

  constructor(lane: LaneContext<E>) {
    this.#lane = lane
    this.#skipCount = lane.options.skips?.count() ?? 0
  }

  get isEnding(): boolean {
    const { source, stopping } = this.#lane.options
    return stopping() || source.isRevoking?.() === true
  }

  /** True if a transaction may take the records of several polls. */
  get mayGather(): boolean {
    const { binding, source } = this.#lane.options
    return binding.guarantee === "exactly-once" && source.pollWithin !== undefined && !this.isEnding
  }

  get mayFetch(): boolean {
    const { options: { source }, queue } = this.#lane
    return queue.isEmpty || (source.pollsWhileHolding && !queue.isFull)
  }

  /** Drops the deliveries that the lane has lost, and retries the others at once if an operator has skipped a record. */
  refreshQueue(): void {
    const { committing, options: { skips }, queue } = this.#lane
    queue.tidy(committing?.txn)
    const skipCount = skips?.count() ?? 0
    if (skipCount !== this.#skipCount) queue.retryNow()
    this.#skipCount = skipCount
  }

  /** Lets records accumulate for the next poll. Taking each record as it arrives would cost a request each. */
  gather(waitMs: number): Effect.Effect<void> {
    if (waitMs === 0) return Effect.void
    const gathering = this.mayFetch ? this.#lane.options.source.gather?.(waitMs) : undefined
    return gathering ?? Effect.sleep(waitMs)
  }

  /** Gathers records for the next transaction, unless an item of the queue is due in the meantime. */
  gatherBeforePoll(dueInMs: number, now: number): Effect.Effect<void> {
    return dueInMs > LONGEST_WAIT_MS ? this.gather(this.#lane.sizer.waitBeforePollMs(now)) : Effect.void
  }

  fetch(maxMs: number): Effect.Effect<void, E> {
    const { poll, pollWithin } = this.#lane.options.source
    // A share consumer sends no fetch for a poll with a timeout of 0.
    return this.#add(maxMs >= LONG_POLL_MS || pollWithin === undefined ? poll : pollWithin(Math.max(1, maxMs)))
  }

  /** Adds the records that the source has already fetched, unless the queue has enough. */
  addArrived(): Effect.Effect<void, E> {
    const { options: { source: { pollWithin } }, queue } = this.#lane
    return Effect.flatMap(nowMs, (now) => {
      if (pollWithin === undefined || queue.survey(now).hasFresh || !this.mayFetch) return Effect.void
      return this.#add(pollWithin(0))
    })
  }

  readonly #add = Effect.fnUntraced(
    { self: this },
    function*(this: Fetcher<E>, poll: Effect.Effect<ReadonlyArray<Delivery>, E>) {
      const { options: { events, memory, source }, queue } = this.#lane
      const polled = yield* poll
      const now = yield* nowMs
      if (polled.length > 0) this.fetchedAtMs = now
      memory?.fetched(polled.reduce((sum, delivery) => sum + deliveredBytes(delivery), 0), !queue.isEmpty, now)
      for (const delivery of polled) {
        const { ranges, unreadable } = delivery
        events.acquired(delivery)
        if (this.#paused.size > 0 && this.#paused.has(partitionNameOf(delivery))) {
          this.#leaking.add(partitionNameOf(delivery))
        }
        // Bytes that were corrupted in transit are intact after a redelivery. Near the delivery count limit, the group could
        // archive the records instead. They are released before they are queued, or later records would overtake them.
        if (unreadable !== undefined && ranges.every(({ deliveryCount }) => deliveryCount < source.deliveryLimit - 1)) {
          yield* acknowledgeRanges(this.#lane, delivery, ranges, "release")
        } else queue.add(delivery)
      }
    }
  )

  /** Pauses these partitions, and resumes all others. */
  readonly pauseOnly = Effect.fnUntraced(
    { self: this },
    function*(this: Fetcher<E>, partitions: ReadonlyArray<TopicPartition>) {
      const { source } = this.#lane.options
      const wanted = new Map(partitions.map((at) => [partitionNameOf(at), at]))
      for (const [name, { partition, topic }] of this.#paused) {
        if (wanted.has(name)) continue
        this.#paused.delete(name)
        yield* source.resume(topic, partition)
      }
      for (const [name, { partition, topic }] of wanted) {
        if (this.#paused.has(name) && !this.#leaking.has(name)) continue
        this.#paused.set(name, { topic, partition })
        yield* source.pause(topic, partition)
      }
      this.#leaking.clear()
    }
  )
}
