/**
 * Determines whether a group whose offset on the target is later than its translated one would skip records there. Changes nothing.
 *
 * A later offset is often harmless: only markers lie in between, the translation has become approximate since it was synced, or the
 * application has moved. It is not if the group was reset on the source, or if a test has used its id on the target.
 */
import { Effect } from "effect"
import type { FlowCommands } from "../../flow/state/flowCommands.ts"
import type { GroupPosition, Positions } from "../../kafka/admin/groupOffsets.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { findSourceStart, type TranslationSnapshot } from "../../offsets/snapshot.ts"
import type { Translator } from "../../offsets/translator.ts"
import { hasUnreadBefore } from "./aheadGroups.ts"
import type { CommitPolicy } from "./groupCommit.ts"
import type { GroupAhead } from "./groupOffset.ts"
import type { LogEndOffsets } from "./selectGroups.ts"
import { maxPosition } from "./sharePositions.ts"
import type { SyncedOffsets } from "./syncedOffsets.ts"
import type { PlannedOffset } from "./translateGroup.ts"

/** The group that receives the offsets. */
export interface TargetGroup {
  readonly id: string
  readonly exists: boolean
  readonly hasMembers: boolean
  /** Always false for a share group, whose listing does not show that. */
  readonly hasHadMembers: boolean
  readonly positions: Positions
  /** Fetched after `positions`, or a share group's position could be underestimated and the group rewound. */
  readonly ends: LogEndOffsets
}

/** Returns an upper bound of the group's position on the source, fetched after its offsets on the target. */
export type FindLatestPosition = (group: string, source: GroupPosition) => Effect.Effect<number, WireError>

export interface AheadContext {
  readonly policy: CommitPolicy
  readonly commands: FlowCommands
  /** The offsets that the flow itself has committed on the target. */
  readonly synced: SyncedOffsets
  readonly translator: Translator
  readonly snapshot: TranslationSnapshot
  /** Like `snapshot`, but read after the groups' offsets on the target. */
  readonly latestSnapshot: Effect.Effect<TranslationSnapshot, WireError>
  readonly findLatestPosition: FindLatestPosition
}

/**
 * Null unless the group's offset on the target is past records that it has read on neither cluster. "unverified": it is only past an
 * approximate translation, as the offset that another mirror has synced would be.
 */
export const findAhead = Effect.fnUntraced(function*(
  { commands, findLatestPosition, latestSnapshot, policy, snapshot, synced, translator }: AheadContext,
  { request, row, source }: PlannedOffset,
  targetGroup: TargetGroup,
  targetCommit: GroupPosition
): Effect.fn.Return<GroupAhead | "unverified" | null, WireError> {
  // A share group's positions are estimates. The target's is too low and the source's too high, if anything.
  const targetOffset = maxPosition(targetCommit, snapshot.target.ends.get(partitionNameOf(targetCommit)))
  if (row.firstOffset || row.targetPosition === null || targetOffset <= row.targetPosition) return null
  /** The source offset that the flow has translated to it, or null if the flow has not committed it. */
  const syncedFrom = synced.findSource(targetGroup.id, targetCommit, targetOffset)
  const hasMoved = targetGroup.id === row.group &&
    (commands.hasMoved(row.group, row.topic) || !commands.may("groups", row.topic))
  if (syncedFrom === null && hasMoved && policy !== "rewind") return null
  // The group may have read on since this pass began, and another process may have synced that.
  const sourceOffset = yield* findLatestPosition(row.group, source)
  const wasReset = syncedFrom !== null && sourceOffset < syncedFrom
  // The offset was right for this position before the translation became approximate.
  if (syncedFrom !== null && !wasReset && !row.exact && row.hasHome !== true) return null
  // Another process may have synced it with a later frontier.
  const covering = sourceOffset > source.offset || row.hasHome === true ? yield* latestSnapshot : snapshot
  // The group could not read on the source either what that has deleted.
  const unread = { ...request, position: Math.max(sourceOffset, findSourceStart(covering, request) ?? 0) }
  const records = yield* translator.countSkipped(covering, unread, targetOffset)
  if (records === 0) return null
  const hasRunThere = targetGroup.hasMembers || targetGroup.hasHadMembers
  // Away from its home, a group's offset is the flow's. It is from an earlier stay, or from before the topic was known to be two-way.
  if (row.hasHome === true) return { records, writer: targetGroup.hasMembers ? "unknown" : "onceover", hasRunThere }
  // A group that the flow has synced was reset on the source, or moved on the target, since.
  const hasEvidence = row.exact || hasRunThere || synced.has(targetGroup.id, targetCommit) ||
    hasUnreadBefore(covering, unread, targetOffset)
  if (!hasEvidence) return "unverified"
  return { records, writer: wasReset && !targetGroup.hasMembers ? "onceover" : "unknown", hasRunThere }
})
