/** A share group (KIP-932) as a lane's source. The consumer renews the acquisition locks of unacknowledged records. */
import { Effect, type Scope } from "effect"
import {
  type Acquired,
  type AckResult,
  makeShareConsumer,
  type ShareConsumer,
  type ShareConsumerSettings,
  type ShareEvent
} from "../../share/consumer.ts"
import type { AckPart } from "../../share/ack/ackBatches.ts"
import type { ShareError } from "../../share/errors.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { backoffCeilingMs } from "../../kafka/wire/retry.ts"
import { overlaps, size } from "../../util/offsetRanges.ts"
import { type BatchView, splitBatches } from "../../kafka/wire/batch/recordBatch.ts"
import { ProtocolError } from "../../kafka/wire/protocol/bytes.ts"
import { type Delivery, deliveredBatches, type AckSummary, type OffsetAck, type Source } from "./delivery.ts"
import { CurrentPace } from "../../util/pace.ts"

export interface ShareSourceOptions {
  readonly consumer: ShareConsumerSettings
  readonly maxWaitMs: number
  readonly maxBytes: number
  readonly maxRecords: number
  /** A further limit, which also splits batches. */
  readonly recordLimit?: (() => number | null) | undefined
  readonly deliveryLimit: number
  readonly onEvent: (event: ShareEvent) => void
}

/**
 * Returns the batches, or why they cannot be parsed. A broker acquires whole batches, and an offset without a batch counts as a
 * gap. So a batch that is truncated within the acquired offsets must be an error, or its records would be lost.
 */
const parseBatches = ({ ranges, records }: Acquired): ReadonlyArray<BatchView> | string => {
  try {
    const views = splitBatches(records)
    const last = views.at(-1)
    const isTruncated = records.length > views.reduce((sum, view) => sum + view.sizeInBytes, 0)
    const end = last === undefined ? ranges[0]?.first ?? 0 : last.lastOffset + 1
    if (isTruncated && (ranges.at(-1)?.last ?? -1) >= end) return `the fetch response is truncated before offset ${end}`
    return views
  } catch (error) {
    if (error instanceof ProtocolError) return error.what
    throw error
  }
}

/** Drops control batches. copy.ts counts offsets without a data batch as gaps. */
const toDelivery = (acquired: Acquired): Delivery => {
  const found = parseBatches(acquired)
  acquired.dropRecords()
  const readable = typeof found !== "string"
  return {
    topic: acquired.topic,
    topicId: acquired.topicId,
    partition: acquired.partition,
    ranges: acquired.ranges,
    batches: readable ? deliveredBatches(found.filter((batch) => !batch.isControl)) : [],
    ...(readable ? {} : { unreadable: found }),
    acquiredAtMs: acquired.acquiredAtMs,
    lockTimeoutMs: acquired.lockTimeoutMs,
    token: acquired
  }
}

/** Sums the brokers' acknowledgement results, and the offsets that are `accepted` without a request. */
const sumResults = (results: ReadonlyArray<AckResult>, accepted = 0): AckSummary => {
  const rejected = results.filter(({ outcome }) => outcome !== "done")
  const refused = size(rejected)
  return {
    confirmed: accepted + size(results) - refused,
    refused,
    reason: rejected[0]?.why ?? null
  }
}

/** Bounds of the backoff between attempts of a rejected acknowledgement. */
const ACK_BACKOFF_MS = 500
const ACK_BACKOFF_MAX_MS = 15_000

/**
 * Retries until each offset is acknowledged or its lock is lost. A broker can reject an acknowledgement and keep the lock, for
 * example if an ACL is missing or it cannot write the group's state. Without a retry, that lock would be renewed forever.
 */
const acknowledgeWithRetry = Effect.fnUntraced(function*(
  consumer: ShareConsumer,
  acquired: Acquired,
  acks: ReadonlyArray<OffsetAck>,
  onEvent: ShareSourceOptions["onEvent"]
): Effect.fn.Return<ReadonlyArray<AckResult>> {
  const final: Array<AckResult> = []
  let open: ReadonlyArray<AckPart> = acks
  for (let attempt = 0;; attempt++) {
    const results = yield* consumer.acknowledge(acquired, open)
    for (const result of results) if (!result.held) final.push(result)
    const held = results.filter((result) => result.held)
    if (held[0] === undefined) return final
    const { partition, topic } = acquired
    if (attempt === 0) {
      onEvent({ kind: "acknowledgementWaits", topic, partition, records: size(held), why: held[0].why })
    }
    open = held
    yield* Effect.sleep(backoffCeilingMs(attempt, ACK_BACKOFF_MS, ACK_BACKOFF_MAX_MS))
  }
})

/** How long a transaction waits for the slowest broker's records. A later response goes into the next transaction. */
const GATHER_TIMEOUT_MS = 50

/** The timeout for a closing lane's last acknowledgements. The consumer sends the rest when it closes. */
const CLOSE_TIMEOUT_MS = 2_000

/**
 * Implicit mode: accepts the mirrored records of the last poll, since no further poll will. Closing the consumer would
 * release them, and they would be mirrored again.
 */
const acceptOnClose = (
  consumer: ShareConsumer,
  done: ReadonlyMap<Acquired, ReadonlyArray<OffsetAck>>
): Effect.Effect<void> =>
  Effect.forEach([...done], ([acquired, accepted]) => consumer.acknowledge(acquired, accepted), {
    concurrency: "unbounded",
    discard: true
  }).pipe(Effect.interruptible, Effect.timeoutOption(CLOSE_TIMEOUT_MS), Effect.asVoid)

export const makeShareSource = Effect.fnUntraced(function*(
  options: ShareSourceOptions
): Effect.fn.Return<Source<ShareError | WireError>, ShareError | WireError, Scope.Scope> {
  const implicit = options.consumer.mode === "implicit"
  const consumer = yield* makeShareConsumer({ ...options.consumer, onEvent: options.onEvent })
  const { maxBytes, maxRecords } = options
  const chooseLimits = (maxWaitMs: number) => {
    const limit = options.recordLimit?.() ?? null
    return { maxWaitMs, maxBytes, maxRecords: Math.min(maxRecords, limit ?? maxRecords), isStrict: limit !== null }
  }
  /** Implicit mode: what the next poll will accept. */
  const done = new Map<Acquired, ReadonlyArray<OffsetAck>>()
  // Added after the consumer's finalizer, so it runs before the consumer closes.
  yield* Effect.addFinalizer(() => acceptOnClose(consumer, done))
  const pollWithin = (maxWaitMs: number) =>
    Effect.suspend(() => {
      done.clear()
      return Effect.map(consumer.poll(chooseLimits(maxWaitMs)), (acquired) => acquired.map(toDelivery))
    })
  // One fetch after the wait, because each fetched range costs a record lock and an acknowledgement.
  const gather = (waitMs: number) => consumer.gather(chooseLimits(GATHER_TIMEOUT_MS), waitMs)
  return {
    mode: "share",
    poll: CurrentPace.use((pace) => pollWithin(pace.stretch(options.maxWaitMs))),
    // In implicit mode, a poll accepts the records of the previous poll.
    ...(implicit ? {} : { pollWithin, gather }),
    acknowledge: (delivery, acks) => {
      const acquired = delivery.token as Acquired
      // The bytes are no longer needed: the records are on the target, were skipped, or will be fetched again.
      acquired.finish(acks)
      const send = (some: ReadonlyArray<OffsetAck>) => acknowledgeWithRetry(consumer, acquired, some, options.onEvent)
      if (!implicit) return Effect.map(send(acks), sumResults)
      // The next poll accepts all records that are still unacknowledged, so other acknowledgement types must be sent
      // first.
      const others = acks.filter((ack) => ack.type !== "accept")
      const accepts = acks.filter((ack) => ack.type === "accept")
      done.set(acquired, [...(done.get(acquired) ?? []), ...accepts])
      const accepted = size(accepts)
      if (others.length === 0) return Effect.succeed(sumResults([], accepted))
      return Effect.map(send(others), (results) => sumResults(results, accepted))
    },
    releaseBytes: (delivery, ranges) => (delivery.token as Acquired).finish(ranges),
    pause: (topic, partition) => consumer.setPaused(topic, partition, true),
    resume: (topic, partition) => consumer.setPaused(topic, partition, false),
    subscribe: consumer.subscribe,
    forget: (delivery, ranges) => consumer.forget(delivery.token as Acquired, ranges),
    keep: (delivery, ranges) => consumer.keep(delivery.token as Acquired, ranges),
    member: () => ({ groupId: consumer.groupId, memberId: consumer.memberId, memberEpoch: consumer.memberEpoch() }),
    owns: (delivery) => {
      const { held } = delivery.token as Acquired
      return delivery.ranges.some((range) => overlaps(held, range))
    },
    pollsWhileHolding: !implicit,
    // Implicit mode cannot release a record, because the next poll would accept it. The lane retries it from its
    // own queue instead.
    deliveryLimit: implicit ? 0 : options.deliveryLimit
  }
})
