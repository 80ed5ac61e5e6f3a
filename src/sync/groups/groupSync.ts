/**
 * Translates the offsets of the source's groups and commits them on the target.
 *
 * Guarantees
 * 1. Nothing is skipped: a translated offset is never past a record that the group has not consumed. An approximate offset
 *    is early, and is still committed, because a group without an offset might start at the end.
 *    That includes the records of the target's own producers after a cut (offsets/searches.ts), and those that the source
 *    has lost (offsets/lostCopies.ts).
 * 2. A group that has members on the target is never changed: the coordinator rejects the request (admin/groups.ts).
 * 3. A reset on the source is synced. Only a command rewinds any other offset that would skip records, which is "ahead" until then.
 * 4. An offset that cannot be committed is reported per partition, with the reason.
 * 5. A group that has a life of its own on the target is moved only if an operator asks for that (localGroups.ts).
 * 6. In a two-way topic, a group is synced only away from its home (homes.ts).
 *
 * A share group that gets an offset in one partition of a topic gets one in all of them. Otherwise it would start the
 * partitions that it has not consumed yet at their first record (sharePositions.ts). In an unconsumed partition, the offset
 * follows the source group's share.auto.offset.reset. It is committed once, when the mirror reaches it, and is not advanced,
 * so records that arrive while the group is empty are not skipped.
 */
import { Effect, Result } from "effect"
import { type GroupPosition, NOT_STARTED, type Positions } from "../../kafka/admin/groupOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { type FlowCommands, readCommands } from "../../flow/state/flowCommands.ts"
import type { WithCommands } from "../../flow/commands/follower.ts"
import type { ResumeRequest } from "../../offsets/bounds.ts"
import { hasPassedLostCopies } from "../../offsets/lostCopies.ts"
import { findResumePoint } from "../../offsets/resume.ts"
import {
  findSourceStart,
  type ProgressSnapshot,
  toSourcePartition,
  type TranslationSnapshot
} from "../../offsets/snapshot.ts"
import type { Translator } from "../../offsets/translator.ts"
import { hasNoRecords } from "../../kafka/group/fetch/hasNoRecords.ts"
import { yieldAfterSlice } from "../../util/timeSlices.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { makePermission } from "../../topics/permission.ts"
import { compareOffset, type PassContext } from "./compareOffsets.ts"
import { addEmptyPartitions } from "./emptyPartitions.ts"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import { chooseTreatment, type ListedOnBoth, maySync, planDepartures, planTwoWayTopics } from "./homes.ts"
import type { TargetGroup } from "./laterOffsets.ts"
import { type ComparedGroup, makeLocalGroupCheck, markLocal, type ReadHandOvers } from "./localGroups.ts"
import { type PlannedOffset, translateGroup } from "./translateGroup.ts"
import {
  type CommitFailure,
  type CommitMode,
  type CommitOffsets,
  type CommitPolicy,
  forEachBatch,
  GROUPS_PER_BATCH,
  openCommits,
  toActiveFailure,
  toTypeFailure
} from "./groupCommit.ts"
import type { GroupOffset } from "./groupOffset.ts"
import {
  GROUP_CONCURRENCY,
  makeLatestPositions,
  type PendingGroup,
  readSourceOffsets,
  readTargetEnds,
  readTargetOffsets
} from "./groupPositions.ts"
import { type GroupSelection, type GroupSnapshot, listGroupsForSync, type SourceGroup } from "./selectGroups.ts"
import { fetchExactPositions, fetchResetPolicies, resolveStartOffset } from "./sharePositions.ts"
import { readDivergences } from "./staleOffsets.ts"
import type { SyncedOffsets } from "./syncedOffsets.ts"
import type { UnchangedOffsets } from "./unchangedOffsets.ts"
import type { FindIntactLogs } from "../../integrity/truncation/intactLogs.ts"
import type { GroupListing } from "../../kafka/admin/groups.ts"
import { findUncheckedLogs } from "./uncheckedLogs.ts"
import { planLateMove, planRelease } from "../../flow/state/groups.ts"

export interface GroupSyncOptions extends GroupSelection {
  readonly target: Cluster
  readonly translator: Translator
  readonly synced: SyncedOffsets
  readonly topics: () => ReadonlyArray<MirroredTopic>
  readonly hasEqualOffsets: boolean
  readonly policy: CommitPolicy
  /** Whether to include the offsets that `promote --group` has moved. */
  readonly includesMoved: boolean
  readonly commit: CommitMode
  /** The group id that receives the offsets, if not the source group's. */
  readonly as?: string | undefined
  /** Limits the commits to the topics whose state permits them. Null if an operator has requested the commits. */
  readonly withCommands: WithCommands | null
  /** An operator has asked to move the groups even if they are local. */
  readonly movesLocal?: boolean | undefined
  /** For repeated passes over topics whose records each go to one target topic. */
  readonly unchanged?: UnchangedOffsets | undefined
  readonly findIntact: FindIntactLogs
  readonly readHandOvers: ReadHandOvers
}

export interface GroupSyncResult {
  readonly rows: ReadonlyArray<GroupOffset>
  /** What they were translated from. */
  readonly snapshot: TranslationSnapshot
}

interface PassOptions extends GroupSyncOptions {
  readonly commitOffsets: CommitOffsets
}

interface PlannedGroup extends ComparedGroup {
  readonly isLocal: boolean
}

/** The longest tail of a log that is checked for holding only markers and aborted records. */
const MAX_TAIL = 1_000
const PARTITION_CONCURRENCY = 4

/** Whether the flow's own group has processed every record before the request's position. */
const hasMirrored = (source: Cluster, snapshot: ProgressSnapshot, request: ResumeRequest) => {
  const { position } = request
  const at = toSourcePartition(request)
  const { lag, position: done } = snapshot.progress.get(partitionNameOf(at)) ?? { lag: null, position: 0 }
  // A share group's start offset trails its progress. Its lag says how many offsets remain, but not which.
  const from = Math.max(done, findSourceStart(snapshot, request) ?? 0, lag === null ? 0 : position - lag)
  if (from >= position) return Effect.succeed(true)
  // A group's offset never moves past a transaction marker at the end of the log.
  return position - from > MAX_TAIL ? Effect.succeed(false) : hasNoRecords(source, at, from, position, true)
}

const readContext = Effect.fnUntraced(function*(
  options: GroupSyncOptions,
  { groups, since }: GroupSnapshot,
  sourceOffsets: ReadonlyMap<string, Positions>
): Effect.fn.Return<PassContext, WireError> {
  const { findIntact, source, translator } = options
  const uncheckedLogs = yield* findUncheckedLogs(findIntact, options.topics(), sourceOffsets)
  const unbegun = [...sourceOffsets].flatMap(([id, positions]) =>
    positions.values().some(({ offset }) => offset === NOT_STARTED) ? [id] : []
  )
  const resets = yield* fetchResetPolicies(source, unbegun)
  const snapshot = unbegun.length > 0
    ? yield* translator.readWithProgress
    : { ...yield* translator.read, progress: new Map() }
  const topics = options.topics()
  const byName = new Map(topics.map((topic) => [topic.source, topic]))
  return {
    ...options,
    snapshot,
    commands: readCommands(snapshot.records),
    topics: byName,
    uncheckedLogs,
    findPosition: yield* readDivergences(source, snapshot.records, byName, sourceOffsets),
    findStartOffset: ({ id }, name) =>
      resolveStartOffset(resets.get(id), snapshot.sourceStarts?.get(name), since.get(id)?.get(name)),
    hasMirrored: (request) => hasMirrored(source, snapshot, request),
    findLatestPosition: yield* makeLatestPositions(source, groups, topics),
    latestSnapshot: yield* Effect.cached(translator.read)
  }
})

/** Gives the failure to the offsets that needed a commit. */
const markPending = (offsets: ReadonlyArray<PlannedOffset>, failure: CommitFailure): ReadonlyArray<GroupOffset> =>
  offsets.map(({ row }) => row.state === "behind" ? { ...row, ...failure } : row)

const markFailed = ({ offsets }: PendingGroup, reason: string) => markPending(offsets, { state: "failed", reason })

/**
 * A share group's exact offsets cost one request per partition. They are worth it only if the group has stopped, and an operator
 * sees the result or the offsets on the target would advance.
 */
const planGroup = Effect.fnUntraced(function*(
  context: PassContext,
  { group, offsets }: PendingGroup,
  targetGroup: TargetGroup,
  fetchExact: () => Effect.Effect<Positions>
) {
  const compare = (translated: ReadonlyArray<PlannedOffset>) =>
    Effect.forEach(translated, (offset) => compareOffset(context, offset, targetGroup), {
      concurrency: PARTITION_CONCURRENCY
    })
  if (group.kind !== "share" || group.empty !== true) return yield* compare(offsets)
  if (context.policy === "background") {
    const estimated = yield* compare(offsets)
    if (estimated.every(({ row }) => row.firstOffset || row.state !== "behind")) return estimated
  }
  return yield* compare(translateGroup(context, group, yield* fetchExact()))
})

/** `failure` is undefined if the commit was not sent. */
const applyOutcome = (
  { snapshot }: PassContext,
  { commit, request, row }: PlannedOffset,
  failure: CommitFailure | null | undefined
): GroupOffset => {
  if (commit === null || failure === undefined) return row
  const keepsOffset = commit.offset === row.targetCurrent
  if (failure !== null) return keepsOffset && failure.state === "active" ? row : { ...row, ...failure }
  if (keepsOffset) return row
  const explain = () => row.exact ? null : findResumePoint(snapshot, request, []).reason
  const reason = row.ahead === null ? row.reason : explain()
  return { ...row, state: "synced", ahead: null, targetCommitted: commit.offset, reason }
}

/** An offset that already was the exact translation counts too, such as one that an earlier release has synced. */
const rememberSynced = (context: PassContext, request: ResumeRequest, row: GroupOffset): void => {
  const { snapshot, synced, uncheckedLogs } = context
  const { group, position, state, targetCommitted, targetPosition } = row
  if (state !== "synced" || position === null || targetCommitted === null || targetCommitted !== targetPosition) return
  // An early offset must not count as evidence that the group has read the lost records after it. Nor must one that
  // may be from a log which the offset map does not describe.
  if (uncheckedLogs.has(partitionNameOf(row)) || hasPassedLostCopies(snapshot, request, targetCommitted)) return
  synced.add(group, request.target, [position, targetCommitted])
}

/** A later pass compares the group's offsets with those that it has now, and with the `commits` that are about to be sent. */
const acceptOffsets = (
  { synced }: PassOptions,
  { group, offsets, targetPositions }: PlannedGroup,
  commits: ReadonlyArray<GroupPosition>
): void => {
  const next = new Map(commits.map((at) => [partitionNameOf(at), at.offset]))
  for (const { request: { target } } of offsets) {
    const name = partitionNameOf(target)
    synced.commits.accept(group.id, target, targetPositions.get(name)?.offset ?? null, next.get(name) ?? null)
  }
}

/** Commits the offsets, and keeps track of where that leaves the group. */
const commitWatched = Effect.fnUntraced(function*(
  options: PassOptions,
  one: PlannedGroup,
  offsets: ReadonlyArray<GroupPosition>
) {
  const { commitOffsets, synced } = options
  const { group, isLocal, targetPositions } = one
  acceptOffsets(options, one, offsets)
  let mayArriveAgain = false
  const outcomes = yield* commitOffsets(group, offsets, () => void (mayArriveAgain = true))
  const committed = offsets.filter((at) => outcomes.get(partitionNameOf(at)) === null)
  for (const at of committed) synced.commits.confirm(group.id, at, at.offset, { mayArriveAgain })
  if (isLocal && committed.length === offsets.length) {
    const positions = [...targetPositions.values(), ...committed]
    const records = synced.controlLog.cached()
    const topics = one.offsets.map(({ request }) => request.topic.source)
    yield* synced.controlLog.write([
      ...planRelease(records, group.id, positions),
      ...planLateMove(records, group.id, topics)
    ])
  }
  return outcomes
})

type CommitFilter = (group: string, request: ResumeRequest) => boolean

/** `commands` is null if they do not limit the commits. */
const makeCommitFilter = (snapshot: TranslationSnapshot, commands: FlowCommands | null): CommitFilter => {
  if (commands === null) return () => true
  const may = makePermission(snapshot.records, commands)
  const results = new Map<string, boolean>()
  return (group, { target: { topic: name }, topic }) =>
    results.getOrInsertComputed(
      `${topic.source} ${name} ${group}`,
      () =>
        !commands.hasMoved(group, topic.source) && maySync(snapshot, commands, group, topic.source) &&
        may("groups", { ...topic, target: name }, snapshot.target.topics.get(name)?.id)
    )
}

/** Commits a group's planned offsets, where that is allowed. */
const commitPlanned = Effect.fnUntraced(function*(
  options: PassOptions,
  context: PassContext,
  one: PlannedGroup,
  isPermitted: CommitFilter
): Effect.fn.Return<ReadonlyArray<GroupOffset>, WireError> {
  const { target } = options
  const { group, isLocal, listed, offsets: planned, targetId } = one
  const keepsLocal = isLocal && options.movesLocal !== true
  const isSyncing = options.commit === true && targetId === group.id
  if (listed?.empty === false) {
    if (isSyncing && !isLocal) acceptOffsets(options, one, [])
    const active = { ...toActiveFailure(target), ...keepsLocal && { obstacle: "local" as const } }
    // The members have read the records that a stopped group would skip.
    const mark = (offset: PlannedOffset): Effect.Effect<GroupOffset, WireError> => {
      const { row } = offset
      if (row.state === "behind" || row.state === "ahead") return Effect.succeed({ ...row, ...active })
      return keepsLocal ? markLocal(context, target, offset) : Effect.succeed(row)
    }
    const rows = yield* Effect.forEach(planned, mark)
    return isLocal ? rows.map((row) => ({ ...row, isRunning: true })) : rows
  }
  if (keepsLocal) return yield* Effect.forEach(planned, (offset) => markLocal(context, target, offset))
  if (options.commit === false) return planned.map(({ row }) => row)
  const offsets = planned.flatMap(({ commit, request }) =>
    commit !== null && isPermitted(group.id, request) ? [{ ...request.target, ...commit }] : []
  )
  const outcomes = yield* isSyncing
    ? commitWatched(options, one, offsets)
    : options.commitOffsets({ id: targetId, kind: group.kind }, offsets)
  return planned.map((offset) => {
    const row = applyOutcome(context, offset, outcomes.get(partitionNameOf(offset.request.target)))
    if (isSyncing) rememberSynced(context, offset.request, row)
    return row
  })
})

/** The partitions in which a group may get another offset. */
const listMoves = ({ movesLocal }: PassOptions, { group, isLocal, listed, offsets }: PlannedGroup) =>
  listed?.empty === false || (isLocal && movesLocal !== true) ? [] : offsets
    .filter(({ commit, row }) => commit !== null && commit.offset !== row.targetCurrent)
    .map(({ request }) => [group.id, request.target] as const)

const commitBatch = (
  options: PassOptions,
  context: PassContext,
  batch: ReadonlyArray<PlannedGroup>
): Effect.Effect<ReadonlyArray<GroupOffset>> => {
  const commitOne = (one: PlannedGroup, isPermitted: CommitFilter) =>
    Effect.catch(
      commitPlanned(options, context, one, isPermitted),
      ({ message }) => Effect.succeed(markFailed(one, message))
    )
  const commitAll = (commands: FlowCommands | null) => {
    const isPermitted = makeCommitFilter(context.snapshot, commands)
    return Effect.forEach(batch, (one) => commitOne(one, isPermitted), { concurrency: GROUPS_PER_BATCH })
  }
  const hasCommits = options.commit === true &&
    batch.some(({ offsets }) => offsets.some(({ commit }) => commit !== null))
  return Effect.match(hasCommits && options.withCommands ? options.withCommands(commitAll) : commitAll(null), {
    onSuccess: (rows) => rows.flat(),
    onFailure: ({ message }) => batch.flatMap((one) => markFailed(one, message))
  })
}

const syncPending = Effect.fnUntraced(function*(
  options: PassOptions,
  context: PassContext,
  listing: GroupSnapshot,
  pending: ReadonlyArray<PendingGroup>
) {
  const { synced } = options
  const isCommitting = options.commit === true
  const isSyncing = isCommitting && options.as === undefined
  if (pending.length === 0) return []
  const listHandOvers = yield* options.readHandOvers(context.commands)
  const findLocal = makeLocalGroupCheck({ synced, snapshot: context.snapshot, isCommitting, listHandOvers })
  const fetched = yield* readTargetOffsets(options.target, pending, { willCommit: isCommitting })
  const ends = yield* readTargetEnds(options.target, pending)
  const plan = (one: PendingGroup): Effect.Effect<ComparedGroup, ReadonlyArray<GroupOffset>> => {
    const result = fetched.get(one.targetId)
    if (result === undefined) return Effect.fail(markFailed(one, "the target returned no offsets for the group"))
    if (Result.isFailure(result)) return Effect.fail(markFailed(one, result.failure.message))
    const positions = result.success
    const targetGroup = {
      id: one.targetId,
      exists: one.listed !== undefined,
      hasMembers: one.listed?.empty === false,
      hasHadMembers: one.listed?.kind === "consumer" && one.listed.protocolType !== "",
      positions,
      ends
    }
    const fetchExact = () => fetchExactPositions(options.source, one.group.id, one.positions, listing.ends)
    return planGroup(context, one, targetGroup, fetchExact).pipe(
      Effect.map((offsets) => ({ ...one, offsets, targetPositions: positions })),
      Effect.mapError(({ message }) => markFailed(one, message))
    )
  }
  const syncBatch = Effect.fnUntraced(function*(batch: ReadonlyArray<PendingGroup>) {
    // A batch without commits sends no request.
    yield* yieldAfterSlice
    const plans = yield* Effect.forEach(batch, (one) => Effect.result(plan(one)), { concurrency: GROUP_CONCURRENCY })
    const failed = plans.filter(Result.isFailure).flatMap(({ failure }) => failure)
    const compared = plans.filter(Result.isSuccess).map(({ success }) => success)
    const local = yield* findLocal(options.as === undefined ? compared : [])
    const planned = compared.map((one) => ({ ...one, isLocal: local.has(one.group.id) }))
    if (isSyncing) yield* synced.announce(planned.flatMap((one) => listMoves(options, one)))
    return [...failed, ...yield* commitBatch(options, context, planned)]
  })
  return (yield* forEachBatch(pending, syncBatch)).flat()
})

interface GroupsToTranslate {
  readonly groups: ReadonlyArray<SourceGroup>
  /** By group id: the source offsets that this pass translates. */
  readonly changed: ReadonlyMap<string, Positions>
  readonly onTarget: GroupListing
}

/** Divides a group's offsets by what the pass does with them. `changes` store that the group has left in some topics. */
const divideByHome = (
  options: GroupSyncOptions,
  { snapshot }: PassContext,
  group: ListedOnBoth,
  positions: Positions
) => {
  if (snapshot.pairs.size === 0) return { toSync: positions, toReport: new Map(), changes: [] }
  const topics = [...new Set(positions.values().map(({ topic }) => topic))]
  const pass = { isBackground: options.policy === "background", isNamed: options.includesMoved }
  const treatments = new Map(topics.map((topic) => [topic, chooseTreatment(snapshot, group, topic, pass)]))
  const select = (wanted: string) =>
    new Map(positions.entries().filter(([, at]) => treatments.get(at.topic) === wanted))
  const left = topics.filter((topic) => treatments.get(topic) !== "sync")
  const changes = left.flatMap((topic) => planDepartures(snapshot, group.onSource.id, topic))
  return { toSync: select("sync"), toReport: select("report"), changes }
}

/**
 * `rejected` has the final rows of the groups whose id belongs to a group of another type on the target, and of those whose home is
 * the target.
 */
const translateGroups = Effect.fnUntraced(
  function*(options: GroupSyncOptions, context: PassContext, { changed, groups, onTarget }: GroupsToTranslate) {
    const rejected: Array<GroupOffset> = []
    const departures: Array<ControlRecord> = []
    const away = { state: "active", obstacle: "away", reason: `the group belongs to "${options.target.name}"` } as const
    const pending: Array<PendingGroup> = []
    for (const group of groups) {
      const all = changed.get(group.id)
      if (all === undefined) continue
      // There may be thousands of groups, and the lanes share this event loop.
      yield* yieldAfterSlice
      const targetId = options.as ?? group.id
      const isGoneFromTarget = !onTarget.groups.has(group.id) && onTarget.unreachable.size === 0
      const { changes, toReport, toSync: positions } = divideByHome(options, context, {
        onSource: group,
        isGoneFromTarget
      }, all)
      departures.push(...changes)
      rejected.push(...markPending(translateGroup(context, group, toReport), away))
      const offsets = translateGroup(context, group, positions)
      const listed = onTarget.groups.get(targetId)
      const [listingError] = listed === undefined ? onTarget.unreachable.values() : []
      const one = { group, targetId, listed, listingError, positions, offsets }
      if (listed !== undefined && listed.kind !== group.kind) {
        rejected.push(...markPending(offsets, toTypeFailure(options.target, listed.kind)))
      } else if (offsets.length > 0) pending.push(one)
    }
    return { departures, rejected, pending }
  }
)

/** Stores what a later command cannot determine by itself: which offsets the flow has synced or withheld, and which groups are ahead. */
const storeEvidence = Effect.fnUntraced(
  function*(options: GroupSyncOptions, { rows, snapshot }: GroupSyncResult, onTarget: GroupListing) {
    yield* yieldAfterSlice
    const reset = new Set(rows.flatMap(({ ahead, group }) => ahead?.writer === "onceover" ? [group] : []))
    yield* options.synced.store((group) => options.policy !== "background" || reset.has(group))
    if (options.as !== undefined) return
    yield* options.synced.withheld.update(snapshot, rows)
    if (options.policy !== "background") yield* options.synced.withheld.flush()
    // A group that runs on both clusters could change sides at every pass.
    const stopped = rows.filter(({ group }) => onTarget.groups.get(group)?.empty !== false)
    yield* options.synced.storeAhead(stopped)
  }
)

/** One pass over all groups. Their offsets are read before the offset map, so the map is at least as recent as they are. */
export const syncGroups = Effect.fnUntraced(function*(
  options: GroupSyncOptions,
  listing: GroupSnapshot
): Effect.fn.Return<GroupSyncResult, WireError> {
  const { failed, sourceOffsets: committed } = yield* readSourceOffsets(options.source, listing)
  const sourceOffsets = yield* addEmptyPartitions(options.source, options.topics(), listing.groups, committed)
  const { changed, kept } = options.unchanged === undefined
    ? { changed: sourceOffsets, kept: [] }
    : yield* options.unchanged.split(options.topics(), sourceOffsets)
  const { latest } = options.translator
  // At-least-once in share mode (the rule "samples"), translation is only precise if the end offsets are read regularly.
  if (changed.size === 0 && kept.length > 0 && latest !== null && latest.rule !== "samples") {
    return { rows: [...failed, ...kept], snapshot: latest }
  }
  const context = yield* readContext(options, listing, changed)
  const { snapshot } = context
  if (options.commit === true && options.as === undefined) yield* options.synced.commits.beginPass()
  if (options.commit === true) yield* options.synced.write(planTwoWayTopics(snapshot, options.topics()))
  if (listing.groups.length === 0) return { rows: [], snapshot }
  const onTarget = yield* listGroupsForSync(options.target, options.policy === "background")
  const groups = { groups: listing.groups, changed, onTarget }
  const { departures, pending, rejected } = yield* translateGroups(options, context, groups)
  if (options.commit === true) yield* options.synced.write(departures)
  const commitOffsets = yield* openCommits(options.target, options.commit)
  const rows = [
    ...failed,
    ...kept,
    ...rejected,
    ...yield* syncPending({ ...options, commitOffsets }, context, listing, pending)
  ]
  if (options.commit === true) yield* storeEvidence(options, { rows, snapshot }, onTarget)
  return { rows, snapshot }
})
