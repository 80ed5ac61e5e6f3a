/**
 * A consumer must resume at or before every record that it has not read. Each bound is the lowest target offset that one kind of
 * such records can have. Pure.
 */
import { between, endOf, firstUncovered, intersect, subtract } from "../../util/offsetRanges.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { isTopicId, wasRecreated } from "../../kafka/wire/topicId.ts"
import { findReplay, keptBelow, listReplayHistory } from "../../flow/commands/replays.ts"
import { TargetIdRecord } from "../../topics/controlRecords.ts"
import { replacedBelow } from "../../topics/targetIds.ts"
import { findReusedFrom } from "../gaps/storedGaps.ts"
import { findOrderedEnd, listLateRuns, toSourceRanges } from "./lateCopies.ts"
import { findFloor } from "./lowerBounds.ts"
import { generationOf, targetMapOf } from "./offsetMap.ts"
import { startAfter } from "./otherDirection.ts"
import type { OffsetBound } from "./run.ts"
import type { Runs } from "./runs.ts"
import {
  findFirstUnmapped,
  findSourceMap,
  findSourceStart,
  type MirroredPartition,
  toSourcePartition,
  toTargetPartition,
  type TranslationSnapshot
} from "./snapshot.ts"

export type BoundName =
  /** The first unread copy in the offset map. */
  | "copy"
  /** The first unread record that the other direction has copied to the source. */
  | "original"
  /** Where records that are not mapped yet will be (lowerBounds.ts). */
  | "floor"
  /** The offset after the flow's last record (targetTails.ts). */
  | "tail"
  | "superseded-copy"
  | "unmapped-period"
  | "unordered-period"
  | "recreated-target"
  /** These two are the results of searches (searches.ts). */
  | "foreign-record"
  | "unlisted-record"

export interface KnownBound extends OffsetBound {
  readonly name: BoundName
}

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

export const findRuns = (
  { map, restored }: TranslationSnapshot,
  request: Omit<ResumeRequest, "position">
): Runs | undefined => {
  const runs = targetMapOf(findSourceMap(map, request), request.target.topic, request.target.partition)?.runs
  return runs && restored(runs)
}

/** Maps the source's copies to their originals on the target. */
export const listOriginals = (
  { copiedBack, restored }: TranslationSnapshot,
  { partition, topic }: MirroredPartition
): ReadonlyArray<Runs> => copiedBack(topic.source, partition)?.maps.map(({ runs }) => restored(runs).inverse) ?? []

/**
 * Below this source offset, unmapped records may be anywhere on the target. They were mirrored without the map, or before the
 * topic had an id, in which case the map has them under its name. `isOrdered`: each copy of consumer mode follows its predecessor.
 */
export const findUnmappedEnd = (
  { map, periodsOf, rule }: TranslationSnapshot,
  of: MirroredPartition,
  isOrdered = rule === "order"
): number => {
  const { unmapped, unmappedInShareMode } = periodsOf(of)
  const byName = isTopicId(of.topic.sourceId) ? map.sourcePartition(of.topic.source, of.partition) : null
  return Math.max(isOrdered ? unmappedInShareMode : unmapped, endOf(byName?.covered))
}

/**
 * A consumer may need copies from before a replay if the replay has not caught up with them, since the source may fail before it
 * does. Or the source deleted them before they were replayed, or they precede the replay in a recreated target topic.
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
  const isCatchingUp = start === null || Math.max(endOf(entry?.covered), logStart ?? 0, from) < to
  const precedesReplay = position < from && keptBelow(replay) < from
  return missesFirst || isCatchingUp || precedesReplay ? anywhere("superseded-copy") : []
}

/** A replay may leave out a record that was mirrored before, as a dead-letter record for example. Its earlier copy is the only one. */
const boundUnreplayedCopies: FindBounds = (snapshot, request) => {
  const { position, target } = request
  const entry = findSourceMap(snapshot.map, request)
  const replay = findReplay(snapshot.records, toSourcePartition(request))
  if (entry === null || replay === null || replay.start?.targetOffset === 0) return []
  const targetStart = snapshot.target.starts.get(partitionNameOf(target)) ?? 0
  return snapshot.map.supersededOf(entry).flatMap((superseded) => {
    const earlier = targetMapOf(superseded, target.topic, target.partition)?.runs
    if (earlier === undefined || earlier.sourceEnd <= position) return []
    const copied = toSourceRanges(earlier.listFrom(position).filter(({ high, loose }) => !loose && high >= targetStart))
    const replayed = toSourceRanges(findRuns(snapshot, request)?.listFrom(position) ?? [])
    // The source has lost the records after a truncation, so the consumer has none of them ahead.
    const written = listReplayHistory(replay).findLast(({ generation }) => generation < generationOf(superseded))
    const lostFrom = findReusedFrom(snapshot.records, toSourcePartition(request), written?.generation ?? 0)
    const [leftOut] = intersect(subtract(copied, replayed), between(position, lostFrom))
    const found = leftOut === undefined ? null : earlier.from(leftOut.first)
    return found === null ? [] : [{ name: "superseded-copy", offset: found.offset, exact: false } as const]
  })
}

const boundUnmappedPeriod: FindBounds = (snapshot, request) => {
  const end = findUnmappedEnd(snapshot, request)
  if (findFirstUnmapped(snapshot, request, request.position) >= end) return []
  return end === Infinity ? [{ name: "unmapped-period", offset: null, reason: UNMAPPED }] : anywhere("unmapped-period")
}

/** In consumer mode the floor follows the last mapped record. That is too high if its target topic was recreated since. */
const boundRecreatedTarget: FindBounds = (snapshot, request) => {
  const { records, rule } = snapshot
  const { partition, topic: target, topicId } = toTargetPartition(snapshot, request.target)
  if (rule !== "order" || findReplay(records, toSourcePartition(request))?.start?.targetId === topicId) return []
  const { sourceId } = request.topic
  const open = findFirstUnmapped(snapshot, request, request.position)
  const followsDeletedCopy = wasRecreated(TargetIdRecord.get(records, [target, sourceId]) ?? topicId, topicId) ||
    (open > 0 && open <= replacedBelow(records, { target, sourceId }, partition))
  return followsDeletedCopy ? anywhere("recreated-target") : []
}

const boundOriginals: FindBounds = (snapshot, request) => {
  const { partition, position, topic } = request
  const back = snapshot.copiedBack(topic.source, partition)
  if (back?.isRead === false && position < endOf(back.opening?.done)) {
    // A source that is down may never return, so an early offset is better than none.
    return snapshot.sourceStarts === null
      ? anywhere("original")
      : [{ name: "original", offset: null, reason: OTHER_MAP_UNREAD }]
  }
  return listOriginals(snapshot, request).flatMap((runs) => runs.from(position) ?? [])
    .map((found) => ({ name: "original", ...found }))
}

const boundCopies: FindBounds = (snapshot, request) => {
  const found = findRuns(snapshot, request)?.from(request.position) ?? null
  return found === null ? [] : [{ name: "copy", ...found }]
}

const findFloorAt = (snapshot: TranslationSnapshot, request: ResumeRequest, open: number): number | null => {
  const { floors, map, rule } = snapshot
  const name = partitionNameOf(request.target)
  const runs = findRuns(snapshot, request)
  if (runs === undefined || rule !== "order") return findFloor(floors, rule, name, open, null)
  const late = listLateRuns(map, findSourceMap(map, request), request.target)
  const passesLate = late.length > 0 && open >= findUnmappedEnd(snapshot, request, false)
  const mappedBelow = passesLate ? floors.stable.get(name) ?? 0 : 0
  return findFloor(floors, rule, name, open, findOrderedEnd(runs, late, open, mappedBelow))
}

const boundFutureCopies: FindBounds = (snapshot, request) => {
  const { partition, position, target, topic } = request
  const floor = findFloorAt(snapshot, request, findFirstUnmapped(snapshot, request, position))
  if (floor === null) return [{ name: "floor", offset: null, reason: IN_FLIGHT }]
  const covered = findSourceMap(snapshot.map, request)?.covered ?? []
  const back = snapshot.copiedBack(topic.source, partition)
  const tail = snapshot.tails.get(partitionNameOf(target)) ?? 0
  // In consumer mode, the records in a gap of the map were mirrored without it, and the floor precedes them all.
  const hasRecordsAfterFloor = floor < (snapshot.target.ends.get(partitionNameOf(target)) ?? Infinity)
  const isInGap = snapshot.rule === "order" && back === null && position > 0 && hasRecordsAfterFloor &&
    position < (covered.at(-1)?.first ?? 0) && firstUncovered(covered, position - 1) === position - 1
  // The records after the tail may be copies that were written without the map.
  const endsUnmapped = findUnmappedEnd(snapshot, request) > endOf(covered)
  return [
    { name: "floor", offset: Math.max(floor, startAfter(back)), exact: !isInGap },
    { name: "tail", offset: tail, exact: !isInGap && !endsUnmapped }
  ]
}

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
  const open = snapshot.rule === "order" ? Infinity : findFirstUnmapped(snapshot, of)
  if (open < findUnmappedEnd(snapshot, of)) return 0
  return Math.min(
    findFloorAt(snapshot, request, open) ?? 0,
    snapshot.tails.get(partitionNameOf(request.target)) ?? 0,
    ...boundUnorderedCopies(snapshot, request).map(({ offset }) => offset ?? 0)
  )
}
