/**
 * Measures what only a source partition or only its copy has, from the offset maps and the two log start offsets. It does not ask
 * why (judge.ts). Pure.
 *
 * A merged run of a map does not say where each of its records is, so it counts only as a whole. Commands first restore the runs at
 * both log start offsets from the history topic.
 */
import { findPassedOver } from "../../flow/state/cuts.ts"
import { findOpenings } from "../../flow/state/directions.ts"
import { findReplay } from "../../flow/state/replays.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { IdentifiedPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { replacedBelow } from "../../flow/state/routes.ts"
import { between, EMPTY, endOf, intersect, type RangeSet, rangeSet, union } from "../../util/offsetRanges.ts"
import { findRuns } from "../../offsets/bounds.ts"
import { toTargetRanges } from "../../offsets/run.ts"
import type { Runs } from "../../offsets/runs.ts"
import {
  findSourceStart,
  type MirroredPartition,
  toSourcePartition,
  toTargetPartition,
  type TranslationSnapshot
} from "../../offsets/snapshot.ts"
import type { StartDifference } from "./judge.ts"
import type { Opening } from "../../flow/state/commandRecords.ts"
import { findStartOffsets } from "../../flow/state/starts.ts"

/** A source partition and one of its target partitions. */
export interface LogPair {
  readonly source: IdentifiedPartition & { readonly start: number }
  readonly copy: IdentifiedPartition & { readonly start: number; readonly end: number }
}

export interface PairMaps {
  /** The flow's own runs, from the source to the target. */
  readonly own: Runs | null
  /** The runs of the direction that `reverse` has closed, from the target to the source. */
  readonly opposite: ReadonlyArray<Runs>
}

export interface Measurement extends StartDifference {
  /** The source offset before which the flow was not meant to copy anything. */
  readonly flowStart: number
  /** Those of `onlyOnSource` that the standby had deleted before this direction began. */
  readonly deletedEarlier: RangeSet
  /** A replay begins at this source offset at the earliest, because the records before it came from the target. */
  readonly firstReplayable: number
  /** The lowest target offset with the copy of a record that the source still has, as far as the flow's own map shows. */
  readonly firstNeededCopy: number
  readonly isCompacted: boolean
}

// The next two functions call the two sides of the runs "near" and "far", because they serve both directions.

/** The near offsets from `nearStart` on whose far log has deleted them. */
const listDeletedOnFar = (runs: Runs, nearStart: number, farStart: number): RangeSet => {
  if ((runs.from(nearStart)?.offset ?? Infinity) >= farStart) return EMPTY
  return rangeSet(
    runs.listFrom(nearStart).filter(({ high, loose, target }) => (loose ? high : target) < farStart)
      .map(({ count, loose, source, target }) => ({
        first: source,
        last: source + (loose ? count : Math.min(count, farStart - target)) - 1
      }))
  )
}

/** The far offsets from `farStart` on whose near log has deleted them. It leaves out the runs below the near offset `from`. */
const listDeletedOnNear = (runs: Runs, nearStart: number, farStart: number, from = 0): RangeSet => {
  const straddling = runs.firstFrom(nearStart)
  const end = straddling?.loose === true ? Math.min(nearStart, straddling.source) : nearStart
  const deleted = runs.listBetween(from, end).filter(({ loose, target }) => !loose || target >= farStart)
  return intersect(toTargetRanges(deleted), between(farStart, runs.targetEnd))
}

const findFlowStart = (records: ControlRecords, { copy, source }: LogPair): number => {
  // A topic that the flow has taken over has its predecessor's copies.
  if (findPassedOver(records, { name: copy.topic, id: copy.topicId }).length > 0) return 0
  const first = Math.max(
    findStartOffsets(records, source.topicId)[source.partition] ?? 0,
    replacedBelow(records, { target: copy.topic, sourceId: source.topicId }, source.partition)
  )
  return Math.min(first, findReplay(records, source)?.from ?? first)
}

/** What the target lacks of the records that the source has from `source.start` on, if its log starts at `copyStart`. */
const listMissing = ({ opposite, own }: PairMaps, sourceStart: number, copyStart: number, opening?: Opening) =>
  [
    own === null ? EMPTY : listDeletedOnFar(own, sourceStart, copyStart),
    ...opposite.map((runs) => intersect(listDeletedOnNear(runs, copyStart, sourceStart), opening?.done ?? EMPTY))
  ].reduce(union)

/** A replay supersedes the earlier copies in the map. In a compacted topic, their keys stay alive unless the replay writes them again. */
const listBeforeReplay = (records: ControlRecords, { copy, source }: LogPair): RangeSet => {
  const start = findReplay(records, source)?.start
  return source.start > 0 && start?.targetId === copy.topicId ? between(0, start.targetOffset) : EMPTY
}

export const measureStarts = (
  records: ControlRecords,
  pair: LogPair,
  maps: PairMaps,
  { isCompacted = false } = {}
): Measurement => {
  const { copy, source } = pair
  const route = { source: source.topic, sourceId: source.topicId, target: copy.topic }
  const opening = findOpenings(records, route, copy.topicId)?.[source.partition]
  // The map still lists the copies in a target topic that was deleted.
  const replaced = replacedBelow(records, route, source.partition)
  const from = Math.max(source.start, replaced)
  const flowStart = opening === undefined ? findFlowStart(records, pair) : 0
  const startAtOpening = Math.min(copy.start, opening?.startAtOpening ?? opening?.targetStart ?? 0)
  const onlyOnCopy = [
    isCompacted ? listBeforeReplay(records, pair) : EMPTY,
    maps.own === null ? EMPTY : listDeletedOnNear(maps.own, source.start, copy.start, replaced),
    ...maps.opposite.map((runs) =>
      intersect(listDeletedOnFar(runs, copy.start, source.start), between(0, opening?.targetOffset ?? 0))
    )
  ].reduce(union)
  return {
    onlyOnSource: union(between(source.start, flowStart), listMissing(maps, from, copy.start, opening)),
    onlyOnCopy: intersect(onlyOnCopy, between(copy.start, copy.end)),
    flowStart,
    deletedEarlier: startAtOpening === 0 ? EMPTY : listMissing(maps, from, startAtOpening, opening),
    firstReplayable: endOf(opening?.done),
    firstNeededCopy: maps.own?.from(from)?.offset ?? Infinity,
    isCompacted
  }
}

/** Null if an offset is unknown or the copy was recreated, which other findings report. */
export const measureInSnapshot = (
  snapshot: TranslationSnapshot,
  mirrored: MirroredPartition,
  target: TopicPartition,
  options?: { readonly isCompacted: boolean }
): (LogPair & { readonly measured: Measurement }) | null => {
  const name = partitionNameOf(target)
  const sourceStart = findSourceStart(snapshot, mirrored)
  const [start, end] = [snapshot.target.starts.get(name), snapshot.target.ends.get(name)]
  if (sourceStart === undefined || start === undefined || end === undefined || snapshot.truncated.has(name)) return null
  const pair = {
    source: { ...toSourcePartition(mirrored), start: sourceStart },
    copy: { ...toTargetPartition(snapshot, target), start, end: Math.max(start, end) }
  }
  const own = findRuns(snapshot, { ...mirrored, target }) ?? null
  const opposite = snapshot.copiedBack(mirrored.topic.source, mirrored.partition)?.maps.map(({ runs }) => runs) ?? []
  return { ...pair, measured: measureStarts(snapshot.records, pair, { own, opposite }, options) }
}
