/**
 * Shares max.bytes.per.second equally between topics, whatever their partition counts and batch sizes (fair queuing).
 *
 * While a lane waits for the limit, it fetches into one queue per topic. A topic with enough queued records is paused, so
 * that the next fetch serves the others. The lane then writes from the queues that have been served least.
 */
import { Effect, type Scope } from "effect"
import { partitionName } from "../kafka/wire/partitionName.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import type { RateLimit } from "./rateLimit.ts"
import { deliveredBytes, splitAtLimit, type TransactionBudget } from "./transactionBudget.ts"
import type { Delivery, Source } from "./sources/delivery.ts"

/** A lane fetches ahead until it holds this many seconds of its rate: half of the default record lock duration. */
const HELD_SECONDS = 15
/** A lane's topics together are paused at this many transactions' worth of queued bytes, and resumed at half of it. */
const QUEUED_TRANSACTIONS = 4
/** A queue may get this many seconds of the rate ahead of the one that has been served least. */
const LEAD_SECONDS = 1
/** A topic that was idle, or whose fetch was slow, may catch up by this many seconds of the rate. */
const CATCH_UP_SECONDS = 4
/** The poll timeout of a lane that has queued records, but may not write them yet. */
const POLL_MS = 50

/** One topic's records in one lane. */
interface TopicQueue {
  readonly topic: string
  deliveries: ReadonlyArray<Delivery>
  /** The bytes taken from this queue, each multiplied by the number of lanes that had records of the topic then. */
  served: number
}

/** Decides which queues may be served. The lanes of a flow share one instance. */
export class FairScheduler {
  readonly limit: RateLimit
  /** The non-empty queues of all lanes, by topic. */
  readonly #waiting = new Map<string, Set<TopicQueue>>()
  /** No queue counts as served less than this, so a topic cannot save up its share while it is idle. */
  #floor = 0

  constructor(limit: RateLimit) {
    this.limit = limit
  }

  set(queue: TopicQueue, deliveries: ReadonlyArray<Delivery>): void {
    queue.deliveries = deliveries
    const queues = this.#waiting.get(queue.topic) ?? new Set()
    if (deliveries.length > 0) queues.add(queue)
    else queues.delete(queue)
    if (queues.size > 0) this.#waiting.set(queue.topic, queues)
    else this.#waiting.delete(queue.topic)
  }

  /** Those of a lane's queues that may be served now, in order. No queue waits for another lane while rate is unused. */
  select(own: ReadonlyArray<TopicQueue>, now: number): ReadonlyArray<TopicQueue> {
    const least = this.limit.hasUnusedRate(now)
      ? Infinity
      : this.#waiting.values().flatMap((queues) => queues).reduce((min, { served }) => Math.min(min, served), Infinity)
    const most = Math.max(least, this.#floor) + LEAD_SECONDS * this.limit.bytesPerSecond
    return own.filter(({ served }) => served <= most).sort((a, b) => a.served - b.served)
  }

  charge(queue: TopicQueue, bytes: number): void {
    const before = Math.max(queue.served, this.#floor)
    this.#floor = Math.max(this.#floor, before - CATCH_UP_SECONDS * this.limit.bytesPerSecond)
    queue.served = before + bytes * (this.#waiting.get(queue.topic)?.size ?? 1)
  }
}

export interface FairQueuingOptions {
  readonly scheduler: FairScheduler
  readonly budget: Pick<TransactionBudget, "limit">
  /** The memory that the lane may use for queued records. */
  readonly maxBytes: number
  readonly topicCount: () => number
  readonly partitionCount: (topic: string) => number
}

const bytesOf = (deliveries: ReadonlyArray<Delivery>): number =>
  deliveries.reduce((sum, delivery) => sum + deliveredBytes(delivery), 0)

/** One lane's queues. A partition is fetched only if neither the lane nor its topic's queue has paused it. */
class LaneQueues<E> {
  readonly #source: Source<E>
  readonly #options: FairQueuingOptions
  readonly #queues = new Map<string, TopicQueue>()
  readonly #pausedByLane = new Set<string>()
  /** The topics that are paused for the rate limit, each with its partition count at the time of the pause. */
  readonly #pausedTopics = new Map<string, number>()

  constructor(source: Source<E>, options: FairQueuingOptions) {
    this.#source = source
    this.#options = options
  }

  /** Drops the deliveries for which `keep` is false, and returns the queues that still have some. */
  prune(keep = this.#source.owns): ReadonlyArray<TopicQueue> {
    return [...this.#queues.values()].filter((queue) => {
      if (queue.deliveries.length > 0) this.#options.scheduler.set(queue, queue.deliveries.filter((one) => keep(one)))
      return queue.deliveries.length > 0
    })
  }

  #add(polled: ReadonlyArray<Delivery>): void {
    for (const [topic, deliveries] of Map.groupBy(polled, (delivery) => delivery.topic)) {
      const queue = this.#queues.getOrInsertComputed(topic, () => ({ topic, deliveries: [], served: 0 }))
      this.#options.scheduler.set(queue, [...queue.deliveries, ...deliveries])
    }
  }

  /** Removes one transaction's worth of records from the queues. */
  #take(queues: ReadonlyArray<TopicQueue>): ReadonlyArray<Delivery> {
    const { budget, scheduler } = this.#options
    const [taken, rest] = splitAtLimit(queues.flatMap(({ deliveries }) => deliveries), budget.limit())
    const left = Map.groupBy(rest, ({ topic }) => topic)
    for (const [topic, deliveries] of Map.groupBy(taken, (delivery) => delivery.topic)) {
      const queue = this.#queues.get(topic) as TopicQueue
      scheduler.charge(queue, bytesOf(deliveries))
      scheduler.set(queue, left.get(topic) ?? [])
    }
    return taken
  }

  /** The topics that must not be fetched now. */
  #listFull(held: ReadonlyArray<TopicQueue>, now: number): ReadonlyArray<string> {
    const { maxBytes, topicCount, scheduler: { limit } } = this.#options
    if (topicCount() < 2 || limit.hasUnusedRate(now) && held.length === 0) return []
    if (this.#source.pollWithin === undefined) {
      // This source cannot fetch ahead, so the topic that has been served most sits out.
      return [...this.#queues.values()].sort((a, b) => b.served - a.served).slice(0, 1).map(({ topic }) => topic)
    }
    const full = Math.min(QUEUED_TRANSACTIONS * limit.transactionBytes, maxBytes / 2) / held.length
    return held.filter(({ deliveries, topic }) =>
      bytesOf(deliveries) >= (this.#pausedTopics.has(topic) ? full / 2 : full)
    )
      .map(({ topic }) => topic)
  }

  #hasRoom(held: ReadonlyArray<TopicQueue>): boolean {
    const { maxBytes, topicCount, scheduler: { limit } } = this.#options
    const bytes = bytesOf(held.flatMap(({ deliveries }) => deliveries))
    if (topicCount() < 2 || bytes >= maxBytes) return false
    // With one queue there is nothing to choose from, however long it takes to write.
    return held.length < 2 || bytes < HELD_SECONDS * limit.laneRate
  }

  readonly #pauseOnly = Effect.fnUntraced({ self: this }, function*(this: LaneQueues<E>, topics: ReadonlySet<string>) {
    for (const [topic, count] of this.#pausedTopics) {
      if (topics.has(topic)) continue
      this.#pausedTopics.delete(topic)
      for (let n = 0; n < count; n++) {
        if (!this.#pausedByLane.has(partitionName(topic, n))) yield* this.#source.resume(topic, n)
      }
    }
    for (const topic of topics.difference(this.#pausedTopics)) {
      const count = this.#options.partitionCount(topic)
      this.#pausedTopics.set(topic, count)
      for (let n = 0; n < count; n++) yield* this.#source.pause(topic, n)
    }
  })

  /** `whenEmpty` polls the source if nothing is queued. Returns no records while the lane has to wait for the limit. */
  readonly poll = Effect.fnUntraced(
    { self: this },
    function*(this: LaneQueues<E>, whenEmpty: Source<E>["poll"], maxWaitMs: number) {
      const { scheduler } = this.#options
      const { pollWithin } = this.#source
      const held = this.prune()
      let now = yield* nowMs
      yield* this.#pauseOnly(new Set(this.#listFull(held, now)))
      if (held.length === 0) this.#add(yield* whenEmpty)
      else {
        const dueInMs = scheduler.select(held, now).length > 0 ? Math.ceil(scheduler.limit.startWait(now)) : POLL_MS
        const waitMs = Math.min(maxWaitMs, POLL_MS, dueInMs)
        // A share consumer sends no fetch for a poll with a timeout of 0.
        if (pollWithin !== undefined && this.#hasRoom(held)) this.#add(yield* pollWithin(Math.max(1, waitMs)))
        else if (waitMs > 0) yield* Effect.sleep(waitMs)
      }
      now = yield* nowMs
      const queues = this.prune()
      return queues.length === 0 || scheduler.limit.startWait(now) > 0 ? [] : this.#take(scheduler.select(queues, now))
    }
  )

  readonly pause = (topic: string, partition: number): Effect.Effect<void> =>
    Effect.suspend(() => {
      this.#pausedByLane.add(partitionName(topic, partition))
      return this.#source.pause(topic, partition)
    })

  readonly resume = (topic: string, partition: number): Effect.Effect<void> =>
    Effect.suspend(() => {
      this.#pausedByLane.delete(partitionName(topic, partition))
      return partition < (this.#pausedTopics.get(topic) ?? 0) ? Effect.void : this.#source.resume(topic, partition)
    })
}

/** Returns a source that delivers at the limit's pace, and equally from each topic. */
export const withFairQueuing = <E>(
  source: Source<E>,
  options: FairQueuingOptions
): Effect.Effect<Source<E>, never, Scope.Scope> =>
  Effect.map(
    Effect.acquireRelease(
      Effect.sync(() => new LaneQueues(source, options)),
      (queues) => Effect.sync(() => queues.prune(() => false))
    ),
    ({ pause, poll, resume }) => {
      const { pollWithin } = source
      return {
        ...source,
        poll: poll(source.poll, Infinity),
        ...(pollWithin === undefined ? {} : { pollWithin: (ms) => poll(pollWithin(ms), ms) }),
        pause,
        resume
      }
    }
  )
