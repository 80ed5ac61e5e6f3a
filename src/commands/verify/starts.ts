/**
 * A comparison begins at the first record that both logs have. This accounts for the records before that, which only one of them has
 * (integrity/differences/judge.ts).
 */
import { Effect } from "effect"
import { countStarts, type StartCounts } from "../../checks/failover/startFindings.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { type LogPair, type Measurement, measureStarts } from "../../integrity/differences/measure.ts"
import type { Runs } from "../../offsets/runs.ts"
import type { MeasuredPair } from "../../integrity/differences/observe.ts"
import { UNLIMITED } from "../../integrity/differences/retention.ts"
import {
  between,
  EMPTY,
  endOf,
  fromOffsets,
  intersect,
  type RangeSet,
  size,
  subtract,
  union
} from "../../util/offsetRanges.ts"
import { sum } from "../../util/sum.ts"
import { readActual } from "./expected.ts"
import { alignRanges } from "./locate.ts"
import { type ComparedRange, type Comparison, isFlowAlone, type TargetRange, trimToReplay } from "./ranges.ts"
import { type Difference, LISTED, type VerifiedPartition } from "./report.ts"

export const toMeasuredPair = (
  source: ComparedRange,
  target: TargetRange,
  measured: Partial<Measurement> = {}
): MeasuredPair => ({
  source: { ...source, start: source.startOffset ?? source.logStart },
  copy: { ...target, start: target.startOffset ?? target.from, end: target.to },
  measured,
  sourceRetention: source.retention ?? UNLIMITED,
  // A config that someone else has set may still be in effect.
  copyRetention: target.wasDeleting === true ? UNLIMITED : target.retention ?? UNLIMITED
})

interface StartSources {
  readonly records: ControlRecords
  readonly findRuns: NonNullable<Comparison["findRuns"]>
  readonly findOpposite: (pair: LogPair) => Effect.Effect<ReadonlyArray<Runs>, WireError>
}

/** It reads the offset map only if one of the two logs has deleted records. */
export const makeStartMeasure = ({ findOpposite, findRuns, records }: StartSources): Comparison["starts"]["measure"] =>
  Effect.fnUntraced(function*(source, target) {
    const pair = toMeasuredPair(source, target)
    const isWhole = pair.source.start + pair.copy.start === 0
    const [fromSource, fromTarget] = [{ ...source, from: pair.source.start }, { ...target, from: pair.copy.start }]
    const own = isWhole ? null : (yield* findRuns(fromSource, fromTarget))?.runs ?? null
    const maps = { own, opposite: yield* findOpposite(pair) }
    return { measured: measureStarts(records, pair, maps, { isCompacted: source.compacted }), own }
  })

/** Records in more offsets than this are not counted, and each offset counts as one. */
const MAX_COUNTED_OFFSETS = 10_000

const listRecords = Effect.fnUntraced(function*(comparison: Comparison, target: TargetRange, offsets: RangeSet) {
  const [from, to] = [offsets[0]?.first ?? 0, endOf(offsets)]
  if (to - from > MAX_COUNTED_OFFSETS) return offsets
  const found: Array<number> = []
  yield* readActual(comparison.target, { ...target, from, to }, ({ offset }) => void found.push(offset))
  return intersect(offsets, fromOffsets(found))
})

/**
 * The target offsets before the copy of the source's first record. They include the records that no offset map lists, such as those of
 * another producer, so they mean nothing in a partition that has other writers.
 */
const listBeforeSourceStart = Effect.fnUntraced(function*(
  comparison: Comparison,
  source: ComparedRange,
  whole: TargetRange,
  report: VerifiedPartition,
  own: Runs | null
): Effect.fn.Return<RangeSet, WireError> {
  if (source.logStart === 0 || !isFlowAlone(comparison, whole, [source])) return EMPTY
  const [sources, target] = trimToReplay([source], whole)
  const { from } = target
  if (report.earlier === undefined) return between(from, report.target.from)
  if (target.hashing.offsets === true) return between(from, source.logStart)
  const runs = own ?? (yield* comparison.findRuns?.(source, target) ?? Effect.succeed(null))?.runs
  const first = runs?.from(source.logStart)
  if (first?.exact === true) return between(from, first.offset)
  return between(from, (yield* alignRanges(comparison, sources, target)).pair.target.from)
})

/**
 * The source offsets that the comparison by content has skipped, as far as no offset map shows them, and the end of those that the
 * flow was not meant to copy.
 */
const listSkipped = Effect.fnUntraced(function*(
  comparison: Comparison,
  source: ComparedRange,
  target: TargetRange,
  report: VerifiedPartition,
  hasMap: boolean
): Effect.fn.Return<{ readonly skipped: RangeSet; readonly flowStart: number }, WireError> {
  const first = Math.max(source.logStart, source.flowStart ?? 0)
  const end = first + report.explained.beforeTargetStart + (report.deleted ?? 0)
  // A target that has deleted nothing never had them, which on.target.recreated or on.target.renamed has accepted.
  if ((target.deletedOffsets ?? 0) === 0 && end > first) {
    // Its log cleaner may have removed the first copies, though.
    const mapped = target.compacted ? yield* comparison.findRuns?.(source, target) ?? Effect.succeed(null) : null
    const flowStart = Math.min(end, mapped?.runs.sourceStart ?? end)
    return { skipped: between(source.logStart, flowStart), flowStart }
  }
  const unlisted = hasMap ? EMPTY : between(first, end)
  if ((target.passedOver ?? 0) === 0 || first === source.logStart) return { skipped: unlisted, flowStart: 0 }
  // The flow has taken over its predecessor's copies, and only their contents show where they begin.
  const { pair } = yield* alignRanges(comparison, ...trimToReplay([source], target))
  const inheritedFrom = Math.min(first, pair.sources[0]?.from ?? first)
  return { skipped: union(between(source.logStart, inheritedFrom), unlisted), flowStart: inheritedFrom }
})

const countSource = Effect.fnUntraced(function*(
  comparison: Comparison,
  source: ComparedRange,
  target: TargetRange,
  report: VerifiedPartition
): Effect.fn.Return<StartCounts & { readonly foreign: RangeSet }, WireError> {
  const { measured: mapped, own } = yield* comparison.starts.measure(source, target)
  // A map that is missing or approximate here shows less than the comparison by content has skipped.
  const hasMap = own?.from(source.logStart)?.exact === true
  const { flowStart, skipped } = yield* listSkipped(comparison, source, target, report, hasMap)
  const before = subtract(yield* listBeforeSourceStart(comparison, source, target, report, own), mapped.onlyOnCopy)
  const foreign = yield* comparison.findForeign?.(source, target, before) ?? Effect.succeed(EMPTY)
  // After `reverse`, a comparison begins past offset 0 of a source that has deleted nothing.
  const mayBePurged = source.startOffset !== 0 && comparison.otherWriters(target, [source]) === null
  const unmapped = mayBePurged ? subtract(before, foreign) : EMPTY
  const { onlyOnCopy: { expired, kept }, onlyOnSource } = yield* comparison.starts.judge(
    toMeasuredPair(source, target, {
      ...mapped,
      flowStart: Math.max(mapped.flowStart, flowStart),
      onlyOnSource: union(mapped.onlyOnSource, skipped),
      onlyOnCopy: union(mapped.onlyOnCopy, unmapped)
    })
  )
  // Most unmapped offsets are markers. They are fetched only if that decides whether the copy has anything more.
  const keptMapped = subtract(kept, unmapped)
  const onlyOnCopy = {
    expired: hasMap ? subtract(expired, unmapped) : expired,
    kept: keptMapped.length > 0 || kept.length === 0 ? keptMapped : yield* listRecords(comparison, target, kept)
  }
  // The comparison has read the skipped offsets that nothing excuses, and has counted their records.
  const lost = subtract(onlyOnSource.lost, skipped)
  return { ...countStarts({ onlyOnSource: { ...onlyOnSource, lost }, onlyOnCopy }, mapped), foreign }
})

const addCounts = <Key extends string>(all: ReadonlyArray<Partial<Record<Key, number>> | undefined>) => {
  const total: Partial<Record<Key, number>> = {}
  for (const counts of all) for (const key in counts) total[key] = (total[key] ?? 0) + (counts[key] ?? 0)
  return total
}

const addForeign = (report: VerifiedPartition, offsets: RangeSet): VerifiedPartition => {
  if (offsets.length === 0) return report
  const listed = offsets.slice(0, LISTED).flatMap(({ first, last }) =>
    Array.from({ length: Math.min(LISTED, last + 1 - first) }, (_, n): Difference => (
      { kind: "foreign", sourceOffset: null, targetOffset: first + n, parts: [] }
    ))
  )
  const { foreign = [], other = [] } = Object.groupBy(
    report.differences,
    ({ kind }) => kind === "foreign" ? kind : "other"
  )
  return {
    ...report,
    equal: false,
    foreign: report.foreign + size(offsets),
    differences: [...other, ...[...listed, ...foreign].slice(0, LISTED)]
  }
}

export const DELETED =
  "the target has deleted records that the source still has, and its retention does not explain that"

/** Completes a partition's report. The clients of a promoted topic may delete what they like, so that is left as it is. */
export const addStarts = Effect.fnUntraced(function*(
  comparison: Comparison,
  sources: ReadonlyArray<ComparedRange>,
  report: VerifiedPartition
): Effect.fn.Return<VerifiedPartition, WireError> {
  const target = report.problem === null ? yield* comparison.findTarget(report.targetTopic, report.partition) : null
  if (target === null || target.isPromoted === true) return report
  const feeding = sources.filter(({ topic }) => report.sourceTopics.includes(topic))
  const counts = yield* Effect.forEach(feeding, (source) => countSource(comparison, source, target, report))
  const { lost: mappedLost = 0, ...excused } = addCounts(counts.map(({ onlyOnSource }) => onlyOnSource))
  const onlyOnTarget = addCounts(counts.map((one) => one.onlyOnTarget))
  // The map also covers the records from before a `reverse`, and those that were mirrored out of order.
  const deleted = Math.max(report.deleted ?? 0, mappedLost)
  const further = deleted - (report.deleted ?? 0)
  const isShared = feeding.length > 1 || comparison.otherWriters(target, feeding) !== null
  const deletableEnd = isShared ? undefined : counts[0]?.deletableEnd
  return {
    ...addForeign(report, counts.map(({ foreign }) => foreign).reduce(union, EMPTY)),
    ...further > 0 &&
      { equal: false, lost: report.lost + further, deleted, notes: [...new Set([...report.notes, DELETED])] },
    ...sum(Object.values(excused)) > 0 && { onlyOnSource: excused },
    ...sum(Object.values(onlyOnTarget)) > 0 && { onlyOnTarget },
    ...deletableEnd !== undefined && { deletableEnd },
    ...counts.some(({ needsNewCopy }) => needsNewCopy) && { needsNewCopy: true },
    ...counts.some(({ lacksKeys }) => lacksKeys) && { lacksKeys: true }
  }
})
