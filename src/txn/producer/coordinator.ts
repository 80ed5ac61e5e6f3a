/**
 * Sends AddPartitionsToTxn and EndTxn to the transaction coordinator, with retries. transactionState.ts interprets the responses.
 *
 * An EndTxn without a response is not retried. The first request could arrive after the retry has completed and, under
 * transaction version 1, end the next transaction. The outcome is reported as unknown instead, and InitProducerId resolves it.
 */
import { Clock, Effect } from "effect"
import type { Cluster, RequestOptions } from "../../kafka/wire/cluster.ts"
import { UNKNOWN_TOPIC_OR_PARTITION } from "../../kafka/wire/protocol/errorCodes.ts"
import { BrokerError, isEncodingBug, type WireError } from "../../kafka/wire/errors.ts"
import { explainDenial } from "../../kafka/wire/denied.ts"
import { addPartitionsToTxn } from "../../kafka/wire/messages/addPartitionsToTxn.ts"
import { endTxn } from "../../kafka/wire/messages/endTxn.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { ProducerRefused, TransactionMustAbort } from "./produceErrors.ts"
import type { ProducerSettings } from "./producerSettings.ts"
import type { ProducerIdentity } from "./sequences.ts"
import { backOff, coordinatorOf } from "./initProducerId.ts"
import {
  classifyAddPartitionsError,
  classifyEndTxnError,
  type EndTxnRequest,
  type Outcome,
  type TransactionState
} from "./transactionState.ts"
import { partitionNameOf, partitionName, type TopicPartition } from "../../kafka/wire/partitionName.ts"

export interface Coordinator {
  readonly cluster: Cluster
  readonly transactionalId: string
  readonly purpose: string
  readonly settings: ProducerSettings
  readonly state: TransactionState
  /** Receives the reason for each retry, and null once the request has succeeded. */
  readonly onWait: (reason: string | null) => Effect.Effect<void>
}

/** True if the request was never sent, because the coordinator could not be found or reached. */
const isUnsent = (error: WireError): boolean =>
  error._tag === "BrokerError" || (error._tag === "ConnectionError" && error.outcome === "unsent")

/** True if the error is not retriable and the request had no effect. */
export const isDenied = (error: WireError): boolean =>
  error._tag === "UnsupportedError" || isEncodingBug(error) ||
  (error._tag === "BrokerError" && error.class === "authorization")

export const describeError = (api: string, code: number, { cluster, transactionalId }: Coordinator): string =>
  explainDenial(cluster, new BrokerError({ api, code, subject: `transactional id ${transactionalId}`, detail: null }))
    .message

/** Names a second connection for EndTxn, used while a produce quota throttles the producer's own connections. */
export const endTxnPurpose = (purpose: string): string => `${purpose}-end`

/**
 * The options of a request that avoids a throttled connection. producer_byte_rate does not apply to the request, and the
 * transaction could time out while it waits.
 */
export const chooseUnthrottled = ({ cluster, purpose, settings }: Coordinator): Effect.Effect<RequestOptions> =>
  Effect.map(Clock.currentTimeMillis, (now) => ({
    purpose: cluster.quotas.produceUntilMs > now ? endTxnPurpose(purpose) : purpose,
    timeoutMs: settings.requestTimeoutMs,
    waitsForQuota: true
  }))

/** Sends one EndTxn. */
export const sendEndTxn = (coordinator: Coordinator, { bumpsEpoch, commit, identity }: EndTxnRequest) => {
  const { cluster, transactionalId } = coordinator
  const request = { transactionalId, producerId: identity.producerId, producerEpoch: identity.epoch, committed: commit }
  return Effect.flatMap(
    chooseUnthrottled(coordinator),
    (options) =>
      cluster.request(coordinatorOf(transactionalId), endTxn, request, {
        ...options,
        ...(bumpsEpoch ? { minVersion: 5 } : { maxVersion: 4 })
      })
  )
}

/** `abortReason` is reported with an abort. `bumpsEpoch`: transaction version 2, where EndTxn returns the next producer epoch. */
export const endTransaction = Effect.fnUntraced(
  function*(
    coordinator: Coordinator,
    commit: boolean,
    abortReason: string,
    bumpsEpoch: boolean
  ): Effect.fn.Return<Outcome> {
    const request = { identity: coordinator.state.identity ?? { producerId: -1, epoch: -1 }, commit, bumpsEpoch }
    let maybeDone = false
    for (let attempt = 0;; attempt++) {
      const sentAtMs = yield* nowMs
      const result = yield* Effect.result(sendEndTxn(coordinator, request))
      let reason: string
      if (result._tag === "Failure") {
        reason = result.failure.message
        if (isDenied(result.failure)) return coordinator.state.notEnded(commit, "denied", maybeDone, reason)
        if (!isUnsent(result.failure)) return coordinator.state.noResponse(commit, reason)
        yield* coordinator.cluster.invalidateCoordinator(coordinatorOf(coordinator.transactionalId))
      } else {
        const { errorCode, producerEpoch, producerId } = result.success
        const action = classifyEndTxnError(errorCode)
        if (action === "done") {
          yield* coordinator.onWait(null)
          return coordinator.state.ended(
            { ...request, sentAtMs },
            abortReason,
            bumpsEpoch && producerId >= 0 ? { producerId, epoch: producerEpoch } : null
          )
        }
        reason = describeError("EndTxn", errorCode, coordinator)
        if (action !== "again" && action !== "againMaybeDone") {
          return coordinator.state.notEnded(commit, action, maybeDone, reason)
        }
        maybeDone ||= action === "againMaybeDone"
        if (action === "againMaybeDone") {
          yield* coordinator.cluster.invalidateCoordinator(coordinatorOf(coordinator.transactionalId))
        }
      }
      yield* coordinator.onWait(reason)
      yield* backOff(attempt, coordinator.settings)
    }
  }
)

/** Sends one AddPartitionsToTxn. Returns each partition's error code, or an empty map if there was no response. */
const sendAddPartitions = (
  coordinator: Coordinator,
  identity: ProducerIdentity,
  partitions: Iterable<TopicPartition>
): Effect.Effect<ReadonlyMap<string, number>, ProducerRefused> =>
  Effect.gen(function*() {
    const topics = new Map<string, Array<number>>()
    for (const { partition, topic } of partitions) topics.set(topic, [...topics.get(topic) ?? [], partition])
    const result = yield* Effect.result(
      coordinator.cluster.request(
        coordinatorOf(coordinator.transactionalId),
        addPartitionsToTxn,
        {
          v3AndBelowTransactionalId: coordinator.transactionalId,
          v3AndBelowProducerId: identity.producerId,
          v3AndBelowProducerEpoch: identity.epoch,
          v3AndBelowTopics: [...topics].map(([name, indexes]) => ({ name, partitions: indexes }))
        },
        { purpose: coordinator.purpose, timeoutMs: coordinator.settings.requestTimeoutMs, waitsForQuota: true }
      )
    )
    if (result._tag === "Success") {
      return new Map(
        result.success.resultsByTopicV3AndBelow.flatMap((topic) =>
          topic.resultsByPartition.map((p) =>
            [partitionName(topic.name, p.partitionIndex), p.partitionErrorCode] as const
          )
        )
      )
    }
    yield* coordinator.onWait(result.failure.message)
    if (isDenied(result.failure)) {
      coordinator.state.fail(result.failure.message)
      return yield* new ProducerRefused({ what: result.failure.message })
    }
    if (isUnsent(result.failure)) {
      yield* coordinator.cluster.invalidateCoordinator(coordinatorOf(coordinator.transactionalId))
    } else coordinator.state.markRequestUnresolved()
    return new Map()
  })

/**
 * Adds partitions to the open transaction (transaction version 1). Returns the error codes of the partitions that have a
 * topic-level error. All others have been added.
 */
export const addPartitions = (
  coordinator: Coordinator,
  wanted: ReadonlyArray<TopicPartition>
): Effect.Effect<ReadonlyMap<string, number>, ProducerRefused | TransactionMustAbort> =>
  Effect.gen(function*() {
    const identity = coordinator.state.identity ?? { producerId: -1, epoch: -1 }
    const missing = new Map(wanted.map((p) => [partitionNameOf(p), p]))
    const blocked = new Map<string, number>()
    const skipAt = (yield* nowMs) + coordinator.settings.partitionWaitMs
    for (let attempt = 0;; attempt++) {
      const codes = yield* sendAddPartitions(coordinator, identity, missing.values())
      const isOverdue = (yield* nowMs) >= skipAt
      for (const [name, code] of codes) {
        // A missing topic is given up after partitionWaitMs, because it makes the coordinator skip every other partition in
        // the request.
        const action = isOverdue && code === UNKNOWN_TOPIC_OR_PARTITION ? "blocked" : classifyAddPartitionsError(code)
        if (action === "added" || action === "blocked") missing.delete(name)
        if (action === "blocked") blocked.set(name, code)
        if (action === "added" || action === "blocked" || action === "notTried") continue
        const reason = describeError("AddPartitionsToTxn", code, coordinator)
        if (action === "fenced" || action === "abort" || action === "denied") {
          coordinator.state.fail(reason, { fenced: action === "fenced" })
          return yield* action === "denied"
            ? new ProducerRefused({ what: reason })
            : new TransactionMustAbort({ what: reason })
        }
        yield* coordinator.onWait(reason)
        if (action === "coordinator") {
          yield* coordinator.cluster.invalidateCoordinator(coordinatorOf(coordinator.transactionalId))
        }
      }
      if (missing.size === 0) break
      // The previous transaction's markers usually take milliseconds, so the backoff stays short.
      yield* backOff(Math.min(attempt, 3), coordinator.settings)
    }
    yield* coordinator.onWait(null)
    return blocked
  })
