/**
 * Maps each error code of a Produce response to what the producer does with the batch.
 *
 * Note: `maybeWritten` decides whether an abandoned batch is reported as "not written" or as "unknown", so it must be true
 * whenever the broker could have appended the batch.
 */
import { CONCURRENT_TRANSACTIONS, NOT_ENOUGH_REPLICAS } from "../../kafka/wire/protocol/errorCodes.ts"

export type ProduceAction =
  /** The batch is in the log. For a duplicate, the broker no longer knows its offset. */
  | { readonly kind: "written"; readonly duplicate: boolean }
  /** Resend the same bytes after a backoff. After `attempts` consecutive failures, the action becomes `then`. */
  | {
    readonly kind: "retry"
    readonly refresh: boolean
    readonly maybeWritten: boolean
    readonly attempts: number
    readonly then: "rejected" | "blocked"
  }
  | { readonly kind: "outOfOrder" }
  /** An idempotent producer needs a new producer id. A transactional one aborts, which shows whether it was fenced. */
  | { readonly kind: "identityLost" }
  /** The broker will never accept this batch unchanged. */
  | { readonly kind: "rejected" }
  /** The partition rejects every batch until an operator changes the target. */
  | { readonly kind: "blocked" }
  /** The transaction can no longer be committed. */
  | { readonly kind: "abort" }
  | { readonly kind: "fenced" }
  | { readonly kind: "fatal" }

const retry = (
  options: {
    readonly refresh?: boolean
    readonly maybeWritten?: boolean
    readonly attempts?: number
    readonly then?: "rejected" | "blocked"
  } = {}
): ProduceAction => ({
  kind: "retry",
  refresh: options.refresh ?? false,
  maybeWritten: options.maybeWritten ?? false,
  attempts: options.attempts ?? Infinity,
  then: options.then ?? "blocked"
})

export const classifyProduceError = (code: number): ProduceAction => {
  switch (code) {
    case 0:
      return { kind: "written", duplicate: false }
    case 46: // DUPLICATE_SEQUENCE_NUMBER: appended, but older than the five batches that the broker remembers.
      return { kind: "written", duplicate: true }
    case 2: // CORRUPT_MESSAGE: a retry fixes corruption in transit, but not corruption in memory.
      return retry({ attempts: 3, then: "rejected" })
    case 3: // UNKNOWN_TOPIC_OR_PARTITION: not created yet, or the broker's metadata is stale.
    case 5: // LEADER_NOT_AVAILABLE
    case 9: // REPLICA_NOT_AVAILABLE
    case 72: // LISTENER_NOT_FOUND
    case 74: // FENCED_LEADER_EPOCH
    case 75: // UNKNOWN_LEADER_EPOCH
    case 100: // UNKNOWN_TOPIC_ID
    case 103: // INCONSISTENT_TOPIC_ID
      return retry({ refresh: true })
    case 6: // NOT_LEADER_OR_FOLLOWER: also returned if leadership moved after the append, during the wait for acks.
    case 13: // NETWORK_EXCEPTION
    case 56: // KAFKA_STORAGE_ERROR: the disk may have failed after the append.
      return retry({ refresh: true, maybeWritten: true })
    case 7: // REQUEST_TIMED_OUT: appended, not replicated in time.
    case 20: // NOT_ENOUGH_REPLICAS_AFTER_APPEND
      return retry({ maybeWritten: true })
    case 19: // NOT_ENOUGH_REPLICAS: checked before the append.
    case 14: // COORDINATOR_LOAD_IN_PROGRESS, 15, 16: the leader verifies the transaction with its coordinator first.
    case 15: // COORDINATOR_NOT_AVAILABLE
    case 16: // NOT_COORDINATOR
    case 51: // CONCURRENT_TRANSACTIONS: the markers of the last transaction are still being written.
    case 89: // THROTTLING_QUOTA_EXCEEDED
      return retry()
    case -1: // UNKNOWN_SERVER_ERROR: often transient, but a batch that always causes it must not look like an outage.
      return retry({ maybeWritten: true, attempts: 10, then: "blocked" })
    case 45: // OUT_OF_ORDER_SEQUENCE_NUMBER
    case 59: // UNKNOWN_PRODUCER_ID: brokers before 2.5 delete a producer's state together with its records.
      return { kind: "outOfOrder" }
    case 47: // INVALID_PRODUCER_EPOCH
    case 90: // PRODUCER_FENCED
      return { kind: "identityLost" }
    case 10: // MESSAGE_TOO_LARGE
    case 18: // RECORD_LIST_TOO_LARGE
    case 32: // INVALID_TIMESTAMP
    case 43: // UNSUPPORTED_FOR_MESSAGE_FORMAT
    case 76: // UNSUPPORTED_COMPRESSION_TYPE
    case 87: // INVALID_RECORD
      return { kind: "rejected" }
    case 48: // INVALID_TXN_STATE: the coordinator aborted the transaction on timeout, or never began it.
    case 49: // INVALID_PRODUCER_ID_MAPPING: the coordinator forgot the transactional id.
    case 120: // TRANSACTION_ABORTABLE
      return { kind: "abort" }
    case 31: // CLUSTER_AUTHORIZATION_FAILED
    case 53: // TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    case 54: // SECURITY_DISABLED
    case 58: // SASL_AUTHENTICATION_FAILED
    case 35: // UNSUPPORTED_VERSION
      return { kind: "fatal" }
    default: // TOPIC_AUTHORIZATION_FAILED, INVALID_TOPIC_EXCEPTION, POLICY_VIOLATION, INVALID_REQUEST and unknown codes.
      return { kind: "blocked" }
  }
}

/** Before Produce version 12, a broker reports a wait for markers as NOT_ENOUGH_REPLICAS and names the cause in its message. */
export const underlyingCode = (code: number, detail: string | null): number =>
  code === NOT_ENOUGH_REPLICAS && detail?.includes("CONCURRENT_TRANSACTIONS") === true ? CONCURRENT_TRANSACTIONS : code

/** On busy brokers, the previous transaction's markers can take seconds. */
const MARKER_WAIT_MS = 5_000

/** For how long a partition may keep failing with this error before it is reported as stalled. */
export const quietMsBeforeStall = (code: number | null): number => code === CONCURRENT_TRANSACTIONS ? MARKER_WAIT_MS : 0

/** True if the response proves that the batch was not appended and that the partition is unavailable to all producers. */
export const isPartitionUnavailable = (code: number, action: ProduceAction): boolean =>
  action.kind === "retry" && !action.maybeWritten && (action.refresh || code === NOT_ENOUGH_REPLICAS)
