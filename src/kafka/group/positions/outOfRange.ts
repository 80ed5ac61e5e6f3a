/**
 * Diagnoses OFFSET_OUT_OF_RANGE from the log's start and end offsets. Pure.
 *
 * - Below the log start offset: the records were deleted ("expired"). Holes from compaction or markers never cause this error.
 * - Past the log end offset: the log was truncated or the topic recreated. With on.source.gap: continue, reading resumes at the
 *   log start offset, because none of the current records is known to be mirrored and duplicates lose nothing. If leader
 *   epochs reveal the exact truncation point, validation finds it first.
 * - Within the log: the log changed between the two responses, so fetch again.
 */
import type { TopicPartition } from "../../wire/partitionName.ts"
import { GapError, type GapKind } from "../errors.ts"

export interface LogRange {
  /** The log start offset. */
  readonly start: number
  /** The log end offset (exclusive). */
  readonly end: number
}

export const makeGap = (at: TopicPartition, kind: GapKind, from: number, to: number): GapError =>
  new GapError({ kind, topic: at.topic, partition: at.partition, from, to, count: Math.abs(to - from) })

/** Returns null if the position is within the log. */
export const diagnoseOutOfRange = (at: TopicPartition, position: number, log: LogRange): GapError | null => {
  if (position < log.start) return makeGap(at, "expired", position, log.start)
  if (position > log.end) return makeGap(at, "beyond", position, log.start)
  return null
}

/** Detects truncation from an OffsetForLeaderEpoch response. Returns null if the position is still valid. */
export const detectTruncation = (
  at: TopicPartition,
  position: number,
  response: { readonly leaderEpoch: number; readonly endOffset: number }
): GapError | null =>
  // Negative values mean that the epoch's records have expired. The next fetch shows whether the position is out of range.
  response.endOffset < 0 || response.leaderEpoch < 0 || response.endOffset >= position
    ? null
    : makeGap(at, "truncated", position, response.endOffset)
