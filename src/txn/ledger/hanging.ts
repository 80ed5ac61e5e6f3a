/**
 * Requests that find and end hanging transactions (KIP-664): complete for the coordinator, but open in a partition that never
 * received the marker.
 *
 * Kafka 4.1 to 4.4 cause them (KAFKA-20734). The coordinator treats a partition that has no leader, because all of its replicas
 * are down, as deleted, and omits its marker. Consumers of the partition then wait forever, and the producer's next marker there
 * also ends the old records: aborted output is duplicated, or committed output is lost. So a lane checks first (markerCheck.ts)
 * and writes the missing marker itself.
 *
 * Only `writeMarker` fails. The other functions report an unreachable broker in their result.
 */
import { Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import {
  INVALID_PRODUCER_EPOCH,
  LEADER_NOT_AVAILABLE,
  TRANSACTIONAL_ID_NOT_FOUND,
  UNKNOWN_SERVER_ERROR
} from "../../kafka/wire/protocol/errorCodes.ts"
import { BrokerError, type WireError } from "../../kafka/wire/errors.ts"
import { describeProducers } from "../../kafka/wire/messages/describeProducers.ts"
import { describeTransactions } from "../../kafka/wire/messages/describeTransactions.ts"
import { writeTxnMarkers } from "../../kafka/wire/messages/writeTxnMarkers.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import type { ResponseOf } from "../../kafka/wire/protocol/schema.ts"
import { coordinatorOf } from "../producer/initProducerId.ts"
import {
  type RequestContext,
  queryPartitions,
  isPermanentRejection,
  type LeaderRequest,
  requestOptions,
  TIMEOUT_MS,
  type UnreachablePartitions
} from "./leaderRequests.ts"
import type { ProducerId } from "../../kafka/wire/protocol/bytes.ts"
import { toConnectionWords } from "../../kafka/wire/clusterAddress.ts"
import type { BindingProblem } from "../bindingErrors.ts"

/** Markers are usually written within this time. */
const MARKER_WAIT_MS = 20

export interface ProducerPartition extends TopicPartition {
  /** Null matches any producer. */
  readonly producerId: ProducerId | null
}

/** A transaction that is open according to the partition's leader. */
export interface OpenTransaction extends TopicPartition {
  readonly producerId: ProducerId
  /** The producer epoch of the transaction's records. */
  readonly epoch: number
  readonly coordinatorEpoch: number
  /** The transaction's first offset in the partition. */
  readonly start: number
}

export interface OpenTransactionsResult<P> extends UnreachablePartitions<P> {
  readonly open: ReadonlyArray<OpenTransaction>
}

type Producers = ResponseOf<typeof describeProducers>["topics"][number]["partitions"][number]

const DESCRIBE_PRODUCERS: LeaderRequest<Producers, ReadonlyArray<Omit<OpenTransaction, keyof TopicPartition>>> = {
  api: describeProducers.name,
  send: (cluster, leader, led, options) => {
    const topics = Array.from(led, ([name, partitionIndexes]) => ({ name, partitionIndexes }))
    return cluster.request(leader, describeProducers, { topics }, options)
  },
  read: ({ activeProducers }) =>
    activeProducers.filter((one) => one.currentTxnStartOffset >= 0).map((one) => ({
      producerId: one.producerId,
      epoch: one.producerEpoch,
      coordinatorEpoch: Math.max(0, one.coordinatorEpoch),
      start: one.currentTxnStartOffset
    }))
}

/**
 * Finds the given producers' open transactions, in one attempt. A partition counts as having none if its leader permanently
 * rejects DescribeProducers (a missing ACL, an older broker).
 */
export const findOpenTransactions = <P extends ProducerPartition>(
  cluster: Cluster,
  purpose: string,
  partitions: ReadonlyArray<P>,
  timeoutMs?: number
): Effect.Effect<OpenTransactionsResult<P>> =>
  Effect.map(
    queryPartitions({ cluster, purpose, timeoutMs }, DESCRIBE_PRODUCERS, partitions),
    ({ found, ...unreachable }) => ({
      ...unreachable,
      open: found.flatMap(([{ partition, producerId, topic }, all]) =>
        all.filter((one) => producerId === null || one.producerId === producerId).map((one) => ({
          topic,
          partition,
          ...one
        }))
      )
    })
  )

export const describeHanging = (cluster: Cluster, at: OpenTransaction, transactionalId: string): string =>
  `${
    partitionNameOf(at)
  } on "${cluster.name}" has a hanging transaction of ${transactionalId} starting at offset ${at.start}: the broker never wrote its marker (KAFKA-20734)`

/** Under transaction version 2, a marker carries the epoch after that of its records. */
export const markerEpoch = ({ epoch }: OpenTransaction, version: 1 | 2): number => version === 2 ? epoch + 1 : epoch

/**
 * The command with which an operator can abort the transaction. It avoids --start-offset, which writes a marker with the
 * records' epoch. Under transaction version 2 the ledger ignores such a marker (R1), so the producer's next commit would make
 * the aborted records count as mirrored.
 */
const adviseAbort = ({ address }: Cluster, at: OpenTransaction, version: 1 | 2): BindingProblem["remedy"] => {
  const options = Object.entries({
    "--topic": at.topic,
    "--partition": at.partition,
    "--producer-id": at.producerId,
    "--producer-epoch": markerEpoch(at, version),
    "--coordinator-epoch": at.coordinatorEpoch
  })
  return {
    text: "Use exactly these options, and never --start-offset. To abort the transaction",
    command: ["kafka-transactions.sh", ...toConnectionWords(address), "abort", ...options.flat().map(String)]
  }
}

/** Completes the `describeHanging` message if the transaction's outcome is unknown. */
export const adviseUnknownOutcome = (
  description: string,
  cluster: Cluster,
  at: OpenTransaction,
  version: 1 | 2
): BindingProblem => ({
  what:
    `${description}, and it is no longer known whether it was committed. If you abort it, consumers never receive its records`,
  remedy: adviseAbort(cluster, at, version)
})

/** Completes the `describeHanging` message if the outcome is known but the marker could not be written. */
export const adviseFailedMarker = (
  description: string,
  cluster: Cluster,
  at: OpenTransaction,
  version: 1 | 2,
  outcome: CoordinatorDecision["outcome"],
  reason: string
): BindingProblem => ({
  what: `${description}; it was ${outcome}, but onceover could not write the marker: ${reason}`,
  remedy: outcome === "aborted" ? adviseAbort(cluster, at, version) : undefined
})

/** Sends the missing marker to the partition's current leader. */
export const writeMarker = Effect.fnUntraced(function*(
  cluster: Cluster,
  purpose: string,
  at: OpenTransaction,
  committed: boolean,
  version: 1 | 2
): Effect.fn.Return<void, WireError> {
  const brokerError = (code: number, detail: string | null = null) =>
    new BrokerError({ api: writeTxnMarkers.name, code, subject: partitionNameOf(at), detail })
  // The leader lookup has a timeout, because the lane's other partitions wait meanwhile.
  const { leader } = yield* Effect.timeoutOrElse(cluster.leader(at.topic, at.partition), {
    duration: TIMEOUT_MS,
    orElse: () => brokerError(LEADER_NOT_AVAILABLE)
  })
  const response = yield* cluster.request(
    { kind: "broker", id: leader },
    writeTxnMarkers,
    {
      markers: [{
        producerId: at.producerId,
        producerEpoch: markerEpoch(at, version),
        transactionResult: committed,
        topics: [{ name: at.topic, partitionIndexes: [at.partition] }],
        coordinatorEpoch: at.coordinatorEpoch,
        transactionVersion: version
      }]
    },
    { purpose, timeoutMs: 2 * TIMEOUT_MS }
  )
  const [result] = response.markers.flatMap(({ topics }) => topics.flatMap(({ partitions }) => partitions))
  if (result === undefined) return yield* brokerError(UNKNOWN_SERVER_ERROR, "the response omits the partition")
  const code = result.errorCode
  // The leader rejects the epoch if the marker has already arrived.
  if (code !== 0 && code !== INVALID_PRODUCER_EPOCH) return yield* brokerError(code)
})

/** The outcome of a transactional id's last transaction, according to its coordinator. */
export interface CoordinatorDecision {
  readonly producerId: ProducerId
  /** The producer's current epoch. Under version 2, one more than the transaction's. */
  readonly epoch: number
  readonly outcome: "committed" | "aborted"
}

const requestState = (context: RequestContext, transactionalId: string) =>
  context.cluster.request(
    coordinatorOf(transactionalId),
    describeTransactions,
    { transactionalIds: [transactionalId] },
    requestOptions(context)
  ).pipe(Effect.flatMap(({ transactionStates: [state] }) => {
    const code = state?.errorCode ?? 0
    if (code === 0 || code === TRANSACTIONAL_ID_NOT_FOUND) return Effect.succeed(code === 0 ? state ?? null : null)
    return Effect.fail(
      new BrokerError({ api: describeTransactions.name, code, subject: transactionalId, detail: null })
    )
  }))

/** The coordinator's state of a transactional id. Null if the id is unknown or the request fails. */
export const describeTransaction = (cluster: Cluster, purpose: string, transactionalId: string) =>
  Effect.catch(
    cluster.retrying(requestState({ cluster, purpose }, transactionalId), {
      destination: coordinatorOf(transactionalId)
    }),
    () => Effect.succeed(null)
  )

/**
 * Checks whether the coordinator has written all markers of this id, and waits a few milliseconds for it. "unavailable": the
 * request is permanently rejected, as by brokers before Kafka 3.0, which never omit a marker.
 */
export const fetchMarkerStatus = Effect.fnUntraced(function*(
  context: RequestContext,
  transactionalId: string
): Effect.fn.Return<"sent" | "in flight" | "no response" | "unavailable"> {
  for (let waitMs = 2;; waitMs *= 2) {
    const result = yield* Effect.result(requestState(context, transactionalId))
    if (result._tag === "Failure") {
      if (isPermanentRejection(result.failure)) return "unavailable"
      yield* context.cluster.invalidateCoordinator(coordinatorOf(transactionalId))
      return "no response"
    }
    if (result.success?.transactionState.startsWith("Prepare") !== true) return "sent"
    if (waitMs > MARKER_WAIT_MS) return "in flight"
    yield* Effect.sleep(waitMs)
  }
})

type CoordinatorState = ResponseOf<typeof describeTransactions>["transactionStates"][number]

/** How the id's last transaction ended. Null if the coordinator's state does not show it. */
export const toDecision = (state: CoordinatorState): CoordinatorDecision | null => {
  const { producerEpoch: epoch, producerId, transactionState } = state
  if (transactionState.endsWith("Commit")) return { producerId, epoch, outcome: "committed" }
  return transactionState.endsWith("Abort") ? { producerId, epoch, outcome: "aborted" } : null
}

/** True if the id has no open transaction and no markers to write. It is Empty after an epoch renewal (R17). */
export const isIdle = ({ transactionState }: CoordinatorState): boolean =>
  transactionState === "Empty" || transactionState.startsWith("Complete")

/**
 * Asks the coordinator how the id's last transaction ended. Null if none has ended or the request fails. Call it before
 * InitProducerId, which erases the outcome.
 */
export const fetchDecision = (
  cluster: Cluster,
  purpose: string,
  transactionalId: string
): Effect.Effect<CoordinatorDecision | null> =>
  Effect.map(
    describeTransaction(cluster, purpose, transactionalId),
    (state) => state === null ? null : toDecision(state)
  )
