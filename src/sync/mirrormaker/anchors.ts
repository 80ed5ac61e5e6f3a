/**
 * Describes MirrorMaker 2's copies of a partition as runs of the offset map, when a flow takes over from it. Pure.
 *
 * The target offsets of those copies are unknown, except at the *anchors*: the points where a group lags, for which laggingGroups.ts
 * has searched the copy. An example: source offsets 0 to 99 have their copies below 120, and a group at 40 has found its copy at 55.
 *
 *     loose   source  0..39  ->  somewhere in target 0..54
 *     exact   source 40      ->  target 55
 *     loose   source 41..99  ->  somewhere in target 56..119
 */
import { exactRun, looseRun, type Run } from "../../offsets/run.ts"

interface AnchorOffsets {
  readonly source: number
  /** The records from the offset `source` on have their copies at or after this offset. */
  readonly target: number
  /** Each record before `source` has a copy below this offset. Default: `target` in an exact anchor, and no bound in an early one. */
  readonly earlierEnd?: number
}

/** `record` is the source offset of the first record from `source` on, and `target` is the offset of its copy. */
type ExactAnchor = AnchorOffsets & { readonly kind: "exact"; readonly record: number }

/** `target` is only a lower bound, so a group that resumes there may read some records again. */
type EarlyAnchor = AnchorOffsets & { readonly kind: "early" }

export type Anchor = ExactAnchor | EarlyAnchor

const findEarlierEnd = ({ earlierEnd, kind, target }: Anchor): number =>
  earlierEnd ?? (kind === "exact" ? target : Infinity)

/** The source offsets below `sourceEnd` have their copies below `targetEnd`. The anchors divide that range. */
export const toAnchoredRuns = (
  anchors: ReadonlyArray<Anchor>,
  sourceEnd: number,
  targetEnd: number
): ReadonlyArray<Run> => {
  const sorted = anchors.toSorted((a, b) => a.source - b.source)
  const runs: Array<Run> = []
  // Where the next run begins.
  let next = { source: 0, target: 0 }
  const addLooseRunUpTo = (source: number): void => {
    if (source <= next.source) return
    const laterAnchors = sorted.filter((one) => one.source >= source)
    const copiesEnd = laterAnchors.reduce((lowest, one) => Math.min(lowest, findEarlierEnd(one)), targetEnd)
    runs.push(looseRun(next.source, source - next.source, next.target, copiesEnd - 1))
  }
  for (const anchor of sorted) {
    // Only markers and aborted records separate this anchor from the previous one.
    if (anchor.source < next.source) continue
    addLooseRunUpTo(anchor.source)
    if (anchor.kind === "exact") {
      runs.push(exactRun(anchor.record, 1, anchor.target))
      next = { source: anchor.record + 1, target: anchor.target + 1 }
    } else next = { source: anchor.source, target: Math.max(anchor.target, next.target) }
  }
  addLooseRunUpTo(sourceEnd)
  return runs
}
