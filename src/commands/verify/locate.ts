/**
 * Aligns source and target ranges by content. A log start offset, `--from` and `--to` each give an offset on one side
 * only; searching for the records at that offset gives the offset on the other side.
 *
 * If order is not kept, the result is a margin instead of one offset. A record inside the margin that only one side has
 * cannot be distinguished from a deleted one, and counts as deleted.
 */
import { Effect } from "effect"
import { type PartitionRange, type RangeReadOptions, readRange } from "../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { toMappedOffsets } from "../../offsets/lateCopies.ts"
import { toTargetRanges } from "../../offsets/run.ts"
import type { Runs } from "../../offsets/runs.ts"
import { contains } from "../../util/offsetRanges.ts"
import { hashName, RecordHasher } from "./digest.ts"
import { visitExpected } from "./expected.ts"
import { type Comparison, type RangePair, type ComparedRange, type TargetRange, trimToFlowStart } from "./ranges.ts"

/**
 * How many records ("probes") from one cluster are searched for on the other. If order is kept the first match decides;
 * otherwise all do.
 */
const PROBES_IN_ORDER = 100
const PROBES = 2_000
/**
 * More records are searched for if the target partition has several writers, because its first ones may all come from other
 * sources.
 */
const PROBES_IF_SHARED = 100_000

/** The lowest and highest offset at which the records searched for were found. */
interface Matches {
  readonly first: number
  readonly last: number
}

type OnHash = (hash: string, offset: number) => void

/** Reads one side as record hashes, until `wantsMore` returns false after a batch. */
type Scan = (
  bounds: Pick<PartitionRange, "from" | "to">,
  onHash: OnHash,
  wantsMore: () => boolean
) => Effect.Effect<void, WireError>

const makeScan =
  (
    reading: RangeReadOptions,
    range: PartitionRange,
    hashAll: (records: ReadonlyArray<Rec>, onHash: OnHash) => void | Promise<void>
  ): Scan =>
  ({ from, to }, onHash, wantsMore) =>
    readRange({ ...reading, onProgress: () => {} }, { ...range, from, to }, (records) => {
      const done = hashAll(records, onHash)
      return done instanceof Promise ? done.then(wantsMore) : wantsMore()
    })

interface Search {
  readonly comparison: Comparison
  /** Hashes source records as the target should hold them. */
  readonly scanSource: Scan
  readonly scanTarget: Scan
  readonly runs: Runs | null
  readonly probeCount: number
  /** Other source partitions or flows write to the target partition too. */
  readonly shared: boolean
}

/** A search ignores late copies and their originals, because their offsets say nothing about those of their neighbours. */
const makeSearch = Effect.fnUntraced(
  function*(
    comparison: Comparison,
    source: ComparedRange,
    target: TargetRange,
    shared: boolean
  ): Effect.fn.Return<Search> {
    const isAligned = source.isAligned === true || source.from + target.from + (source.flowStart ?? 0) === 0
    const mapped = isAligned && !comparison.endsEarly
      ? null
      : yield* comparison.findRuns?.(source, target) ?? Effect.succeed(null)
    const lateOriginals = toMappedOffsets(mapped?.late ?? [])
    const lateCopies = toTargetRanges(mapped?.late ?? [])
    const hasher = new RecordHasher(target.hashing)
    const hash = (record: Rec): string => hashName(hasher.hash(record))
    return {
      comparison,
      shared,
      runs: mapped?.runs ?? null,
      probeCount: comparison.ordered ? PROBES_IN_ORDER : PROBES,
      scanSource: makeScan(comparison.source, source, (records, onHash) =>
        visitExpected(source, records, {
          keep: (topic, record) => {
            if (topic === target.topic && !contains(lateOriginals, record.offset)) onHash(hash(record), record.offset)
          }
        })),
      scanTarget: makeScan(comparison.target, target, (records, onHash) => {
        for (const record of records) if (!contains(lateCopies, record.offset)) onHash(hash(record), record.offset)
      })
    }
  }
)

/** The hashes of the first `count` records of a range. */
const readFirst = (scan: Scan, range: PartitionRange, count: number): Effect.Effect<ReadonlyArray<string>, WireError> =>
  Effect.gen(function*() {
    const hashes: Array<string> = []
    yield* scan(range, (hash) => void hashes.push(hash), () => hashes.length < count)
    return hashes.slice(0, count)
  })

/** The hashes of the last expected records in [lowest, end), newest first. Reads further back until it finds any. */
const readLast = (search: Search, lowest: number, end: number): Effect.Effect<ReadonlyArray<string>, WireError> =>
  Effect.gen(function*() {
    const hashes: Array<string> = []
    for (let to = end, span = search.probeCount; to > lowest && hashes.length === 0; to -= span, span *= 10) {
      yield* search.scanSource({ from: Math.max(lowest, to - span), to }, (hash) => void hashes.push(hash), () => true)
    }
    return hashes.slice(-search.probeCount).toReversed()
  })

/** Finds the first copy of each record hash in `probes`. Returns null if none of them is in the range. */
const findProbes = Effect.fnUntraced(function*(
  scan: Scan,
  range: PartitionRange,
  probes: ReadonlyArray<string>,
  ordered: boolean
): Effect.fn.Return<Matches | null, WireError> {
  const [firstProbe] = probes
  if (firstProbe === undefined) return null
  const unseen = new Set(probes)
  let [first, last] = [Infinity, -1]
  yield* scan(range, (hash, offset) => {
    if (unseen.delete(hash)) [first, last] = [Math.min(first, offset), Math.max(last, offset)]
  }, () => ordered ? unseen.has(firstProbe) : unseen.size > 0)
  return last < 0 ? null : { first, last }
})

/** The offset after the last record whose hash is in `probes`, or null if the range has none. */
const findEndOfProbes = Effect.fnUntraced(function*(scan: Scan, range: PartitionRange, probes: ReadonlyArray<string>) {
  if (probes.length === 0) return null
  const wanted = new Set(probes)
  let end = -1
  yield* scan(range, (hash, offset) => {
    if (wanted.has(hash)) end = offset + 1
  }, () => true)
  return end < 0 ? null : end
})

interface Alignment {
  readonly source: ComparedRange
  readonly target: TargetRange
  readonly sourceMargin?: number
  readonly targetMargin?: number
  /** Source offsets that were dropped from the range because the target starts later. */
  readonly beforeTargetStart?: number
}

const withNote = (source: ComparedRange, note: string): ComparedRange => ({ ...source, notes: [...source.notes, note] })

const marginOf = ({ comparison }: Search, { first, last }: Matches): number => comparison.ordered ? first : last

/**
 * Aligns the starts by the offset map, because a search takes the first of several equal records. Returns null unless the
 * records are in order around that point, and both sides have the same record there or may have compacted it.
 */
const alignByMap = Effect.fnUntraced(function*(search: Search, source: ComparedRange, target: TargetRange) {
  const startsLater = (source.flowStart ?? 0) > source.from || source.acceptsMissingStart
  if (source.from + target.from === 0 || startsLater) return null
  const { runs } = search
  const isDeleted = (runs?.from(source.from)?.offset ?? Infinity) < target.from
  const from = Math.max(source.from, isDeleted ? runs?.inverse.from(target.from)?.offset ?? Infinity : 0)
  const first = runs?.from(from)
  if (first?.exact !== true || first.offset < target.from || from >= source.to) return null
  if ((runs?.inverse.from(first.offset)?.offset ?? -1) < from) return null
  const pair = { source: { ...source, from }, target: { ...target, from: first.offset } }
  const [original] = yield* readFirst(search.scanSource, pair.source, 1)
  const [copy] = yield* readFirst(search.scanTarget, pair.target, 1)
  // A search would take the first copies for deleted ones if only one log cleaner has removed them so far.
  const hasMappedStart = (target.deletedOffsets ?? 0) > 0 || (runs?.sourceStart ?? Infinity) <= from
  const mayBeCleaned = source.compacted && target.compacted && hasMappedStart
  if (copy === undefined || (copy !== original && !mayBeCleaned)) return null
  const noted = isDeleted ? withNote(pair.source, describeTargetStart(from)) : pair.source
  return { ...pair, source: noted, beforeTargetStart: from - source.from } as Alignment
})

const describeTargetStart = (offset: number): string =>
  `the target starts at source offset ${offset}: earlier records are not compared`

/**
 * For a target that has no copy left to align by: the source offset below which it has deleted the copies. Returns null if
 * that cannot be determined, because a target that never got them looks the same.
 */
const findEndOfDeleted = (search: Search, source: ComparedRange, target: TargetRange): number | null => {
  const { deletedOffsets = 0 } = target
  if (deletedOffsets === 0 || source.isProgressUnknown === true) return 0
  if (target.hashing.offsets === true) return target.from
  const { runs } = search
  if (runs !== null) return runs.inverse.from(target.from)?.offset ?? runs.sourceEnd
  // The number of deleted offsets proves nothing: it includes markers, and copies of records that the source has deleted too.
  return null
}

const describeUndetermined = ({ to }: ComparedRange): string =>
  "the target has deleted its records, and no offset map shows whether they included the missing ones, so those count as lost. " +
  `To compare only later records, pass --from ${to}`

/** Moves the start of the source range up to the target's first record. Returns null if the target does not start later. */
const alignToTargetStart = Effect.fnUntraced(function*(search: Search, source: ComparedRange, target: TargetRange) {
  const flowStart = source.flowStart ?? 0
  // After `reverse`, a target range begins past offset 0 although nothing was deleted.
  const isWhole = target.from === 0 || target.deletedOffsets === 0
  if (isWhole && source.flowStart !== null && flowStart <= source.from && !source.acceptsMissingStart) {
    return null
  }
  const probes = yield* readFirst(search.scanTarget, target, search.shared ? PROBES_IF_SHARED : search.probeCount)
  const log = { ...source, from: source.logStart, to: source.optionalTo }
  const found = yield* findProbes(search.scanSource, log, probes, search.comparison.ordered)
  const skipTo = (offset: number, note: string): Alignment => {
    const from = Math.min(offset, source.to)
    const beforeTargetStart = Math.max(0, from - Math.max(source.from, flowStart))
    return { source: withNote({ ...source, from }, note), target, beforeTargetStart }
  }
  if (source.acceptsMissingStart && probes.length === 0 && source.from < source.to) {
    return skipTo(source.to, "the target partition is empty, which on.target.recreated or on.target.renamed accepts")
  }
  if (found === null && (probes.length === 0 || search.shared) && source.from < source.to) {
    const end = findEndOfDeleted(search, source, target)
    if (end !== null && end > Math.max(source.from, flowStart)) return skipTo(end, describeTargetStart(end))
    const required = trimToFlowStart(source)
    if (end === null && probes.length === 0 && (yield* readFirst(search.scanSource, required, 1)).length > 0) {
      return { source: withNote(required, describeUndetermined(source)), target } as Alignment
    }
  }
  // If the target has deleted nothing, the records between the flow's start and the target's first record are lost.
  const hasNothingOlder = found === null
    ? probes.length === 0 || source.from === 0
    : isWhole && found.first >= flowStart && !source.acceptsMissingStart
  if (flowStart > source.from && hasNothingOlder) return { source: trimToFlowStart(source), target } as Alignment
  if (found === null) return null
  // A transaction marker or a filtered record at the start of the source does not mean that the target starts later.
  if ((yield* readFirst(search.scanSource, { ...source, to: found.first }, 1)).length === 0) return null
  const margin = search.shared ? Math.min(marginOf(search, found), found.first + PROBES) : marginOf(search, found)
  const sourceMargin = isWhole ? 0 : margin
  return { ...skipTo(found.first, describeTargetStart(found.first)), sourceMargin } as Alignment
})

/** Moves the start of the target range up to the first record of the source range. */
const alignToSourceStart = Effect.fnUntraced(function*(
  search: Search,
  source: ComparedRange,
  target: TargetRange
): Effect.fn.Return<Alignment, WireError> {
  if (source.from === 0 && !source.recreated) return { source, target }
  const { ordered } = search.comparison
  const probes = yield* readFirst(search.scanSource, source, search.probeCount)
  const found = yield* findProbes(search.scanTarget, target, probes, ordered)
  if (found !== null) {
    return { source, target: { ...target, from: found.first }, targetMargin: marginOf(search, found) }
  }
  // None of the source range's first records is on the target, so start the target range after the copies of the records
  // before them.
  const preceding = yield* readLast(search, source.logStart, source.from)
  const end = yield* findEndOfProbes(search.scanTarget, target, preceding)
  if (end !== null) {
    // If order is not kept, records of the source range may come before `end` on the target, so the target range is not
    // shortened.
    const from = ordered || probes.length === 0 ? end : target.from
    return { source, target: { ...target, from }, targetMargin: end }
  }
  if (probes.length > 0 || target.from >= target.to) return { source, target }
  if (target.hashing.offsets === true) {
    return { source, target: { ...target, from: Math.min(Math.max(target.from, source.from), target.to) } }
  }
  const note = `the source has no mirrored records from offset ${source.from} on, and no earlier one was found on ` +
    "the target: the target's records are not compared by content"
  return { source: withNote(source, note), target: { ...target, from: target.to } }
})

/**
 * For a source range without records. The target is not read: all its records may come from past `--to`, and may not fit in
 * memory.
 */
const compareNothing = (source: ComparedRange, target: TargetRange): Alignment => ({
  source: withNote(source, "the selected source range has no records to mirror: nothing is compared"),
  target: { ...target, to: target.from }
})

/** Aligns the starts of both ranges and, with `--to`, moves the end of the target range to match the source's. */
const align = (search: Search, original: ComparedRange, whole: TargetRange): Effect.Effect<Alignment, WireError> =>
  Effect.gen(function*() {
    const endsEarly = search.comparison.endsEarly && original.to < original.optionalTo
    if (endsEarly && original.from >= original.to) return compareNothing(original, whole)
    const aligned = original.isAligned === true ?
      { source: original, target: whole } :
      (yield* alignByMap(search, original, whole)) ??
        (yield* alignToTargetStart(search, original, whole)) ??
        (yield* alignToSourceStart(search, original, whole))
    const { source, target } = aligned
    if (!endsEarly || source.from >= source.to) return aligned
    const probes = yield* readLast(search, source.from, source.to)
    if (probes.length === 0) return compareNothing(source, target)
    // Search for all of the source range's last records, because without order any of them may be the last on the target.
    const found = yield* findProbes(search.scanTarget, target, probes, false)
    return found === null ? aligned : { ...aligned, target: { ...target, to: found.last + 1 } }
  })

/** Aligns each source range with the target partition. The resulting target range covers all of them. */
export const alignRanges = Effect.fnUntraced(function*(
  comparison: Comparison,
  sources: ReadonlyArray<ComparedRange>,
  wholeTarget: TargetRange
): Effect.fn.Return<{ readonly pair: RangePair; readonly beforeTargetStart: number }, WireError> {
  const otherWriters = comparison.otherWriters(wholeTarget, sources)
  const shared = sources.length > 1 || otherWriters !== null
  // A target in which `reverse` or a replay has begun the range was not recreated since, so it must have that range's start.
  const isContinued = wholeTarget.from > (wholeTarget.deletedOffsets ?? Infinity)
  const all = yield* Effect.forEach(
    isContinued ? sources.map((source) => ({ ...source, acceptsMissingStart: false })) : sources,
    (source) =>
      Effect.flatMap(
        makeSearch(comparison, source, wholeTarget, shared),
        (search) => align(search, source, wholeTarget)
      )
  )
  const from = Math.min(...all.map(({ target }) => target.from))
  const to = Math.max(...all.map(({ target }) => target.to))
  return {
    pair: {
      sources: all.map(({ beforeTargetStart = 0, source, sourceMargin: margin = 0 }) => ({
        ...source,
        margin,
        beforeTargetStart
      })),
      target: { ...wholeTarget, from, to },
      wholeTarget,
      // A target record before this offset is not reported as extra: its source partition may have deleted the original.
      targetMargin: Math.max(...all.map(({ target, targetMargin = 0 }) => Math.max(target.from, targetMargin))),
      otherWriters
    },
    beforeTargetStart: all.reduce((sum, { beforeTargetStart = 0 }) => sum + beforeTargetStart, 0)
  }
})
