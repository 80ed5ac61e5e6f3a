/**
 * Decides whether a group has shown that it does not rely on the old records of a partition (missedRecords.ts).
 *
 * An offset below the log start offset does not show that. A group that has read a whole transaction commits the offset of its
 * marker, and the source may then delete that marker, and aborted records after it, without costing the group a record.
 */
import { Effect } from "effect"
import { findOpenings } from "../../flow/state/directions.ts"
import { fetchAt } from "../../kafka/group/fetch/fetchPartition.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isOutOfRange, type WireError } from "../../kafka/wire/errors.ts"
import type { ResumeRequest } from "../../offsets/bounds.ts"
import type { Run } from "../../offsets/run.ts"
import { findSourceStart, toSourcePartition, type TranslationSnapshot } from "../../offsets/snapshot.ts"
import type { Translator } from "../../offsets/translator.ts"
import { between, endOf, size } from "../../util/offsetRanges.ts"
import { listRuns } from "../../offsets/unreadRecords.ts"

/**
 * - overtaken: the source has deleted unread records of the group too.
 * - unused: a failover has put the group before the source's first record, and it has not run there.
 */
export type Abandonment = "overtaken" | "unused"

/** What a group has done on the source. */
export interface GroupPast {
  readonly hasHadMembers: boolean
  /** The opposite direction has committed its offset. Otherwise it is a new group that is to read from the start. */
  readonly wasMovedHere: Effect.Effect<boolean, WireError>
}

/** Where the offset map does not list the deleted offsets, more than this many are taken to include a record. */
const MAX_WITHOUT_RECORD = { withTransactions: 10_000, without: 2 }
const FETCH_BYTES = 16 * 1024

/** Null if the map does not reach back to `from`, or has merged these offsets with those on both sides. */
const hasMappedRecord = (snapshot: TranslationSnapshot, request: ResumeRequest, to: number): boolean | null => {
  const from = request.position
  const maps = listRuns(snapshot, request)
  const overlapping = maps.flatMap((runs) => runs.firstFrom(from) ?? []).filter(({ source }) => source < to)
  // Of a merged run, only the first and the last offset are known to be records.
  const hasRecord = ({ count, loose, source }: Run): boolean => !loose || source >= from || source + count <= to
  if (overlapping.some(hasRecord)) return true
  return overlapping.length === 0 && maps.some(({ sourceStart }) => sourceStart < from) ? false : null
}

const startsWithTransactions = Effect.fnUntraced(function*(cluster: Cluster, request: ResumeRequest, start: number) {
  const at = toSourcePartition(request)
  const { leader } = yield* cluster.leader(at.topic, at.partition)
  const reading = { cluster, purpose: "own-records", readCommitted: false, maxBytes: FETCH_BYTES, maxWaitMs: 0 }
  const { batches, stored } = yield* fetchAt(reading, leader, at, start)
  const hasMarkers = batches.length === 0 && size(stored) > 0
  return hasMarkers || batches.some(({ isTransactional }) => isTransactional)
})

const isOvertaken = (source: Cluster, snapshot: TranslationSnapshot, request: ResumeRequest, start: number) => {
  const deleted = start - request.position
  const mapped = deleted > 0 && hasMappedRecord(snapshot, request, start)
  if (mapped !== null) return Effect.succeed(mapped)
  // A group at offset 0 has read no transaction, so it is not at a marker.
  if (request.position > 0 && deleted <= MAX_WITHOUT_RECORD.without) return Effect.succeed(false)
  if (deleted > MAX_WITHOUT_RECORD.withTransactions) return Effect.succeed(true)
  return source.retrying(startsWithTransactions(source, request, start), { topic: request.topic.source }).pipe(
    Effect.map((hasTransactions) => !hasTransactions),
    // The source has just deleted another segment.
    Effect.catchIf(isOutOfRange, () => Effect.succeed(true))
  )
}

export const findAbandonment = Effect.fnUntraced(function*(
  source: Cluster,
  translator: Translator,
  snapshot: TranslationSnapshot,
  { hasHadMembers, request, wasMovedHere }: GroupPast & { readonly request: ResumeRequest }
): Effect.fn.Return<Abandonment | null, WireError> {
  const { partition, position, topic } = request
  const start = findSourceStart(snapshot, request) ?? 0
  if (yield* isOvertaken(source, snapshot, request, start)) return "overtaken"
  const copiesEnd = endOf(findOpenings(snapshot.records, topic)?.[partition]?.done)
  if (hasHadMembers || position >= copiesEnd) return null
  const isAtStart = (yield* translator.countOnSource(request, between(start, position))) === 0
  return isAtStart && (yield* wasMovedHere) ? "unused" : null
})
