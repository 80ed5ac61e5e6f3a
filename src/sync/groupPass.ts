/**
 * One pass of group sync on request, whose result says what each group would read on the target.
 *
 * Commands and the failover check use it. After the sync, `assessOffset` counts for each offset the records that the group would
 * read twice, those that it would miss, and those that it would read although the source has deleted them. An offset that misses
 * records is assessed again without those that the source's retention has expired.
 */
import { Effect } from "effect"
import { offsetModeOf } from "../config/offsetMode.ts"
import type { ResolvedFlow } from "../config/types.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { readCommands } from "../flow/commands/flowCommands.ts"
import type { FlowClusters } from "../flow/connect.ts"
import { type DeletedTopicCopy, listDeletedTopicCopies } from "../offsets/map/deletedTopics.ts"
import type { Translator } from "../offsets/map/translator.ts"
import type { FindIntactLogs } from "../offsets/truncation/intactLogs.ts"
import { yieldAfterSlice } from "../util/timeSlices.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import type { ResumeRequest } from "../offsets/map/bounds.ts"
import { findSourceStart, type TranslationSnapshot } from "../offsets/map/snapshot.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import type { CommitMode, CommitPolicy } from "./groupCommit.ts"
import type { GroupOffset } from "./groupOffset.ts"
import { syncGroups } from "./groupSync.ts"
import type { SyncedOffsets } from "./syncedOffsets.ts"
import { groupFilter, makeGroupRefresh, type SourceGroup } from "./selectGroups.ts"
import { readSourceExpiry } from "./sourceExpiry.ts"

export interface OpenFlow {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly topics: ReadonlyArray<MirroredTopic>
  readonly translator: Translator
  readonly synced: SyncedOffsets
  readonly findIntact: FindIntactLogs
  /** The source groups that belong to onceover itself. */
  readonly own: ReadonlySet<string>
}

/** Records that a group has not read, and that only the target still has. */
export interface DeletedUnread {
  readonly records: number
  /** The target offset that corresponds to the source's log start offset. */
  readonly targetOffset: number
  /** How many offsets the target has from there on. */
  readonly retainedOffsets: number
}

export interface AssessedOffset extends GroupOffset {
  /** The flow has processed every record that the group has read. */
  readonly isMirrored: boolean
  /** How many records the group reads again on the target, including `finishedAgain`. */
  readonly readAgain: number
  /** The source has records after the group's offset that the group will not read on the target. */
  readonly missesRecords: boolean
  /** How many those are. Null if they could not be counted. */
  readonly missedRecords: number | null
  /** It misses only records that the source's retention has expired or the old primary had purged, which the two fields above leave out. */
  readonly missesExpired?: boolean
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
}

export interface GroupPassResult {
  /** The selected groups of the source, including those without an offset in the topics. */
  readonly groups: ReadonlyArray<SourceGroup>
  /** A group that the principal may not describe has one entry, with `closed` set. */
  readonly offsets: ReadonlyArray<AssessedOffset>
  /** The source groups that belong to onceover itself. */
  readonly own: ReadonlySet<string>
  /** The topics in which a group may read the records of a deleted predecessor. */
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
  const retainedOffsets = (snapshot.target.ends.get(name) ?? offset) - offset
  return records > 0 ? { records, targetOffset: offset, retainedOffsets } : undefined
})

/** Null if the group has no offset in a mirrored topic. */
const toRequest = (topic: MirroredTopic | undefined, row: GroupOffset): ResumeRequest | null => {
  const { partition, position, targetPartition, targetTopic } = row
  if (topic === undefined || position === null) return null
  return { topic, partition, position, target: { topic: targetTopic, partition: targetPartition } }
}

const assessOffset = Effect.fnUntraced(function*(
  translator: Translator,
  snapshot: TranslationSnapshot,
  topic: MirroredTopic | undefined,
  row: GroupOffset,
  hasMoved: boolean,
  expiredEnd: number
): Effect.fn.Return<AssessedOffset> {
  const { ahead, targetCommitted, targetPosition } = row
  yield* yieldAfterSlice
  const request = toRequest(topic, row)
  if (request === null) {
    return { ...row, readAgain: 0, missesRecords: false, missedRecords: 0, isMirrored: true }
  }
  const unexpired = { ...request, position: Math.max(request.position, expiredEnd) }
  const missedRecords = yield* hasMoved && targetCommitted !== null
    ? translator.countExpired(snapshot, unexpired, targetCommitted)
    : translator.countMissed(snapshot, unexpired)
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
  return { ...row, readAgain, missesRecords: missedRecords !== 0, missedRecords, isMirrored, deletedUnread }
})

export const makeGroupPass = (opened: OpenFlow): RunGroupPass =>
  Effect.fnUntraced(function*({ as, commit, groups, policy = "hand-over", topics }) {
    const { clusters, findIntact, flow, own, synced, translator } = opened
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
      hasEqualOffsets,
      withCommands: null,
      includesMoved: groups !== null,
      policy,
      commit,
      as
    }, listing)
    const byName = new Map(selected.map((topic) => [topic.source, topic]))
    const { hasMoved } = readCommands(snapshot.records)
    const running = new Set(listing.groups.filter(({ empty }) => empty !== true).map(({ id }) => id))
    const assess = (found: GroupOffset, expiredEnd: number) => {
      // The members of a share group finish their records in any order, so gaps are normal until they stop.
      const row = running.has(found.group) ? { ...found, finishedAgain: 0 } : found
      return assessOffset(
        translator,
        snapshot,
        byName.get(row.topic),
        row,
        hasMoved(as ?? row.group, row.topic),
        expiredEnd
      )
    }
    const assessed = yield* Effect.forEach(rows, (row) => assess(row, 0), { concurrency: CONCURRENCY })
    const expiredEnds = yield* readSourceExpiry(clusters.source, assessed.filter(({ missesRecords }) => missesRecords))
    const omitExpired = Effect.fnUntraced(function*(offset: AssessedOffset): Effect.fn.Return<AssessedOffset> {
      const request = toRequest(byName.get(offset.topic), offset)
      if (request === null || !offset.missesRecords) return offset
      const purgedEnd = yield* translator.findPurgedEnd(snapshot, request)
      const expiredEnd = Math.max(expiredEnds.get(partitionNameOf(offset)) ?? 0, purgedEnd)
      if (expiredEnd <= request.position) return offset
      const rest = yield* assess(offset, expiredEnd)
      return { ...rest, missesExpired: !rest.missesRecords }
    })
    const offsets = yield* Effect.forEach(assessed, omitExpired, { concurrency: CONCURRENCY })
    return { groups: listing.groups, offsets, own, deletedTopicCopies: listDeletedTopicCopies(snapshot, selected) }
  })
