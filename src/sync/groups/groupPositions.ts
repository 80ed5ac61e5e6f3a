/**
 * Reads the groups' offsets on both clusters, for a pass of group sync (groupSync.ts). A pass reads them in this order:
 *
 * 1. `readSourceOffsets` reads where each group is on the source. The pass translates those offsets.
 * 2. `readTargetOffsets` and `readTargetEnds` read where each group is on the target.
 * 3. If a group seems to be further on the target, `makeLatestPositions` reads the source again. The group may have read on since
 *    step 1, and another process may have synced that.
 *
 * Each group has its own result, so that one group cannot fail the pass.
 */
import { Effect, Result } from "effect"
import { parseCommitMetadata } from "../../kafka/admin/commitMetadata.ts"
import { fetchOffsetsOfGroups, type GroupRef, type Positions } from "../../kafka/admin/groupOffsets.ts"
import type { Group } from "../../kafka/admin/groups.ts"
import { listReachableHighWatermarks, toTopicLogs } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isDenied } from "../../kafka/wire/denied.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { FindLatestPosition } from "./laterOffsets.ts"
import type { PlannedOffset } from "./translateGroup.ts"
import { type GroupOffset, toBlankOffset } from "./groupOffset.ts"
import type { GroupSnapshot, LogEndOffsets, SourceGroup } from "./selectGroups.ts"
import { confirmPositions, estimatePosition, maxPosition, type ReadPosition } from "./sharePositions.ts"

/** A group with translated offsets that may need a commit. */
export interface PendingGroup {
  readonly group: SourceGroup
  /** Its id on the target. */
  readonly targetId: string
  /** The group as the target lists it. Undefined if the target does not. */
  readonly listed: Group | undefined
  /** Set if the group is not listed, but may be on a broker that did not list its groups. */
  readonly listingError: WireError | undefined
  /** Its offsets on the source. */
  readonly positions: Positions
  readonly offsets: ReadonlyArray<PlannedOffset>
}

/** A group's offsets, or why they could not be read. */
type GroupResult = Result.Result<Positions, WireError>

const toResult = (found: Positions | WireError): GroupResult =>
  "_tag" in found ? Result.fail(found) : Result.succeed(found)

/** By group id. With `requireStable`, a broker waits for the offsets that an open transaction may still commit. */
const fetchResults = (cluster: Cluster, groups: ReadonlyArray<GroupRef>, { requireStable = false } = {}) =>
  Effect.map(
    fetchOffsetsOfGroups(cluster, groups, requireStable),
    (fetched): ReadonlyMap<string, GroupResult> => new Map([...fetched].map(([id, found]) => [id, toResult(found)]))
  )

/** Groups processed concurrently. */
export const GROUP_CONCURRENCY = 8

const NO_PARTITION = { topic: "", partition: -1 }

/** Recognises another mirror's group under any name: its members put the topic id in the commit metadata. */
const isMirrorGroup = (positions: Positions): boolean =>
  positions.values().some(({ metadata }) => parseCommitMetadata(metadata).topicId !== null)

const toUnreadableRow = (group: SourceGroup, error: WireError): GroupOffset => ({
  ...toBlankOffset(group, NO_PARTITION, NO_PARTITION),
  reason: `could not read its offsets on the source: ${error.message}`,
  closed: isDenied(error)
})

/**
 * Reads the source groups' offsets, and returns a failed row for each unreadable group. A long open transaction does not
 * delay this: the offsets committed before it are used.
 */
export const readSourceOffsets = Effect.fnUntraced(function*(source: Cluster, { ends, groups }: GroupSnapshot) {
  const results = yield* fetchResults(source, groups)
  const sourceOffsets = new Map<string, ReadonlyMap<string, ReadPosition>>()
  const failed: Array<GroupOffset> = []
  for (const group of groups) {
    const result = results.get(group.id)
    if (result === undefined) continue
    if (Result.isFailure(result)) failed.push(toUnreadableRow(group, result.failure))
    else if (!isMirrorGroup(result.success)) {
      const estimated = [...result.success].map(([name, at]) => [name, estimatePosition(at, ends.get(name))] as const)
      sourceOffsets.set(group.id, new Map(estimated))
    }
  }
  return { sourceOffsets, failed }
})

/** Returns a function that reads all groups' offsets again at its first call. It gives an upper bound of a group's position. */
export const makeLatestPositions = Effect.fnUntraced(function*(
  source: Cluster,
  groups: ReadonlyArray<SourceGroup>,
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<FindLatestPosition> {
  const readResults = yield* Effect.cached(fetchResults(source, groups))
  const readEnds = yield* Effect.cached(listReachableHighWatermarks(source, topics))
  return Effect.fnUntraced(function*(group, earlier) {
    const name = partitionNameOf(earlier)
    const result = (yield* readResults).get(group)
    const later = result !== undefined && Result.isSuccess(result) ? result.success.get(name) : undefined
    // A share group's position follows from its lag and the log's end offset.
    const end = earlier.share && (yield* readEnds).found.get(name)
    return Math.max(earlier.offset, maxPosition(later ?? earlier, end))
  })
})

/** A share group's offset that seems to be missing may only be unreadable for the moment, so it is fetched again before a commit. */
const confirmMissing = (target: Cluster, { offsets, targetId }: PendingGroup, positions: Positions) => {
  const committing = offsets.filter(({ row }) => row.state === "behind")
  const names = new Set(committing.map(({ request }) => partitionNameOf(request.target)))
  return Effect.result(confirmPositions(target, targetId, positions, names))
}

/**
 * By the group's id on the target. It also fetches the groups that ListGroups has omitted: one that the principal may not describe
 * may exist, and must not be rewound.
 */
export const readTargetOffsets = Effect.fnUntraced(function*(
  target: Cluster,
  pending: ReadonlyArray<PendingGroup>,
  { willCommit }: { readonly willCommit: boolean }
): Effect.fn.Return<ReadonlyMap<string, GroupResult>> {
  const groups = pending.map(({ group: { kind }, listed, targetId: id }) => ({
    id,
    kind,
    broker: listed?.broker ?? null
  }))
  const results = new Map(yield* fetchResults(target, groups, { requireStable: true }))
  const review = Effect.fnUntraced(function*(one: PendingGroup) {
    const { listed, listingError, targetId } = one
    const result = results.get(targetId)
    if (result === undefined || Result.isFailure(result)) return
    // The group exists, so its coordinator has just returned. Its type and members are unknown until the next pass.
    if (listingError !== undefined && result.success.size > 0) results.set(targetId, Result.fail(listingError))
    else if (willCommit && listed?.empty !== false) {
      results.set(targetId, yield* confirmMissing(target, one, result.success))
    }
  })
  yield* Effect.forEach(pending, review, { concurrency: GROUP_CONCURRENCY, discard: true })
  return results
})

/** The end offsets of the target partitions in which share groups are compared. */
export const readTargetEnds = (
  target: Cluster,
  open: ReadonlyArray<PendingGroup>
): Effect.Effect<LogEndOffsets, WireError> => {
  const counts = new Map<string, number>()
  for (const { group, offsets } of open) {
    if (group.kind !== "share") continue
    for (const { row: { targetPartition: n, targetTopic: name } } of offsets) {
      counts.set(name, Math.max(n + 1, counts.get(name) ?? 0))
    }
  }
  if (counts.size === 0) return Effect.succeed(new Map())
  return Effect.map(listReachableHighWatermarks(target, toTopicLogs(counts)), ({ found }) => found)
}
