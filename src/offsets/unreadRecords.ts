/**
 * What a consumer would read twice, or never, if it moved to the target. Pure.
 *
 * Each function takes a snapshot of the offset map and of both clusters, and a request with the consumer's `position` on the
 * source. The target has a source record either as this flow's copy or, after a failback, as the original that the other
 * direction has copied to the source (otherDirection.ts). Both count.
 */
import { between, EMPTY, endOf, intersect, type RangeSet, rangeSet, subtract, union } from "../util/offsetRanges.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { replacedBelow } from "../flow/state/routes.ts"
import { findRuns, findTargetStart, findUnmappedEnd, listOriginals, type ResumeRequest } from "./bounds.ts"
import { listCopies } from "./copyIndex.ts"
import { toTargetRanges } from "./run.ts"
import { type Runs, runsBelow } from "./runs.ts"
import {
  findSourceMap,
  findSourceStart,
  toSourcePartition,
  toTargetPartition,
  type TranslationSnapshot
} from "./snapshot.ts"
import { findOpenings } from "../flow/state/directions.ts"
import { firstOffsetToMirror } from "../flow/state/starts.ts"

/** The maps of the copies and of the originals. */
export const listRuns = (snapshot: TranslationSnapshot, request: ResumeRequest): ReadonlyArray<Runs> =>
  [findRuns(snapshot, request), ...listOriginals(snapshot, request)].filter((runs) => runs !== undefined)

/**
 * Counts the records that the consumer reads twice if it resumes at the target offset `offset`. For a position in a merged range,
 * that is an upper bound, and never 0.
 */
export const countRereads = (snapshot: TranslationSnapshot, request: ResumeRequest, offset: number): number => {
  const { partition, position, topic } = request
  const countBelow = (end: number): number =>
    listRuns(snapshot, request).reduce((sum, runs) => sum + runs.countRereads(end, offset), 0)
  // The map still lists the copies in a target topic that was deleted.
  const replaced = replacedBelow(snapshot.records, topic, partition)
  const records = countBelow(position) - (replaced === 0 ? 0 : countBelow(Math.min(position, replaced)))
  const targetStart = findTargetStart(snapshot, request)
  const isMerged = listRuns(snapshot, request).some((runs) => runs.from(position, targetStart)?.exact === false)
  return isMerged ? Math.max(1, records) : records
}

/**
 * Counts the target offsets from `offset` to the copy of the consumer's next record. An approximate offset can precede copies
 * that the map does not list as current, such as those from before a replay, and this is an upper bound of them.
 */
export const countOffsetsBeforeUnread = (
  snapshot: TranslationSnapshot,
  request: ResumeRequest,
  offset: number
): number => {
  const end = snapshot.target.ends.get(partitionNameOf(request.target)) ?? offset
  return Math.max(0, (findRuns(snapshot, request)?.from(request.position)?.offset ?? end) - offset)
}

/** Those of the target offsets at which the map has a record that the consumer has not read. */
export const selectUnread = (snapshot: TranslationSnapshot, request: ResumeRequest, offsets: RangeSet): RangeSet => {
  const unread = listRuns(snapshot, request).flatMap((runs) => runs.listFrom(request.position))
  return intersect(offsets, toTargetRanges(unread))
}

/** The target offsets without those at which the map has a record that the consumer has read. */
export const omitRead = (snapshot: TranslationSnapshot, request: ResumeRequest, offsets: RangeSet): RangeSet => {
  const { position, target } = request
  const { copies, superseded } = listCopies(snapshot.copies, toTargetPartition(snapshot, target), offsets, position)
  const from = offsets[0]?.first ?? Infinity
  const originals = listOriginals(snapshot, request).flatMap((runs) =>
    runsBelow([...runs.scanReaching(from)], position)
  )
  return subtract(
    offsets,
    rangeSet([...copies, ...superseded, ...toTargetRanges(originals.filter(({ loose }) => !loose))])
  )
}

/** The source offsets from `from` on whose copies the target has deleted. */
const listDeleted = (runs: Runs, from: number, targetStart: number): RangeSet => {
  if ((runs.from(from)?.offset ?? Infinity) >= targetStart) return EMPTY
  const deleted = runs.listFrom(from).filter(({ target }) => target < targetStart)
  return rangeSet(deleted.map(({ count, loose, source, target }) => ({
    first: source,
    last: source + (loose ? count : Math.min(count, targetStart - target)) - 1
  })))
}

/**
 * The unread source offsets that the target lacks although the flow has passed them: they precede the flow's start, or the target
 * has deleted them. Records that the flow left out on purpose do not count.
 */
export const listMissedOffsets = (snapshot: TranslationSnapshot, request: ResumeRequest): RangeSet => {
  const { map, records } = snapshot
  const { partition, position, topic } = request
  const from = Math.max(position, findSourceStart(snapshot, request) ?? 0)
  const targetMaps = [...findSourceMap(map, request)?.targets.values() ?? []]
  const all = [...targetMaps.map(({ runs }) => runs), ...listOriginals(snapshot, request)]
  const began = Math.max(
    // The map also has the copies from before the flow's start: those of an earlier mirror, or from before a replay.
    Math.min(
      firstOffsetToMirror(records, "earliest", toSourcePartition(request)) ?? 0,
      ...all.map((runs) => runs.sourceStart)
    ),
    replacedBelow(records, { target: topic.target, sourceId: topic.sourceId }, partition)
  )
  return listRuns(snapshot, request).map((runs) => listDeleted(runs, from, findTargetStart(snapshot, request)))
    .reduce(union, between(from, began))
}

/** The unread source offsets whose originals the target had deleted when its clients left it, in a planned promotion. */
export const listDeletedAsPrimary = (snapshot: TranslationSnapshot, request: ResumeRequest): RangeSet => {
  const { targetStart = 0 } = findOpenings(snapshot.records, request.topic)?.[request.partition] ?? {}
  return listRuns(snapshot, request).map((runs) => listDeleted(runs, request.position, targetStart)).reduce(
    union,
    EMPTY
  )
}

/** Lists the source offsets whose copies the target has deleted before a group that is at its offset `current` could read them. */
export const listExpiredOffsets = (
  snapshot: TranslationSnapshot,
  request: ResumeRequest,
  current: number
): RangeSet => {
  const from = Math.max(request.position, findSourceStart(snapshot, request) ?? 0)
  const targetStart = findTargetStart(snapshot, request)
  return listRuns(snapshot, request)
    .map((runs) => subtract(listDeleted(runs, from, targetStart), listDeleted(runs, from, current)))
    .reduce(union, EMPTY)
}

/** The source offsets before the consumer's position that the flow has yet to process. */
export const listPendingOffsets = (snapshot: TranslationSnapshot, request: ResumeRequest): RangeSet => {
  const done = findSourceMap(snapshot.map, request)?.done ?? EMPTY
  // The other direction's copies count as done, but the records between them may not be.
  const copiedBack = findOpenings(snapshot.records, request.topic)?.[request.partition]?.done ?? EMPTY
  const from = Math.max(
    findSourceStart(snapshot, request) ?? 0,
    firstOffsetToMirror(snapshot.records, "earliest", toSourcePartition(request)) ?? 0,
    findUnmappedEnd(snapshot, request),
    snapshot.rule === "order" ? endOf(subtract(done, copiedBack)) : done[0]?.first ?? 0
  )
  return subtract(between(from, request.position), done)
}

/** The offsets from `current` on that precede the other direction's start. Only the target has their records. */
export const listUnmirroredOffsets = (
  snapshot: TranslationSnapshot,
  request: ResumeRequest,
  current: number
): RangeSet => {
  const back = snapshot.copiedBack(request.target.topic, request.target.partition)
  if (back === null) return EMPTY
  // A direction that `reverse` has opened starts after this one's copies.
  const firstCopy = findRuns(snapshot, request)?.from(0)?.offset ?? Infinity
  return between(Math.max(current, findTargetStart(snapshot, request)), Math.min(back.began, firstCopy))
}
