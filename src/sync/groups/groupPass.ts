/**
 * One pass of group sync on request, whose result says what each group would read on the target.
 *
 * Commands and the failover check use it. After the sync, it counts for each offset the records that the group would read twice,
 * those that it would miss, and those that it would read although the source has deleted them.
 */
import { Effect } from "effect"
import { offsetModeOf } from "../../config/offsetMode.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { type DeletedTopicCopy, listDeletedTopicCopies } from "../../offsets/deletedTopics.ts"
import type { Translator } from "../../offsets/translator.ts"
import type { FindIntactLogs } from "../../integrity/truncation/intactLogs.ts"
import { yieldAfterSlice } from "../../util/timeSlices.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { ResumeRequest } from "../../offsets/bounds.ts"
import { findSourceStart, toTargetPartition, type TranslationSnapshot } from "../../offsets/snapshot.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { CommitMode, CommitPolicy } from "./groupCommit.ts"
import type { GroupOffset } from "./groupOffset.ts"
import { syncGroups } from "./groupSync.ts"
import type { ReadHandOvers } from "./localGroups.ts"
import type { SyncedOffsets } from "./syncedOffsets.ts"
import { groupFilter, makeGroupRefresh, type SourceGroup } from "./selectGroups.ts"
import { judgeMissed, type MissedOffsets, type MissedRecords, NONE_MISSED } from "./missedRecords.ts"
import { readOppositeRecords } from "../../topics/otherFlows.ts"
import { readStoredGroups } from "../../flow/state/groups.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { Observed } from "../../flow/findings/observed.ts"

export interface OpenFlow {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly topics: ReadonlyArray<MirroredTopic>
  readonly translator: Translator
  readonly synced: SyncedOffsets
  readonly findIntact: FindIntactLogs
  readonly readHandOvers: ReadHandOvers
  /** The source groups that belong to onceover itself. */
  readonly own: ReadonlySet<string>
}

/** Records that a group has not read, and that only the target still has. */
export interface DeletedUnread {
  readonly records: number
  /** The target offset that corresponds to the source's log start offset. */
  readonly targetOffset: number
  /** The id of the target topic. */
  readonly targetId: string
}

export interface AssessedOffset extends GroupOffset, MissedRecords {
  /** The flow has processed every record that the group has read. */
  readonly isMirrored: boolean
  /** How many records the group reads again on the target, including `finishedAgain`. */
  readonly readAgain: number
  readonly deletedUnread?: DeletedUnread | undefined
}

export interface GroupPassRequest {
  /** Source topics. */
  readonly topics: ReadonlySet<string>
  /** Null: the groups that `groups` and `groups.exclude` select, except where `promote --group` has moved them. */
  readonly groups: ReadonlySet<string> | null
  readonly commit: CommitMode
  /** Default: "hand-over". */
  readonly policy?: Exclude<CommitPolicy, "background">
  /** With a single group: the group id that receives its offsets. */
  readonly as?: string | undefined
  /** Also moves the local groups, which run on the target independently of the source's group (localGroups.ts). */
  readonly movesLocal?: boolean
}

export interface GroupPassResult {
  /** The selected groups of the source, including those without an offset in the topics. */
  readonly groups: ReadonlyArray<SourceGroup>
  /** A group that the principal may not describe has one entry, with `closed` set. */
  readonly offsets: ReadonlyArray<AssessedOffset>
  /** The source groups that belong to onceover itself. */
  readonly own: ReadonlySet<string>
  /** The copies that still have records of a source topic that was deleted and recreated. A group may read those. */
  readonly deletedTopicCopies: ReadonlyArray<DeletedTopicCopy>
}

export type RunGroupPass = (request: GroupPassRequest) => Effect.Effect<GroupPassResult, WireError>

const CONCURRENCY = 8

/** Finds the unread records that the source has deleted, but that the group would read on the target from `resumesAt` on. */
const findDeletedUnread = Effect.fnUntraced(function*(
  translator: Translator,
  snapshot: TranslationSnapshot,
  request: ResumeRequest,
  resumesAt: number
): Effect.fn.Return<DeletedUnread | undefined> {
  const logStart = findSourceStart(snapshot, request) ?? 0
  if (logStart <= request.position) return undefined
  const name = partitionNameOf(request.target)
  const from = Math.max(resumesAt, snapshot.target.starts.get(name) ?? 0)
  const { offset } = yield* translator.lookUp(snapshot, { ...request, position: logStart })
  if (offset === null || offset <= from) return undefined
  const countBefore = (end: number) => translator.countSkipped(snapshot, request, end)
  const records = (yield* countBefore(offset)) - (yield* countBefore(from))
  const { topicId: targetId } = toTargetPartition(snapshot, request.target)
  return records > 0 ? { records, targetOffset: offset, targetId } : undefined
})

/** Null if the group has no offset in a mirrored topic. */
const toRequest = (topic: MirroredTopic | undefined, row: GroupOffset): ResumeRequest | null => {
  const { partition, position, targetPartition, targetTopic } = row
  if (topic === undefined || position === null) return null
  return { topic, partition, position, target: { topic: targetTopic, partition: targetPartition } }
}

const hasSynced = (records: Observed<ControlRecords>, { group, partition, topic }: GroupOffset): boolean =>
  records.isKnown &&
  readStoredGroups(records.value).findSynced(group, topic)?.some((one) => one.partition === partition) === true

/**
 * Counts, for one offset of a group, the records that it would read again, and the unread ones that only the target still has. The
 * records that it would miss are only listed, in `missed`, because the caller judges those of all offsets together.
 */
const assessOffset = Effect.fnUntraced(function*(
  translator: Translator,
  snapshot: TranslationSnapshot,
  topic: MirroredTopic | undefined,
  row: GroupOffset,
  history: Omit<MissedOffsets, "offsets" | "request">
): Effect.fn.Return<{ readonly offset: AssessedOffset; readonly missed: MissedOffsets | null }> {
  const { ahead, targetCommitted, targetPosition } = row
  const { hasMoved } = history
  yield* yieldAfterSlice
  const request = toRequest(topic, row)
  if (request === null) return { offset: { ...row, ...NONE_MISSED, readAgain: 0, isMirrored: true }, missed: null }
  const missed = yield* translator.listMissed(snapshot, request, hasMoved ? targetCommitted : null)
  // A group with members on the target keeps its offsets. Records before a group's first offset were never consumed.
  const moves = row.state !== "active" && !row.firstOffset && targetPosition !== null
  // The group keeps a later offset on the target, unless onceover has synced that one and will rewind it.
  const kept = ahead?.writer === "onceover" ? 0 : targetCommitted ?? 0
  const readAgain = moves
    ? (yield* translator.countRereads(snapshot, request, Math.max(targetPosition, kept))) + (row.finishedAgain ?? 0)
    : 0
  const isMirrored = row.isLogUnchecked !== true && (yield* translator.hasMapped(snapshot, request))
  const deletedUnread = moves && !hasMoved
    ? yield* findDeletedUnread(translator, snapshot, request, Math.max(targetPosition, kept))
    : undefined
  return {
    offset: { ...row, ...NONE_MISSED, readAgain, isMirrored, deletedUnread },
    missed: missed.length === 0 ? null : { ...history, request, offsets: missed }
  }
})

export const makeGroupPass = (opened: OpenFlow): RunGroupPass =>
  Effect.fnUntraced(function*({ as, commit, groups, movesLocal, policy = "hand-over", topics }) {
    const { clusters, findIntact, flow, own, readHandOvers, synced, translator } = opened
    const selected = opened.topics.filter(({ source }) => topics.has(source))
    const isSelected = groupFilter(flow.offsets.groups, flow.offsets.groupsExclude, () => own)
    const selection = {
      ...clusters,
      topics: () => selected,
      matches: (id: string) => groups?.has(id) ?? isSelected(id)
    }
    const listing = yield* makeGroupRefresh(selection)
    const hasEqualOffsets = offsetModeOf(flow).keepsOffsets
    const { rows, snapshot } = yield* syncGroups({
      ...selection,
      translator,
      synced,
      findIntact,
      readHandOvers,
      hasEqualOffsets,
      withCommands: null,
      includesMoved: groups !== null,
      policy,
      commit,
      movesLocal,
      as
    }, listing)
    const byName = new Map(selected.map((topic) => [topic.source, topic]))
    const { hasMoved } = readCommands(snapshot.records)
    const running = new Set(listing.groups.filter(({ empty }) => empty !== true).map(({ id }) => id))
    const unjoined = new Set(listing.groups.filter(({ protocolType }) => protocolType === "").map(({ id }) => id))
    const readOpposite = yield* Effect.cached(Effect.suspend(() => readOppositeRecords(flow, clusters.source)))
    const assess = (found: GroupOffset) => {
      // The members of a share group finish their records in any order, so gaps are normal until they stop.
      const row = running.has(found.group) ? { ...found, finishedAgain: 0 } : found
      const history = {
        hasMoved: hasMoved(as ?? row.group, row.topic),
        hasHadMembers: !unjoined.has(row.group),
        wasMovedHere: Effect.map(readOpposite, (records) => hasSynced(records, row))
      }
      return assessOffset(translator, snapshot, byName.get(row.topic), row, history)
    }
    const assessed = yield* Effect.forEach(rows, assess, { concurrency: CONCURRENCY })
    const judgedFlow = { ...clusters, records: snapshot.records, isSynced: flow.control.syncSettings }
    const judged = yield* judgeMissed(judgedFlow, translator, snapshot, assessed.flatMap(({ missed }) => missed ?? []))
    const offsets = assessed.map(({ missed, offset }) => ({ ...offset, ...missed && judged.get(missed.request) }))
    return { groups: listing.groups, offsets, own, deletedTopicCopies: listDeletedTopicCopies(snapshot, selected) }
  })
