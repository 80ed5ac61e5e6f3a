/**
 * Finds the records that make the source's and the target's hash sums differ (digest.ts). A second pass splits the differing
 * hash buckets into smaller ones ("leaves"), unless most records differ. A third collects the records of the differing ones. Only
 * those are kept in memory.
 */
import { Effect } from "effect"
import { lengthOf } from "../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { bucketOf, digestParts, Fingerprints, hashName, leafOf, LEAVES, RecordHasher, Sums } from "./digest.ts"
import { isOptional, readActual, readExpected } from "./expected.ts"
import { type MatchCandidate, type MatchResult, matchRecords } from "./match.ts"
import type { Comparison, RangePair, ComparedRange } from "./ranges.ts"

/** The source records that the target must have, those that it may have, or both. */
type Selection = "required" | "optional" | "all"

const boundsOf = ({ from, optionalTo, skipped, to, unprocessed }: ComparedRange, selection: Selection) => ({
  from: selection === "optional"
    ? Math.max(from, Math.min(to, unprocessed[0]?.first ?? to, skipped?.[0]?.first ?? to))
    : from,
  to: selection === "required" ? to : optionalTo
})

/** How many offsets one read of the source and target ranges covers, for the progress bar. */
const passLength = ({ sources, target }: RangePair): number =>
  lengthOf([target, ...sources.map((source) => boundsOf(source, "all"))])

type OnHashed = (record: Rec, hash: Uint32Array, topic: string, optional: boolean) => void

const hashExpected = Effect.fnUntraced(function*(
  comparison: Comparison,
  { otherWriters, sources, target }: RangePair,
  selection: Selection,
  onHashed: OnHashed
) {
  const hasher = new RecordHasher(target.hashing)
  for (const source of sources) {
    yield* readExpected(
      comparison.source,
      { ...source, ...boundsOf(source, selection) },
      {
        keep: (topic, record, loopedBack) => {
          const optional = isOptional(source, record.offset)
          if (topic !== target.topic || selection === (optional ? "required" : "optional")) return
          // This record came from the target, where `hashActual` skips it as another writer's. So it is skipped here too.
          if (loopedBack && typeof otherWriters === "function") return
          onHashed(record, hasher.hash(record), source.topic, loopedBack || optional)
        }
      }
    )
  }
})

const hashActual = (
  comparison: Comparison,
  { otherWriters, target }: RangePair,
  onHashed: OnHashed
): Effect.Effect<void, WireError> => {
  const hasher = new RecordHasher(target.hashing)
  return readActual(comparison.target, target, (record) => {
    if (typeof otherWriters !== "function" || !otherWriters(record)) {
      onHashed(record, hasher.hash(record), target.topic, false)
    }
  })
}

export interface CandidateBatch extends MatchResult {
  /**
   * True if some records were dropped at the memory limit. Batches are sized without the records that the target need not
   * have.
   */
  readonly truncated: boolean
}

export interface Candidates {
  /** Each batch reads both sides once and fits in memory. */
  readonly batches: ReadonlyArray<Effect.Effect<CandidateBatch, WireError>>
  /** True if the records of one differing hash bucket alone exceed the memory limit, so that they are not examined. */
  readonly incomplete: boolean
}

const collect = Effect.fnUntraced(function*(
  comparison: Comparison,
  pair: RangePair,
  isWanted: (hash: Uint32Array) => boolean
): Effect.fn.Return<CandidateBatch, WireError> {
  comparison.onMore(passLength(pair))
  let truncated = false
  const source: Array<MatchCandidate> = []
  const target: Array<MatchCandidate> = []
  const addTo = (list: Array<MatchCandidate>): OnHashed => (record, hash, topic, optional) => {
    if (!isWanted(hash)) return
    if (list.length >= comparison.maxCandidates) {
      truncated = true
      return
    }
    const parts = digestParts(record, pair.target.hashing.timestamps)
    list.push({ hash: hashName(hash), topic, partition: pair.target.partition, offset: record.offset, parts, optional })
  }
  yield* hashExpected(comparison, pair, "all", addTo(source))
  yield* hashActual(comparison, pair, addTo(target))
  return { ...matchRecords(source, target), truncated }
})

/** The sums of both sides, by bucket or by leaf. */
export interface SumPair {
  readonly expected: Sums
  readonly actual: Sums
}

const sumLeaves = Effect.fnUntraced(function*(
  comparison: Comparison,
  pair: RangePair,
  isWanted: (hash: Uint32Array) => boolean
): Effect.fn.Return<SumPair, WireError> {
  comparison.onMore(passLength(pair))
  const expected = new Sums(LEAVES)
  const actual = new Sums(LEAVES)
  // A running flow may have written more optional records than fit in memory. The first ones are mirrored first.
  const optional = new Fingerprints()
  yield* hashExpected(comparison, pair, "optional", (_, hash) => void (isWanted(hash) && optional.add(hash)))
  yield* hashExpected(comparison, pair, "required", (_, hash) => {
    if (isWanted(hash)) expected.add(leafOf(hash), hash)
  })
  yield* hashActual(comparison, pair, (_, hash) => {
    if (isWanted(hash) && !optional.take(hash)) actual.add(leafOf(hash), hash)
  })
  return { expected, actual }
})

const countLarger = ({ actual, expected }: SumPair, bucket: number): number =>
  Math.max(expected.countOf(bucket), actual.countOf(bucket))

/** Batches are only half filled, to leave room for records that the target need not have: the counts omit those. */
const getBatchSize = ({ maxCandidates }: Comparison): number => maxCandidates / 2

/**
 * False if the counts show that more records differ than fit in memory, as after a compaction of one side. Nearly all leaves would
 * then differ too. The target's counts prove nothing if they include records that later passes leave out.
 */
const needsLeaves = (comparison: Comparison, pair: RangePair, sums: SumPair): boolean => {
  const optional = lengthOf(pair.sources.map((source) => boundsOf(source, "optional")))
  const differing = Math.abs(sums.expected.total - sums.actual.total) - optional
  return differing <= comparison.maxCandidates || typeof pair.otherWriters === "function" ||
    sums.expected.differing(sums.actual).some((bucket) => countLarger(sums, bucket) > getBatchSize(comparison))
}

/** Divides the differing buckets of `sums` into batches. `findBucket` returns -1 for a record that is in none. */
const planBatches = (
  comparison: Comparison,
  pair: RangePair,
  sums: SumPair,
  findBucket: (hash: Uint32Array) => number
): Candidates => {
  const batchOf = new Map<number, number>()
  let [count, room, incomplete] = [0, 0, false]
  for (const bucket of sums.expected.differing(sums.actual)) {
    const size = countLarger(sums, bucket)
    if (size > comparison.maxCandidates) incomplete = true
    else {
      if (size > room) [count, room] = [count + 1, getBatchSize(comparison)]
      room -= size
      batchOf.set(bucket, count - 1)
    }
  }
  const batches = Array.from(
    { length: count },
    (_, batch) => collect(comparison, pair, (hash) => batchOf.get(findBucket(hash)) === batch)
  )
  return { batches, incomplete }
}

/** Plans the reads that find the differing records. `sums` are those of the first pass. */
export const findCandidates = Effect.fnUntraced(function*(
  comparison: Comparison,
  pair: RangePair,
  sums: SumPair
): Effect.fn.Return<Candidates, WireError> {
  const buckets = new Set(sums.expected.differing(sums.actual))
  if (buckets.size === 0 || !needsLeaves(comparison, pair, sums)) return planBatches(comparison, pair, sums, bucketOf)
  const isWanted = (hash: Uint32Array): boolean => buckets.has(bucketOf(hash))
  const leaves = yield* sumLeaves(comparison, pair, isWanted)
  return planBatches(comparison, pair, leaves, (hash) => isWanted(hash) ? leafOf(hash) : -1)
})
