/**
 * Translates one group's offsets, and compares each with what the group has on the target. Changes nothing.
 *
 * `translateGroup` makes a first translation from the offset map in memory. `compareOffset` then takes each offset through these
 * steps, which may send requests:
 *
 * 1. `refineOffset` makes an approximate translation exact, if the map's history allows that.
 * 2. `findAdvance` stops a group that would move forward before the records that it must not pass.
 * 3. `findAhead` determines whether a later offset on the target would skip records.
 * 4. `planCommit` (groupCommit.ts) decides on the state and the commit.
 * 5. `checkAdvance` withdraws a forward commit that is not safe yet.
 *
 * Throughout, `there` is the group on the target, and `current` is its offset.
 */
import { Effect } from "effect"
import { type GroupPosition, NOT_STARTED, type Positions } from "../kafka/admin/groupOffsets.ts"
import { pluralize } from "../util/plural.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import type { FlowCommands } from "../flow/commands/flowCommands.ts"
import type { ResumeRequest } from "../offsets/map/bounds.ts"
import { findNextLostCopy, type ReadEvidence } from "../offsets/map/lostCopies.ts"
import { findResumePoint, listTargets, type ResumePoint } from "../offsets/map/resume.ts"
import { findSourceStart, type TranslationSnapshot } from "../offsets/map/snapshot.ts"
import type { Translator } from "../offsets/map/translator.ts"
import { countOffsetsBeforeUnread } from "../offsets/map/unreadRecords.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { hasUnreadBefore } from "./aheadGroups.ts"
import { translateMetadata } from "./applicationMetadata.ts"
import { type CommitPlan, type CommitPolicy, planCommit } from "./groupCommit.ts"
import { type GroupAhead, type GroupOffset, toBlankOffset } from "./groupOffset.ts"
import type { LogEndOffsets, SourceGroup } from "./selectGroups.ts"
import { maxPosition, type ReadPosition } from "./sharePositions.ts"
import type { FindPosition } from "./staleOffsets.ts"
import type { SyncedOffsets } from "./syncedOffsets.ts"
import type { Observed } from "../flow/findings/observed.ts"

/** Shared by all groups of one pass. */
export interface PassContext {
  readonly policy: CommitPolicy
  readonly translator: Translator
  readonly snapshot: TranslationSnapshot
  readonly commands: FlowCommands
  readonly synced: SyncedOffsets
  readonly includesMoved: boolean
  readonly hasEqualOffsets: boolean
  /** By source topic name. */
  readonly topics: ReadonlyMap<string, MirroredTopic>
  /** Returns the group's start offset in a partition that it has not consumed yet, or why that is unknown. */
  readonly findStartOffset: (group: SourceGroup, name: string) => Observed<number>
  readonly findPosition: FindPosition
  /** The names of the source partitions whose logs are not known to be the ones that the offset map describes. */
  readonly uncheckedLogs: ReadonlySet<string>
  /** Whether the flow has mirrored everything before the position. */
  readonly hasMirrored: (request: ResumeRequest) => Effect.Effect<boolean, WireError>
  /** An upper bound of the group's position on the source, fetched after its offsets on the target. */
  readonly findLatestPosition: (group: string, source: GroupPosition) => Effect.Effect<number, WireError>
  /** Like `snapshot`, but read after the groups' offsets on the target. */
  readonly latestSnapshot: Effect.Effect<TranslationSnapshot, WireError>
}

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

export interface PlannedOffset {
  readonly row: GroupOffset
  readonly request: ResumeRequest
  readonly source: ReadPosition
  readonly commit: CommitPlan["commit"]
}

const UNCHECKED_LOG = {
  state: "unmapped",
  targetPosition: null,
  exact: false,
  isLogUnchecked: true,
  reason:
    "the source's log is not known to be intact, so the group's offset on the target stays where it is until the running flow has checked the log"
} as const

const byPartition = (a: GroupPosition, b: GroupPosition): number =>
  a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1

const describePoint = ({ hasEqualOffsets }: PassContext, source: GroupPosition, point: ResumePoint) => ({
  targetPosition: point.offset,
  exact: point.exact,
  reason: point.reason,
  isHeld: point.bound === "foreign-record",
  state: point.offset === null ? "unmapped" as const : "behind" as const,
  ...translateMetadata(source.metadata, hasEqualOffsets && point.offset === source.offset)
})

/** Uses the offset map alone. Iterates over the group's offsets, because a flow may have many more partitions. Pure. */
export const translateGroup = (
  context: PassContext,
  group: SourceGroup,
  positions: Positions
): ReadonlyArray<PlannedOffset> =>
  [...positions.values()].sort(byPartition).flatMap((source) => {
    const { offset, partition } = source
    const topic = context.topics.get(source.topic)
    if (topic === undefined || partition >= topic.partitions) return []
    if (!context.includesMoved && context.commands.hasMoved(group.id, source.topic)) return []
    const firstOffset = offset === NOT_STARTED
    const position = firstOffset
      ? context.findStartOffset(group, partitionNameOf(source))
      : context.findPosition(source)
    return listTargets(context.snapshot, { topic, partition }).map((target) => {
      const request = { topic, partition, target, position: position.isKnown ? position.value : 0 }
      const result = position.isKnown
        ? {
          position: position.value,
          ...describePoint(context, source, findResumePoint(context.snapshot, request, []))
        }
        : { state: firstOffset ? "unbegun" as const : "unmapped" as const, reason: position.reason }
      const missing = !context.snapshot.target.ends.has(partitionNameOf(target)) && { isTargetMissing: true }
      const row = { ...toBlankOffset(group, source, target), firstOffset, ...result, ...missing }
      return { row, request, source, commit: null }
    })
  })

/**
 * Null unless the group's offset on the target, `stored`, is past records that it has read on neither cluster. "unverified": it is
 * only past an approximate translation, as the offset that another mirror has synced would be.
 */
const findAhead = Effect.fnUntraced(function*(
  { commands, findLatestPosition, latestSnapshot, policy, snapshot, synced, translator }: PassContext,
  { request, row, source }: PlannedOffset,
  there: TargetGroup,
  stored: GroupPosition
): Effect.fn.Return<GroupAhead | "unverified" | null, WireError> {
  // A share group's positions are estimates. The target's is too low and the source's too high, if anything.
  const current = maxPosition(stored, snapshot.target.ends.get(partitionNameOf(stored)))
  if (row.firstOffset || row.targetPosition === null || current <= row.targetPosition) return null
  const syncedFrom = synced.findSource(there.id, stored, current)
  const consumesThere = there.id === row.group &&
    (commands.hasMoved(row.group, row.topic) || !commands.may("groups", row.topic))
  if (syncedFrom === null && consumesThere && policy !== "rewind") return null
  // The group may have read on since this pass began, and another process may have synced that.
  const position = yield* findLatestPosition(row.group, source)
  const wasReset = syncedFrom !== null && position < syncedFrom
  // The offset was right for this position before the translation became approximate.
  if (syncedFrom !== null && !wasReset && !row.exact) return null
  const covering = position > source.offset ? yield* latestSnapshot : snapshot
  // The group could not read on the source either what that has deleted.
  const next = Math.max(position, findSourceStart(covering, request) ?? 0)
  const unread = { ...request, position: next }
  const records = yield* translator.countSkipped(covering, unread, current)
  if (records === 0) return null
  const hasRunThere = there.hasMembers || there.hasHadMembers
  // A group that the flow has synced was reset on the source, or moved on the target, since.
  const hasEvidence = row.exact || hasRunThere || synced.has(there.id, stored) ||
    hasUnreadBefore(covering, unread, current)
  if (!hasEvidence) return "unverified"
  return { records, writer: wasReset && !there.hasMembers ? "onceover" : "unknown", hasRunThere }
})

const describeAhead = ({ records, writer }: GroupAhead): string => {
  const why = writer === "onceover" ? "the group was reset on the source, so " : ""
  return `${why}its offset on the target would skip ${pluralize(records, "record")}`
}

const amend = (
  offset: PlannedOffset,
  changes: Partial<GroupOffset>,
  commit: PlannedOffset["commit"] = null
): PlannedOffset => ({ ...offset, row: { ...offset.row, ...changes }, commit })

const gatherEvidence = (
  { synced }: PassContext,
  { request, source }: PlannedOffset,
  there: TargetGroup,
  current: number
): ReadEvidence => ({
  current,
  syncedFrom: synced.findSource(there.id, request.target, current),
  staleOffset: source.offset > request.position ? source.offset : null
})

/** Completes a plan that moves the group forward, or withdraws its commit. `current`: the group's offset on the target. */
const checkAdvance = Effect.fnUntraced(function*(
  context: PassContext,
  offset: PlannedOffset,
  there: TargetGroup,
  current: number | null
): Effect.fn.Return<PlannedOffset, WireError> {
  const { hasMirrored, policy, snapshot, translator } = context
  const { commit, request, row } = offset
  const name = partitionNameOf(request.target)
  // The broker omits a partition without a leader from a share group's offsets, as if the group had none there.
  if (row.kind === "share" && there.exists && !there.positions.has(name) && !there.ends.has(name)) {
    return amend(offset, { state: "failed", reason: "could not read the group's offset on the target" })
  }
  if (row.firstOffset && !(yield* hasMirrored(request))) {
    return amend(offset, { state: "unbegun", reason: "the mirror has not reached the group's start offset yet" })
  }
  // A group without an offset gets one even in an unchecked log, because it might otherwise start at the end.
  if (current === null) return offset
  if (context.uncheckedLogs.has(partitionNameOf(row))) return amend(offset, UNCHECKED_LOG)
  const evidence = gatherEvidence(context, offset, there, current)
  const lost = yield* translator.findUnreadLost(snapshot, request, evidence, row.targetPosition ?? current)
  const unmirroredRecords = lost?.records ?? (yield* translator.countUnmirrored(snapshot, request, current))
  if (unmirroredRecords === 0) return offset
  const records = pluralize(unmirroredRecords, "record")
  const reason = lost === null
    ? `the offset is past ${pluralize(unmirroredRecords, "unread record")} from before mirroring began`
    : `the offset is past ${records} that the source has lost, and the group may not have read`
  const changes = { unmirroredRecords, reason, ...lost && { firstLost: lost.first } }
  // The commit would erase the only evidence of them, so it is left to a command, which reports them.
  return amend(offset, changes, policy === "background" ? null : commit)
})

/** An offset in a merged range of the map becomes exact with the range's history block. */
const refineOffset = (context: PassContext, offset: PlannedOffset): Effect.Effect<PlannedOffset> => {
  const { request, row, source } = offset
  if (row.exact || row.targetPosition === null) return Effect.succeed(offset)
  const found = context.translator.lookUp(context.snapshot, request)
  return Effect.map(found, (point) => amend(offset, describePoint(context, source, point)))
}

/** The most records that the group reads again if it resumes at the target offset `offset`. */
const boundRereads = (
  { snapshot, translator }: PassContext,
  request: ResumeRequest,
  offset: number,
  isExact: boolean
) =>
  Effect.map(translator.countRereads(snapshot, request, offset), (listed) => {
    const unlisted = isExact ? 0 : countOffsetsBeforeUnread(snapshot, request, offset)
    // Records that the group has read may reach the target before the next pass moves the group past them.
    return Math.max(listed, unlisted) + translator.countPending(snapshot, request)
  })

/** Counts the finished records that a share group gets again. Its offset on the target, `current`, may be past some of them. */
const countFinishedAgain = (
  { snapshot, translator }: PassContext,
  { request, source }: PlannedOffset,
  current: number
) => {
  const { finished = 0 } = source
  if (finished === 0) return Effect.succeed(0)
  return Effect.map(translator.countSkipped(snapshot, request, current), (passed) => Math.max(0, finished - passed))
}

/** Where a group that moves forward resumes. That is before the lost records, if it has read neither them nor a later one. */
const findAdvance = Effect.fnUntraced(function*(
  context: PassContext,
  offset: PlannedOffset,
  there: TargetGroup,
  stored: number | undefined,
  current: number
) {
  const { snapshot, translator } = context
  const { request, row, source } = offset
  const point = yield* translator.resume(snapshot, request, stored)
  if (point.offset === null || row.firstOffset) return describePoint(context, source, point)
  const nextLost = findNextLostCopy(snapshot, request, gatherEvidence(context, offset, there, current))
  if (nextLost >= point.offset) return describePoint(context, source, point)
  // A replay may have repeated records that the group has read after the lost ones. The operator must then choose.
  const countRereads = (from: number) => translator.countRereads(snapshot, request, from)
  const isFree = (yield* countRereads(nextLost)) <= (yield* countRereads(point.offset))
  return describePoint(context, source, isFree ? { ...point, offset: nextLost } : point)
})

/** Gives a translated offset its state, and the commit that the policy asks for. */
export const compareOffset = Effect.fnUntraced(function*(
  context: PassContext,
  coarse: PlannedOffset,
  there: TargetGroup
): Effect.fn.Return<PlannedOffset, WireError> {
  const { policy } = context
  const offset = yield* refineOffset(context, coarse)
  const { request, row } = offset
  const name = partitionNameOf(request.target)
  const found = there.positions.get(name)
  const stored = found === undefined || found.offset === NOT_STARTED ? null : found
  const current = stored && { offset: maxPosition(stored, there.ends.get(name)), metadata: stored.metadata }
  const onTarget = { targetCurrent: current?.offset ?? null, targetCommitted: current?.offset ?? null }
  if (current !== null && row.firstOffset) return amend(offset, { ...onTarget, state: "synced", reason: null })

  const from = current?.offset ?? 0
  const movesForward = row.targetPosition !== null && from < row.targetPosition
  const point = movesForward
    ? yield* findAdvance(context, offset, there, stored?.offset, from)
    : row
  if (point.targetPosition === null) return amend(offset, onTarget)
  const later = stored && (yield* findAhead(context, offset, there, stored))
  const isUnverified = later === "unverified"
  const ahead = isUnverified ? null : later
  const translated = { offset: point.targetPosition, metadata: point.metadata }
  const { commit, state } = planCommit(policy, { ...row, translated, current, ahead })

  const reason = ahead === null ? point.reason : describeAhead(ahead)
  const rereads = policy === "background" && !row.firstOffset
    ? yield* boundRereads(context, request, Math.max(translated.offset, from), point.exact)
    : 0
  const finishedAgain = yield* countFinishedAgain(context, offset, ahead?.writer === "onceover" ? 0 : from)
  const comparison = { state, ahead, reason, rereads, finishedAgain, ...isUnverified && { isUnverified } }
  const planned = amend(offset, { ...point, ...onTarget, ...comparison }, commit)
  // The group's clients start after a command, so that must not even confirm an offset in an unchecked log.
  if (policy !== "background" && context.uncheckedLogs.has(partitionNameOf(row))) return amend(planned, UNCHECKED_LOG)
  return state === "behind" ? yield* checkAdvance(context, planned, there, onTarget.targetCurrent) : planned
})
