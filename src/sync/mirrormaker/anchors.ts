/** Describes MirrorMaker 2's copies of a partition as runs of the offset map. Pure. */
import { exactRun, looseRun, type Run } from "../../offsets/run.ts"

/** The copies of the records from the offset `source` on are at or after the offset `target`. */
export type Anchor =
  & { readonly source: number; readonly target: number }
  /** Each earlier record has a copy below this offset. An exact anchor shows that by its `target`. */
  & { readonly earlierEnd?: number }
  & (
    /** `target` is the copy of the source offset `record`, which is the first record from `source` on. */
    | { readonly kind: "exact"; readonly record: number }
    /** `target` may precede that copy. */
    | { readonly kind: "early" }
  )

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
  let next = { source: 0, target: 0 }
  const fillUpTo = (source: number): void => {
    if (source <= next.source) return
    const later = sorted.filter((one) => one.source >= source)
    const end = later.reduce((lowest, one) => Math.min(lowest, findEarlierEnd(one)), targetEnd)
    runs.push(looseRun(next.source, source - next.source, next.target, end - 1))
  }
  for (const anchor of sorted) {
    // Only markers and aborted records separate this anchor from the previous one.
    if (anchor.source < next.source) continue
    fillUpTo(anchor.source)
    if (anchor.kind === "exact") {
      runs.push(exactRun(anchor.record, 1, anchor.target))
      next = { source: anchor.record + 1, target: anchor.target + 1 }
    } else next = { source: anchor.source, target: Math.max(anchor.target, next.target) }
  }
  fillUpTo(sourceEnd)
  return runs
}
