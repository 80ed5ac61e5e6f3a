/**
 * The request loop for one broker. A share session requires fetches, acknowledgements and renewals to be strictly ordered.
 *
 * Priority: close; due renewals (with queued acknowledgements); a fetch, if a poll is waiting and the last response was consumed
 * (it carries the acknowledgements when few records are held); acknowledgements alone. So a fetch never causes a lock to
 * expire, and an acknowledgement waits for at most one long poll.
 *
 * After a large response the loop prefetches once, so that reading overlaps writing. To a distant broker it pipelines the
 * fetch after the acknowledgements, so a backlog costs one round trip per transaction. While partitions rotate
 * (partitionRotation.ts) and return little, it keeps fetching without a poll, because a lane that gets few records delays its
 * next poll.
 *
 * A consumer applies backpressure by not polling: fetching stops, locks are renewed and no delivery attempt is used. Without
 * renewal (before Kafka 4.2, or share.renew.acknowledge.enable=false) the locks are left to expire. Releasing them earlier would
 * also use one attempt, and could archive a record that was about to be acknowledged.
 */
import { Effect, Fiber, Result } from "effect"
import { shareFetch } from "../../kafka/wire/messages/shareFetch.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { applyFetch, summarizePartitions } from "./fetchResponse.ts"
import { closeOrphanedSession, sendAcknowledge, sendClose } from "./sendAcks.ts"
import { type BrokerLink, type PollLimits, type ShareConsumerState } from "../consumerState.ts"
import { ackBatches } from "../ack/ackBatches.ts"
import type { AckUnit } from "../ack/ackQueue.ts"
import { handleRequestFailure, byTopic } from "./sessionRequests.ts"
import type { Hold } from "../acquiredRecords.ts"
import type { PartitionSubset } from "./partitionRotation.ts"
import { nextEpoch, partitionKey, type TopicIdPartition } from "../shareSession.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { CurrentPace } from "../../util/pace.ts"

export type SessionStep =
  | { readonly kind: "close" | "end" | "acknowledge" | "reopen" | "closeOrphan" }
  | { readonly kind: "renew"; readonly holds: ReadonlyArray<Hold> }
  | {
    readonly kind: "fetch"
    readonly demand: PollLimits
    readonly ready: ReadonlyMap<string, TopicIdPartition>
    readonly portion: PartitionSubset
  }
  | { readonly kind: "wait"; readonly untilMs: number }

/** The link's partitions that are neither paused nor in backoff, and when the next backoff ends. */
export const readyPartitions = (
  core: ShareConsumerState,
  link: BrokerLink,
  nowMs: number
): { readonly ready: ReadonlyMap<string, TopicIdPartition>; readonly nextMs: number } => {
  if (link.paused.size === 0 && core.pausedPartitions.size === 0) return { ready: link.wanted, nextMs: Infinity }
  const ready = new Map<string, TopicIdPartition>()
  let nextMs = Infinity
  for (const [key, partition] of link.wanted) {
    if (core.pausedPartitions.has(partitionName(core.topicName(partition.topicId), partition.partition))) continue
    const pause = link.paused.get(key)
    if (pause !== undefined && pause.untilMs > nowMs) nextMs = Math.min(nextMs, pause.untilMs)
    else ready.set(key, partition)
  }
  return { ready, nextMs }
}

/** The acquire modes of ShareFetch. Brokers before Kafka 4.2 always acquire whole batches. */
const BATCH_OPTIMIZED = 0
const RECORD_LIMIT = 1

/** The limits for the next fetch, or null if no poll is waiting or enough is already buffered. */
const fetchLimitsFor = (
  core: ShareConsumerState,
  { buffered, caughtUp, pacer, prefetch }: BrokerLink
): PollLimits | null => {
  const demand = core.demand ?? prefetch
  if (demand === null || buffered === null) return demand
  const isLittle = buffered.bytes < demand.maxBytes / 4 && buffered.records < demand.maxRecords
  return (pacer.rotation.isRotating || !caughtUp.isOpen()) && isLittle ? demand : null
}

/** Chooses the next step. Its only side effect is expiring locks. */
export const nextStep = (core: ShareConsumerState, link: BrokerLink, nowMs: number): SessionStep => {
  if (link.closing) return { kind: "close" }
  for (const { hold, ranges } of link.acquired.expire(nowMs)) {
    core.emit({ kind: "lost", topic: hold.topic, partition: hold.partition, ranges, why: hold.lostWhy ?? "" })
  }
  if (link.retryAtMs > nowMs) return { kind: "wait", untilMs: link.retryAtMs }
  if (core.orphanedSessions.has(link.broker) && link.wanted.size > 0 && core.failure === null) {
    return { kind: "closeOrphan" }
  }
  const renewals = link.renewing === false ? [] : link.acquired.renewals(nowMs)
  if (renewals.length > 0) return { kind: "renew", holds: renewals }
  if (link.pacer.throttle.hasDiscarded(nowMs) && link.acquired.isEmpty && link.acks.isEmpty) return { kind: "reopen" }
  const { ready, nextMs: pausedUntilMs } = readyPartitions(core, link, nowMs)
  let nextMs = pausedUntilMs
  const demand = fetchLimitsFor(core, link)
  if (demand !== null && ready.size > 0 && core.failure === null) {
    const portion = link.pacer.rotation.next(ready, nowMs)
    if (!link.acks.isEmpty && !link.pacer.mayCarryAcks(portion, nowMs)) return { kind: "acknowledge" }
    const quotaWaitMs = core.cluster.quotas.fetchPace(link.broker).waitMs(demand.maxBytes, nowMs)
    const fetchAtMs = Math.max(link.pacer.nextFetchAtMs(nowMs, () => link.acquired.shortOfLocks()), nowMs + quotaWaitMs)
    if (fetchAtMs <= nowMs) return { kind: "fetch", demand, ready, portion }
    nextMs = Math.min(nextMs, fetchAtMs)
  }
  if (!link.acks.isEmpty) return { kind: "acknowledge" }
  if (link.wanted.size === 0 && link.acquired.isEmpty) return { kind: link.session.isOpen ? "close" : "end" }
  return {
    kind: "wait",
    untilMs: Math.min(link.acquired.nextDueMs(link.renewing !== false), core.demand === null ? Infinity : nextMs)
  }
}

/** Upper bound on any wait, so that a missed wake-up causes a delay instead of a hang. */
const MAX_WAIT_MS = 10_000

/**
 * Runs until the consumer closes, or the broker leads no assigned partition and all its records are acknowledged. Never
 * fails.
 */
export const runLink = Effect.fnUntraced(function*(core: ShareConsumerState, link: BrokerLink) {
  while (true) {
    link.wake.closeUnsafe()
    const now = yield* nowMs
    const step = nextStep(core, link, now)
    switch (step.kind) {
      case "wait":
        link.caughtUp.openUnsafe()
        yield* link.wake.await.pipe(Effect.timeoutOption(Math.max(1, Math.min(step.untilMs - now, MAX_WAIT_MS))))
        break
      case "fetch":
        yield* sendFetch(core, link, step)
        break
      case "renew":
        yield* sendAcknowledge(core, link, step.holds)
        break
      case "acknowledge":
        // Yield once, so that acknowledgements made in the same tick share a request.
        yield* Effect.yieldNow
        yield* link.pacer.shouldPipeline(now)
          ? acknowledgeAndFetch(core, link)
          : sendAcknowledge(core, link, [])
        break
      case "closeOrphan":
        yield* closeOrphanedSession(core, link)
        break
      case "reopen":
        link.pacer.throttle.released()
        yield* sendClose(core, link)
        break
      case "close":
        yield* sendClose(core, link)
        return end(core, link)
      case "end":
        return end(core, link)
    }
  }
})

const end = (core: ShareConsumerState, link: BrokerLink): void => {
  link.markEnded()
  if (core.links.get(link.broker) === link) core.links.delete(link.broker)
  // If the broker was assigned partitions in the meantime, routing starts a new link.
  core.routing.openUnsafe()
}

/**
 * Pipelines a fetch after the acknowledgements to save a round trip. A broker handles a connection's requests one at a time
 * (Kafka's SocketServer), so the session epochs stay in order and the fetch can use the locks that were just freed.
 */
const acknowledgeAndFetch = Effect.fnUntraced(function*(core: ShareConsumerState, link: BrokerLink) {
  if (!link.session.isOpen || link.acks.isEmpty) return
  let isSent = false
  const ackFiber = yield* Effect.forkChild(sendAcknowledge(core, link, [], () => isSent = true), {
    startImmediately: true
  })
  const demand = fetchLimitsFor(core, link)
  const now = yield* nowMs
  const { ready } = readyPartitions(core, link, now)
  // Fetch only if the acknowledgement is already sent. If it still waits for a quota, connection or metadata, the fetch would
  // overtake it, and the wrong session epoch would end the session.
  const isInFlight = isSent && ackFiber.pollUnsafe() === undefined
  if (!isInFlight || demand === null || link.closing || ready.size === 0 || core.failure !== null) {
    return yield* Fiber.join(ackFiber)
  }
  const portion = link.pacer.rotation.next(ready, now)
  yield* sendFetch(core, link, { kind: "fetch", demand, ready, portion }, ackFiber)
})

/** `pendingAck` is an acknowledgement request that is still in flight. */
const sendFetch = Effect.fnUntraced(
  function*(
    core: ShareConsumerState,
    link: BrokerLink,
    { demand, portion, ready }: Extract<SessionStep, { readonly kind: "fetch" }>,
    pendingAck: Fiber.Fiber<void> | null = null
  ) {
    const canPiggyback = pendingAck === null && link.session.isOpen
    const acks: ReadonlyMap<string, ReadonlyArray<AckUnit>> = canPiggyback ? link.acks.next() : new Map()
    const planned = link.session.plan(portion.partitions, new Set(acks.keys()))
    // An acknowledgement in flight has used up an epoch that the session counts only on its response, so this fetch takes the
    // next one.
    const isCounted = pendingAck === null || pendingAck.pollUnsafe() !== undefined
    const plan = isCounted ? planned : { ...planned, epoch: nextEpoch(planned.epoch) }
    const { generation } = link.session
    const named = new Map<string, TopicIdPartition & { readonly units: ReadonlyArray<AckUnit> }>()
    for (const p of plan.add) named.set(partitionKey(p), { ...p, units: [] })
    for (const [key, units] of acks) {
      const hold = (units[0] as AckUnit).hold
      named.set(key, { topicId: hold.topicId, partition: hold.partition, units })
    }
    link.prefetch = null
    link.isFetching = true
    const requestedAtMs = yield* nowMs
    const paced = link.pacer.plan({
      demand,
      ready,
      portion,
      locked: portion.of === "behind" ? link.acquired.shortOfLocks() : new Set<string>(),
      isPrefetch: core.demand === null,
      pace: yield* CurrentPace,
      isHolding: !link.acquired.isEmpty || acks.size > 0
    }, requestedAtMs)
    const { maxWaitMs } = paced
    const maxBytes = core.cluster.quotas.fetchPace(link.broker).maxBytes(paced.wantedBytes, requestedAtMs)
    const response = yield* Effect.result(
      core.cluster.request(
        { kind: "broker", id: link.broker },
        shareFetch,
        {
          groupId: core.groupId,
          memberId: core.memberId,
          shareSessionEpoch: plan.epoch,
          maxWaitMs,
          minBytes: 1,
          maxBytes,
          maxRecords: demand.maxRecords - (link.buffered?.records ?? 0),
          batchSize: demand.maxRecords,
          shareAcquireMode: demand.isStrict === true ? RECORD_LIMIT : BATCH_OPTIMIZED,
          topics: byTopic(named.values(), (p) => ({
            partitionIndex: p.partition,
            acknowledgementBatches: ackBatches(p.units.map((u) => u.part))
          })),
          forgottenTopicsData: byTopic(plan.forget, (p) => p.partition)
        },
        { purpose: link.purpose, timeoutMs: maxWaitMs + core.options.requestTimeoutMs }
      )
    )
    if (pendingAck !== null) {
      yield* Fiber.join(pendingAck)
      // The session was lost and its connection closed, so the broker has released whatever this fetch acquired.
      if (link.session.generation !== generation) return
    }
    const receivedAtMs = yield* nowMs
    if (Result.isFailure(response)) {
      link.pacer.fetchSize.failed(response.failure, receivedAtMs - requestedAtMs)
      return yield* handleRequestFailure(core, link, acks, response.failure)
    }
    core.cluster.quotas.fetched(link.broker, maxBytes, response.success, yield* Effect.clockWith(Effect.succeed))
    link.pacer.record(paced, {
      returned: summarizePartitions(response.success),
      maxBytes,
      throttleTimeMs: response.success.throttleTimeMs,
      isAwaited: !link.caughtUp.isOpen()
    }, receivedAtMs)
    if (link.pacer.rotation.isRotating) link.prefetch = demand
    yield* applyFetch(core, link, { plan, named, acks, requestedAtMs }, response.success)
  },
  (fetching, _core, link) =>
    Effect.map(fetching, () => {
      link.isFetching = false
      link.caughtUp.openUnsafe()
    })
)
