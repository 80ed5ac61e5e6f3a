/**
 * Translates a consumer's source offset: finds the target offset at which it can resume without skipping a record. That is the
 * lowest of its bounds (bounds.ts). If the map does not describe the whole target partition, the result is "unknown" with a reason,
 * because a guess could skip records. Pure.
 *
 * A bound is the lowest target offset that one kind of unread record can have. `findResumePoint` first rules out a map that does not
 * fit the target (`findObstacle`), then takes the lowest bound, and withholds that if another flow or an application also writes the
 * topic (`findOtherWriter`).
 */
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { findReplay } from "../flow/state/replays.ts"
import { controlTopicName } from "../flow/control/controlLog.ts"
import {
  type BoundName,
  findRuns,
  type KnownBound,
  listBounds,
  type ResumeBound,
  type ResumeRequest
} from "./bounds.ts"
import { generationOf, targetMapOf } from "./offsetMap.ts"
import {
  findActivePair,
  findSourceMap,
  type MirroredPartition,
  toSourcePartition,
  type TranslationSnapshot
} from "./snapshot.ts"
import { suitsUse } from "../topics/permission.ts"

export interface ResumePoint {
  /** Null if it is unknown. */
  readonly offset: number | null
  /** False if the offset is early or unknown. */
  readonly exact: boolean
  /** The bound that applied. Null if the offset is unknown. */
  readonly bound: BoundName | null
  /** Why it is not exact. */
  readonly reason: string | null
  /** Set if it is unknown because others write the target topic too, which no later pass changes. */
  readonly hasOtherWriter?: true
}

const TARGET_RECREATED =
  "the target partition ends before the offsets that were mirrored to it: it was recreated or truncated"
const UNKNOWN_REPLAY = "the offset map has a replay of the partition that the control topic does not list"
const MIXED_SOURCES = "the target partition holds records of several source partitions"
export const TWO_WAY =
  "the topic is mirrored in both directions, and the consumer's position in the other cluster's records is unknown"
const FOREIGN_TARGET = "others use the target topic, so the flow does not change the offsets of groups in it"
const SHARED_TARGET =
  "another flow writes to the same target topic, and the consumer's position in its records is unknown. If that flow will not run again, retire it"
const MAYBE_SHARED =
  `the offset may be early: it is held before records that another flow may have written. Grant READ on ${
    controlTopicName("")
  }* on the target, so that the flow can determine that. If that flow no longer writes there, resume --pass-over lets group sync pass them`

const STRANDED = "the offset is held before records that the flow in the other direction has not copied"

const APPROXIMATE =
  "the offset may be early: some records after it were mirrored without the offset map, or so long ago that the map no longer has them"
const WHY_EARLY: Partial<Record<BoundName, string>> = {
  "foreign-record":
    "the offset is held before records that were produced on the target after a failover; resume --pass-over lets group sync pass them",
  "unlisted-record": "the offset may be early: it is held before a target record that the offset map does not list",
  "superseded-copy": "the offset may be early: a replay has not copied all the records after it again",
  "recreated-target": "the offset may be early: the target topic was recreated"
}

export const toUnknownPoint = (reason: string): ResumePoint => ({ offset: null, exact: false, bound: null, reason })

/** The result is never below `logStart`, where it would be out of range and auto.offset.reset would apply. */
export const chooseLowest = (bounds: ReadonlyArray<ResumeBound>, logStart: number): ResumePoint => {
  // An unknown bound may be below any other, except one that already allows for records anywhere.
  const rank = (bound: ResumeBound): number => bound.offset ?? -1
  const lowest = bounds.reduce((best, bound) => {
    const isAnywhere = best.offset === 0 && !best.exact
    return !isAnywhere && rank(bound) < rank(best) ? bound : best
  })
  if (lowest.offset === null) return toUnknownPoint(lowest.reason)
  const { exact, name, offset } = lowest
  return {
    offset: Math.max(offset, logStart),
    exact,
    bound: name,
    reason: exact ? null : WHY_EARLY[name] ?? APPROXIMATE
  }
}

/**
 * This flow's map does not have the records of a reverse flow or of another flow, and more of them may be in flight.
 * An offset based on this flow's records alone could skip those that the consumer has not read.
 */
export const withhold = (point: ResumePoint, why: string): ResumePoint =>
  point.offset === null ? point : toUnknownPoint(`${why} (this flow's records alone would give offset ${point.offset})`)

/** Why the map does not describe a target partition, in either direction. Null if it does. */
export const explainUnusableMap = ({ origins, truncated }: TranslationSnapshot, name: string): string | null => {
  if (truncated.has(name)) return TARGET_RECREATED
  return (origins.get(name)?.length ?? 0) > 1 ? MIXED_SOURCES : null
}

const explainMissingEnd = (snapshot: TranslationSnapshot, request: ResumeRequest): string => {
  const { requested, topics, unreachable } = snapshot.target
  const { partition, topic } = request.target
  const error = unreachable.get(partitionNameOf(request.target))
  if (error !== undefined) return `could not fetch the target partition's end offset: ${error.message}`
  const what = topics.has(topic) ? `partition ${partition} of ${topic}` : `topic ${topic}`
  const wasWritten = findRuns(snapshot, request) !== undefined
  return `the target has no ${what} ${wasWritten && requested.has(topic) ? "any more" : "yet"}`
}

const findObstacle = (snapshot: TranslationSnapshot, request: ResumeRequest): string | null => {
  const name = partitionNameOf(request.target)
  if (!snapshot.target.ends.has(name)) return explainMissingEnd(snapshot, request)
  // A topic that has no copies yet would resume after those of a topic that is routed to the same target.
  const sharesTarget = ({ topic }: MirroredPartition): boolean =>
    topic.target === request.target.topic && topic.source !== request.topic.source
  if (request.target.topic === request.topic.target && snapshot.origins.get(name)?.some(sharesTarget)) {
    return MIXED_SOURCES
  }
  const generation = findReplay(snapshot.records, toSourcePartition(request))?.generation ?? 0
  const hasUnknownReplay = generationOf(findSourceMap(snapshot.map, request)) > generation
  return explainUnusableMap(snapshot, name) ?? (hasUnknownReplay ? UNKNOWN_REPLAY : null)
}

/** Why the topic's offsets are not translated, if that is because it is mirrored both ways. Otherwise null. */
export const explainTwoWay = (snapshot: TranslationSnapshot, topic: string, partition: number): string | null => {
  if (snapshot.isTwoWay(topic) !== true || findActivePair(snapshot, topic) !== null) return null
  const back = snapshot.copiedBack(topic, partition)
  // After a promotion the two directions take turns, and their two maps together list every record.
  const isFailback = back?.isRead === true && snapshot.transactional && (back.hasCut || snapshot.cutTopics.has(topic))
  if (isFailback) return null
  const pair = snapshot.pairs.get(topic)
  if (pair === undefined || (pair.isPromoted && pair.obstacle === null)) return TWO_WAY
  return `the topic is mirrored in both directions, and ${pair.obstacle?.reason ?? "the flow runs at-least-once"}`
}

const findOtherWriter = (snapshot: TranslationSnapshot, { partition, target, topic }: ResumeRequest): string | null => {
  const twoWay = explainTwoWay(snapshot, topic.source, partition)
  if (twoWay !== null) return twoWay
  if (snapshot.isShared(target.topic, topic.sourceId) === true) return SHARED_TARGET
  return snapshot.pairs.has(topic.source) || suitsUse("groups", topic) ? null : FOREIGN_TARGET
}

/** The partition in the flow's target topic, and in every topic that a transform routed to. */
export const listTargets = ({ map }: TranslationSnapshot, of: MirroredPartition): ReadonlyArray<TopicPartition> => {
  const entry = findSourceMap(map, of)
  const main = targetMapOf(entry, of.topic.target, of.partition)
  const others = [...entry?.targets.values() ?? []].filter((targetMap) => targetMap !== main)
  // If transforms have chosen other topics for every record, the flow's target topic holds none.
  return main === null && others.length > 0 ? others : [{ topic: of.topic.target, partition: of.partition }, ...others]
}

/** `found`: the results of the request's searches (searches.ts). `Translator.resume` runs them. */
export const findResumePoint = (
  snapshot: TranslationSnapshot,
  request: ResumeRequest,
  found: ReadonlyArray<KnownBound>
): ResumePoint => {
  const obstacle = findObstacle(snapshot, request)
  if (obstacle !== null) return toUnknownPoint(obstacle)
  const logStart = snapshot.target.starts.get(partitionNameOf(request.target)) ?? 0
  const point = chooseLowest([...listBounds(snapshot, request), ...found], logStart)
  const otherWriter = findOtherWriter(snapshot, request)
  if (otherWriter !== null) return { ...withhold(point, otherWriter), hasOtherWriter: true }
  if (point.bound === "foreign-record" && snapshot.pairs.has(request.topic.source)) {
    return { ...point, reason: STRANDED }
  }
  const mayBeShared = point.bound === "unlisted-record" &&
    snapshot.isShared(request.target.topic, request.topic.sourceId) === null
  return mayBeShared ? { ...point, reason: MAYBE_SHARED } : point
}
