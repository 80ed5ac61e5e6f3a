/** Makes the first translation of a group's offsets, from the offset map in memory. compareOffsets.ts takes it from there. Pure. */
import type { FlowCommands } from "../../flow/state/flowCommands.ts"
import type { Observed } from "../../flow/findings/observed.ts"
import { hasHomes } from "../../topics/twoWayPairs.ts"
import { type GroupPosition, NOT_STARTED } from "../../kafka/admin/groupOffsets.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { ResumeRequest } from "../../offsets/bounds.ts"
import { findResumePoint, listTargets, type ResumePoint } from "../../offsets/resume.ts"
import type { TranslationSnapshot } from "../../offsets/snapshot.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { translateMetadata } from "./applicationMetadata.ts"
import type { CommitPlan } from "./groupCommit.ts"
import { type GroupOffset, toBlankOffset } from "./groupOffset.ts"
import type { SourceGroup } from "./selectGroups.ts"
import type { ReadPosition } from "./sharePositions.ts"
import type { FindPosition } from "./staleOffsets.ts"

export interface TranslationContext {
  readonly snapshot: TranslationSnapshot
  readonly hasEqualOffsets: boolean
  /** By source topic name. */
  readonly topics: ReadonlyMap<string, MirroredTopic>
  readonly commands: FlowCommands
  /** Whether to translate the offsets that `promote --group` has moved. */
  readonly includesMoved: boolean
  /** Returns the group's start offset in a partition that it has not consumed yet, or why that is unknown. */
  readonly findStartOffset: (group: SourceGroup, name: string) => Observed<number>
  /** Returns the next offset that a group reads. After a truncation, that may precede its committed offset. */
  readonly findPosition: FindPosition
}

/** One group in one source partition and one of its target partitions. */
export interface PlannedOffset {
  /** What is reported. */
  readonly row: GroupOffset
  /** What the offset map is asked. */
  readonly request: ResumeRequest
  /** What the group has committed on the source. */
  readonly source: ReadPosition
  /** What to commit on the target, if anything. */
  readonly commit: CommitPlan["commit"]
}

const byPartition = (a: GroupPosition, b: GroupPosition): number =>
  a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1

/** The fields of a row that follow from the target offset at which the group would resume. */
export const describePoint = (
  { hasEqualOffsets, snapshot }: Pick<TranslationContext, "hasEqualOffsets" | "snapshot">,
  source: GroupPosition,
  point: ResumePoint
) => ({
  targetPosition: point.offset,
  exact: point.exact,
  reason: point.reason,
  // A partner that has promoted the topic copies those records once it is resumed.
  isHeld: point.bound === "foreign-record" && snapshot.pairs.get(source.topic)?.isPromoted !== true,
  state: point.offset === null ? "unmapped" as const : "behind" as const,
  ...point.hasOtherWriter && { obstacle: "other-writer" as const },
  ...translateMetadata(source.metadata, hasEqualOffsets && point.offset === source.offset)
})

/** It iterates over the group's offsets, because a flow may have many more partitions. */
export const translateGroup = (
  context: TranslationContext,
  group: SourceGroup,
  positions: ReadonlyMap<string, ReadPosition>
): ReadonlyArray<PlannedOffset> =>
  [...positions.values()].sort(byPartition).flatMap((source) => {
    const { offset, partition } = source
    const topic = context.topics.get(source.topic)
    if (topic === undefined || partition >= topic.partitions) return []
    if (!context.includesMoved && context.commands.hasMoved(group.id, source.topic)) return []
    const firstOffset = offset === NOT_STARTED || source.isAssumed === true
    const position = offset === NOT_STARTED
      ? context.findStartOffset(group, partitionNameOf(source))
      : context.findPosition(source)
    const home = hasHomes(context.snapshot.pairs, source.topic) && { hasHome: true as const }
    return listTargets(context.snapshot, { topic, partition }).flatMap((target) => {
      const request = { topic, partition, target, position: position.isKnown ? position.value : 0 }
      const result = position.isKnown
        ? {
          position: position.value,
          ...describePoint(context, source, findResumePoint(context.snapshot, request, []))
        }
        : { state: firstOffset ? "unbegun" as const : "unmapped" as const, reason: position.reason }
      const missing = !context.snapshot.target.ends.has(partitionNameOf(target)) && { isTargetMissing: true }
      const row = { ...toBlankOffset(group, source, target), firstOffset, ...result, ...missing, ...home }
      // Any other offset would pass records of the target, and the group has committed nothing that shows it has read them.
      return source.isAssumed === true && row.targetPosition !== 0 ? [] : [{ row, request, source, commit: null }]
    })
  })
