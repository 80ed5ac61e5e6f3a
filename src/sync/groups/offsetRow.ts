/** A translated offset as commands report it. Pure. */
import type { GroupKind } from "../../kafka/admin/groupOffsets.ts"
import type { GroupOffset } from "./groupOffset.ts"

export interface OffsetRow {
  readonly flow: string
  /** Null if the request was for a single offset. */
  readonly group: string | null
  readonly kind: GroupKind | null
  readonly sourceTopic: string
  readonly sourcePartition: number
  /** Null if unknown. */
  readonly sourceOffset: number | null
  readonly targetTopic: string
  readonly targetPartition: number
  readonly targetOffset: number | null
  /** The translated offset points at exactly the same record. */
  readonly exact: boolean
  /** Records that a consumer resuming at the translated offset consumes again, because they were mirrored out of order. */
  readonly readAgain: number
  /** The group's committed offset on the cluster translated to, after any commit. Null if it has none, or without a group. */
  readonly committed: number | null
  readonly state: string
  readonly reason: string | null
  /** The group keeps a later offset than the translated one, and it could not be checked whether that skips records. */
  readonly unverified?: boolean
}

const UNVERIFIED = {
  unverified: true,
  reason: "the group keeps its offset on the target, which could not be checked and may skip records. " +
    "Let the group catch up on the source, and translate its offsets again"
}

export const toRow = (flow: string, row: GroupOffset & Pick<OffsetRow, "readAgain">): OffsetRow => ({
  flow,
  group: row.group,
  kind: row.kind,
  sourceTopic: row.topic,
  sourcePartition: row.partition,
  sourceOffset: row.position,
  targetTopic: row.targetTopic,
  targetPartition: row.targetPartition,
  targetOffset: row.targetPosition,
  exact: row.exact,
  readAgain: row.readAgain,
  committed: row.targetCommitted,
  state: row.state,
  reason: row.reason,
  ...row.isUnverified === true && row.state === "synced" && UNVERIFIED
})
