/**
 * Compares the topics of a flow that places records by key. Any source partition feeds any target partition, so each target topic is
 * compared as one log, and has one report.
 */
import { Effect } from "effect"
import type { WireError } from "../../kafka/wire/errors.ts"
import { lengthOf } from "../../kafka/group/fetch/rangeReader.ts"
import { size } from "../../util/offsetRanges.ts"
import { pluralize } from "../../util/plural.ts"
import { sumBy } from "../../util/sum.ts"
import { countBacklog, readBacklog } from "./backlog.ts"
import { countDifferences, describeComparison, listDifferences } from "./differences.ts"
import { readExpected } from "./expected.ts"
import { explain } from "./explain.ts"
import { findStaleKeys, NO_STALE_KEYS } from "./lastValues.ts"
import { countLeftOut } from "./leftOut.ts"
import { matchRecords } from "./match.ts"
import { matchPlaced, type PlacedTopic } from "./matchPlaced.ts"
import {
  type ComparedRange,
  type Comparison,
  emptyTarget,
  findReplayProblem,
  type MergedSources,
  type OtherWriters,
  type PlacementFacts,
  type RangePair,
  type TargetRange,
  trimToFlowStart
} from "./ranges.ts"
import { type Difference, emptyReport, LISTED, type VerifiedPartition, WHOLE_TOPIC } from "./report.ts"

/** The partitions of a topic as one log, in which each follows the one before it. */
const joinPartitions = Effect.fnUntraced(function*(comparison: Comparison, topic: string) {
  const parts: Array<TargetRange> = []
  let end = 0
  while (true) {
    const part = yield* comparison.findTarget(topic, parts.length)
    if (part === null) break
    parts.push({ ...part, shift: end - part.from })
    end += lengthOf([part])
  }
  const joined: PlacedTopic["target"] = { ...parts[0] ?? emptyTarget(topic, 0), from: 0, to: end, parts }
  return joined
})

/** Converts an offset of the joined log back. */
const locate = ({ parts }: PlacedTopic["target"], offset: number | null) => {
  const part = offset === null ? undefined : parts.find(({ shift = 0, to }) => offset < to + shift)
  return offset === null || part === undefined
    ? { targetOffset: null }
    : { targetPartition: part.partition, targetOffset: offset - (part.shift ?? 0) }
}

const findOtherWriters = (
  comparison: Comparison,
  { hasOtherRecords }: PlacementFacts,
  sources: ReadonlyArray<ComparedRange>,
  target: TargetRange
): OtherWriters => {
  const isPartial = sources.some(({ flowStart, from, logStart, recreated }) =>
    recreated || from > Math.max(logStart, flowStart ?? 0)
  )
  return isPartial || hasOtherRecords(target) ? "unmarked" : comparison.otherWriters(target, sources)
}

const describeCounts = (counts: ReadonlyArray<number>, replayed: number): ReadonlyArray<string> => [
  ...counts.length < 2 ? [] : [
    `the topic has had ${counts.join(", then ")} partitions, so a key's older records may be in another partition`
  ],
  ...replayed === 0 ? [] : [`replays have written ${pluralize(replayed, "record")} again`]
]

/** `isCounted`: false for a source partition whose filtered and failed records are in another topic's report. */
const compareTopic = Effect.fnUntraced(function*(
  whole: Comparison,
  placement: PlacementFacts,
  sources: ReadonlyArray<ComparedRange>,
  target: PlacedTopic["target"],
  isCounted: (source: ComparedRange) => boolean
): Effect.fn.Return<VerifiedPartition, WireError> {
  // The offset map of such a flow has no target offsets.
  const { findForeign: _foreign, findRuns: _runs, ...comparison } = whole
  const stored = placement.listCounts(target)
  const counts = stored.length > 0 ? stored : [target.parts.length]
  const otherWriters = findOtherWriters(comparison, placement, sources, target)
  const match = yield* matchPlaced(comparison, { ...placement, sources, target, counts, otherWriters })
  const pair: RangePair = {
    sources: sources.map((source) => ({ ...source, margin: 0, beforeTargetStart: 0 })),
    target,
    wholeTarget: target,
    targetMargin: 0,
    otherWriters
  }
  const skipped = match.skipped.filter((_, index) => isCounted(sources[index] as ComparedRange))
  const [fatal] = match.skipped.flatMap((one) => one.fatal ?? [])
  // The copy of a record that cannot be compared matches nothing either.
  const unmatched = matchRecords(match.missing.first, fatal === undefined ? match.extra.first : [])
  const found = yield* explain(comparison, pair, { ...unmatched, doubled: match.doubled.first })
  const compacted = target.compacted || sources.some((source) => source.compacted)
  const stale = found.stale ?? (compacted ? yield* findStaleKeys(comparison, pair) : NO_STALE_KEYS)
  const leftOut = yield* countLeftOut(comparison, skipped, found.deadLettered)
  const isPartial = [match.missing, match.extra, match.doubled].some(({ count, first }) => count > first.length)
  const problem = sources.map(findReplayProblem).find((one) => one !== null) ?? fatal?.problem ?? null
  const misplaced = match.misplaced.first.slice(0, LISTED).map(({ offset }): Difference => (
    { kind: "misplaced", sourceOffset: null, targetOffset: offset, parts: [] }
  ))
  const empty = emptyReport(sources, target.topic, WHOLE_TOPIC)
  const pending = sumBy(sources, ({ optionalTo, to, unprocessed }) => optionalTo - to + size(unprocessed))
  return {
    ...empty,
    sourceTopics: [...new Set(empty.sourceTopics)],
    source: { from: 0, to: lengthOf(sources), records: match.counts.source },
    target: { from: 0, to: target.to, records: match.counts.target },
    equal: countDifferences(found) + stale.count + match.misplaced.count === 0 && (compacted || !isPartial) &&
      problem === null,
    lost: found.lost.length,
    doubled: match.doubled.count,
    altered: found.altered.length,
    foreign: found.foreign.length,
    misplaced: match.misplaced.count,
    stale: stale.count,
    backlog: yield* countBacklog(comparison, pair),
    explained: {
      ...leftOut.counts,
      removedOnSource: match.counts.removedOnSource + found.removedOnSource,
      removedOnTarget: match.counts.removedOnTarget + found.removedOnTarget,
      otherWriters: match.counts.otherWriters,
      beforeTargetStart: match.counts.beforeTargetStart,
      notYetMirrored: comparison.endsEarly ? 0 : pending
    },
    differences: [...listDifferences(found, { hasPartitions: true }), ...misplaced]
      .map((one) => ({ ...one, ...locate(target, one.targetOffset) })),
    staleKeys: stale.listed.map((one) => ({ ...one, ...locate(target, one.targetOffset) })),
    diverted: leftOut.listed,
    notes: [
      ...describeCounts(counts, match.counts.replayed),
      ...yield* describeComparison(comparison, pair, found, {
        fatal,
        isPartial,
        expected: match.counts.source,
        otherWriters: match.counts.otherWriters
      })
    ],
    problem
  }
})

/** The source topics that feed each target topic. If transforms choose it, that takes a read of the sources. */
const findTargetTopics = Effect.fnUntraced(function*(comparison: Comparison, { routed, sources }: MergedSources) {
  const feeding = new Map<string, Set<string>>()
  const add = (target: string, source: string) => void feeding.getOrInsertComputed(target, () => new Set()).add(source)
  for (const source of routed ? sources : []) {
    const visitor = { keep: (topic: string) => add(topic, source.topic) }
    comparison.onMore(lengthOf([source]))
    yield* readExpected(comparison.source, source, visitor)
    yield* readBacklog(comparison, source, visitor)
  }
  const read = new Set(feeding.values().flatMap((topics) => topics))
  for (const { targetTopic, topic, usualTopic } of sources) if (!read.has(topic)) add(usualTopic ?? targetTopic, topic)
  return feeding
})

/** Returns one report for each target topic that these source partitions' records go to. */
export const comparePlaced = Effect.fnUntraced(function*(
  comparison: Comparison,
  placement: PlacementFacts,
  group: MergedSources
): Effect.fn.Return<ReadonlyArray<VerifiedPartition>, WireError> {
  const all = group.sources.map(trimToFlowStart)
  const reports: Array<VerifiedPartition> = []
  let reported = new Set<string>()
  for (const [topic, sourceTopics] of yield* findTargetTopics(comparison, { ...group, sources: all })) {
    const target = yield* joinPartitions(comparison, topic)
    const feeding = all.filter((source) => sourceTopics.has(source.topic))
    // The end offsets of a topic that transforms chose were only just read, so it may have newer records.
    const extend = (source: ComparedRange) =>
      Effect.map(comparison.sourceEnd(source), (optionalTo) => ({ ...source, optionalTo }))
    const sources = group.routed ? yield* Effect.forEach(feeding, extend) : feeding
    reports.push(yield* compareTopic(comparison, placement, sources, target, (one) => !reported.has(one.topic)))
    reported = reported.union(sourceTopics)
  }
  return reports
})
