/**
 * The typed failures of a request to a broker.
 *
 * - BrokerError: the broker responded with an error code.
 * - ConnectionError: there was no response. If `outcome` is "unknown", a write may have been applied.
 * - ProtocolError (protocol/bytes.ts): a malformed response, or a request that this client could not encode (`own`).
 *   The latter is a bug; treating it as a broker fault would retry it silently forever.
 * - UnsupportedError: the broker does not support the API in any version that this client does.
 * - OperationFailed: every response was valid, but an operation of several requests has not succeeded.
 */
import { Schema } from "effect"
import { ProtocolError } from "./protocol/bytes.ts"
import { OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC_OR_PARTITION } from "./protocol/errorCodes.ts"
import { type ErrorClass, kafkaError } from "./protocol/kafkaErrors.ts"

export class BrokerError extends Schema.TaggedError<BrokerError>()("BrokerError", {
  /** Kafka's API name ("Produce"). */
  api: Schema.String,
  code: Schema.Int,
  /** The affected resource, for the message: "orders-3", "group onceover", or "". */
  subject: Schema.String,
  /** The broker's error message, if any. */
  detail: Schema.NullOr(Schema.String)
}) {
  get class(): ErrorClass {
    return kafkaError(this.code).class
  }
  override get message(): string {
    const known = kafkaError(this.code)
    const about = this.subject === "" ? "" : ` for ${this.subject}`
    const description = this.detail === null || this.detail === "" ? known.description : this.detail
    return `${this.api}${about}: ${known.name} (${this.code}): ${description}`
  }
}

export const brokerError = (api: string, code: number, subject: string, detail: string | null = null): BrokerError =>
  new BrokerError({ api, code, subject, detail })

/** No broker knows the topic any more. Only a caller that selects its topics again has a reason to retry. */
export class TopicDeleted extends BrokerError {
  constructor(cluster: string, topic: string) {
    const detail = `no broker of "${cluster}" has this topic`
    super({ api: "Metadata", code: UNKNOWN_TOPIC_OR_PARTITION, subject: topic, detail })
  }
}

export const isOutOfRange = (error: WireError): boolean =>
  error._tag === "BrokerError" && error.code === OFFSET_OUT_OF_RANGE

export class ConnectionError extends Schema.TaggedError<ConnectionError>()("ConnectionError", {
  /** "host:port" */
  address: Schema.String,
  kind: Schema.Literals(["refused", "closed", "timeout", "tls", "authentication", "resolve"]),
  /** "unsent": the request was never sent. "unknown": the broker may have processed it. */
  outcome: Schema.Literals(["unsent", "unknown"]),
  what: Schema.String,
  /** The broker was reached, but the login could not get a token or a ticket. */
  isLogin: Schema.optionalKey(Schema.Boolean),
  /** The broker has a lasting problem while others respond (avoidedBrokers.ts). */
  isAvoided: Schema.optionalKey(Schema.Boolean),
  /** The size of the request in flight, if that is large enough to be the reason for a closed connection or a timeout. */
  requestBytes: Schema.optionalKey(Schema.Number)
}) {
  override get message(): string {
    return `${this.address}: ${this.what}`
  }
}

export class UnsupportedError extends Schema.TaggedError<UnsupportedError>()("UnsupportedError", {
  api: Schema.String,
  what: Schema.String
}) {
  override get message(): string {
    return this.what
  }
}

/** Its tag is "ProtocolError", by which programs catch it. Code in this project tells it apart by its class and `reason`. */
export class OperationFailed extends ProtocolError {
  readonly reason: OperationFailureReason

  constructor(reason: OperationFailureReason, what: string) {
    super({ what })
    this.reason = reason
  }
}

export type OperationFailureReason =
  | "timeout"
  | "no-leader"
  | "open-transaction"
  | "group-has-members"
  /** A topic or a group could not be read. */
  | "unreadable"
  /** A write was not acknowledged, so its outcome is unknown. */
  | "unacknowledged"
  /** A broker has rejected a write. */
  | "rejected"

/** Whether this client failed to encode a request. Nothing was sent, and a retry cannot succeed. */
export const isEncodingBug = (error: WireError): boolean => error._tag === "ProtocolError" && error.own === true

/** The connection closed while the request was in flight, so the broker may have carried it out. */
export const isClosedInFlight = (error: WireError): boolean =>
  error._tag === "ConnectionError" && error.kind === "closed" && error.outcome === "unknown"

export type WireError = BrokerError | ConnectionError | ProtocolError | UnsupportedError
