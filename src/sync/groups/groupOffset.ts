/** What a pass of group sync found, and did, for one group in one partition. Pure. */
import type { GroupKind } from "../../kafka/admin/groupOffsets.ts"
import type { GroupSyncState } from "../../metrics/flowMetrics.ts"
import { sum } from "../../util/sum.ts"
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"
import type { SourceGroup } from "./selectGroups.ts"

export type SyncState =
  /** The group on the target has this offset, or a later one that skips nothing or that it committed after its failover. */
  | "synced"
  /** Not committed yet: sync is disabled, or this was a dry run. */
  | "behind"
  /** The offset on the target is past records that the group has not read on the source. */
  | "ahead"
  /** The group has members on the target, and its offset there differs from the translated one. Or it is a local group. */
  | "active"
  /** The records' target offsets are unknown. */
  | "unmapped"
  /** A share group has not consumed the partition yet, and its start offset is unknown or not mirrored yet. */
  | "unbegun"
  | "failed"

export interface GroupAhead {
  /** How many records the group would skip. */
  readonly records: number
  /** "onceover": the target's offset is as it was last synced, and the group was then reset on the source. */
  readonly writer: "onceover" | "unknown"
  /** Members of the group have joined it on the target at some time, so its application may have moved there. */
  readonly hasRunThere: boolean
}

/**
 * Why an offset is not committed until an operator acts: the target's group of that id has another type or a life of its own
 * (localGroups.ts), the mirror lacks an ACL, others write the target topic too, or the group's home is the target (homes.ts).
 */
export type CommitObstacle = "type" | "local" | "acl" | "other-writer" | "away"

export interface GroupOffset {
  readonly group: string
  readonly kind: GroupKind
  /** On the source. "" with partition -1 means the whole group, whose offsets could not be read. */
  readonly topic: string
  readonly partition: number
  /** null: unknown (state "unbegun"). */
  readonly position: number | null
  readonly targetTopic: string
  readonly targetPartition: number
  /** null: unknown. */
  readonly targetPosition: number | null
  /** False if the target offset is early or unknown. */
  readonly exact: boolean
  /** The group's offset on the target before this pass; null if it had none. */
  readonly targetCurrent: number | null
  /** The same after this pass. */
  readonly targetCommitted: number | null
  /** The commit metadata for the target. */
  readonly metadata: string
  /** The source's metadata may refer to offsets that differ on the target. If it is known to, `metadata` is empty. */
  readonly hasUnsafeMetadata: boolean
  readonly ahead: GroupAhead | null
  /** The group keeps a later offset on the target. The translation is too approximate to show whether that skips records. */
  readonly isUnverified?: boolean
  /** The translated offset is past this many unread records that only the target has. */
  readonly unmirroredRecords: number
  /** The target offset of the first, if the source has lost them. Otherwise they precede the other direction's start. */
  readonly firstLost?: number
  readonly state: SyncState
  readonly reason: string | null
  readonly obstacle?: CommitObstacle
  /** The topic is two-way, and the group's home decides which flow syncs it (homes.ts). */
  readonly hasHome?: true
  /** A local group has members on the target. */
  readonly isRunning?: boolean
  /** The offset is where a share group would start a partition that it has not consumed yet. */
  readonly firstOffset: boolean
  /** The target offset is before records of the target's own producers that the group has not read. */
  readonly isHeld?: boolean
  /** The pass has found no target partition, as for a topic that the flow is just starting. */
  readonly isTargetMissing?: boolean
  /** The group is not moved until the source's log is known to be intact, or is replayed. */
  readonly isLogUnchecked?: boolean
  /** How many records the group reads again even when it is synced. Only the service's group sync counts them. */
  readonly rereads?: number
  /** How many records a share group has finished on the source, and would get again on the target. */
  readonly finishedAgain?: number
  /** The principal may not read the group on the source, so the group is not meant to be synced. */
  readonly closed?: boolean
}

/** An offset about which nothing is known yet. */
export const toBlankOffset = (
  { id, kind }: SourceGroup,
  source: TopicPartition,
  target: TopicPartition
): GroupOffset => ({
  group: id,
  kind,
  topic: source.topic,
  partition: source.partition,
  position: null,
  targetTopic: target.topic,
  targetPartition: target.partition,
  targetPosition: null,
  exact: false,
  targetCurrent: null,
  targetCommitted: null,
  metadata: "",
  hasUnsafeMetadata: false,
  state: "failed",
  reason: null,
  ahead: null,
  unmirroredRecords: 0,
  firstOffset: false
})

/** Offsets committed in this pass no longer lag. */
const countUncommitted = ({ state, targetCurrent, targetPosition }: GroupOffset): number =>
  state === "synced" || targetCurrent === null || targetPosition === null
    ? 0
    : Math.max(0, targetPosition - targetCurrent)

/** Without an offset on the target, the group would start wherever its auto.offset.reset says. */
const hasUnknownStart = ({ state, targetCommitted }: GroupOffset): boolean =>
  state === "unmapped" || state === "failed" || (state === "behind" && targetCommitted === null)

/** Group sync does not move the offset, because the group would skip records that only the target has. */
export const isHeldByUnmirrored = ({ state, unmirroredRecords }: GroupOffset): boolean =>
  state === "behind" && unmirroredRecords > 0

/** One row per group, for the metrics. */
export const summarizeGroups = (rows: ReadonlyArray<GroupOffset>): ReadonlyArray<GroupSyncState> =>
  [...Map.groupBy(rows, ({ group }) => group)].map(([group, of]) => ({
    group,
    partitions: new Map([...Map.groupBy(of, ({ state }) => state)].map(([state, list]) => [state, list.length])),
    behind: sum(of.map((row) => countUncommitted(row) + (row.rereads ?? 0) + (row.finishedAgain ?? 0))),
    ...of.some(hasUnknownStart) && { isBehindUnknown: true },
    ...of.some(isHeldByUnmirrored) && { isHeld: true },
    ...of.some(({ obstacle }) => obstacle === "local") && {
      localState: of.some(({ isRunning }) => isRunning) ? "running" as const : "stopped" as const
    }
  }))
