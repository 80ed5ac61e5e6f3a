/**
 * The producer's errors. A ProduceFailure concerns one batch, and other partitions continue. A ProducerError fails the whole call.
 *
 * `written` is "no" if the batch is not in the target's log and cannot arrive later. It is "unknown" otherwise.
 */
import { Schema } from "effect"
import { kafkaError } from "../../kafka/wire/protocol/kafkaErrors.ts"
import { classifyProduceError } from "./errorActions.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION } from "../../kafka/wire/protocol/errorCodes.ts"
import { plainError } from "../../util/plainError.ts"
import { dropFinalPeriod, formatMs } from "../../util/text.ts"

export const Written = Schema.Literals(["no", "unknown"])
export type Written = typeof Written.Type

const describeCode = (code: number, detail: string | null): string => {
  const known = kafkaError(code)
  return `${known.name} (${code}): ${detail === null || detail === "" ? known.description : detail}`
}

/** What the operator can do about an error that concerns the whole partition, as a sentence to append; "" if nothing is known. */
export const remedyFor = (code: number, detail: string | null, topic: string): string => {
  switch (kafkaError(code).name) {
    case "TOPIC_AUTHORIZATION_FAILED":
      return `. Give the flow's principal on the target an ACL that allows Write on topic ${topic}, and remove any DENY that overrides the ACL`
    case "NOT_ENOUGH_REPLICAS":
    case "NOT_ENOUGH_REPLICAS_AFTER_APPEND":
      // Brokers also use this code for transaction coordinator errors, which the detail then names.
      return detail !== null && /transaction/i.test(detail)
        ? ""
        : `. Fewer replicas are in sync than min.insync.replicas of ${topic}: restart the brokers that are down, or lower it`
    case "LEADER_NOT_AVAILABLE":
    case "KAFKA_STORAGE_ERROR":
      return ". Check the target brokers that hold the partition's replicas, and their log directories"
    case "REQUEST_TIMED_OUT":
      return ". The partition's followers are slow: check them, or raise producer.override.request.timeout.ms"
    case "UNKNOWN_TOPIC_OR_PARTITION":
    case "UNKNOWN_TOPIC_ID":
      return ". If the flow cannot create the topic or its partitions, create them on the target"
    case "INVALID_TOPIC_EXCEPTION":
      return `. Clients cannot write to ${topic}: exclude its source topic, or map that to another name`
    case "POLICY_VIOLATION":
    case "UNKNOWN_SERVER_ERROR":
      return ". The log of the partition's leader has the cause"
    default:
      return ""
  }
}

/** The target will never accept this batch unchanged (too large, bad timestamp, invalid record). Only its partition is blocked. */
export class RecordRefused extends Schema.TaggedError<RecordRefused>()("RecordRefused", {
  topic: Schema.String,
  partition: Schema.Int,
  code: Schema.Int,
  /** The broker's error message, if it sent one. */
  detail: Schema.NullOr(Schema.String),
  /** The rejected records by index in the batch, if the broker reports them (KIP-467). */
  recordErrors: Schema.Array(Schema.Struct({ batchIndex: Schema.Int, message: Schema.NullOr(Schema.String) })),
  /** "unknown" only if an earlier attempt with the same batch got no response. */
  written: Written
}) {
  override get message(): string {
    const records = this.recordErrors.slice(0, 3).map((e) =>
      `record ${e.batchIndex}${e.message === null ? "" : `: ${e.message}`}`
    )
    return `${partitionNameOf(this)} rejected a batch: ${describeCode(this.code, this.detail)}${
      records.length === 0 ? "" : ` [${records.join("; ")}]`
    }`
  }
}

/** The partition rejects every batch until an operator changes the target (an ACL, a policy, the topic). */
export class PartitionBlocked extends Schema.TaggedError<PartitionBlocked>()("PartitionBlocked", {
  topic: Schema.String,
  partition: Schema.Int,
  code: Schema.Int,
  detail: Schema.NullOr(Schema.String),
  written: Written
}) {
  override get message(): string {
    return `${partitionNameOf(this)} accepts no records: ${dropFinalPeriod(describeCode(this.code, this.detail))}${
      remedyFor(this.code, this.detail, this.topic)
    }`
  }
}

/** The batch was held back to keep order, because an earlier batch for the same partition failed. */
export class HeldBack extends Schema.TaggedError<HeldBack>()("HeldBack", {
  topic: Schema.String,
  partition: Schema.Int,
  written: Written
}) {
  override get message(): string {
    return `${partitionNameOf(this)}: not sent, because the target rejected an earlier batch`
  }
}

/** The batch was not acknowledged within delivery.timeout.ms. */
export class DeliveryTimedOut extends Schema.TaggedError<DeliveryTimedOut>()("DeliveryTimedOut", {
  topic: Schema.String,
  partition: Schema.Int,
  /** How long the producer tried. */
  afterMs: Schema.Number,
  /** The error of the last attempt. */
  reason: Schema.String,
  written: Written
}) {
  override get message(): string {
    return `${partitionNameOf(this)}: not confirmed within ${formatMs(this.afterMs)}: ${this.reason}`
  }
}

export type ProduceFailure = RecordRefused | PartitionBlocked | HeldBack | DeliveryTimedOut

const UNKNOWN_TOPIC: ReadonlySet<number> = new Set([UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID])

/** True if the topic or the partition does not exist on the target. */
export const isMissing = (error: ProduceFailure): boolean =>
  error._tag === "PartitionBlocked" && UNKNOWN_TOPIC.has(error.code)

/** True if retries will fail the same way until an operator creates the topic or changes an ACL or a config. */
export const isPermanentRejection = (error: ProduceFailure): boolean =>
  error._tag === "RecordRefused" || isMissing(error) ||
  (error._tag === "PartitionBlocked" && classifyProduceError(error.code).kind !== "retry")

/** A newer producer with the same transactional id has taken over. */
export class ProducerFenced extends Schema.TaggedError<ProducerFenced>()("ProducerFenced", {
  transactionalId: Schema.String,
  what: Schema.String
}) {
  override get message(): string {
    return `transactional id ${this.transactionalId}: ${this.what}`
  }
}

/** The open transaction must be aborted. The producer can be used again afterwards. */
export class TransactionMustAbort extends Schema.TaggedError<TransactionMustAbort>()("TransactionMustAbort", {
  what: Schema.String
}) {
  override get message(): string {
    return `the transaction must be aborted: ${this.what}`
  }
}

/** The target does not let this producer write at all, because an ACL is missing or an API is not supported. */
export class ProducerRefused extends plainError("ProducerRefused") {}

export type ProducerError = ProducerFenced | TransactionMustAbort | ProducerRefused

export const isProducerError = (error: unknown): error is ProducerError =>
  error instanceof ProducerFenced || error instanceof TransactionMustAbort || error instanceof ProducerRefused
