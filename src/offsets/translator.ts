/**
 * Translates a flow's offsets. The rules are pure functions of a snapshot (resume.ts, unreadRecords.ts). This class reads the
 * snapshot, and fetches the offsets about which the rules need to know more.
 */
import { Effect } from "effect"
import { findOpenings } from "../flow/state/directions.ts"
import { type ProgressMap, readReachableProgress } from "../kafka/admin/groupProgress.ts"
import type { IdentifiedPartition } from "../kafka/group/fetch/fetchPartition.ts"
import { between, intersect, type RangeSet, size, subtract } from "../util/offsetRanges.ts"
import type { TopicMetadata } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import type { KnownBound, ResumeRequest } from "./bounds.ts"
import { TargetClassifier } from "./classifier.ts"
import { listUnreadLostCopies, type ReadEvidence } from "./lostCopies.ts"
import { RecordScanner } from "./recordScanner.ts"
import { restoreSnapshot } from "./restoreSnapshot.ts"
import { findResumePoint, type ResumePoint } from "./resume.ts"
import { listSearches } from "./searches.ts"
import { type ProgressSnapshot, toSourcePartition, toTargetPartition, type TranslationSnapshot } from "./snapshot.ts"
import { TranslationReader, type TranslatorOptions } from "./snapshotReader.ts"
import {
  countRereads,
  listDeletedAsPrimary,
  listExpiredOffsets,
  listMissedOffsets,
  listPendingOffsets,
  listUnmirroredOffsets,
  omitRead,
  selectUnread
} from "./unreadRecords.ts"

/** The records in more offsets than this are not counted, because that would read too much of the log. */
const MAX_COUNTED_OFFSETS = 100_000

/** Counts the records at these offsets, without markers and aborted ones. Returns null if they could not all be read. */
const countRecords = (
  scanner: RecordScanner | null,
  at: IdentifiedPartition,
  offsets: RangeSet
): Effect.Effect<number | null> => {
  if (offsets.length === 0) return Effect.succeed(0)
  if (scanner === null) return Effect.succeed(null)
  const scan = scanner.scan(at, offsets, size(offsets) > MAX_COUNTED_OFFSETS ? "first" : "bounded")
  return Effect.map(scan, ({ records, unread }) => unread.length > 0 ? null : size(records))
}

export class Translator {
  readonly #options: TranslatorOptions
  readonly #reader: TranslationReader
  readonly #classifier: TargetClassifier
  readonly #sourceRecords: RecordScanner | null
  readonly #targetRecords: RecordScanner
  #latest: TranslationSnapshot | null = null

  constructor(options: TranslatorOptions) {
    this.#options = options
    this.#classifier = new TargetClassifier(options.target)
    this.#reader = new TranslationReader(options, this.#classifier)
    this.#sourceRecords = options.source && new RecordScanner(options.source)
    this.#targetRecords = new RecordScanner(options.target)
  }

  /** Metadata of the flow's target topics that exist. */
  get targets(): Effect.Effect<ReadonlyMap<string, TopicMetadata>, WireError> {
    return Effect.map(this.#reader.targets, ({ topics }) => topics)
  }

  /** Reads a snapshot, which has every record that was mirrored before the call, unless a transaction is still open. */
  get read(): Effect.Effect<TranslationSnapshot, WireError> {
    return Effect.map(this.#reader.read, (snapshot) => this.#latest = snapshot)
  }

  /** The result of the last `read`. */
  get latest(): TranslationSnapshot | null {
    return this.#latest
  }

  /** Like `read`, with the position and lag of the flow's own group in each source partition. */
  get readWithProgress(): Effect.Effect<ProgressSnapshot, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { groupId, rule, source, topics } = this.#options
      // Only consumer mode writes each partition in order.
      const mode = rule === "order" ? "consumer" : "share"
      const progress: ProgressMap = source === null
        ? new Map()
        : yield* readReachableProgress(mode, source, groupId, topics())
      return { ...yield* this.read, progress }
    })
  }

  /** Like `resume`, but from the offset map and its history alone. */
  lookUp(snapshot: TranslationSnapshot, request: ResumeRequest): Effect.Effect<ResumePoint> {
    return Effect.map(restoreSnapshot(snapshot, request), (restored) => findResumePoint(restored, request, []))
  }

  /** Where a consumer resumes on the target. `current`: its offset there, if it has one. */
  resume(snapshot: TranslationSnapshot, request: ResumeRequest, current = 0): Effect.Effect<ResumePoint> {
    return Effect.gen({ self: this }, function*() {
      const restored = yield* restoreSnapshot(snapshot, request)
      const mapped = findResumePoint(restored, request, [])
      const found: Array<KnownBound> = []
      for (const { name, offsets } of listSearches(restored, request, current, mapped.offset ?? 0)) {
        const at = toTargetPartition(snapshot, request.target)
        const offset = yield* this.#classifier.findFirstForeign(snapshot.copies, at, offsets)
        if (offset !== null) found.push({ name, offset, exact: false })
      }
      return found.length === 0 ? mapped : findResumePoint(restored, request, found)
    })
  }

  /** Whether the map has every record before the consumer's position. Markers and aborted records do not count. */
  hasMapped(snapshot: TranslationSnapshot, request: ResumeRequest): Effect.Effect<boolean> {
    const pending = listPendingOffsets(snapshot, request)
    if (this.#sourceRecords === null) return Effect.succeed(pending.length === 0)
    const scan = this.#sourceRecords.scan(toSourcePartition(request), pending, "first")
    return Effect.map(scan, ({ records, unread }) => records.length === 0 && unread.length === 0)
  }

  /**
   * An upper bound of the records before the consumer's position that are yet to be mirrored. It sends no request, so markers
   * and aborted records count until `hasMapped` has seen them.
   */
  countPending(snapshot: TranslationSnapshot, request: ResumeRequest): number {
    const empty = this.#sourceRecords?.listEmpty(toSourcePartition(request)) ?? []
    return size(subtract(listPendingOffsets(snapshot, request), empty))
  }

  /** Counts the records that the consumer reads twice if it resumes at the target offset `offset`. */
  countRereads(snapshot: TranslationSnapshot, request: ResumeRequest, offset: number): Effect.Effect<number> {
    return Effect.map(restoreSnapshot(snapshot, request), (restored) => countRereads(restored, request, offset))
  }

  /**
   * The unread offsets that only the source has. `current`: the offset up to which a moved group has read the target, or null for a
   * group that still reads the source.
   */
  listMissed(snapshot: TranslationSnapshot, request: ResumeRequest, current: number | null): Effect.Effect<RangeSet> {
    return Effect.map(
      restoreSnapshot(snapshot, request, current ?? 0),
      (restored) =>
        current === null ? listMissedOffsets(restored, request) : listExpiredOffsets(restored, request, current)
    )
  }

  /** Counts the unread records that only the source has. */
  countMissed(snapshot: TranslationSnapshot, request: ResumeRequest): Effect.Effect<number | null> {
    return Effect.flatMap(this.listMissed(snapshot, request, null), (offsets) => this.countOnSource(request, offsets))
  }

  listDeletedAsPrimary(snapshot: TranslationSnapshot, request: ResumeRequest): Effect.Effect<RangeSet> {
    const targetStart = findOpenings(snapshot.records, request.topic)?.[request.partition]?.targetStart
    if (targetStart === undefined) return Effect.succeed([])
    return Effect.map(
      restoreSnapshot(snapshot, request, targetStart),
      (restored) => listDeletedAsPrimary(restored, request)
    )
  }

  /** Null if there are too many offsets, or the source is down. */
  countOnSource(request: ResumeRequest, offsets: RangeSet): Effect.Effect<number | null> {
    return countRecords(this.#sourceRecords, toSourcePartition(request), offsets)
  }

  /** Counts the unread records before the target offset `current`. Across merged ranges, that is an upper bound. */
  countSkipped(snapshot: TranslationSnapshot, request: ResumeRequest, current: number): Effect.Effect<number> {
    return Effect.flatMap(restoreSnapshot(snapshot, request, current), (restored) => {
      const { exact, offset } = findResumePoint(restored, request, [])
      if (offset === null || offset >= current) return Effect.succeed(0)
      // Past a frontier, the target has unread records that no map lists.
      if (exact && !restored.pairs.has(request.topic.source)) {
        return Effect.succeed(size(selectUnread(restored, request, between(offset, current))))
      }
      const end = Math.min(current, restored.target.ends.get(partitionNameOf(request.target)) ?? current)
      return this.#countOnTarget(restored, request, omitRead(restored, request, between(offset, end)))
    })
  }

  /** Counts the records from the target offset `current` on that precede the other direction's start. */
  countUnmirrored(snapshot: TranslationSnapshot, request: ResumeRequest, current: number): Effect.Effect<number> {
    return this.#countOnTarget(snapshot, request, listUnmirroredOffsets(snapshot, request, current))
  }

  /** The lost records before the target offset `to` that the group is not known to have read. Null if there are none. */
  findUnreadLost(
    snapshot: TranslationSnapshot,
    request: ResumeRequest,
    evidence: ReadEvidence,
    to: number
  ): Effect.Effect<{ readonly first: number; readonly records: number } | null> {
    const offsets = intersect(listUnreadLostCopies(snapshot, request, evidence), between(0, to))
    const first = offsets[0]?.first
    if (first === undefined) return Effect.succeed(null)
    return Effect.map(
      this.#countOnTarget(snapshot, request, offsets),
      (records) => records === 0 ? null : { first, records }
    )
  }

  /** If the offsets cannot all be fetched, each counts as a record. */
  #countOnTarget(snapshot: TranslationSnapshot, { target }: ResumeRequest, offsets: RangeSet): Effect.Effect<number> {
    const count = countRecords(this.#targetRecords, toTargetPartition(snapshot, target), offsets)
    return Effect.map(count, (records) => records ?? size(offsets))
  }
}
