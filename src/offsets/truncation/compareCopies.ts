/**
 * Finds where a source log stops holding the records that were mirrored from it, by comparing records with their copies. A log
 * loses only its end, and no lane reads a log that has not been checked. So if one record equals its copy, all earlier ones do.
 */
import { Effect } from "effect"
import { crc32 } from "node:zlib"
import type { ResolvedFlow } from "../../config/types.ts"
import { tryDecode } from "../../kafka/admin/internalTopic.ts"
import type { IdentifiedPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import { iterateRecords, type Rec } from "../../kafka/wire/batch/records.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { listUnpredictable } from "../../mirror/transforms/routed.ts"
import { between, type RangeSet } from "../../util/offsetRanges.ts"
import { type CopyIndex, listCopies } from "../map/copyIndex.ts"
import type { OffsetMap, TargetPartitionMap } from "../map/offsetMap.ts"
import { restoreRuns } from "../map/restoreRuns.ts"
import { findSourceMap, type MirroredPartition, type TargetBounds, toSourcePartition } from "../map/snapshot.ts"
import type { ReadLog } from "./logSampler.ts"

/** Where a flow's copies are. */
export interface MappedCopies extends Pick<TargetBounds, "starts" | "topics"> {
  readonly map: OffsetMap
  /** False if an open transaction hid the newest map records. */
  readonly isMapComplete: boolean
  readonly index: CopyIndex
}

export interface ComparedLogs {
  readonly flow: ResolvedFlow
  /** Both read uncommitted records, because an open transaction must not hide a difference. */
  readonly readSource: ReadLog
  readonly readTarget: ReadLog
}

export interface CopyEvidence {
  /** The records below this offset equal their copies, or never had one. Null if the comparison has not shown that for any. */
  readonly sameBelow: number | null
  /** The lowest offset whose record differs from its copy. `isProven` is false if the flow may have made the difference. */
  readonly difference: { readonly offset: number; readonly isProven: boolean } | null
  /** The offset after the last mirrored record, if the log ends before that. Otherwise 0. */
  readonly missingEnd: number
  /** The offsets that the flow has processed. Null if the map may lack some. */
  readonly covered: RangeSet | null
}

export const NO_EVIDENCE: CopyEvidence = { sameBelow: null, difference: null, missingEnd: 0, covered: null }

/** A record without its bytes, which would keep a whole response in memory. */
interface RecordDigest extends Pick<Rec, "hasAppendTime" | "offset" | "timestamp"> {
  readonly checksum: string
}

/** "newer" and "other" are differences that a transform could have made, now or in an earlier configuration. */
type Likeness = "same" | "replaced" | "newer" | "other"

interface ComparedRecord {
  readonly offset: number
  readonly likeness: Likeness
}

const MAX_RECORDS = 32
/** Compaction, a filter or a marker may leave a record without a counterpart. */
const MAX_ATTEMPTS = 8

const toDigest = ({ hasAppendTime = false, key, offset, timestamp, value }: Rec): RecordDigest => ({
  offset,
  timestamp,
  hasAppendTime,
  checksum: [key, value].map((bytes) => bytes && crc32(bytes)).join()
})

/** The first records in [from, to). Null if the log does not have the offset `from`. */
export const readFirstRecords = Effect.fnUntraced(
  function*(read: ReadLog, at: IdentifiedPartition, from: number, to: number) {
    for (let offset = from; offset < to;) {
      const excerpt = yield* read(at, offset)
      if (excerpt === null) return offset === from ? null : []
      const records = yield* tryDecode(() =>
        excerpt.batches.values().flatMap((batch) => iterateRecords(batch, undefined, from))
          .take(Math.min(MAX_RECORDS, to - from)).map(toDigest).toArray()
      )
      if (records.length > 0) return records.filter((record) => record.offset < to)
      offset = excerpt.next > offset ? excerpt.next : to
    }
    return []
  }
)

const compareRecords = (flow: ResolvedFlow, original: RecordDigest, copy: RecordDigest): Likeness => {
  const keepsBytes = flow.transforms.length === 0 && flow.schemas === null
  const hasSameBytes = original.checksum === copy.checksum
  const isNewer = original.timestamp > copy.timestamp
  const unproven = isNewer ? "newer" : "other"
  if (copy.hasAppendTime === true || original.timestamp < 0) {
    if (hasSameBytes) return "same"
    return keepsBytes && isNewer ? "replaced" : unproven
  }
  if (original.timestamp === copy.timestamp) return hasSameBytes || !keepsBytes ? "same" : "other"
  // The user's code may set another timestamp.
  return hasSameBytes || listUnpredictable(flow).length > 0 ? unproven : "replaced"
}

class CopySearch {
  /** A mirrored offset that the source's log does not have. */
  missing: number | null = null
  readonly #logs: ComparedLogs
  readonly #copies: MappedCopies
  readonly #at: IdentifiedPartition
  readonly #targets: ReadonlyArray<TargetPartitionMap>

  constructor(
    logs: ComparedLogs,
    copies: MappedCopies,
    at: IdentifiedPartition,
    targets: ReadonlyArray<TargetPartitionMap>
  ) {
    this.#logs = logs
    this.#copies = copies
    this.#at = at
    this.#targets = targets
  }

  /** The first source offset from `from` on that may have a copy. */
  findMapped(from: number): number {
    return Math.min(...this.#targets.map(({ runs }) => Math.max(from, runs.firstFrom(from)?.source ?? Infinity)))
  }

  /** The first source offset whose copy the target has not deleted. */
  findRetained(): number {
    return Math.min(...this.#targets.map((target) => {
      const start = this.#copies.starts.get(partitionNameOf(target)) ?? 0
      for (const run of target.runs.scanReaching(start)) {
        if (run.high >= start) return run.source + (run.loose ? 0 : Math.max(0, start - run.target))
      }
      return Infinity
    }))
  }

  /** Null if the map has no exact copy of the record in a topic that still exists. */
  readonly #locateCopy = Effect.fnUntraced({ self: this }, function*(this: CopySearch, source: number) {
    const { index, topics } = this.#copies
    for (const { partition, runs, topic } of this.#targets) {
      const restored = yield* restoreRuns(index.history, runs, [{ side: "source", from: source, to: source + 1 }])
      const [offset, topicId] = [restored(runs).exactOffset(source), topics.get(topic)?.id]
      if (offset === null || topicId === undefined) continue
      const at = { topic, topicId, partition }
      if (listCopies({ ...index, restored }, at, between(offset, offset + 1)).copies.length > 0) return { at, offset }
    }
    return null
  })

  /** Compares the first record in [from, to) that both clusters have. Null if none is found. */
  readonly compareFirst = Effect.fnUntraced(
    { self: this },
    function*(this: CopySearch, from: number, to: number): Effect.fn.Return<ComparedRecord | null, WireError> {
      const { flow, readSource, readTarget } = this.#logs
      let offset = this.findMapped(from)
      for (let attempt = 0; attempt < MAX_ATTEMPTS && offset < to; attempt++) {
        const originals = yield* readFirstRecords(readSource, this.#at, offset, to)
        if (originals === null) this.missing ??= offset
        const [original] = originals ?? []
        if (original === undefined) return null
        const found = yield* this.#locateCopy(original.offset)
        const [copy] = (found && (yield* readFirstRecords(readTarget, found.at, found.offset, found.offset + 1))) ?? []
        if (copy !== undefined) return { offset: original.offset, likeness: compareRecords(flow, original, copy) }
        offset = this.findMapped(original.offset + 1)
      }
      return null
    }
  )
}

/** Bisects [from, to). Returns the last record that equals its copy, and the first after it that does not. */
const bisect = Effect.fnUntraced(function*(search: CopySearch, from: number, to: number) {
  let [low, high] = [from, to]
  let lastSame: number | null = null
  const different: Array<ComparedRecord> = []
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const compared = yield* search.compareFirst(middle, high)
    if (compared?.likeness === "same") [lastSame, low] = [compared.offset, compared.offset + 1]
    else high = middle
    if (compared !== null && compared.likeness !== "same") different.unshift(compared)
  }
  return { lastSame, different }
})

/** A healthy log takes one read on each cluster. `isSuspect`: other evidence says that the log was truncated. */
export const compareCopies = Effect.fnUntraced(function*(
  logs: ComparedLogs,
  copies: MappedCopies,
  at: MirroredPartition,
  { isSuspect, logStart }: { readonly logStart: number; readonly isSuspect: boolean }
): Effect.fn.Return<CopyEvidence, WireError> {
  const entry = findSourceMap(copies.map, at)
  const targets = [...entry?.targets.values() ?? []]
  const evidence = { ...NO_EVIDENCE, covered: copies.isMapComplete ? entry?.covered ?? [] : null }
  const search = new CopySearch(logs, copies, toSourcePartition(at), targets)
  const end = Math.max(0, ...targets.map(({ runs }) => runs.sourceEnd))
  // Before the flow's first offset, nothing shows which records are new.
  const wholeLog = (entry?.covered[0]?.first ?? Infinity) <= logStart ? logStart : null
  if (end <= logStart) return { ...evidence, sameBelow: wholeLog }
  const floor = Math.max(logStart, search.findRetained())
  const last = floor < end ? yield* search.compareFirst(end - 1, end) : null
  if (last?.likeness === "same") return { ...evidence, sameBelow: end }
  const missingEnd = search.missing === null ? 0 : end
  const first = floor < end ? yield* search.compareFirst(floor, end) : null
  // If no record equals its copy, the flow changes them all, and a search would find nothing.
  const isChanged = (one: ComparedRecord | null) => one?.likeness === "newer" || one?.likeness === "other"
  if (!isSuspect && (last?.likeness === "other" || (isChanged(first) && last?.likeness !== "replaced"))) {
    return { ...evidence, missingEnd }
  }
  const isFirstDifferent = first !== null && first.likeness !== "same"
  const { different, lastSame } = yield* bisect(search, isFirstDifferent ? end : floor, end)
  const differing = [first, ...different, last].filter((one) => one !== null).filter((one) => one.likeness !== "same")
  const isPredictable = listUnpredictable(logs.flow).length === 0
  const proves = ({ likeness }: ComparedRecord) =>
    likeness === "replaced" || (isPredictable && lastSame !== null && (isSuspect || likeness === "newer"))
  const isProven = differing.some(proves)
  const [lowest] = isProven || isSuspect ? differing : differing.filter(({ likeness }) => likeness === "newer")
  const isAllReplaced = isProven && isFirstDifferent && floor <= search.findMapped(logStart)
  return {
    ...evidence,
    missingEnd,
    sameBelow: lastSame !== null ? lastSame + 1 : isAllReplaced ? wholeLog : null,
    difference: lowest === undefined ? null : { offset: lowest.offset, isProven }
  }
})
