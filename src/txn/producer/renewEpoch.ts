/**
 * Gives a producer a new epoch after a transaction, so that a repeated marker of that transaction cannot end the next one
 * (ledger rule R17). Unlike `acquireProducerId`, a renewal must not take the transactional id back from a successor.
 *
 * InitProducerId names the producer's epoch (KIP-360), so the coordinator gives a fenced producer no new one. That is not enough.
 * The coordinator aborts an open transaction before it compares the epochs, and brokers before Kafka 2.5 compare nothing. So the
 * request is sent only just after an EndTxn has succeeded, which proves that the producer still has the id. Repeating the last
 * EndTxn changes nothing on the coordinator, and succeeds once the markers are written.
 *
 * A successor's transaction is still aborted if it begins between that proof and the arrival of the request. Before Kafka 2.5, its
 * InitProducerId alone is enough for that. The successor then writes the records again, and nothing is lost or duplicated.
 *
 * A producer renews its epoch while the lane's other producer has its turn (R9). That erases the last outcome on the coordinator, so
 * under transaction version 2, the lane first tries for up to five seconds to verify that the transaction has ended everywhere (R14).
 */
import { Effect } from "effect"
import { initProducerId } from "../../kafka/wire/messages/initProducerId.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { chooseUnthrottled, type Coordinator, describeError, isDenied, sendEndTxn } from "./coordinator.ts"
import { backOff, coordinatorOf } from "./initProducerId.ts"
import { MAX_PRODUCER_EPOCH, type ProducerIdentity } from "./sequences.ts"
import { classifyEndTxnError, type EndedTransaction, type Renewal } from "./transactionState.ts"

/** For how long a successful EndTxn counts as proof, from when it was sent. It doubles while round trips take longer. */
const PROOF_MS = 1_000
/** The first wait for the markers, which usually take a few milliseconds. */
const MARKER_BACKOFF_MS = 4

export interface RenewalOptions {
  readonly coordinator: Coordinator
  readonly ended: EndedTransaction
  /** The producer's current id and epoch. Under transaction version 2, EndTxn has returned them. */
  readonly identity: ProducerIdentity
  /** Runs once the markers are written, while the coordinator still knows the transaction's outcome. */
  readonly afterMarkers?: Effect.Effect<void> | undefined
}

type FailedRenewal = Exclude<Renewal, { readonly kind: "renewed" }>

/** Repeats the last EndTxn until it succeeds. Returns when that request was sent. */
const confirmEnd = Effect.fnUntraced(function*(
  coordinator: Coordinator,
  ended: EndedTransaction
): Effect.fn.Return<number, FailedRenewal> {
  const { cluster, onWait, settings, transactionalId } = coordinator
  const briefly = { retryBackoffMs: MARKER_BACKOFF_MS, retryBackoffMaxMs: settings.retryBackoffMs }
  for (let attempt = 0;; attempt++) {
    const sentAtMs = yield* nowMs
    const result = yield* Effect.result(sendEndTxn(coordinator, ended))
    let action
    let reason
    if (result._tag === "Failure") {
      action = isDenied(result.failure) ? "denied" : "againMaybeDone"
      reason = result.failure.message
    } else {
      action = classifyEndTxnError(result.success.errorCode)
      if (action === "done") return sentAtMs
      reason = describeError("EndTxn", result.success.errorCode, coordinator)
    }
    if (action !== "again" && action !== "againMaybeDone") {
      return yield* Effect.fail<FailedRenewal>({ kind: action === "fenced" ? "fenced" : "failed", reason })
    }
    if (action === "againMaybeDone") yield* cluster.invalidateCoordinator(coordinatorOf(transactionalId))
    yield* onWait(reason)
    yield* backOff(attempt, action === "again" ? briefly : settings)
  }
})

/** Checks that no other producer had an epoch in between. The coordinator replaces a producer id whose epochs are used up. */
const checkSuccession = (before: ProducerIdentity, identity: ProducerIdentity): Renewal => {
  const isSameId = identity.producerId === before.producerId
  const isNext = isSameId
    ? identity.epoch === before.epoch + 1
    : identity.epoch === 0 && before.epoch >= MAX_PRODUCER_EPOCH - 1
  if (isNext) return { kind: "renewed", identity }
  return isSameId && identity.epoch > before.epoch
    ? { kind: "fenced", reason: "another producer has used the transactional id" }
    : { kind: "failed", reason: "the coordinator did not return the next producer epoch" }
}

/** Sends one InitProducerId. Returns null if the coordinator is busy, as it is while it ends a transaction. */
export const requestEpoch = Effect.fnUntraced(function*(
  coordinator: Coordinator,
  identity: ProducerIdentity
): Effect.fn.Return<Renewal | null> {
  const { cluster, settings: { transactionTimeoutMs }, transactionalId } = coordinator
  const request = (version: number) => ({
    transactionalId,
    transactionTimeoutMs,
    ...(version >= 3 ? { producerId: identity.producerId, producerEpoch: identity.epoch } : {})
  })
  const options = yield* chooseUnthrottled(coordinator)
  const result = yield* Effect.result(cluster.request(coordinatorOf(transactionalId), initProducerId, request, options))
  if (result._tag === "Failure") return { kind: "failed", reason: result.failure.message }
  const { errorCode, producerEpoch: epoch, producerId } = result.success
  // These error codes mean the same for both requests.
  const action = classifyEndTxnError(errorCode)
  if (action === "done") return checkSuccession(identity, { producerId, epoch })
  if (action === "again") return null
  const reason = describeError("InitProducerId", errorCode, coordinator)
  return { kind: action === "fenced" ? "fenced" : "failed", reason }
})

/** Waits for the markers without limit, and can be interrupted. */
export const renewEpoch = Effect.fnUntraced(
  function*({ afterMarkers, coordinator, ended, identity }: RenewalOptions): Effect.fn.Return<Renewal, FailedRenewal> {
    let provenAtMs = ended.sentAtMs
    if (afterMarkers !== undefined) {
      provenAtMs = yield* confirmEnd(coordinator, ended)
      yield* afterMarkers
    }
    for (let attempt = 0;; attempt++) {
      for (let proofMs = PROOF_MS; (yield* nowMs) - provenAtMs > proofMs; proofMs *= 2) {
        provenAtMs = yield* confirmEnd(coordinator, ended)
      }
      const renewal = yield* requestEpoch(coordinator, identity)
      if (renewal !== null) return renewal
      const { retryBackoffMs: retryBackoffMaxMs } = coordinator.settings
      yield* backOff(attempt, { retryBackoffMs: MARKER_BACKOFF_MS, retryBackoffMaxMs })
      provenAtMs = yield* confirmEnd(coordinator, ended)
    }
  },
  Effect.catch((failure) => Effect.succeed<Renewal>(failure))
)
