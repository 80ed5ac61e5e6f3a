/** Computes the holes: offsets that the share group has passed, but that are neither done nor undecided (ledger rule R12). Pure. */
import { between, endOf, intersect, type RangeSet, rangeSet, subtract, union } from "../../util/offsetRanges.ts"

export interface HoleView {
  /** The offsets that the group has acknowledged or archived, or a subset. Empty if it has not started. */
  readonly passed: RangeSet
  /** The source's log start offset. */
  readonly logStart: number
  readonly done: RangeSet
  /** Offsets in open transactions. They are checked again later. */
  readonly undecided: ReadonlyArray<RangeSet>
  /** The flow's start offset. If null, offsets before the first one in the ledger are ignored. */
  readonly firstOffset: number | null
}

export interface Holes {
  /** To be fetched and mirrored. */
  readonly missing: RangeSet
  /** Skipped by the group and since deleted by the source. They may have held records, or only aborted ones. */
  readonly gone: RangeSet
}

export const findHoles = (view: HoleView): Holes => {
  const { firstOffset, passed, done, logStart, undecided } = view
  const first = done[0]?.first
  const end = endOf(passed)
  // Nothing is missing before the flow's start offset or, if that is unknown, before the first offset in the ledger.
  const from = Math.min(firstOffset ?? Infinity, first ?? Infinity)
  if (from === Infinity) return { missing: [], gone: [] }
  const notDone = subtract(passed, union(done, rangeSet(undecided.flat())))
  return {
    missing: intersect(notDone, between(Math.max(logStart, from), end)),
    gone: first === undefined ? [] : intersect(intersect(notDone, between(first, end)), between(0, logStart))
  }
}
