/**
 * Removes the differences that have a known cause: the dead-letter topic, retention (the record is so close to the start of a
 * log that the other cluster may have deleted it), compaction (its key has a later record, or it is a tombstone) and other
 * writers.
 */
import { Effect } from "effect"
import { isProvenance } from "../../topics/provenanceHeader.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { hashName, RecordHasher } from "./digest.ts"
import { readActual } from "./expected.ts"
import { findStaleKeys, isPending, isStale, type KeyState, type StaleKeys } from "./lastValues.ts"
import { type Altered, type MatchCandidate, type MatchResult, matchRecords } from "./match.ts"
import { type Comparison, isFlowAlone, type LogRange, type RangePair } from "./ranges.ts"
import { toTargetRanges } from "../../offsets/run.ts"
import { runsBelow } from "../../offsets/runs.ts"
import { contains, EMPTY, fromOffsets } from "../../util/offsetRanges.ts"
import { sum } from "../../util/sum.ts"

export interface Explanation extends MatchResult {
  readonly deadLettered: ReadonlyArray<MatchCandidate>
  readonly removedOnSource: number
  readonly removedOnTarget: number
  readonly otherWriters: number
  /** Null unless the explanation had to compare the last value of every key. */
  readonly stale: StaleKeys | null
}

/** True if the target's log cleaner may have removed this source record. */
const isCompactedOnTarget = ({ offset, parts }: MatchCandidate, state: KeyState): boolean =>
  parts.value === null || state.overwritten || state.sourceCount > 1 || offset < state.sourceOffset

/**
 * True if the source's log cleaner may have removed this target record's original. Also true if it is an outdated last value,
 * which lastValues.ts reports.
 */
const isCompactedOnSource = ({ offset, parts }: MatchCandidate, state: KeyState, pair: RangePair): boolean =>
  parts.value === null || offset < state.targetOffset || state.dropped || isPending(state) ||
  state.sourceCount > 1 || (state.sourceCount === 1 && isStale(state, pair))

/** Drops the records that have a copy without the provenance header, as MirrorMaker writes it. It was taken for another writer's. */
const dropUnmarkedCopies = Effect.fnUntraced(
  function*(comparison: Comparison, { otherWriters, target }: RangePair, missing: ReadonlyArray<MatchCandidate>) {
    if (typeof otherWriters !== "function" || missing.length === 0) return missing
    const [byHash, hasher] = [Map.groupBy(missing, ({ hash }) => hash), new RecordHasher(target.hashing)]
    yield* readActual(comparison.target, target, (record) => {
      if (!record.headers.some(isProvenance)) byHash.get(hashName(hasher.hash(record)))?.shift()
    })
    return [...byHash.values()].flat().toSorted((a, b) => a.offset - b.offset)
  }
)

/**
 * Drops the late copies of records that precede the compared range. After a verified prefix they remain, so that the whole
 * partition is compared again.
 */
const dropLateCopies = Effect.fnUntraced(
  function*({ findRuns }: Comparison, { sources, target }: RangePair, extra: ReadonlyArray<MatchCandidate>) {
    let rest = extra
    for (const source of sources) {
      if (findRuns === undefined || rest.length === 0 || source.resumedIn !== undefined) continue
      const late = toTargetRanges(runsBelow((yield* findRuns(source, target))?.late ?? [], source.from))
      rest = rest.filter(({ offset }) => !contains(late, offset))
    }
    return rest
  }
)

/** Retention, compaction and routing explain only copies. Returns `kept`, and those others of `all` that the offset map proves foreign. */
const restoreForeign = Effect.fnUntraced(function*(
  comparison: Comparison,
  { sources, target }: RangePair,
  all: ReadonlyArray<MatchCandidate>,
  kept: ReadonlyArray<MatchCandidate>
) {
  const [source] = sources
  if (source === undefined || all.length === kept.length || !isFlowAlone(comparison, target, sources)) return [...kept]
  const isKept = new Set(kept)
  const mayBeOwn = ({ parts }: MatchCandidate): boolean =>
    parts.value === null && comparison.hasOwnTombstones?.(source.topic) === true
  const explained = fromOffsets(all.filter((one) => !isKept.has(one) && !mayBeOwn(one)).map(({ offset }) => offset))
  const foreign = yield* comparison.findForeign?.(source, target, explained, { areRecords: true }) ??
    Effect.succeed(EMPTY)
  return all.filter((one) => isKept.has(one) || contains(foreign, one.offset))
})

export const explain = Effect.fnUntraced(function*(
  comparison: Comparison,
  pair: RangePair,
  found: MatchResult
): Effect.fn.Return<Explanation, WireError> {
  const { sources, target } = pair
  // An "altered" pair is certainly one record only if key and timestamp match. Any other pair may be two versions of a key,
  // each compacted away on one side, so its two records are explained separately.
  const isSameRecord = ({ source, what }: Altered): boolean =>
    target.hashing.timestamps && source.parts.key !== null && !what.includes("key") && !what.includes("timestamp")
  const doubtful = found.altered.filter((altered) => !isSameRecord(altered))
  const sourceOnly = [...found.lost, ...doubtful.map((altered) => altered.source)]
  const allMissing = yield* dropUnmarkedCopies(comparison, pair, sourceOnly)
  const allExtra = [...found.foreign, ...doubtful.map((altered) => altered.target)]

  const index = allMissing.length === 0 ? null : yield* comparison.deadLetters
  const deadLettered: Array<MatchCandidate> = []
  const undelivered = allMissing.filter((candidate) => {
    const isDeadLettered = index?.claim(candidate, candidate.parts) === true
    if (isDeadLettered) deadLettered.push(candidate)
    return !isDeadLettered
  })

  const margins = new Map(sources.map(({ margin, topic }) => [topic, margin]))
  let missing = undelivered.filter(({ offset, topic }) => offset >= (margins.get(topic) ?? 0))
  const own = pair.otherWriters === "unmarked"
    ? []
    : allExtra.filter(({ offset }) => offset >= (target.passedOver ?? 0))
  let extra = yield* dropLateCopies(comparison, pair, own.filter(({ offset }) => offset >= pair.targetMargin))

  const sourceCompacted = sources.some(({ compacted }) => compacted)
  const suspects = [...(target.compacted ? missing : []), ...(sourceCompacted ? extra : [])]
  const keys = new Set(suspects.flatMap(({ parts }) => parts.key ?? []))
  const stale = keys.size === 0 ? null : yield* findStaleKeys(comparison, pair, keys)
  if (stale !== null) {
    const unless = (isCompacted: typeof isCompactedOnSource, logs: ReadonlyArray<LogRange>) => {
      let explainable = sum(logs.map(({ cleanedOffsets = Infinity }) => cleanedOffsets))
      return (candidate: MatchCandidate): boolean => {
        if (candidate.parts.key === null || explainable === 0) return true
        const state = stale.states.get(candidate.parts.key)
        // No state: the log cleaner has removed the key from both sides since the candidate was read.
        const isExplained = state === undefined || isCompacted(candidate, state, pair)
        if (isExplained) explainable--
        return !isExplained
      }
    }
    if (target.compacted) missing = missing.filter(unless(isCompactedOnTarget, [target]))
    if (sourceCompacted) extra = extra.filter(unless(isCompactedOnSource, sources.filter((one) => one.compacted)))
  }

  extra = yield* restoreForeign(comparison, pair, allExtra, extra)
  const removedOnSource = new Set(own).difference(new Set(extra)).size

  const rest = matchRecords(missing, extra)
  return {
    ...rest,
    doubled: found.doubled,
    altered: [...found.altered.filter(isSameRecord), ...rest.altered]
      .toSorted((a, b) => a.source.offset - b.source.offset),
    deadLettered,
    removedOnTarget: undelivered.length - missing.length,
    removedOnSource,
    otherWriters: allExtra.length - extra.length - removedOnSource,
    stale
  }
})
