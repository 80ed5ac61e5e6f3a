/** Everything that offsets are translated from, as one read of both clusters found it (translator.ts). Pure. */
import type { ProgressMap } from "../kafka/admin/groupProgress.ts"
import type { IdentifiedPartition } from "../kafka/group/fetch/fetchPartition.ts"
import { firstUncovered } from "../util/offsetRanges.ts"
import type { TopicMetadata } from "../kafka/wire/cluster.ts"
import { partitionName, type TopicPartition } from "../kafka/wire/partitionName.ts"
import type { Cut } from "../flow/state/cuts.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import type { TwoWayPair, TwoWayPairs } from "../topics/twoWayPairs.ts"
import type { OffsetBound } from "./run.ts"
import type { CopyIndex } from "./copyIndex.ts"
import { topicIdOf } from "./laneRecords.ts"
import type { FloorRule, Floors } from "./lowerBounds.ts"
import type { OffsetMap, SourcePartitionMap, TargetPartitionMap } from "./offsetMap.ts"
import type { FindCopiedBack } from "./otherDirection.ts"
import type { FindRestored } from "./restoreRuns.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import type { PeriodEnds } from "../flow/state/periods.ts"

/** By partition name. */
export type PartitionOffsets = ReadonlyMap<string, number>

export interface MirroredPartition {
  readonly topic: MirroredTopic
  readonly partition: number
}

export interface MappedPartition extends MirroredPartition {
  readonly targetMap: TargetPartitionMap
}

export interface TargetBounds {
  /** The topics in the Metadata request. One that a transform has named since then counts as not created yet. */
  readonly requested: ReadonlySet<string>
  /** The requested topics that exist. */
  readonly topics: ReadonlyMap<string, TopicMetadata>
  readonly starts: PartitionOffsets
  /** Fetched before the map was read. Under exactly-once, they are last stable offsets. */
  readonly ends: PartitionOffsets
  /** The partitions whose end offset could not be fetched. */
  readonly unreachable: ReadonlyMap<string, WireError>
}

/** The offset map, with the log bounds and control records that were read with it. */
export interface MapSnapshot {
  /** How to find the floor, which is the lowest target offset that a record can have if the map does not list it yet. */
  readonly rule: FloorRule
  /** Exactly-once is active: map records are written inside the transactions. */
  readonly transactional: boolean
  readonly records: ControlRecords
  /** Not a copy, because it can have a million runs. Later reads add to it. */
  readonly map: OffsetMap
  /** False if an open transaction hid the newest map records. */
  readonly isMapComplete: boolean
  /** The map, by target partition. */
  readonly copies: CopyIndex
  /** By target partition name: the currently mirrored partitions that have copies there. */
  readonly origins: ReadonlyMap<string, ReadonlyArray<MappedPartition>>
  /** The source's log start offsets. Null if the source is down. */
  readonly sourceStarts: PartitionOffsets | null
  readonly target: TargetBounds
  /** The target's end offsets from which `rule` computes the floor. */
  readonly floors: Floors
  /** Up to which source offsets the flow has run without the map, or at-least-once in share mode ("unordered"). */
  readonly periodsOf: (at: MirroredPartition) => PeriodEnds
  /** What a flow in the other direction has copied from a target partition to the source. */
  readonly copiedBack: FindCopiedBack
  /** The two-way topics that another flow mirrors straight back. Empty while the source is down. */
  readonly pairs: TwoWayPairs
}

export interface TranslationSnapshot extends MapSnapshot {
  /** Replaces approximate old runs with the exact ones that were fetched for this request (restoreSnapshot.ts). */
  readonly restored: FindRestored
  /** By target partition: the offset after the flow's last record and its markers (targetTails.ts). */
  readonly tails: PartitionOffsets
  /** In a two-way topic, the tail is the first record that neither flow's map lists (frontiers.ts). */
  readonly frontiers: ReadonlyMap<string, OffsetBound>
  /** The lowest offset that an unmapped copy from an unordered period can have. */
  readonly unorderedCopies: PartitionOffsets
  /** The target partitions that end before their mapped offsets, so were recreated or truncated. */
  readonly truncated: ReadonlySet<string>
  /** By target topic: the oldest cut after which it may have records of its own, which a group must not skip (searches.ts). */
  readonly openCuts: ReadonlyMap<string, Cut>
  /** The source topics that have a cut. */
  readonly cutTopics: ReadonlySet<string>
  /** Whether another flow writes to the source topic from this flow's target. Null: it may, but the source is down. */
  readonly isTwoWay: (topic: string) => boolean | null
  /** Whether another flow also writes to the target topic. Null: it may, but its control topic is denied. */
  readonly isShared: (target: string, sourceId: string) => boolean | null
}

export interface ProgressSnapshot extends TranslationSnapshot {
  /** The progress of the flow's own group. It was fetched first, so the map has every record below it. */
  readonly progress: ProgressMap
}

/** The topic's pair, if its offsets are translated with a frontier. */
export const findActivePair = (
  { pairs, transactional }: Pick<MapSnapshot, "pairs" | "transactional">,
  topic: string
): TwoWayPair | null => {
  const pair = pairs.get(topic)
  return transactional && pair?.obstacle === null && !pair.isPromoted ? pair : null
}

export const findSourceMap = (map: OffsetMap, { partition, topic }: MirroredPartition): SourcePartitionMap | null =>
  map.sourcePartition(topicIdOf(topic.source, topic.sourceId), partition)

export const findSourceStart = ({ sourceStarts }: MapSnapshot, { partition, topic }: MirroredPartition) =>
  sourceStarts?.get(partitionName(topic.source, partition))

/** The first source offset at or after `from` that the source retains and the map lacks. */
export const findFirstUnmapped = (snapshot: MapSnapshot, of: MirroredPartition, from = 0): number =>
  firstUncovered(findSourceMap(snapshot.map, of)?.done ?? [], Math.max(from, findSourceStart(snapshot, of) ?? 0))

export const toSourcePartition = ({ partition, topic }: MirroredPartition): IdentifiedPartition => ({
  topic: topic.source,
  topicId: topic.sourceId,
  partition
})

export const toTargetPartition = (
  { target }: MapSnapshot,
  { partition, topic }: TopicPartition
): IdentifiedPartition => ({
  topic,
  topicId: target.topics.get(topic)?.id ?? "",
  partition
})
