/**
 * Incremental comparison. A verified prefix states that a source partition below one offset equals its target partition below
 * another. The next comparison starts there, unless anything that the statement rests on has changed. If it then finds a
 * difference, it compares the whole partition, so that its findings are those of a complete comparison.
 *
 * Even a partition without new records costs a Fetch, which shows whether its copy was compacted. `promote --wait` saves that too: it
 * keeps a partition's result while neither log has changed its id, leader epoch, start, end or configs.
 */
import { Clock, Effect } from "effect"
import { hash } from "node:crypto"
import { readFile } from "node:fs/promises"
import type { ResolvedFlow } from "../../config/types.ts"
import { fetchInRange, type PartitionRange, type RangeReadOptions } from "../../kafka/group/fetch/rangeReader.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import { listCopyChanges } from "../../sync/configs/changedCopies.ts"
import { between, subtract } from "../../util/offsetRanges.ts"
import { FetchSizeOnTimeout } from "../../kafka/wire/client/fetchSize.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import { compareGroup, type Compared } from "./compare.ts"
import { findDeletedCopies } from "./deletedCopies.ts"
import { alignRanges } from "./locate.ts"
import type { KeptResults, VerifyOptions } from "./options.ts"
import { hasCleanedStart } from "./logHistory.ts"
import {
  type Comparison,
  type LogRange,
  type Reach,
  type MergedSources,
  type ComparedRange,
  type TargetRange,
  trimToReplay
} from "./ranges.ts"
import type { VerifiedPartition } from "./report.ts"
import {
  findVerifiedPrefix,
  planKeptPrefixes,
  planVerifiedPrefix,
  type VerifiedPrefix
} from "../../flow/state/comparisons.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

type LogPosition = VerifiedPrefix["source"]

/** A module transform counts with its file's content, but not with the files that it imports. */
const describeSettings = async (flow: ResolvedFlow): Promise<string> => {
  const modules = flow.transforms.flatMap(({ params, type }) => type === "module" ? [params.get("path") ?? ""] : [])
  const code = await Promise.all(modules.map((path) => readFile(path, "utf8").catch(() => path)))
  const { deadLetter, errorsTolerance, isolationLevel, schemas, transforms } = flow
  return JSON.stringify(
    [transforms, code, isolationLevel, schemas?.mode, schemas?.ids, errorsTolerance, deadLetter?.topic],
    (_, value: unknown) => value instanceof Map || value instanceof Set ? [...value] : value
  )
}

/** The checksum of the batch that holds this offset, or -1. */
const fetchCrc = (reading: RangeReadOptions, range: PartitionRange, offset: number) => {
  const options = { ...reading, readCommitted: reading.committed, maxBytes: 1, line: new FetchSizeOnTimeout() }
  return Effect.map(
    fetchInRange(options, range, offset),
    ({ batches: [batch] }) => batch !== undefined && batch.baseOffset <= offset ? batch.crc : -1
  )
}

/**
 * Returns the position to continue from, or null if the log no longer has the compared records.
 * After an election, or without topic ids, the log may have been cut and have grown again, which its last compared batch shows.
 */
const confirmPosition = Effect.fnUntraced(function*(reading: RangeReadOptions, range: LogRange, stored: LogPosition) {
  const [end, last, crc, epoch] = stored
  if (range.from > last || range.to <= last) return null
  if (range.to >= end && epoch >= 0 && epoch === range.leaderEpoch && isTopicId(range.topicId)) return stored
  return crc === (yield* fetchCrc(reading, range, last)) ? [last + 1, last, crc, epoch] as const : null
})

/** Returns the prefix's counts, or null if the target has deleted some of its records, and today's retention does not explain that. */
const confirmDeletions = Effect.fnUntraced(
  function*(comparison: Comparison, source: ComparedRange, target: TargetRange, stored: VerifiedPrefix) {
    const [records, deadLettered, skipped, explained] = stored.counts
    const { deletedOffsets = 0 } = target
    if (deletedOffsets === (stored.deletedOffsets ?? 0) && (deletedOffsets === 0 || explained === 0)) {
      return stored.counts
    }
    const { beforeTargetStart, pair } = yield* alignRanges(comparison, ...trimToReplay([source], target))
    const { count } = yield* findDeletedCopies(comparison, [source], target, pair)
    return count === 0 ? [records, deadLettered, skipped, beforeTargetStart] as const : null
  }
)

/** Returns null if no record was compared so far. */
const makePosition = Effect.fnUntraced(
  function*(reading: RangeReadOptions, range: LogRange, { end, last }: Reach, earlier: LogPosition | undefined) {
    const [offset, crc] = last === null
      ? [earlier?.[1] ?? -1, earlier?.[2] ?? -1]
      : [last.offset, last.crc ?? (yield* fetchCrc(reading, range, last.offset))]
    return crc < 0 ? null : [end, offset, crc, range.leaderEpoch ?? -1] as const
  }
)

const resumeSource = (source: ComparedRange, { source: [from], topic }: VerifiedPrefix): ComparedRange => ({
  ...source,
  from,
  logStart: from,
  to: Math.max(from, source.to),
  backlog: subtract(source.backlog, between(0, from)),
  isAligned: true,
  resumedIn: topic,
  replay: null
})

/** Records that compaction has removed on one side can hide a stale key among the earlier ones. */
const isConclusive = ({ pair: { sources, target }, report: { equal, explained } }: Compared): boolean =>
  equal &&
  (explained.removedOnSource + explained.removedOnTarget === 0 || ![...sources, target].some((one) => one.compacted))

const addEarlier = (report: VerifiedPartition, earlier: VerifiedPrefix | undefined): VerifiedPartition => {
  if (earlier === undefined) return report
  const [records, deadLettered, skipped, beforeTargetStart] = earlier.counts
  const { explained } = report
  return {
    ...report,
    earlier: { records, since: new Date(earlier.sinceMs).toISOString(), until: new Date(earlier.atMs).toISOString() },
    explained: {
      ...explained,
      deadLettered: explained.deadLettered + deadLettered,
      skipped: explained.skipped + skipped,
      beforeTargetStart: explained.beforeTargetStart + beforeTargetStart
    }
  }
}

/** Whether a change of the log's records would also change its id, leader epoch, start or end. */
const showsChanges = ({ compacted, leaderEpoch = -1, retention, topicId }: ComparedRange | TargetRange): boolean =>
  isTopicId(topicId) && leaderEpoch >= 0 && !compacted && retention !== undefined

/** Call this before the end offsets are read. */
export const openPrefixes = Effect.fnUntraced(
  function*(flow: ResolvedFlow, log: ControlLog, options: NonNullable<VerifyOptions["incremental"]>) {
    const { results: kept, unsaved = new Map<string, string | null>() } = options
    const records = new Map(log.cached())
    for (const [key, value] of unsaved) records.set(key, value ?? "")
    const atMs = yield* Clock.currentTimeMillis
    const settings = yield* Effect.promise(() => describeSettings(flow))
    const changes = new Map<string, string | null>()
    const copyChanges = Map.groupBy(listCopyChanges(records), ({ topic }) => topic)
    const listBasis = (source: ComparedRange, { compacted, hashing, topicId }: TargetRange): ReadonlyArray<unknown> => {
      const ofSource = [source.topicId, source.targetTopic, source.compacted, source.acceptsMissingStart]
      const history = [source.replay, source.flowStart, readHistory(records).topic(source.topic).direction?.turn]
      const changedAt = copyChanges.get(source.topic)?.map(({ atMs }) => atMs).sort() ?? []
      const ofTarget = [topicId, compacted, hashing, changedAt]
      return [ofSource, history, source.targetClusterId, ofTarget]
    }
    const basisOf = (source: ComparedRange, target: TargetRange): string =>
      hash("sha256", JSON.stringify([settings, ...listBasis(source, target)]), "base64url").slice(0, 16)

    const findValid = Effect.fnUntraced(function*(comparison: Comparison, source: ComparedRange) {
      const found = findVerifiedPrefix(records, source)
      const target = found === undefined ? null : yield* comparison.findTarget(found.topic, source.partition)
      if (found === undefined || target === null || found.basis !== basisOf(source, target)) return undefined
      if (target.isDeleting === true) return undefined
      // The log cleaner may have removed a tombstone that was never mirrored.
      const tombstoneMs = Math.min(source.tombstoneMs ?? Infinity, found.tombstoneMs ?? Infinity)
      if (source.optionalTo > found.source[0] && atMs - found.atMs > tombstoneMs) return undefined
      const onSource = yield* confirmPosition(comparison.source, { ...source, to: source.optionalTo }, found.source)
      const onTarget = onSource && (yield* confirmPosition(comparison.target, target, found.target))
      if (onSource === null || onTarget === null) return undefined
      // The copy may have been compacted for a while when no process was watching its configs.
      const isKeptWhole = !source.compacted && !target.compacted
      const [, compared] = trimToReplay([source], { ...target, to: onTarget[0] })
      if (isKeptWhole && (yield* hasCleanedStart(comparison.target, compared))) return undefined
      const counts = yield* confirmDeletions(comparison, source, target, found)
      return counts === null ? undefined : { ...found, counts, source: onSource, target: onTarget }
    })

    const compareNew = Effect.fnUntraced(function*(comparison: Comparison, group: MergedSources) {
      const valid = new Map<string, VerifiedPrefix>()
      for (const source of group.sources) {
        const found = yield* findValid(comparison, source)
        if (found !== undefined) valid.set(source.topic, found)
      }
      const earlierIn = (topic: string) => valid.values().find((one) => one.topic === topic)
      let results: ReadonlyArray<Compared> | null = null
      if (valid.size > 0) {
        const sources = group.sources.map((source) => {
          const found = valid.get(source.topic)
          return found === undefined ? source : resumeSource(source, found)
        })
        const findTarget: Comparison["findTarget"] = (topic, partition) =>
          Effect.map(
            comparison.findTarget(topic, partition),
            (target) =>
              target && { ...target, plannedFrom: target.from, from: earlierIn(topic)?.target[0] ?? target.from }
          )
        results = yield* compareGroup({ ...comparison, findTarget }, { ...group, sources })
      }
      if (results?.every(isConclusive) !== true) {
        valid.clear()
        results = yield* compareGroup(comparison, group)
      }
      const reports = results.map(({ report }) => addEarlier(report, earlierIn(report.targetTopic)))
      for (const source of group.sources) {
        const earlier = valid.get(source.topic)
        const [key] = planVerifiedPrefix(source, null)
        if (earlier === undefined && records.has(key)) changes.set(key, null)
        // A verified prefix covers one source partition and one target partition.
        const [own, another] = results.filter(({ report }) => report.sourceTopics.includes(source.topic))
        if (own === undefined || another !== undefined || own.pair.sources.length > 1 || own.reached === null) continue
        if (own.planned.isDeleting === true) continue
        const [{ target }, reached] = [own.pair, own.reached]
        const onSource = yield* makePosition(comparison.source, source, reached.source, earlier?.source)
        const onTarget = yield* makePosition(comparison.target, target, reached.target, earlier?.target)
        const { deletedOffsets = 0 } = target
        const isUnchanged = String([onSource, onTarget, deletedOffsets]) ===
          String([earlier?.source, earlier?.target, earlier?.deletedOffsets ?? 0])
        if (onSource === null || onTarget === null || (isUnchanged && !source.compacted)) continue
        const { beforeTargetStart, deadLettered, skipped } = addEarlier(own.report, earlier).explained
        changes.set(...planVerifiedPrefix(source, {
          basis: basisOf(source, own.planned),
          ...source.tombstoneMs !== undefined && { tombstoneMs: source.tombstoneMs },
          ...deletedOffsets > 0 && { deletedOffsets },
          topic: target.topic,
          source: onSource,
          target: onTarget,
          counts: [(earlier?.counts[0] ?? 0) + reached.records, deadLettered, skipped, beforeTargetStart],
          sinceMs: earlier?.sinceMs ?? atMs,
          atMs
        }))
      }
      return reports
    })

    const results: KeptResults = new Map()
    const settingsHash = hash("sha256", settings, "base64url")
    /** Everything that a result rests on. Null if the records can change without showing in it. */
    const describeState = Effect.fnUntraced(function*({ findTarget }: Comparison, source: ComparedRange) {
      const target = yield* findTarget(source.targetTopic, source.partition)
      if (target === null || !showsChanges(source) || !showsChanges(target)) return null
      if (source.backlog.length > 0 || target.isDeleting === true) return null
      const { chain: _chain, mapIds: _mapIds, origins: _origins, ...planned } = source
      return JSON.stringify([settingsHash, listBasis(source, target), planned, target])
    })

    const compare = Effect.fnUntraced(function*(comparison: Comparison, group: MergedSources) {
      const [source] = group.sources
      if (kept === undefined || source === undefined || group.routed) {
        return yield* compareNew(comparison, group)
      }
      const name = partitionNameOf(source)
      const state = yield* describeState(comparison, source)
      const earlier = kept.get(name)
      if (earlier?.state === state) return earlier.reports
      // A config that deletes records may be reverted before the next comparison.
      kept.delete(name)
      const reports = yield* compareNew(comparison, group)
      if (state !== null && reports.every(({ equal }) => equal)) results.set(name, { state, reports })
      return reports
    })
    /** Hands this comparison's prefixes and results to the next one, and to `store`. */
    const remember = (): void => {
      changes.forEach((value, key) => unsaved.set(key, value))
      results.forEach((result, name) => kept?.set(name, result))
    }
    return { compare, remember, store: (topics: ReadonlySet<string>) => storePrefixes(log, unsaved, topics) }
  }
)

export type Prefixes = Effect.Success<ReturnType<typeof openPrefixes>>

/** Writes and clears `unsaved`, and deletes the verified prefixes of topics that the source no longer has. Returns warnings. */
const storePrefixes = (log: ControlLog, unsaved: Map<string, string | null>, topics: ReadonlySet<string>) =>
  Effect.gen(function*() {
    // A control topic is evidence that the flow has run, so only the flow creates it.
    if (log.cached().size === 0) return log.problem() ?? "the flow has not run yet"
    yield* log.write([...unsaved, ...planKeptPrefixes(log.cached(), topics)])
    if (log.problem() === null) unsaved.clear()
    return log.problem()
  }).pipe(
    Effect.catch(({ message }) => Effect.succeed(message)),
    Effect.map((why) =>
      why === null ? [] : [`the progress was not stored, so the next comparison repeats this one: ${why}`]
    )
  )
