/**
 * Divides the offsets of a source partition by what has become of them. Lag, catch-up, gaps, readiness, `verify` and `promote`
 * gather different facts, and all draw their conclusions here. Pure.
 *
 * A partition whose offsets are unknown has no account. It never counts as caught up, and its flow is not ready (progress/lag/hiddenTopics.ts).
 */
import { between, EMPTY, intersect, type RangeSet, size, subtract } from "../util/offsetRanges.ts"

export interface PartitionFacts {
  /** The flow has processed every offset below this one, or it starts here. */
  readonly position: number
  readonly logStart: number
  /** The last stable offset, or an earlier end offset that the caller waits for. */
  readonly end: number
  /** Default: `end`, which is right for a flow that reads uncommitted records. */
  readonly highWatermark?: number | undefined
  /** Further offsets that the flow has processed, as the ledger or this process's acknowledgements show. */
  readonly done?: RangeSet | undefined
  /**
   * A share group's lag (KIP-1226), read after `highWatermark`. It is current even if the group's start offset is stale. It
   * leaves out aborted records, and includes those of open transactions.
   */
  readonly shareLag?: number | null | undefined
  /** Processed offsets that were dead-lettered or skipped, and not mirrored since. */
  readonly leftOut?: RangeSet | undefined
}

/** The sets are disjoint. An offset in none of them is done: it was mirrored, holds no record, or the file's rules leave it out. */
export interface PartitionAccount {
  /** The first offset that waits. If none does, it is at least the end offset. */
  readonly position: number
  /** The flow has yet to process these. */
  readonly waiting: RangeSet
  /** How many of them are left. A share group may have processed some without showing which. */
  readonly lag: number
  /** These wait behind an open transaction. */
  readonly held: RangeSet
  /** The source has deleted these before they were processed. */
  readonly gap: RangeSet
  /** The source still has these, and the target does not. */
  readonly leftOut: RangeSet
}

export const accountFor = (facts: PartitionFacts): PartitionAccount => {
  const { done = EMPTY, end, leftOut = EMPTY, logStart, position } = facts
  const held = between(end, facts.highWatermark ?? end)
  const retained = between(logStart, end)
  const unprocessed = subtract(between(Math.max(position, logStart), end), done)
  const lag = Math.min(size(unprocessed), Math.max(0, (facts.shareLag ?? Infinity) - size(held)))
  const waiting = lag === 0 ? EMPTY : unprocessed
  return {
    position: waiting[0]?.first ?? Math.max(position, end),
    waiting,
    lag,
    held,
    gap: subtract(between(position, logStart), done),
    leftOut: subtract(intersect(leftOut, retained), waiting)
  }
}
