/**
 * Finds where a consumer of the target resumes on the source, in a failback without `reverse`. That is the lower of two offsets:
 * the first original of the copies that it has not read, and the first source offset that is not done.
 */
import { Effect } from "effect"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { replacedBelow } from "../flow/state/routes.ts"
import { findUnmappedEnd, type KnownBound } from "./bounds.ts"
import { restoreRuns } from "./restoreRuns.ts"
import type { Runs } from "./runs.ts"
import { add, firstUncovered, type RangeSet } from "../util/offsetRanges.ts"
import { chooseLowest, explainUnusableMap, type ResumePoint, toUnknownPoint, TWO_WAY, withhold } from "./resume.ts"
import {
  findSourceMap,
  findSourceStart,
  type MirroredPartition,
  type ProgressSnapshot,
  toSourcePartition
} from "./snapshot.ts"
import type { IdentifiedPartition } from "../kafka/group/fetch/fetchPartition.ts"
import { hasNoRecords } from "../kafka/group/fetch/hasNoRecords.ts"
import { firstOffsetToMirror } from "../flow/state/starts.ts"

/** The most uncovered offset ranges to check per partition. Each costs a request. */
const MAX_HOLES = 1_000

export interface PartitionStart {
  /** The source's log start offset. */
  readonly logStart: number
  /** The source offset at which the flow started mirroring. 0: unknown, or at the log start. */
  readonly began: number
}

/**
 * Adds the offsets with nothing to mirror to `done`: those before the flow's start position (auto.offset.reset), and those of
 * aborted transactions, which a share group skips silently. Otherwise every group that fails back would restart at the first of
 * them, and read everything after it again. A range stays uncovered if the partition's leader is unreachable.
 */
export const coverEmptyOffsets = Effect.fnUntraced(function*(
  source: Cluster,
  at: IdentifiedPartition,
  done: RangeSet,
  { began, logStart }: PartitionStart
): Effect.fn.Return<RangeSet> {
  let result = began > logStart ? add(done, { first: logStart, last: began - 1 }) : done
  for (let holes = 0; holes < MAX_HOLES; holes++) {
    const holeStart = firstUncovered(result, logStart)
    const next = result.find(({ first }) => first > holeStart)
    if (next === undefined) break
    const isEmpty = yield* Effect.orElseSucceed(hasNoRecords(source, at, holeStart, next.first, true), () => false)
    if (!isEmpty) break
    result = add(result, { first: holeStart, last: next.first - 1 })
  }
  return result
})

/** A source partition and the offset in it. */
export interface SourceResumePoint extends TopicPartition, ResumePoint {
  /** Where the flow started. Earlier records are not on the target. 0: unknown, or no record was skipped. */
  readonly began: number
  /** Counts the records that the consumer reads twice if it resumes at this source offset. */
  readonly countRereads: (offset: number) => number
}

/** Returns the source offset at which the flow began, or 0 if that is unknown or not past the log start. */
const findFlowStart = (snapshot: ProgressSnapshot, of: MirroredPartition, logStart: number): number => {
  const { map, progress, records, rule } = snapshot
  // Unmapped records may precede the first mapped one, even if they were mirrored in consumer mode.
  if (findUnmappedEnd(snapshot, of) > logStart) return 0
  const at = toSourcePartition(of)
  // The share group may have archived the first records. Its start offset is past them, and they are never mirrored.
  // So at-least-once in share mode (the rule "samples"), only a stored start counts. Otherwise the next two offsets decide.
  const recorded = firstOffsetToMirror(records, "earliest", at) ?? (rule === "samples" ? 0 : Infinity)
  const firstMapped = findSourceMap(map, of)?.done[0]?.first ?? 0
  const began = Math.min(recorded, firstMapped, progress.get(partitionNameOf(at))?.position ?? 0)
  return began > logStart ? began : 0
}

/** The lowest source offset of any record at or after a target position. Records that are not mirrored yet are unread. Pure. */
export const translateBack = (done: RangeSet, runs: Runs, position: number, logStart: number): ResumePoint => {
  const floor: KnownBound = { name: "floor", offset: firstUncovered(done, logStart), exact: true }
  const original = runs.inverse.from(position)
  return chooseLowest(original === null ? [floor] : [floor, { name: "original", ...original }], logStart)
}

/** The source partitions that feed these target partitions, each once. */
export const listOrigins = (
  { origins }: ProgressSnapshot,
  targets: ReadonlyArray<TopicPartition>
): ReadonlyArray<MirroredPartition> => {
  const found = targets.flatMap((at) => origins.get(partitionNameOf(at)) ?? [])
  const logs = found.map(({ partition, topic }) => ({ topic, partition }))
  return [...new Map(logs.map((at) => [partitionNameOf(toSourcePartition(at)), at])).values()]
}

/** Translates a position in a target partition. Returns null if no currently mirrored partition feeds it. */
export const resumeBack = Effect.fnUntraced(function*(
  source: Cluster,
  snapshot: ProgressSnapshot,
  target: TopicPartition,
  position: number
): Effect.fn.Return<SourceResumePoint | null> {
  const [origin] = snapshot.origins.get(partitionNameOf(target)) ?? []
  if (origin === undefined) return null
  const at = toSourcePartition(origin)
  const logStart = findSourceStart(snapshot, origin) ?? 0
  const began = findFlowStart(snapshot, origin, logStart)
  const { runs } = origin.targetMap
  const restored = yield* restoreRuns(snapshot.copies.history, runs, [{ side: "target", position }])
  const countRereads = (offset: number) => restored(runs).inverse.countRereads(position, offset)
  const obstacle = explainUnusableMap(snapshot, partitionNameOf(target))
  if (obstacle !== null) return { ...at, began, countRereads, ...toUnknownPoint(obstacle) }
  const mapped = findSourceMap(snapshot.map, origin)?.done ?? []
  const done = yield* coverEmptyOffsets(source, at, mapped, { began, logStart })
  const found = translateBack(done, restored(runs), position, logStart)
  // If a record went to both a deleted target topic and its successor, the map may have its offset in the deleted one.
  const replaced = replacedBelow(snapshot.records, { target: target.topic, sourceId: at.topicId }, at.partition)
  const point = (found.offset ?? 0) < replaced
    ? chooseLowest([{ name: "recreated-target", offset: 0, exact: false }], logStart)
    : found
  return { ...at, began, countRereads, ...snapshot.isTwoWay(at.topic) ? withhold(point, TWO_WAY) : point }
})
