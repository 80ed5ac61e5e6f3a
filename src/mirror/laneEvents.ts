/**
 * A lane's events, for metrics, status and the log. They fire once per delivery or `CopyUnit` (source offsets that are
 * acknowledged together), never per mirrored record.
 */
import type { RangeSet } from "../util/offsetRanges.ts"
import type { CopyUnit } from "./copy/copyUnit.ts"
import type { Delivery, AckSummary, OffsetAck } from "./sources/delivery.ts"
import type { BlockReason } from "./queueItem.ts"

export interface LaneEvents {
  readonly acquired: (delivery: Delivery) => void
  /** These offsets were mirrored by an earlier transaction, and are accepted without being written again. */
  readonly alreadyDone: (delivery: Delivery, ranges: RangeSet) => void
  /** The source has deleted these offsets, and another lane has mirrored later ones. They are not written. */
  readonly overtaken: (delivery: Delivery, ranges: RangeSet) => void
  /** All records of a `CopyUnit` (source offsets that are acknowledged together) are committed on the target. */
  readonly mirrored: (delivery: Delivery, unit: CopyUnit, wallMs: number) => void
  readonly acknowledged: (
    delivery: Delivery,
    acks: ReadonlyArray<OffsetAck>,
    summary: AckSummary,
    wallMs: number
  ) => void
  /** Returns the function to call when the write ends. /status shows the wait long before request.timeout.ms has passed. */
  readonly writeStarted: (wallMs: number) => () => void
  readonly transaction: (outcome: "committed" | "aborted" | "fenced") => void
  readonly blocked: (delivery: Delivery, reason: string, details?: Omit<BlockReason, "reason">) => void
  /** Fires before `blocked` if a record is rejected or unreadable, so that the operator has to act. */
  readonly rejected: (delivery: Delivery, offset?: number) => void
  readonly unblocked: (delivery: Delivery) => void
  /**
   * Like `skipped`, this fires after the commit, once for all records of a delivery that failed with the same message, or with
   * the same class of a user's error.
   */
  readonly deadLettered: (delivery: Delivery, offsets: RangeSet, error: Error, wallMs: number) => void
  readonly skipped: (delivery: Delivery, offsets: RangeSet, error: Error, wallMs: number) => void
}
