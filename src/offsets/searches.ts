/**
 * Selects the target offsets that have to be fetched before a consumer is moved past them. The offset map lists only this flow's
 * copies. An offset between them is usually a transaction marker, but may hold a record that the consumer has not read, such as one
 * that was produced on the target after a failover. translator.ts fetches the offsets, and the first such record becomes a bound
 * (bounds.ts). Pure.
 *
 * In this file, `passed` is the target offsets that the move would pass. `copiedBack` is what a flow in the other direction has done
 * with the partition: its map lists the target offsets in `done`, and `opening` is null unless `reverse` has handed the topic
 * back.
 */
import { between, EMPTY, intersect, type RangeSet, subtract, union } from "../util/offsetRanges.ts"
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { findPassedOver, mayPassOtherFlow } from "../flow/state/cuts.ts"
import type { BoundName, ResumeRequest } from "./bounds.ts"
import { listCopies, selectArchived } from "./copyIndex.ts"
import { startAfter } from "./otherDirection.ts"
import {
  findActivePair,
  findFirstUnmapped,
  type MappedPartition,
  type MapSnapshot,
  toTargetPartition,
  type TranslationSnapshot
} from "./snapshot.ts"

export interface BoundSearch {
  readonly name: BoundName
  readonly offsets: RangeSet
}

/**
 * Under exactly-once, every transaction marker is a gap in the map, so fetching all gaps would read most of the log. Unless the
 * position falls in an unordered period, only this many are fetched in two places: at the log's start, for an earlier mirror's
 * copies, and before the translated offset, for at-least-once copies from a release that recorded no periods.
 */
const SAMPLED_GAPS = 16

/** The offsets that the map does not list, and the merged ranges whose history blocks may show more of them. */
const selectPossibleGaps = (snapshot: MapSnapshot, target: TopicPartition, offsets: RangeSet): RangeSet => {
  const at = toTargetPartition(snapshot, target)
  const { approximate, unlisted } = listCopies(snapshot.copies, at, offsets)
  return union(unlisted, selectArchived(snapshot.copies, at, approximate))
}

/**
 * After a cut, the target's own records may lie between the flow's. A group that has not read them is held before them,
 * although it then reads the flow's later records again. `resume --pass-over` lifts the hold.
 */
const selectAfterCut = (
  { copiedBack, openCuts, records, target }: TranslationSnapshot,
  { target: { partition, topic } }: ResumeRequest,
  passed: RangeSet
): RangeSet => {
  const cut = openCuts.get(topic)
  const back = copiedBack(topic, partition)
  // Unless `reverse` has accounted for them, the records that the other direction has not copied count too.
  const mayHaveLeft = back?.opening === null && !mayPassOtherFlow(records, topic)
  const first = Math.min(
    cut === undefined ? Infinity : cut.targetOffsets[partition] ?? 0,
    mayHaveLeft ? back.done[0]?.first ?? 0 : Infinity
  )
  if (first === Infinity) return EMPTY
  const passedOver = findPassedOver(records, { name: topic, id: target.topics.get(topic)?.id ?? "" })[partition] ?? 0
  return subtract(intersect(passed, between(Math.max(first, passedOver), Infinity)), back?.done ?? EMPTY)
}

/**
 * Only the source could show which unlisted records a consumer has read: copies whose map record was never written, and
 * originals of the other direction. While it is down, offsets stay before them.
 */
const selectUnlisted = (snapshot: TranslationSnapshot, request: ResumeRequest, passed: RangeSet): RangeSet => {
  const isSourceUp = snapshot.sourceStarts !== null
  if (isSourceUp) return EMPTY
  const { position, target, topic } = request
  // The rule "samples" is that of at-least-once in share mode, where a copy can overtake others and lack its map record.
  const isOrdered = snapshot.rule !== "samples" &&
    findFirstUnmapped(snapshot, request, position) >= snapshot.periodsOf(request).unordered
  const isOrderedOneWay = isOrdered && snapshot.isTwoWay(topic.source) === false
  if (isOrderedOneWay && target.topic !== topic.source) return EMPTY
  const offsets = subtract(passed, between(0, startAfter(snapshot.copiedBack(target.topic, target.partition))))
  if (!isOrderedOneWay || !snapshot.transactional) return selectPossibleGaps(snapshot, target, offsets)
  const gaps = listCopies(snapshot.copies, toTargetPartition(snapshot, target), offsets).unlisted
  // A gap of a single offset after a copy is probably its marker.
  const wide = gaps.slice(0, -SAMPLED_GAPS).filter(({ first, last }) => first === offsets[0]?.first || last > first)
  return [...wide.slice(0, SAMPLED_GAPS), ...gaps.slice(-SAMPLED_GAPS)]
}

/**
 * Only the target's log can show whether a flow whose control topic is denied writes there too. Every gap is fetched, because a
 * single record of that flow looks like a marker in the map.
 */
const selectPossiblyShared = (
  snapshot: TranslationSnapshot,
  { target, topic }: ResumeRequest,
  passed: RangeSet
): RangeSet => {
  const areWritersKnown = snapshot.isShared(target.topic, topic.sourceId) !== null
  if (areWritersKnown) return EMPTY
  const { partition, topic: name, topicId: id } = toTargetPartition(snapshot, target)
  const passedOver = findPassedOver(snapshot.records, { name, id })[partition] ?? 0
  const first = Math.max(passedOver, startAfter(snapshot.copiedBack(name, partition)))
  return selectPossibleGaps(snapshot, target, intersect(passed, between(first, Infinity)))
}

/** The searches for a consumer that would be moved from the target offset `from` to `to`. */
export const listSearches = (
  snapshot: TranslationSnapshot,
  request: ResumeRequest,
  from: number,
  to: number
): ReadonlyArray<BoundSearch> => {
  const passed = between(Math.max(from, snapshot.target.starts.get(partitionNameOf(request.target)) ?? 0), to)
  if (passed.length === 0) return []
  const hasFrontier = findActivePair(snapshot, request.topic.source) !== null
  const searches: ReadonlyArray<BoundSearch> = [
    { name: "foreign-record", offsets: hasFrontier ? EMPTY : selectAfterCut(snapshot, request, passed) },
    {
      name: "unlisted-record",
      offsets: union(selectUnlisted(snapshot, request, passed), selectPossiblyShared(snapshot, request, passed))
    }
  ]
  return searches.filter(({ offsets }) => offsets.length > 0)
}

/** Where an unordered period may have left copies that the map lacks, and the offset after them. Null if it has left none. */
export const planUnorderedSearch = (
  snapshot: MapSnapshot,
  mapped: MappedPartition
): { readonly offsets: RangeSet; readonly end: number } | null => {
  const { copiedBack, periodsOf, rule, target } = snapshot
  const { unordered } = periodsOf(mapped)
  // The "samples" floor already precedes such copies.
  if (rule === "samples" || findFirstUnmapped(snapshot, mapped) >= unordered) return null
  const { partition, targetMap, topic } = mapped
  const name = partitionNameOf(targetMap)
  const from = Math.max(target.starts.get(name) ?? 0, startAfter(copiedBack(topic.source, partition)))
  const afterPeriod = targetMap.runs.from(unordered)
  const end = Math.max(from, afterPeriod?.exact === true ? afterPeriod.offset : target.ends.get(name) ?? 0)
  return { offsets: selectPossibleGaps(snapshot, targetMap, between(from, end)), end }
}
