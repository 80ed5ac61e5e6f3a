/**
 * Lists the bounds of the offset at which a consumer may resume on the target. resume.ts takes the lowest. Pure.
 *
 * A consumer must resume at or before every record that it has not read. Looking up its position in the offset map is not enough:
 * share mode may reorder records, and the map lacks those that are in flight or were mirrored without it. So each rule below takes
 * one kind of unread record, and returns the lowest target offset that such a record can have. A bound that is not `exact` may be
 * too low, which makes the consumer read records again but never skip one.
 *
 * `snapshot.rule` is "order" in consumer mode, where the copies are in the source's order (lowerBounds.ts).
 */
import { between, endOf, firstUncovered, intersect, subtract } from "../util/offsetRanges.ts"
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { isTopicId, wasRecreated } from "../kafka/wire/topicId.ts"
import { findReplay, keptBelow } from "../flow/state/replays.ts"
import { findDirectTargetId, replacedBelow } from "../flow/state/routes.ts"
import { findReusedFrom } from "../flow/state/storedGaps.ts"
import { findOrderedEnd, listLateRuns, toMappedOffsets } from "./lateCopies.ts"
import { findFloor } from "./lowerBounds.ts"
import { generationOf, targetMapOf } from "./offsetMap.ts"
import { startAfter } from "./otherDirection.ts"
import type { OffsetBound } from "./run.ts"
import type { Runs } from "./runs.ts"
import {
  findActivePair,
  findFirstUnmapped,
  findSourceMap,
  findSourceStart,
  type MirroredPartition,
  toSourcePartition,
  toTargetPartition,
  type TranslationSnapshot
} from "./snapshot.ts"
import { listReplayHistory } from "../flow/state/upgrade.ts"

export type BoundName =
  /** The first unread copy in the offset map. */
  | "copy"
  /** The first unread record that the other direction has copied to the source. */
  | "original"
  /** Where records that are not mapped yet will be (lowerBounds.ts). */
  | "floor"
  /** The offset after the flow's last record (targetTails.ts). */
  | "tail"
  /** In a two-way topic: the first record that neither flow's map lists (frontiers.ts). */
  | "frontier"
  /** A copy from before a replay, which the replay has not replaced. */
  | "superseded-copy"
  /** A copy that was written without the offset map (flow/state/periods.ts). */
  | "unmapped-period"
  /** A copy that was written at-least-once in share mode, and whose map record may be missing. */
  | "unordered-period"
  /** The map's offsets may be those of a deleted target topic of the same name. */
  | "recreated-target"
  /** These two are the results of searches (searches.ts). */
  | "foreign-record"
  | "unlisted-record"

export interface KnownBound extends OffsetBound {
  readonly name: BoundName
}

/** A bound without an offset could not be determined. */
export type ResumeBound = KnownBound | { readonly name: BoundName; readonly offset: null; readonly reason: string }

/** A consumer's position in a source partition, and one target partition of it. */
export interface ResumeRequest extends MirroredPartition {
  /** The next source offset that the consumer would read. */
  readonly position: number
  readonly target: TopicPartition
}

type FindBounds = (snapshot: TranslationSnapshot, request: ResumeRequest) => ReadonlyArray<ResumeBound>

const UNMAPPED =
  "records were mirrored without the offset map, so their target offsets are unknown. Group sync resumes once every process of the flow has started with the map (offset.map.enabled, and WRITE on its topic)"
const OTHER_MAP_UNREAD =
  "the records were mirrored in the other direction, whose offset map on the source cannot be read"
/** A temporary reason: the target offsets become known when the flow's open transactions end. */
export const IN_FLIGHT =
  "records after this offset are still being mirrored, and their target offsets are not known yet"

/** The bound of records that may be anywhere in the target partition. */
const anywhere = (name: BoundName): ReadonlyArray<ResumeBound> => [{ name, offset: 0, exact: false }]

/** Returns the map's runs (run.ts) from a source partition to one of its target partitions, if it has any. */
export const findRuns = (
  { map, restored }: TranslationSnapshot,
  request: Omit<ResumeRequest, "position">
): Runs | undefined => {
  const runs = targetMapOf(findSourceMap(map, request), request.target.topic, request.target.partition)?.runs
  return runs && restored(runs)
}

/** Returns the runs that lead from the other direction's copies on the source to their originals on the target. */
export const listOriginals = (
  { copiedBack, restored }: TranslationSnapshot,
  { partition, topic }: MirroredPartition
): ReadonlyArray<Runs> => copiedBack(topic.source, partition)?.maps.map(({ runs }) => restored(runs).inverse) ?? []

export const findTargetStart = (snapshot: TranslationSnapshot, { target }: ResumeRequest): number =>
  snapshot.target.starts.get(partitionNameOf(target)) ?? 0

/** Before a topic had an id, the map listed its records under its name. The rules do not read those entries. */
const findEndByName = ({ map }: TranslationSnapshot, { partition, topic }: MirroredPartition): number =>
  isTopicId(topic.sourceId) ? endOf(map.sourcePartition(topic.source, partition)?.done) : 0

/** Returns the source offset below which the map may lack mirrored records. It is Infinity while a process runs without the map. */
export const findUnmappedEnd = (snapshot: TranslationSnapshot, of: MirroredPartition): number =>
  Math.max(snapshot.periodsOf(of).unmapped, findEndByName(snapshot, of))

/**
 * Returns the source offset below which such records may be anywhere on the target. In consumer mode that leaves out the records
 * that consumer mode has mirrored without the map: each follows its predecessor, so the floor bounds them. A frontier does not.
 */
const findUnboundedEnd = (snapshot: TranslationSnapshot, of: MirroredPartition): number =>
  snapshot.rule === "order" && findActivePair(snapshot, of.topic.source) === null
    ? Math.max(snapshot.periodsOf(of).unmappedInShareMode, findEndByName(snapshot, of))
    : findUnmappedEnd(snapshot, of)

/**
 * A replay copies the source offsets from `from` on again, and the map then leads to the new copies. In three cases those are not
 * all that a consumer needs, unless the replay began at the target partition's first offset:
 *
 * - `missesFirst`: the replay has not copied the consumer's next record, and the source has deleted it or is down.
 * - `isCatchingUp`: the replay has not reached `to`, and the source may fail before it does.
 * - `precedesReplay`: the consumer is before `from`, and the copies of those offsets went to a target topic that was deleted.
 */
const boundSupersededCopies: FindBounds = (snapshot, request) => {
  const { partition, position, topic } = request
  const replay = findReplay(snapshot.records, toSourcePartition(request))
  if (replay === null || replay.start?.targetOffset === 0) return []
  const { from, start, to } = replay
  const entry = findSourceMap(snapshot.map, request)
  const logStart = findSourceStart(snapshot, request)
  const firstCopy =
    findRuns(snapshot, { ...request, target: { topic: topic.target, partition } })?.exactOffset(position) ?? null
  const missesFirst = position < Math.min(logStart ?? to, to) && firstCopy === null
  const isCatchingUp = start === null || Math.max(endOf(entry?.done), logStart ?? 0, from) < to
  const precedesReplay = position < from && keptBelow(replay) < from
  return missesFirst || isCatchingUp || precedesReplay ? anywhere("superseded-copy") : []
}

/** A replay may leave out a record that was mirrored before, as a dead-letter record for example. Its earlier copy is the only one. */
const boundUnreplayedCopies: FindBounds = (snapshot, request) => {
  const { position, target } = request
  const entry = findSourceMap(snapshot.map, request)
  const replay = findReplay(snapshot.records, toSourcePartition(request))
  if (entry === null || replay === null || replay.start?.targetOffset === 0) return []
  const targetStart = findTargetStart(snapshot, request)
  return snapshot.map.supersededOf(entry).flatMap((superseded) => {
    const earlier = targetMapOf(superseded, target.topic, target.partition)?.runs
    if (earlier === undefined || earlier.sourceEnd <= position) return []
    const copied = toMappedOffsets(
      earlier.listFrom(position).filter(({ high, loose }) => !loose && high >= targetStart)
    )
    const replayed = toMappedOffsets(findRuns(snapshot, request)?.listFrom(position) ?? [])
    // The source has lost the records after a truncation, so the consumer has none of them ahead.
    const written = listReplayHistory(replay).findLast(({ generation }) => generation < generationOf(superseded))
    const lostFrom = findReusedFrom(snapshot.records, toSourcePartition(request), written?.generation ?? 0)
    const [leftOut] = intersect(subtract(copied, replayed), between(position, lostFrom))
    const found = leftOut === undefined ? null : earlier.from(leftOut.first)
    return found === null ? [] : [{ name: "superseded-copy", offset: found.offset, exact: false } as const]
  })
}

/** The consumer may have a record ahead that was mirrored without the map. While that goes on, group sync waits. */
const boundUnmappedPeriod: FindBounds = (snapshot, request) => {
  const end = findUnboundedEnd(snapshot, request)
  if (findFirstUnmapped(snapshot, request, request.position) >= end) return []
  return end === Infinity ? [{ name: "unmapped-period", offset: null, reason: UNMAPPED }] : anywhere("unmapped-period")
}

/** In consumer mode the floor follows the last mapped record. That is too high if its target topic was recreated since. */
const boundRecreatedTarget: FindBounds = (snapshot, request) => {
  const { records, rule } = snapshot
  const { partition, topic: target, topicId } = toTargetPartition(snapshot, request.target)
  if (rule !== "order" || findReplay(records, toSourcePartition(request))?.start?.targetId === topicId) return []
  const { sourceId } = request.topic
  const firstUnmapped = findFirstUnmapped(snapshot, request, request.position)
  const followsDeletedCopy = wasRecreated(findDirectTargetId(records, target, sourceId) ?? topicId, topicId) ||
    (firstUnmapped > 0 && firstUnmapped <= replacedBelow(records, { target, sourceId }, partition))
  return followsDeletedCopy ? anywhere("recreated-target") : []
}

/** The flow does not mirror the other direction's copies, so a consumer that has not read one needs its original. */
const boundOriginals: FindBounds = (snapshot, request) => {
  const { partition, position, topic } = request
  const back = snapshot.copiedBack(topic.source, partition)
  if (back?.isRead === false && position < endOf(back.opening?.done)) {
    // A source that is down may never return, so an early offset is better than none.
    return snapshot.sourceStarts === null
      ? anywhere("original")
      : [{ name: "original", offset: null, reason: OTHER_MAP_UNREAD }]
  }
  return listOriginals(snapshot, request).flatMap((runs) =>
    runs.from(position, findTargetStart(snapshot, request)) ?? []
  )
    .map((found) => ({ name: "original", ...found }))
}

/** The ordinary case: the map has copies of records at or after the position. */
const boundCopies: FindBounds = (snapshot, request) => {
  const found = findRuns(snapshot, request)?.from(request.position, findTargetStart(snapshot, request)) ?? null
  return found === null ? [] : [{ name: "copy", ...found }]
}

/** Returns the floor for the source offset `firstUnmapped` and the unmapped ones after it, or null if it is not known yet. */
const findFloorAt = (snapshot: TranslationSnapshot, request: ResumeRequest, firstUnmapped: number): number | null => {
  const { floors, map, rule } = snapshot
  const name = partitionNameOf(request.target)
  const runs = findRuns(snapshot, request)
  if (runs === undefined || rule !== "order") return findFloor(floors, rule, name, firstUnmapped, null)
  const late = listLateRuns(map, findSourceMap(map, request), request.target)
  // The floor may pass a late copy only if no unmapped copy can precede that one (lateCopies.ts).
  const passesLate = late.length > 0 && firstUnmapped >= findUnmappedEnd(snapshot, request)
  const mappedBelow = passesLate ? floors.stable.get(name) ?? 0 : 0
  return findFloor(floors, rule, name, firstUnmapped, findOrderedEnd(runs, late, firstUnmapped, mappedBelow))
}

/**
 * Whether a consumer has read into a gap of the map: source offsets that consumer mode has mirrored without it.
 *
 *     source offset    0  1  2  3  4  5  6  7
 *     target offset   10 11 12  ?  ?  ? 16 17     as far as the map has it
 *                               ^ the floor is 13
 *
 * The floor precedes every copy in the gap. That is exact at position 3, but at 4 or 5 the consumer reads records again. The
 * offsets after the last mapped range and the last unmapped period are no gap, because they may not be mirrored yet. The same
 * holds between the other direction's copies, which the map counts as done.
 */
const isInGap = (snapshot: TranslationSnapshot, request: ResumeRequest, floor: number): boolean => {
  const { partition, position, target, topic } = request
  if (snapshot.rule !== "order" || snapshot.copiedBack(topic.source, partition) !== null) return false
  const done = findSourceMap(snapshot.map, request)?.done ?? []
  const isLastReadUnmapped = position > 0 && firstUncovered(done, position - 1) === position - 1
  const mayBeMirrored = position < (done.at(-1)?.first ?? 0) ||
    endOf(done) < Math.min(position, findUnmappedEnd(snapshot, request))
  const hasRecordsAfterFloor = floor < (snapshot.target.ends.get(partitionNameOf(target)) ?? Infinity)
  return isLastReadUnmapped && mayBeMirrored && hasRecordsAfterFloor
}

/** No consumer has read the target's records that the partner has yet to copy. This flow's future copies follow those. */
const boundFrontier: FindBounds = (snapshot, request) => {
  const frontier = snapshot.frontiers.get(partitionNameOf(request.target))
  if (frontier === undefined) return [{ name: "frontier", offset: null, reason: IN_FLIGHT }]
  // A frontier passes the copies that at-least-once has left without a map record, because the partner counts them as done.
  const isUnordered = findFirstUnmapped(snapshot, request, request.position) < snapshot.periodsOf(request).unordered
  return isUnordered
    ? anywhere("unordered-period")
    : [{ name: "frontier", offset: frontier.offset, exact: frontier.exact }]
}

/** The records that the map does not have yet are at or after the floor. The tail keeps a consumer before those of other producers. */
const boundFutureCopies: FindBounds = (snapshot, request) => {
  const { partition, position, target, topic } = request
  if (findActivePair(snapshot, topic.source) !== null) return boundFrontier(snapshot, request)
  const floor = findFloorAt(snapshot, request, findFirstUnmapped(snapshot, request, position))
  if (floor === null) return [{ name: "floor", offset: null, reason: IN_FLIGHT }]
  const back = snapshot.copiedBack(topic.source, partition)
  const tail = snapshot.tails.get(partitionNameOf(target)) ?? 0
  const exact = !isInGap(snapshot, request, floor)
  // The records after the tail may be copies that were written without the map.
  const endsUnmapped = findUnboundedEnd(snapshot, request) > endOf(findSourceMap(snapshot.map, request)?.done)
  return [
    { name: "floor", offset: Math.max(floor, startAfter(back)), exact },
    { name: "tail", offset: tail, exact: exact && !endsUnmapped }
  ]
}

/** At-least-once in share mode, a copy can reach the target without its map record, and in any order. */
const boundUnorderedCopies: FindBounds = (snapshot, request) => {
  const offset = snapshot.unorderedCopies.get(partitionNameOf(request.target))
  if (offset === undefined) return []
  const isInPeriod = findFirstUnmapped(snapshot, request, request.position) < snapshot.periodsOf(request).unordered
  return isInPeriod ? [{ name: "unordered-period", offset, exact: false }] : []
}

/** Of two bounds at the same offset, the earlier one in this list applies. */
const RULES = [
  boundSupersededCopies,
  boundUnreplayedCopies,
  boundUnmappedPeriod,
  boundRecreatedTarget,
  boundOriginals,
  boundCopies,
  boundFutureCopies,
  boundUnorderedCopies
]

export const listBounds: FindBounds = (snapshot, request) => RULES.flatMap((find) => find(snapshot, request))

/** The lowest offset that a record missing from the map has, or will get, in its target topic. 0 if unknown. */
export const findLowestUnmapped = (snapshot: TranslationSnapshot, of: MirroredPartition): number => {
  const request = { ...of, position: 0, target: { topic: of.topic.target, partition: of.partition } }
  // In consumer mode, future records come after all mapped ones.
  const firstUnmapped = snapshot.rule === "order" ? Infinity : findFirstUnmapped(snapshot, of)
  if (firstUnmapped < findUnboundedEnd(snapshot, of)) return 0
  return Math.min(
    findFloorAt(snapshot, request, firstUnmapped) ?? 0,
    snapshot.tails.get(partitionNameOf(request.target)) ?? 0,
    ...boundUnorderedCopies(snapshot, request).map(({ offset }) => offset ?? 0)
  )
}
