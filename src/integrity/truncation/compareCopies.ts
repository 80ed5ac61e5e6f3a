/**
 * Finds where a log diverges from the one that was mirrored, once the source itself has shown a loss. A log loses only its end, so
 * if one record equals its copy, all earlier ones are intact. A difference alone proves nothing: a transform may have made it, even
 * one that the flow no longer has.
 */
import { Effect } from "effect"
import { crc32 } from "node:zlib"
import type { ResolvedFlow } from "../../config/types.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import { tryDecode } from "../../kafka/admin/internalTopic.ts"
import type { IdentifiedPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import { iterateRecords, type Rec } from "../../kafka/wire/batch/records.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { listUnpredictable } from "../../mirror/transforms/routed.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { between } from "../../util/offsetRanges.ts"
import { type CopyIndex, indexCopies, listCopies } from "../../offsets/copyIndex.ts"
import { applyReplays } from "../../offsets/generations.ts"
import type { OffsetMap, TargetPartitionMap } from "../../offsets/offsetMap.ts"
import type { OffsetMapReader } from "../../offsets/offsetsTopic.ts"
import { restoreRuns } from "../../offsets/restoreRuns.ts"
import { findSourceMap, type MirroredPartition, type TargetBounds, toSourcePartition } from "../../offsets/snapshot.ts"
import { listMapped } from "../../offsets/snapshotReader.ts"
import type { ReadLog } from "./logSampler.ts"

export interface CurrentMap {
  readonly map: OffsetMap
  /** False if an open transaction hid the newest map records. */
  readonly isComplete: boolean
  readonly readCopies: Effect.Effect<MappedCopies, WireError>
}

/** Where a flow's copies are. */
export interface MappedCopies extends Pick<TargetBounds, "starts" | "topics"> {
  readonly map: OffsetMap
  readonly index: CopyIndex
}

/** Reads less than a translator does, and does not wait for a group sync. Only a suspect log needs `readCopies`. */
export const readCurrentMap = Effect.fnUntraced(function*(
  target: Cluster,
  reader: OffsetMapReader,
  getRecords: () => ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<CurrentMap, WireError> {
  const isComplete = yield* reader.read
  const { history, map } = reader
  applyReplays(map, getRecords())
  const readCopies = yield* Effect.cached(Effect.gen(function*() {
    const names = new Set(listMapped(map, topics).map(({ targetMap }) => targetMap.topic))
    const found = yield* findTopics(target, [...names])
    const starts = (yield* listReachableStartOffsets(target, found)).found
    return { map, index: indexCopies(map, new Map(getRecords()), history), topics: found, starts }
  }))
  return { map, isComplete, readCopies }
})

export interface ComparedLogs {
  readonly flow: ResolvedFlow
  /** Both read uncommitted records, because an open transaction must not hide a difference. */
  readonly readSource: ReadLog
  readonly readTarget: ReadLog
}

export interface CopyEvidence {
  /** The records below this offset equal their copies, or never had one. Null if the comparison has not shown that for any. */
  readonly sameBelow: number | null
  /** The compared records from there on, in order. */
  readonly different: ReadonlyArray<ComparedRecord>
}

export const NO_EVIDENCE: CopyEvidence = { sameBelow: null, different: [] }

/** A record without its bytes, which would keep a whole response in memory. */
interface RecordDigest extends Pick<Rec, "hasAppendTime" | "offset" | "timestamp"> {
  readonly checksum: string
}

/**
 * How a source record compares with the copy of its offset. "replaced": it is another record. "changed": it differs, but the flow's
 * present settings may explain that.
 */
type Likeness = "same" | "changed" | "replaced"

interface ComparedRecord {
  readonly offset: number
  readonly timestamp: bigint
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
  if (copy.hasAppendTime === true || original.timestamp < 0) {
    if (hasSameBytes) return "same"
    return keepsBytes && original.timestamp > copy.timestamp ? "replaced" : "changed"
  }
  if (original.timestamp === copy.timestamp) return hasSameBytes || !keepsBytes ? "same" : "changed"
  // The user's code may set another timestamp.
  return hasSameBytes || listUnpredictable(flow).length > 0 ? "changed" : "replaced"
}

class CopySearch {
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
      const offset = restored(runs).exactOffset(source)
      const topicId = topics.get(topic)?.id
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
        const [original] = originals ?? []
        if (original === undefined) return null
        const found = yield* this.#locateCopy(original.offset)
        const [copy] = (found && (yield* readFirstRecords(readTarget, found.at, found.offset, found.offset + 1))) ?? []
        if (copy !== undefined) return { ...original, likeness: compareRecords(flow, original, copy) }
        offset = this.findMapped(original.offset + 1)
      }
      return null
    }
  )
}

/** Bisects the mirrored offsets in [logStart, logEnd) for the last record that equals its copy. */
export const compareCopies = Effect.fnUntraced(function*(
  logs: ComparedLogs,
  copies: MappedCopies,
  at: MirroredPartition,
  { logEnd, logStart }: { readonly logStart: number; readonly logEnd: number }
): Effect.fn.Return<CopyEvidence, WireError> {
  const entry = findSourceMap(copies.map, at)
  const targets = [...entry?.targets.values() ?? []]
  const search = new CopySearch(logs, copies, toSourcePartition(at), targets)
  const end = Math.min(logEnd, Math.max(0, ...targets.map(({ runs }) => runs.sourceEnd)))
  // Before the flow's first offset, nothing shows which records are new.
  const wholeLog = (entry?.done[0]?.first ?? Infinity) <= logStart ? logStart : null
  if (end <= logStart) return { sameBelow: wholeLog, different: [] }
  const floor = Math.max(logStart, search.findRetained())
  const different: Array<ComparedRecord> = []
  let low = floor
  let high = end
  for (let probe = end - 1; low < high; probe = Math.floor((low + high) / 2)) {
    const compared = yield* search.compareFirst(probe, high)
    if (compared?.likeness === "same") low = compared.offset + 1
    else {
      high = probe
      if (compared !== null) different.unshift(compared)
    }
  }
  if (low > floor) return { sameBelow: low, different }
  const isAllReplaced = different[0]?.likeness === "replaced" && floor <= search.findMapped(logStart)
  return { sameBelow: isAllReplaced ? wholeLog : null, different }
})
