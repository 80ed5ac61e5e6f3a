/**
 * Compares a group's translated offset (translateGroup.ts) with what the group has on the target, and plans the commit. Changes nothing.
 *
 * `compareOffset` takes an offset through these steps, which may send requests:
 *
 * 1. `refineOffset` makes an approximate translation exact, if the map's history allows that.
 * 2. `findAdvance` stops a group that would move forward before the records that it must not pass.
 * 3. `findAhead` (laterOffsets.ts) determines whether a later offset on the target would skip records.
 * 4. `planCommit` (groupCommit.ts) decides on the state and the commit.
 * 5. `checkAdvance` withdraws a forward commit that is not safe yet.
 *
 * Throughout, `row.targetPosition` is the translated offset, and `targetOffset` is where the group is on the target now.
 */
import { Effect } from "effect"
import { type GroupPosition, NOT_STARTED } from "../../kafka/admin/groupOffsets.ts"
import { pluralize } from "../../util/plural.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { ResumeRequest } from "../../offsets/bounds.ts"
import { findNextLostCopy, hasLostCopies, type ReadEvidence } from "../../offsets/lostCopies.ts"
import { countOffsetsBeforeUnread } from "../../offsets/unreadRecords.ts"
import { planCommit } from "./groupCommit.ts"
import type { GroupAhead, GroupOffset } from "./groupOffset.ts"
import { type AheadContext, findAhead, type TargetGroup } from "./laterOffsets.ts"
import { maxPosition } from "./sharePositions.ts"
import { describePoint, type PlannedOffset, type TranslationContext } from "./translateGroup.ts"

/** Shared by all groups of one pass. */
export interface PassContext extends TranslationContext, AheadContext {
  /** The names of the source partitions whose logs are not known to be the ones that the offset map describes. */
  readonly uncheckedLogs: ReadonlySet<string>
  /** Whether the flow has mirrored everything before the position. */
  readonly hasMirrored: (request: ResumeRequest) => Effect.Effect<boolean, WireError>
}

type MapReader = Pick<PassContext, "snapshot" | "translator">

const UNCHECKED_LOG = {
  state: "unmapped",
  targetPosition: null,
  exact: false,
  isLogUnchecked: true,
  reason:
    "the source's log is not known to be intact, so the group's offset on the target stays where it is until the running flow has checked the log"
} as const

const describeAhead = ({ records, writer }: GroupAhead, { hasHome }: GroupOffset): string => {
  const why = writer === "onceover" && hasHome !== true ? "the group was reset on the source, so " : ""
  return `${why}its offset on the target would skip ${pluralize(records, "record")}`
}

const amend = (
  offset: PlannedOffset,
  changes: Partial<GroupOffset>,
  commit: PlannedOffset["commit"] = null
): PlannedOffset => ({ ...offset, row: { ...offset.row, ...changes }, commit })

/** What shows whether the group has read the records that the source has lost in a truncation. */
const gatherEvidence = (
  { synced }: Pick<PassContext, "synced">,
  { request, source }: PlannedOffset,
  targetGroup: TargetGroup,
  targetOffset: number
): ReadEvidence => ({
  current: targetOffset,
  syncedFrom: synced.findSource(targetGroup.id, request.target, targetOffset),
  staleOffset: source.offset > request.position ? source.offset : null
})

/** An offset in a merged range of the map becomes exact with the range's history block. */
const refineOffset = (context: PassContext, offset: PlannedOffset): Effect.Effect<PlannedOffset> => {
  const { request, row, source } = offset
  if (row.exact || row.targetPosition === null) return Effect.succeed(offset)
  const lookUp = context.translator.lookUp(context.snapshot, request)
  return Effect.map(lookUp, (point) => amend(offset, describePoint(context, source, point)))
}

/** Where a group that moves forward resumes. That is before the lost records, if it has read neither them nor a later one. */
const findAdvance = Effect.fnUntraced(function*(
  context: PassContext,
  offset: PlannedOffset,
  targetGroup: TargetGroup,
  targetCommit: GroupPosition | null,
  targetOffset: number
) {
  const { snapshot, translator } = context
  const { request, row, source } = offset
  const point = yield* translator.resume(snapshot, request, targetCommit?.offset)
  if (point.offset === null || row.firstOffset) return describePoint(context, source, point)
  const nextLost = findNextLostCopy(snapshot, request, gatherEvidence(context, offset, targetGroup, targetOffset))
  if (nextLost >= point.offset) return describePoint(context, source, point)
  // A replay may have repeated records that the group has read after the lost ones. The operator must then choose.
  const countRereads = (resumesAt: number) => translator.countRereads(snapshot, request, resumesAt)
  const isFree = (yield* countRereads(nextLost)) <= (yield* countRereads(point.offset))
  return describePoint(context, source, isFree ? { ...point, offset: nextLost } : point)
})

/** Completes a plan that moves the group forward, or withdraws its commit. */
const checkAdvance = Effect.fnUntraced(function*(
  context: PassContext,
  offset: PlannedOffset,
  targetGroup: TargetGroup,
  targetOffset: number | null
): Effect.fn.Return<PlannedOffset, WireError> {
  const { hasMirrored, policy, snapshot, translator } = context
  const { commit, request, row } = offset
  const name = partitionNameOf(request.target)
  // The broker omits a partition without a leader from a share group's offsets, as if the group had none there.
  const isLeaderless = !targetGroup.positions.has(name) && !targetGroup.ends.has(name)
  if (row.kind === "share" && targetGroup.exists && isLeaderless) {
    return amend(offset, { state: "failed", reason: "could not read the group's offset on the target" })
  }
  if (row.firstOffset && !(yield* hasMirrored(request))) {
    return amend(offset, { state: "unbegun", reason: "the mirror has not reached the group's start offset yet" })
  }
  // A group without an offset gets one even in an unchecked log, because it might otherwise start at the end.
  if (targetOffset === null) return offset
  if (context.uncheckedLogs.has(partitionNameOf(row))) return amend(offset, UNCHECKED_LOG)
  const evidence = gatherEvidence(context, offset, targetGroup, targetOffset)
  const lost = yield* translator.findUnreadLost(snapshot, request, evidence, row.targetPosition ?? targetOffset)
  const unmirroredRecords = lost?.records ?? (yield* translator.countUnmirrored(snapshot, request, targetOffset))
  if (unmirroredRecords === 0) return offset
  const records = pluralize(unmirroredRecords, "record")
  const reason = lost === null
    ? `the offset is past ${pluralize(unmirroredRecords, "unread record")} from before mirroring began`
    : `the offset is past ${records} that the source has lost, and the group may not have read`
  const changes = { unmirroredRecords, reason, ...lost && { firstLost: lost.first } }
  // The commit would erase the only evidence of them, so it is left to a command, which reports them.
  return amend(offset, changes, policy === "background" ? null : commit)
})

/** The most records that the group reads again if it resumes at the target offset `resumesAt`. */
const boundRereads = (
  { snapshot, translator }: MapReader,
  request: ResumeRequest,
  resumesAt: number,
  isExact: boolean
) =>
  Effect.map(translator.countRereads(snapshot, request, resumesAt), (listed) => {
    const unlisted = isExact ? 0 : countOffsetsBeforeUnread(snapshot, request, resumesAt)
    // Records that the group has read may reach the target before the next pass moves the group past them.
    return Math.max(listed, unlisted) + translator.countPending(snapshot, request)
  })

/** Counts the finished records that a share group gets again. Its offset on the target may be past some of them. */
const countFinishedAgain = (
  { snapshot, translator }: MapReader,
  { request, source: { finished = 0 } }: PlannedOffset,
  targetOffset: number
) =>
  finished === 0
    ? Effect.succeed(0)
    : Effect.map(translator.countSkipped(snapshot, request, targetOffset), (passed) => Math.max(0, finished - passed))

/** Null if the group has no offset in the target partition. A share group's `offset` is an estimate, from its lag. */
const findTargetCommit = ({ ends, positions }: TargetGroup, name: string) => {
  const committed = positions.get(name)
  if (committed === undefined || committed.offset === NOT_STARTED) return null
  return { committed, offset: maxPosition(committed, ends.get(name)), metadata: committed.metadata }
}

/** Gives a translated offset its state, and the commit that the policy asks for. */
export const compareOffset = Effect.fnUntraced(function*(
  context: PassContext,
  coarse: PlannedOffset,
  targetGroup: TargetGroup
): Effect.fn.Return<PlannedOffset, WireError> {
  const { policy } = context
  const offset = yield* refineOffset(context, coarse)
  const { request, row } = offset
  const onTarget = findTargetCommit(targetGroup, partitionNameOf(request.target))
  const unchanged = { targetCurrent: onTarget?.offset ?? null, targetCommitted: onTarget?.offset ?? null }
  if (onTarget !== null && row.firstOffset) return amend(offset, { ...unchanged, state: "synced", reason: null })

  const targetOffset = onTarget?.offset ?? 0
  const movesForward = row.targetPosition !== null && targetOffset < row.targetPosition
  const point = movesForward
    ? yield* findAdvance(context, offset, targetGroup, onTarget?.committed ?? null, targetOffset)
    : row
  if (point.targetPosition === null) return amend(offset, unchanged)
  const later = onTarget && (yield* findAhead(context, offset, targetGroup, onTarget.committed))
  const isUnverified = later === "unverified"
  const ahead = isUnverified ? null : later
  const translated = { offset: point.targetPosition, metadata: point.metadata }
  const current = onTarget && { offset: onTarget.offset, metadata: onTarget.metadata }
  const { commit, state } = planCommit(policy, { ...row, translated, current, ahead })

  const reason = ahead === null ? point.reason : describeAhead(ahead, row)
  const rereads = policy === "background" && !row.firstOffset
    ? yield* boundRereads(context, request, Math.max(translated.offset, targetOffset), point.exact)
    : 0
  const finishedAgain = yield* countFinishedAgain(context, offset, ahead?.writer === "onceover" ? 0 : targetOffset)
  const comparison = { state, ahead, reason, rereads, finishedAgain, ...isUnverified && { isUnverified } }
  const planned = amend(offset, { ...point, ...unchanged, ...comparison }, commit)
  // The group's clients start after a command, so that must not even confirm an offset in an unchecked log.
  if (policy !== "background" && context.uncheckedLogs.has(partitionNameOf(row))) return amend(planned, UNCHECKED_LOG)
  // A restore takes a group back too. Its offset on the target is then the only evidence of the lost records that it has read.
  if (policy === "background" && state === "ahead") {
    const mayBeRestored = context.uncheckedLogs.has(partitionNameOf(row)) || hasLostCopies(context.snapshot, request)
    if (mayBeRestored) return amend(planned, {})
  }
  return state === "behind" ? yield* checkAdvance(context, planned, targetGroup, unchanged.targetCurrent) : planned
})
