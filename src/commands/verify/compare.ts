/** Compares source partitions with their target partitions: side by side, then by sums, then the records that make those differ. */
import { Effect } from "effect"
import { lengthOf } from "../../kafka/group/fetch/rangeReader.ts"
import { predictTargetTopic } from "../../mirror/transforms/routed.ts"
import { size } from "../../util/offsetRanges.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"
import { addAmbiguous } from "./ambiguous.ts"
import { countBacklog, readBacklog } from "./backlog.ts"
import { findCandidates, type SumPair } from "./candidates.ts"
import { nameConverters } from "./converters.ts"
import { addDeletedCopies, findDeletedCopies } from "./deletedCopies.ts"
import { countDifferences, describeComparison, listDifferences } from "./differences.ts"
import { bucketOf, BUCKETS, Fingerprints, type HashOptions, RecordHasher, Sums } from "./digest.ts"
import { readActual, readExpected } from "./expected.ts"
import { explain, type Explanation } from "./explain.ts"
import { compareInOrder, type EqualInOrder } from "./inOrder.ts"
import { findStaleKeys, NO_STALE_KEYS } from "./lastValues.ts"
import { countLeftOut, scanSource, type Skipped } from "./leftOut.ts"
import { alignRanges } from "./locate.ts"
import { applyEarlierConfigs, findCleanedOriginals } from "./logHistory.ts"
import { dropOutOfOrder } from "./outOfOrder.ts"
import {
  type Comparison,
  emptyTarget,
  findReplayProblem,
  findUncomparedDamage,
  type RangePair,
  type Reach,
  type MergedSources,
  type ComparedRange,
  type TargetRange,
  trimToReplay
} from "./ranges.ts"
import { emptyReport, type VerifiedPartition } from "./report.ts"
import { sumBy } from "../../util/sum.ts"

interface SourceSums {
  /** By target topic: the sums of its records, and the source topics that they come from. */
  readonly targets: Map<string, { readonly sums: Sums; readonly sourceTopics: Set<string> }>
  /** By source topic. */
  readonly skipped: Map<string, Skipped>
  /** A record's provenance header names the target. */
  hasLoopedBack: boolean
}

const addTarget = ({ targets }: SourceSums, targetTopic: string, sourceTopic: string): Sums => {
  let target = targets.get(targetTopic)
  if (target === undefined) targets.set(targetTopic, target = { sums: new Sums(BUCKETS), sourceTopics: new Set() })
  target.sourceTopics.add(sourceTopic)
  return target.sums
}

const sumSources = Effect.fnUntraced(function*(
  comparison: Comparison,
  sources: ReadonlyArray<ComparedRange>,
  hashing: HashOptions
): Effect.fn.Return<SourceSums, WireError> {
  comparison.onMore(lengthOf(sources))
  const result: SourceSums = { targets: new Map(), skipped: new Map(), hasLoopedBack: false }
  const hasher = new RecordHasher(hashing)
  for (const source of sources) {
    const skipped = yield* scanSource(comparison, source, sources.length, (topic, record, facts) => {
      result.hasLoopedBack ||= facts.loopedBack
      if (facts.isOptional) return
      const hash = hasher.hash(record)
      addTarget(result, topic, source.topic).add(bucketOf(hash), hash)
    })
    result.skipped.set(source.topic, skipped)
  }
  return result
})

/**
 * Leaves out the copies of records that the flow had not processed when the comparison started. `end` is the offset of the
 * first such copy, or null if they are mixed with the others.
 */
const sumTarget = Effect.fnUntraced(function*(comparison: Comparison, pair: RangePair) {
  const { otherWriters, sources, target } = pair
  const later = comparison.endsEarly
    ? []
    : sources.map((source) => ({ ...source, from: source.to, to: source.optionalTo }))
  comparison.onMore(lengthOf([target, ...later]))
  const [sums, hasher, optional] = [new Sums(BUCKETS), new RecordHasher(target.hashing), new Fingerprints()]
  for (const range of later) {
    yield* readExpected(comparison.source, range, {
      keep: (topic, record, loopedBack) =>
        void (topic === target.topic && !loopedBack && optional.add(hasher.hash(record)))
    })
  }
  let [records, byOtherWriters, end, last] = [0, 0, target.to, -1]
  yield* readActual(comparison.target, target, (record) => {
    const [hash, isOthers] = [hasher.hash(record), typeof otherWriters === "function" && otherWriters(record)]
    records++
    if (isOthers) byOtherWriters++
    else if (optional.take(hash)) return void (end = Math.min(end, record.offset))
    else last = record.offset
    sums.add(bucketOf(hash), hash)
  })
  const reach = last < end ? { end, last: last < 0 ? null : { offset: last } } : null
  return { sums, records, byOtherWriters, optional, reach }
})

const NO_DIFFERENCES: Explanation = {
  lost: [],
  doubled: [],
  altered: [],
  foreign: [],
  deadLettered: [],
  removedOnSource: 0,
  removedOnTarget: 0,
  otherWriters: 0,
  stale: null
}

/**
 * Examines batches of candidates until one has an unexplained difference. A compacted partition gets only one batch:
 * superseded records can far outnumber the rest, and its last values are compared in full anyway.
 */
const findDifferences = (comparison: Comparison, pair: RangePair, sums: SumPair, compacted: boolean) =>
  Effect.gen(function*() {
    const { batches, incomplete } = yield* findCandidates(comparison, pair, sums)
    let found = NO_DIFFERENCES
    let partial = incomplete
    for (const [i, collect] of batches.entries()) {
      const batch = yield* collect
      const next = yield* explain(comparison, pair, yield* dropOutOfOrder(comparison, pair, batch))
      found = {
        ...next,
        deadLettered: [...found.deadLettered, ...next.deadLettered],
        removedOnSource: found.removedOnSource + next.removedOnSource,
        removedOnTarget: found.removedOnTarget + next.removedOnTarget,
        otherWriters: found.otherWriters + next.otherWriters
      }
      partial ||= batch.truncated
      if (compacted || countDifferences(found) > 0) return { found, partial: partial || i < batches.length - 1 }
    }
    return { found, partial }
  })

const APPEND_TIME = "the target topic uses or has used LogAppendTime: timestamps are not compared"
const WAS_COMPACTED =
  "the log has offsets without a record, so the topic was compacted earlier: it is compared as a compacted topic"
const CLEANED_ALONE = "the broker has compacted the target partition, although the source topic is not compacted"

interface TargetTask extends TopicPartition {
  readonly sources: ReadonlyArray<ComparedRange>
  /** The hash sums of `sources`, including timestamps, if they were already computed to find the target topics. */
  readonly known: SourceSums | null
  /** Source topics whose filtered and failed records are already counted in another target topic's report. */
  readonly reported: ReadonlySet<string>
}

/** Aligned ranges that were already found equal. */
type EqualPair = Effect.Success<ReturnType<typeof alignRanges>> & { readonly inOrder: EqualInOrder }

export interface Compared {
  readonly report: VerifiedPartition
  readonly pair: RangePair
  /** The target partition with today's configs. `pair` may have earlier ones. */
  readonly planned: TargetRange
  /** Where a later comparison can start, and the equal records before that. Null if no such pair of offsets is known. */
  readonly reached: { readonly source: Reach; readonly target: Reach; readonly records: number } | null
}

/** Compares by hash sums, in any order, and explains what differs. Completes `report`. */
const compareSums = (comparison: Comparison, task: TargetTask, pair: RangePair, report: VerifiedPartition) =>
  Effect.gen(function*() {
    const { known, topic } = task
    const { sources, target } = pair
    const isReusable = known !== null && target.hashing.timestamps && target.hashing.ignoresContents !== true &&
      sources.every(({ from }, i) => from === task.sources[i]?.from)
    const [sourceSums, actual] = yield* Effect.all([
      isReusable ? Effect.succeed(known) : sumSources(comparison, sources, target.hashing),
      sumTarget(comparison, pair)
    ], { concurrency: 2 })
    const expected = sourceSums.targets.get(topic)?.sums ?? new Sums(BUCKETS)
    const skipped = sources.flatMap((one) =>
      task.reported.has(one.topic) ? [] : sourceSums.skipped.get(one.topic) ?? []
    )

    const compacted = target.compacted || sources.some((source) => source.compacted)
    const buckets = expected.differing(actual.sums)
    const sums = { expected, actual: actual.sums }
    const { found: unmatched, partial } = yield* findDifferences(comparison, pair, sums, compacted)
    const [fatal] = skipped.flatMap((one) => one.fatal ?? [])
    // The copy of a record that cannot be compared matches nothing either.
    const found = fatal === undefined ? unmatched : { ...unmatched, foreign: [] }
    const isIdentical = buckets.length === 0 && expected.hasSameOrder(actual.sums)
    const stale = found.stale ?? (compacted && !isIdentical ? yield* findStaleKeys(comparison, pair) : NO_STALE_KEYS)
    const leftOut = yield* countLeftOut(comparison, skipped, found.deadLettered)
    const problem = report.problem ?? fatal?.problem ?? null
    const differences = countDifferences(found)
    const equal = differences + stale.count === 0 && (compacted || !partial) && problem === null
    const [source] = sources
    const last = sourceSums.skipped.get(source?.topic ?? "")?.last ?? -1
    // A later record with the same content would make the target's offset ambiguous.
    const reached =
      equal && source?.unprocessed.length === 0 && actual.reach !== null && !actual.optional.has(expected.last)
        ? {
          source: { end: source.to, last: last < 0 ? null : { offset: last } },
          target: actual.reach,
          records: expected.total
        }
        : null
    const compared: Omit<Compared, "planned"> = {
      pair,
      reached,
      report: {
        ...report,
        source: { ...report.source, records: expected.total },
        target: { ...report.target, records: actual.records },
        equal,
        lost: found.lost.length,
        doubled: found.doubled.length,
        altered: found.altered.length,
        foreign: found.foreign.length,
        stale: stale.count,
        explained: {
          ...report.explained,
          removedOnSource: found.removedOnSource,
          removedOnTarget: found.removedOnTarget,
          ...leftOut.counts,
          otherWriters: actual.byOtherWriters + found.otherWriters
        },
        differences: listDifferences(found),
        staleKeys: stale.listed,
        diverted: leftOut.listed,
        notes: [
          ...report.notes,
          ...yield* describeComparison(comparison, pair, found, {
            fatal,
            isPartial: partial,
            expected: expected.total,
            otherWriters: found.otherWriters
          })
        ],
        problem
      }
    }
    if (!sourceSums.hasLoopedBack || buckets.length === 0) return compared
    const checked = yield* addAmbiguous(comparison, pair, compared.report)
    return { pair, reached: checked.equal ? reached : null, report: checked }
  })

const compareRanges = (
  comparison: Comparison,
  task: TargetTask,
  ranges: ReadonlyArray<ComparedRange>,
  whole: TargetRange,
  equal?: EqualPair
) =>
  Effect.gen(function*() {
    const { partition, topic } = task
    const { beforeTargetStart, pair } = equal ?? (yield* alignRanges(comparison, ...trimToReplay(ranges, whole)))
    const { sources, target } = pair
    const empty = emptyReport(sources, topic, partition)
    const pending = sumBy(sources, ({ optionalTo, to, unprocessed }) => optionalTo - to + size(unprocessed))
    const replayProblem = ranges.map(findReplayProblem).find((found) => found !== null)
    const unreadable = replayProblem ?? findUncomparedDamage(ranges, whole)
    const cleaned = unreadable === null ? yield* findCleanedOriginals(comparison, ranges, whole) : null
    const isLeftOut = replayProblem !== undefined && ranges.every(({ replay }) => replay?.start !== null)
    const report: VerifiedPartition = {
      ...empty,
      target: { from: target.from, to: target.to, records: 0 },
      explained: { ...empty.explained, notYetMirrored: comparison.endsEarly ? 0 : pending, beforeTargetStart },
      notes: [
        ...new Set(sources.flatMap(({ notes }) => notes)),
        ...(target.hashing.timestamps ? [] : [APPEND_TIME]),
        ...([...sources, target].some(({ cleanedOffsets }) => cleanedOffsets !== undefined) ? [WAS_COMPACTED] : [])
      ],
      problem: unreadable ?? cleaned,
      ...(isLeftOut || cleaned !== null) && { isDamaged: true }
    }
    const reached = report.problem === null && task.known === null
      ? equal?.inOrder ?? (yield* compareInOrder(comparison, pair))
      : null
    const compared = reached === null ? yield* compareSums(comparison, task, pair, report) : {
      pair,
      reached,
      report: {
        ...report,
        source: { ...report.source, records: reached.required },
        target: { ...report.target, records: reached.records },
        explained: { ...report.explained, filtered: reached.filtered },
        equal: true
      }
    }
    const deleted = yield* findDeletedCopies(comparison, ranges, whole, pair)
    return {
      pair,
      reached: deleted.count === 0 ? compared.reached : null,
      report: { ...addDeletedCopies(compared.report, deleted), backlog: yield* countBacklog(comparison, pair) }
    }
  })

/** Checks every key of the target. The comparison itself begins at the latest replay, and leaves out the clients' records. */
const addClientKeys = Effect.fnUntraced(
  function*(comparison: Comparison, ranges: ReadonlyArray<ComparedRange>, compared: Compared) {
    const { planned, report } = compared
    if (planned.hasClientKeys !== true || !planned.compacted || report.problem !== null) return compared
    const { pair } = yield* alignRanges(comparison, ranges, planned)
    const otherWriters = comparison.otherWriters(planned, ranges, { ignoresCuts: true })
    const stale = yield* findStaleKeys(comparison, { ...pair, target: planned, targetMargin: 0, otherWriters })
    if (stale.count === 0) return compared
    return {
      ...compared,
      reached: null,
      report: { ...report, equal: false, stale: stale.count, staleKeys: stale.listed }
    }
  }
)

const compareTarget = (
  comparison: Comparison,
  task: TargetTask,
  equal?: EqualPair
): Effect.Effect<Compared, WireError> =>
  Effect.gen(function*() {
    const { known, partition, topic } = task
    const existing = yield* comparison.findTarget(topic, partition)
    // If transforms chose this topic, its end offset was only just read. Reread the source's too, because the topic may hold
    // newer records.
    const ranges = known === null ? task.sources : yield* Effect.forEach(
      task.sources,
      (source) => Effect.map(comparison.sourceEnd(source), (end) => ({ ...source, optionalTo: end }))
    )
    const planned = existing ?? emptyTarget(topic, partition)
    const compared = yield* compareRanges(comparison, task, ranges, planned, equal)
    const differs = !compared.report.equal && compared.report.problem === null
    if (!differs) return yield* addClientKeys(comparison, ranges, { ...compared, planned })
    const { isCleanedAlone, ranges: earlier } = yield* applyEarlierConfigs(comparison, ranges, planned)
    const { report, ...rest } = earlier === null
      ? compared
      : yield* compareRanges(comparison, task, earlier.sources, earlier.target)
    const notes = isCleanedAlone ? [...report.notes, CLEANED_ALONE] : report.notes
    const compareWith = (target: TargetRange) =>
      compareRanges(comparison, { ...task, known: null }, earlier?.sources ?? ranges, target).pipe(
        Effect.map((again) => again.report)
      )
    const named = yield* nameConverters(comparison, earlier?.target ?? planned, { ...report, notes }, compareWith)
    return yield* addClientKeys(comparison, ranges, { ...rest, planned, report: named })
  })

/** The task of a target partition that has only this source. */
const toOwnTask = (source: ComparedRange, topic: string): TargetTask => ({
  sources: [source],
  topic,
  partition: source.partition,
  known: null,
  reported: new Set()
})

/** The target topic of all of a source's records, or null if that depends on the record. */
const findFixedTopic = (source: ComparedRange): string | null =>
  source.resumedIn ?? predictTargetTopic(source.chain, source.targetTopic)

const findLikelyTopic = (source: ComparedRange): string =>
  findFixedTopic(source) ?? source.usualTopic ?? source.targetTopic

/** The user's code seldom changes a record's topic. Returns null unless each source equals a target topic of its own. */
const compareLikelyTargets = Effect.fnUntraced(
  function*(comparison: Comparison, { partition, sources }: MergedSources) {
    if (new Set(sources.map(findLikelyTopic)).size < sources.length) return null
    const found: Array<{ readonly task: TargetTask; readonly equal: EqualPair }> = []
    for (const source of sources) {
      const topic = findLikelyTopic(source)
      const target = yield* comparison.findTarget(topic, partition)
      if (target === null || source.backlog.length > 0) return null
      const aligned = yield* alignRanges(comparison, ...trimToReplay([source], target))
      // Records that the alignment leaves out may have gone to another topic.
      const inOrder = aligned.pair.sources[0]?.from === source.from
        ? yield* compareInOrder(comparison, aligned.pair)
        : null
      if (inOrder === null) return null
      found.push({ task: toOwnTask(source, topic), equal: { ...aligned, inOrder } })
    }
    return yield* Effect.forEach(found, ({ equal, task }) => compareTarget(comparison, task, equal))
  }
)

/** Transforms choose the target topics, so the source is read first to find them. */
const compareRouted = Effect.fnUntraced(function*(
  comparison: Comparison,
  group: MergedSources
): Effect.fn.Return<ReadonlyArray<Compared>, WireError> {
  const { partition, sources } = group
  const likely = yield* compareLikelyTargets(comparison, group)
  if (likely !== null) return likely
  const known = yield* sumSources(comparison, sources, { timestamps: true })
  for (const source of sources) {
    yield* readBacklog(comparison, source, { keep: (topic) => void addTarget(known, topic, source.topic) })
    // A partition without records to mirror is compared too: its target may still hold older or foreign records.
    const isRouted = known.targets.values().some(({ sourceTopics }) => sourceTopics.has(source.topic))
    if (findFixedTopic(source) !== null || !isRouted) addTarget(known, findLikelyTopic(source), source.topic)
  }
  const reports: Array<Compared> = []
  let reported = new Set<string>()
  for (const [topic, { sourceTopics }] of known.targets) {
    const feeding = sources.filter((source) => sourceTopics.has(source.topic))
    reports.push(yield* compareTarget(comparison, { sources: feeding, topic, partition, known, reported }))
    reported = reported.union(sourceTopics)
  }
  return reports
})

/** Returns one report for each target partition that these source partitions' records go to. */
export const compareGroup = (
  comparison: Comparison,
  group: MergedSources
): Effect.Effect<ReadonlyArray<Compared>, WireError> =>
  group.routed ?
    compareRouted(comparison, group) :
    Effect.forEach(group.sources, (source) => compareTarget(comparison, toOwnTask(source, source.targetTopic)))
