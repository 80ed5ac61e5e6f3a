/**
 * Errors of a group consumer.
 *
 * - MembershipError: the coordinator or librdkafka rejected an operation. If `rebalanced` is true nothing is lost, because the
 *   partition's new owner rereads the records.
 * - GapError, PositionError, SourceRecordError: one partition is stopped. The others continue.
 */
import { Schema } from "effect"
import { pluralize } from "../../util/plural.ts"
import { type ConnectionError, isEncodingBug, type WireError } from "../wire/errors.ts"
import { partitionNameOf } from "../wire/partitionName.ts"
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR,
  REQUEST_TIMED_OUT
} from "../wire/protocol/errorCodes.ts"

/** Codes that mean the member's assignment has ended. The negative ones are librdkafka's. */
const REBALANCED: ReadonlySet<number> = new Set([22, 25, 27, 110, 113, -142, -167, -168])
/** The coordinator is busy, loading or has moved. Such an error is not caused by any one topic. */
export const COORDINATOR_CODES: ReadonlySet<number> = new Set([
  REQUEST_TIMED_OUT,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR
])
/** librdkafka's own codes for a broker that is down, unknown or slow. */
const NO_RESPONSE = [-195, -185, -180, -187, -193, -178, -192, -197, -172]
/** Also NETWORK_EXCEPTION, UNKNOWN_TOPIC_OR_PARTITION and UNSTABLE_OFFSET_COMMIT. */
const RETRIABLE: ReadonlySet<number> = new Set([...COORDINATOR_CODES, ...NO_RESPONSE, 13, 3, 88])

export class MembershipError extends Schema.TaggedError<MembershipError>()("MembershipError", {
  /** "connect", "subscribe", "commit", "committed", "poll", "assign" */
  operation: Schema.String,
  groupId: Schema.String,
  /** Kafka's error code; negative: librdkafka's own. */
  code: Schema.Int,
  what: Schema.String
}) {
  /** The assignment changed under the operation. Nothing is lost. */
  get rebalanced(): boolean {
    return REBALANCED.has(this.code)
  }
  /** The same request may succeed later. */
  get retriable(): boolean {
    return RETRIABLE.has(this.code)
  }
  override get message(): string {
    return `group ${this.groupId}: ${this.operation}: ${this.what} (${this.code})`
  }
}

/** librdkafka's codes for connection errors, which have no Kafka error code. */
const codeOfConnection: Readonly<Record<ConnectionError["kind"], number>> = {
  refused: -195,
  closed: -195,
  resolve: -193,
  timeout: -185,
  tls: -181,
  authentication: -169
}

const codeOf = (error: WireError): number => {
  switch (error._tag) {
    case "BrokerError":
      return error.code
    case "ConnectionError":
      return codeOfConnection[error.kind]
    case "UnsupportedError":
      return -165
    case "ProtocolError":
      // A malformed response may be fine on retry. A request that cannot be encoded never will be.
      return isEncodingBug(error) ? -1 : -195
  }
}

/** Converts a wire error to a MembershipError, with the code that librdkafka would report. */
export const membershipError = (groupId: string, operation: string, error: WireError): MembershipError =>
  new MembershipError({ operation, groupId, code: codeOf(error), what: error.message })

/** Wraps a defect in a rebalance handler. */
export const handlerDefectError = (groupId: string, defect: unknown): MembershipError =>
  new MembershipError({ operation: "poll", groupId, code: -1, what: `a rebalance handler failed: ${String(defect)}` })

/**
 * Why a range of offsets will not be mirrored, or why the position is invalid:
 * - expired: the source deleted the records (retention, DeleteRecords) before they were read.
 * - truncated: the source log was truncated below the position (unclean leader election), so those offsets are reused.
 * - recreated: the topic was deleted and recreated with the same name.
 * - beyond: the position is past the log end offset, and truncation cannot be distinguished from recreation.
 */
export type GapKind = "expired" | "truncated" | "recreated" | "beyond"

export class GapError extends Schema.TaggedError<GapError>()("GapError", {
  kind: Schema.Literals(["expired", "truncated", "recreated", "beyond"]),
  topic: Schema.String,
  partition: Schema.Int,
  /** The position that the source no longer has. */
  from: Schema.Int,
  /** Where reading resumes with on.source.gap: continue. */
  to: Schema.Int,
  /** The number of offsets between `from` and `to`: an upper bound on the affected records. */
  count: Schema.Int
}) {
  override get message(): string {
    const where = partitionNameOf(this)
    switch (this.kind) {
      case "expired":
        return `${where}: offsets ${this.from} to ${this.to - 1} (at most ${
          pluralize(this.count, "record")
        }) are gone from the source, ` +
          `deleted before they were mirrored`
      case "truncated":
        return `${where}: the source's log was truncated at ${this.to}: offsets ${this.to} to ${
          this.from - 1
        } were mirrored and ` +
          `now belong to different records`
      case "recreated":
        return `${where}: the topic was deleted and recreated on the source; position ${this.from} belonged to the old one`
      case "beyond":
        return `${where}: position ${this.from} is above the end of the source's log: the topic was truncated or recreated`
    }
  }
}

/** No committed offset, and auto.offset.reset is none. */
export class PositionError extends Schema.TaggedError<PositionError>()("PositionError", {
  topic: Schema.String,
  partition: Schema.Int,
  groupId: Schema.String
}) {
  override get message(): string {
    return `${partitionNameOf(this)}: group ${this.groupId} has no committed offset and auto.offset.reset is none; ` +
      `set it to earliest or latest, or commit an offset for the group`
  }
}

/** The source's response for one partition is unusable: corrupt record batches or a non-retriable error code. */
export class SourceRecordError extends Schema.TaggedError<SourceRecordError>()("SourceRecordError", {
  topic: Schema.String,
  partition: Schema.Int,
  offset: Schema.Int,
  what: Schema.String
}) {
  override get message(): string {
    return `${partitionNameOf(this)} at offset ${this.offset}: ${this.what}`
  }
}

/** Why a partition is stopped. */
export type PartitionProblem = GapError | PositionError | SourceRecordError
