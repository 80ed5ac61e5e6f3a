/**
 * Matches the records of some source partitions with those of a whole target topic, in a flow that places records by key.
 *
 * A table counts the source's records by digest, and the target's are looked up in it. So the records of other writers take no memory,
 * and no further pass. The sources are read a second time only if a record is missing.
 */
import { Clock, Effect } from "effect"
import { lengthOf } from "../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import { hashKey, type KeyPartitioner } from "../../kafka/wire/partitioners.ts"
import { choosePartition } from "../../mirror/copy/placement.ts"
import { type KeyTable, NO_ROW, scanSlices } from "../../util/keyTable.ts"
import { sumBy } from "../../util/sum.ts"
import { digestParts, RecordHasher } from "./digest.ts"
import { isOptional, readActual, readExpected } from "./expected.ts"
import { scanSource, type Skipped } from "./leftOut.ts"
import type { MatchCandidate } from "./match.ts"
import type { ComparedRange, Comparison, OtherWriters, TargetRange } from "./ranges.ts"

export interface PlacedTopic {
  readonly sources: ReadonlyArray<ComparedRange>
  /** The whole topic, as `joinPartitions` returns it. */
  readonly target: TargetRange & Required<Pick<TargetRange, "parts">>
  readonly partitioner: KeyPartitioner
  /** The partition counts by which the flow has placed keys. */
  readonly counts: ReadonlyArray<number>
  readonly otherWriters: OtherWriters
}

/** The first records of one kind, up to the memory limit, and the number of all. */
interface Found {
  readonly first: Array<MatchCandidate>
  count: number
}

/** A target record has its offset within the whole topic. */
export interface PlacedMatch extends Readonly<Record<"missing" | "extra" | "doubled" | "misplaced", Found>> {
  readonly counts: Record<
    "source" | "target" | "otherWriters" | "removedOnSource" | "removedOnTarget" | "beforeTargetStart" | "replayed",
    number
  >
  skipped: ReadonlyArray<Skipped>
}

const makeColumns = (rows: number) => ({
  /** How many such records the target must have, may have besides, may have from replays, and has. */
  required: new Uint32Array(rows),
  optional: new Uint32Array(rows),
  replayed: new Uint32Array(rows),
  found: new Uint32Array(rows),
  /** The index of the source partition. */
  source: new Uint32Array(rows)
})

type Table = KeyTable<keyof ReturnType<typeof makeColumns>>

interface Scan extends PlacedTopic {
  readonly comparison: Comparison
  readonly hasher: RecordHasher
  readonly table: Table
  readonly match: PlacedMatch
}

const increase = (column: Table["columns"]["found"], row: number, by = 1): number =>
  column[row] = (column[row] as number) + by

const addFound = (
  { comparison, hasher, target }: Scan,
  found: Found,
  { partition, topic }: ComparedRange | TargetRange,
  record: Rec
): void => {
  if (++found.count > comparison.maxCandidates) return
  const parts = digestParts(record, target.hashing.timestamps)
  found.first.push({ hash: hasher.digest(record), topic, partition, offset: record.offset, parts, optional: false })
}

/** The most further copies that replays into this topic have made of a record. Only the latest replay's range is known. */
const countReplays = ({ replay }: ComparedRange, { topicId }: TargetRange, offset: number): number => {
  if (replay?.start?.targetId !== topicId || replay.start.targetOffset === 0 || offset >= replay.to) return 0
  return offset >= replay.from ? replay.generation : replay.generation - 1
}

const countSources = Effect.fnUntraced(function*({ comparison, hasher, match, sources, table, target }: Scan) {
  const skipped: Array<Skipped> = []
  for (const [index, source] of sources.entries()) {
    const add = (topic: string, record: Rec, kind: "required" | "optional"): void => {
      const row = topic === target.topic ? table.add(hasher.digest(record)) : NO_ROW
      if (row === NO_ROW) return
      increase(table.columns[kind], row)
      increase(table.columns.replayed, row, countReplays(source, target, record.offset))
      table.columns.source[row] = index
    }
    comparison.onMore(lengthOf([{ from: source.from, to: source.optionalTo }]))
    skipped.push(
      yield* scanSource(
        comparison,
        source,
        sources.length,
        (topic, record, facts) => add(topic, record, facts.isOptional || facts.loopedBack ? "optional" : "required")
      )
    )
    const later = { ...source, from: source.to, to: source.optionalTo }
    yield* readExpected(comparison.source, later, { keep: (topic, record) => add(topic, record, "optional") })
  }
  match.skipped = skipped
  for (let row = 0; row < table.size; row++) match.counts.source += table.columns.required[row] as number
})

const isMisplaced = ({ counts, partitioner }: Scan, { key }: Rec, partition: number): boolean => {
  const hash = hashKey(partitioner, key)
  return hash !== null && !counts.some((count) => hash % count === partition)
}

/** How many offsets a source partition has deleted since the flow began. */
const countDeleted = ({ flowStart, logStart }: ComparedRange): number => Math.max(0, logStart - (flowStart ?? 0))

/** The copies of the records that a source partition has deleted precede those of the records that it still has. */
const lookUpPartition = (scan: Scan, part: TargetRange) => {
  const { comparison, hasher, match, otherWriters, sources, table, target } = scan
  const { counts } = match
  const deleted = sumBy(sources, countDeleted)
  const awaited = new Set(sources.keys().filter((index) => countDeleted(sources[index] as ComparedRange) > 0))
  comparison.onMore(lengthOf([part]))
  return readActual(comparison.target, { ...target, parts: [part] }, (record) => {
    const digest = hasher.digest(record)
    if (!table.covers(digest)) return
    counts.target++
    const row = table.find(digest)
    if (row === NO_ROW) {
      if (otherWriters === "unmarked" || otherWriters?.(record) === true) counts.otherWriters++
      else if (awaited.size > 0 && counts.removedOnSource < deleted) counts.removedOnSource++
      else addFound(scan, match.extra, part, record)
      return
    }
    const { found, optional, replayed, required, source } = table.columns
    awaited.delete(source[row] as number)
    const surplus = increase(found, row) - (required[row] as number) - (optional[row] as number)
    if (surplus > (replayed[row] as number)) addFound(scan, match.doubled, part, record)
    else if (surplus > 0) counts.replayed++
    if (isMisplaced(scan, record, part.partition)) addFound(scan, match.misplaced, part, record)
  })
}

/** Whether the target's retention may have deleted a copy with this timestamp. */
const mayHaveExpired = (part: TargetRange | undefined, { timestamp }: Rec, wallMs: number): boolean =>
  part?.retention !== undefined && part.from > 0 &&
  (Number.isFinite(part.retention.bytes) || wallMs - Number(timestamp) >= part.retention.ms)

/** A log loses its oldest records first, so a record is excused only if no earlier one from its source partition has a copy there. */
const findMissing = Effect.fnUntraced(function*(scan: Scan, source: ComparedRange) {
  const { comparison, hasher, match, partitioner, table, target } = scan
  const wallMs = yield* Clock.currentTimeMillis
  const reached = new Set<number>()
  // An unknown start is inferred from the first copies. Without any, and without any progress, the flow may never have run.
  const isStartInferred = source.flowStart === null && (target.to > 0 || source.isProgressUnknown !== true)
  const deleted = sumBy(target.parts, ({ from }) => from)
  const isExpired = (partition: number, record: Rec): boolean =>
    !reached.has(partition) && match.counts.removedOnTarget < deleted &&
    mayHaveExpired(target.parts[partition], record, wallMs)
  const mayLackStart = source.acceptsMissingStart || isStartInferred
  comparison.onMore(lengthOf([source]))
  yield* readExpected(comparison.source, source, {
    keep: (topic, record, loopedBack) => {
      if (topic !== target.topic || loopedBack || isOptional(source, record.offset)) return
      const row = table.find(hasher.digest(record))
      if (row === NO_ROW) return
      const partition = choosePartition(partitioner, record.key, source.partition, Math.max(1, target.parts.length))
      if (table.columns.found[row] !== 0) {
        increase(table.columns.found, row, -1)
        reached.add(partition)
      } else if (isExpired(partition, record)) match.counts.removedOnTarget++
      else if (reached.size === 0 && mayLackStart) match.counts.beforeTargetStart++
      else addFound(scan, match.missing, source, record)
    }
  })
})

const hasMissing = ({ columns: { found, required }, size }: Table): boolean =>
  required.subarray(0, size).some((count, row) => count > (found[row] as number))

export const matchPlaced = Effect.fnUntraced(function*(comparison: Comparison, placed: PlacedTopic) {
  const makeFound = (): Found => ({ first: [], count: 0 })
  const match: PlacedMatch = {
    missing: makeFound(),
    extra: makeFound(),
    doubled: makeFound(),
    misplaced: makeFound(),
    counts: {
      source: 0,
      target: 0,
      otherWriters: 0,
      removedOnSource: 0,
      removedOnTarget: 0,
      beforeTargetStart: 0,
      replayed: 0
    },
    skipped: []
  }
  const hasher = new RecordHasher(placed.target.hashing)
  const scanSlice = Effect.fnUntraced(function*(table: Table) {
    const scan: Scan = { ...placed, comparison, hasher, table, match }
    yield* countSources(scan)
    for (const part of placed.target.parts) yield* lookUpPartition(scan, part)
    if (hasMissing(table)) yield* Effect.forEach(placed.sources, (source) => findMissing(scan, source))
  })
  yield* scanSlices(makeColumns, comparison.maxKeys, scanSlice, comparison.fetchSlot)
  return match
})
