/** Aligning skips the source records that precede the target's first one. This finds those that the target should still have. */
import { Effect } from "effect"
import { between, contains, endOf } from "../../util/offsetRanges.ts"
import { isOptional, readExpected } from "./expected.ts"
import { alignRanges } from "./locate.ts"
import type { Comparison, RangePair, ComparedRange, TargetRange } from "./ranges.ts"
import { type Difference, LISTED, type VerifiedPartition } from "./report.ts"
import { DELETED, toMeasuredPair } from "./starts.ts"

interface DeletedCopies {
  count: number
  /** The first ones. */
  readonly listed: Array<Difference>
}

/** Counts the source records below the offset `end` that precede the target's first record, and that nothing excuses. */
const countUnexcused = Effect.fnUntraced(
  function*(comparison: Comparison, { sources, wholeTarget: target }: RangePair, end: number, found: DeletedCopies) {
    if ((target.deletedOffsets ?? 0) === 0 || target.isPromoted === true) return
    for (const source of sources.filter(({ beforeTargetStart }) => beforeTargetStart > 0)) {
      const onlyOnSource = between(source.from - source.beforeTargetStart, Math.min(source.from, end))
      const { lost } = (yield* comparison.starts.judge(toMeasuredPair(source, target, { onlyOnSource }))).onlyOnSource
      const [from, to] = [lost[0]?.first ?? 0, endOf(lost)]
      comparison.onMore(to - from)
      yield* readExpected(
        comparison.source,
        { ...source, from, to },
        {
          keep: (targetTopic, { offset }, loopedBack) => {
            if (targetTopic !== target.topic || loopedBack || isOptional(source, offset) || !contains(lost, offset)) {
              return
            }
            if (++found.count > LISTED) return
            found.listed.push({ kind: "lost", sourceOffset: offset, targetOffset: null, parts: [] })
          }
        }
      )
    }
  }
)

/**
 * Counts the records whose copies the target has deleted before its retention would. `pair` is the aligned form of `sources`
 * and `target`. It starts at the latest replay, so the records before that are aligned separately.
 */
export const findDeletedCopies = Effect.fnUntraced(
  function*(comparison: Comparison, sources: ReadonlyArray<ComparedRange>, target: TargetRange, pair: RangePair) {
    const found: DeletedCopies = { count: 0, listed: [] }
    const replayedFrom = pair.sources[0]?.logStart ?? 0
    if ((target.deletedOffsets ?? 0) > 0 && replayedFrom > (sources[0]?.logStart ?? 0)) {
      yield* countUnexcused(comparison, (yield* alignRanges(comparison, sources, target)).pair, replayedFrom, found)
    }
    yield* countUnexcused(comparison, pair, Infinity, found)
    return found
  }
)

export const addDeletedCopies = (
  report: VerifiedPartition,
  { count, listed }: DeletedCopies
): VerifiedPartition => {
  if (count === 0) return report
  const { lost = [], other = [] } = Object.groupBy(report.differences, ({ kind }) => kind === "lost" ? kind : "other")
  return {
    ...report,
    equal: false,
    lost: report.lost + count,
    deleted: count,
    explained: { ...report.explained, beforeTargetStart: Math.max(0, report.explained.beforeTargetStart - count) },
    differences: [...[...listed, ...lost].slice(0, LISTED), ...other],
    notes: [...report.notes, DELETED]
  }
}
