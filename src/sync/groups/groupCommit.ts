/** Decides whether a translated offset is committed, and commits it. Both directions use this. */
import { Effect, Result } from "effect"
import { describeFinding } from "../../flow/findings/finding.ts"
import { diagnoseCoordinator } from "../../flow/requirements.ts"
import { checkGroupRead, findUnreadableTopics } from "../../kafka/admin/authorizedOperations.ts"
import { splitIntoChunks } from "../../kafka/admin/chunkRequests.ts"
import type { GroupKind, GroupPosition } from "../../kafka/admin/groupOffsets.ts"
import { alterGroupOffsets, isGroupActiveError, listAllGroups } from "../../kafka/admin/groups.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { batchCalls } from "../../util/batchCalls.ts"
import type { CommitObstacle, GroupAhead, SyncState } from "./groupOffset.ts"

export type CommitPolicy =
  /** Group sync in the service. It rewinds only an offset that onceover has synced, after a reset on the source. */
  | "background"
  /** Only moves groups forward, at an operator's request, whatever the topic's state. */
  | "forward"
  /** A planned failover. It rewinds like group sync, and renews the other offsets. */
  | "hand-over"
  /** Rewinds any offset that would skip records. */
  | "rewind"

type StoredOffset = Pick<GroupPosition, "offset" | "metadata">

export interface OffsetComparison {
  readonly kind: GroupKind
  readonly translated: StoredOffset
  /** What the group has on the cluster that it would move to. */
  readonly current: StoredOffset | null
  readonly ahead: Pick<GroupAhead, "writer"> | null
  /** The translated offset is where a share group would start a partition that it has not consumed yet. */
  readonly firstOffset: boolean
}

export interface CommitPlan {
  /** Before the commit. */
  readonly state: "synced" | "behind" | "ahead"
  readonly commit: StoredOffset | null
}

/** Pure. */
export const planCommit = (
  policy: CommitPolicy,
  { ahead, current, firstOffset, kind, translated }: OffsetComparison
): CommitPlan => {
  if (current === null) return { state: "behind", commit: translated }
  // An earlier pass has committed the first offset, or the group has consumed there since.
  if (firstOffset) return { state: "synced", commit: null }
  if (current.offset < translated.offset) return { state: "behind", commit: translated }
  // A moved group gets a full retention period (offsetRenewal.ts).
  const renewal = policy === "hand-over" && kind === "consumer" ? current : null
  if (ahead !== null) {
    const rewinds = policy === "rewind" || (policy !== "forward" && ahead.writer === "onceover")
    return { state: "ahead", commit: rewinds ? translated : renewal }
  }
  const hasNewMetadata = current.offset === translated.offset && current.metadata !== translated.metadata
  return { state: "synced", commit: hasNewMetadata ? translated : renewal }
}

export interface CommitFailure {
  readonly state: Extract<SyncState, "active" | "failed">
  readonly reason: string
  readonly obstacle?: CommitObstacle
}

export const toActiveFailure = ({ name }: Cluster): CommitFailure => ({
  state: "active",
  reason: `the group has members on "${name}"`
})

/** A group keeps its type until it is deleted, also without members. `kind` is that of the cluster's group. */
export const toTypeFailure = ({ name }: Cluster, kind: GroupKind): CommitFailure => ({
  state: "failed",
  reason: `"${name}" has a group of another type with this id, a ${kind} group`,
  obstacle: "type"
})

/** The groups of a batch are committed at the same time. */
export const GROUPS_PER_BATCH = 32
const BATCH_CONCURRENCY = 2

/** The groups of a batch share one check for operator commands, and a command waits only for the batches in flight. */
export const forEachBatch = <G, A, E>(
  groups: ReadonlyArray<G>,
  run: (batch: ReadonlyArray<G>) => Effect.Effect<A, E>
): Effect.Effect<ReadonlyArray<A>, E> =>
  Effect.forEach(splitIntoChunks(groups, () => 1, GROUPS_PER_BATCH), run, { concurrency: BATCH_CONCURRENCY })

/** Longer than the probe of a coordinator takes. */
const DIAGNOSIS_TIMEOUT = "10 seconds"

/** A share coordinator that cannot start shows only as a timeout or an unspecific error. Null if that is not the cause. */
const explainShareFailure = (cluster: Cluster, groupId: string): Effect.Effect<string | null> =>
  diagnoseCoordinator(cluster, "share", groupId).pipe(
    Effect.map((advice) => advice && `the share coordinator ${describeFinding(advice)}`),
    Effect.timeout(DIAGNOSIS_TIMEOUT),
    Effect.orElseSucceed(() => null)
  )

interface CommittingGroup {
  readonly id: string
  readonly kind: GroupKind
}

/** By partition name. Null stands for success, and a partition is absent if nothing was sent. */
type CommitOutcomes = ReadonlyMap<string, CommitFailure | null>

/** The coordinator rejects the commit if the group has members. */
export const commitGroup = Effect.fnUntraced(function*(
  cluster: Cluster,
  { id, kind }: CommittingGroup,
  offsets: ReadonlyArray<GroupPosition>,
  onFailedAttempt?: () => void
): Effect.fn.Return<CommitOutcomes, WireError> {
  const result = yield* Effect.result(alterGroupOffsets(cluster, id, kind, offsets, onFailedAttempt))
  const isUnexplained = kind === "share" && (Result.isFailure(result) ||
    result.success.values().some((error) =>
      error !== null && !isGroupActiveError(error) && error.class !== "authorization"
    ))
  const reason = isUnexplained ? yield* explainShareFailure(cluster, id) : null
  if (reason !== null) return new Map(offsets.map((at) => [partitionNameOf(at), { state: "failed", reason }]))
  if (Result.isFailure(result)) return yield* result.failure
  return new Map([...result.success].map(([name, error]): [string, CommitFailure | null] => {
    if (error === null) return [name, null]
    return [name, isGroupActiveError(error) ? toActiveFailure(cluster) : { state: "failed", reason: error.message }]
  }))
})

/** True: commit the offsets. False: only compare them. "validate": also find out whether the cluster would accept them. */
export type CommitMode = boolean | "validate"

export type CommitOffsets = (
  group: CommittingGroup,
  offsets: ReadonlyArray<GroupPosition>,
  onFailedAttempt?: () => void
) => Effect.Effect<CommitOutcomes, WireError>

/** Kafka cannot validate a commit, so this checks what the coordinator would. It returns only the failures. */
const makeValidation = Effect.fnUntraced(function*(cluster: Cluster): Effect.fn.Return<CommitOffsets> {
  const listGroups = yield* Effect.cached(listAllGroups(cluster))
  const isReadable = new Map<string, boolean>()
  const findUnreadable = batchCalls((lists: ReadonlyArray<ReadonlyArray<string>>) =>
    findUnreadableTopics(cluster, [...new Set(lists.flat())])
  )
  const toDenial = (what: string): CommitFailure => ({
    state: "failed",
    reason: `${cluster.principal} may not READ ${what} on "${cluster.name}"`,
    obstacle: "acl"
  })
  const checkGroup = Effect.fnUntraced(function*({ id, kind }: CommittingGroup) {
    const there = (yield* listGroups).get(id)
    if (there !== undefined && there.kind !== kind) return toTypeFailure(cluster, there.kind)
    if (there?.empty === false) return toActiveFailure(cluster)
    if ((yield* checkGroupRead(cluster, id)) !== null) return toDenial("the group")
    const reason = kind === "share" ? yield* explainShareFailure(cluster, id) : null
    return reason === null ? null : { state: "failed", reason } satisfies CommitFailure
  })
  return Effect.fnUntraced(function*(group, offsets) {
    // This comes first, so that the groups of a batch share one request.
    const unchecked = [...new Set(offsets.map(({ topic }) => topic)).difference(isReadable)]
    const denied = new Set(unchecked.length === 0 ? [] : yield* findUnreadable(unchecked))
    for (const topic of unchecked) isReadable.set(topic, !denied.has(topic))
    const failure = offsets.length === 0 ? null : yield* checkGroup(group)
    if (failure !== null) return new Map(offsets.map((at) => [partitionNameOf(at), failure]))
    const rejected = offsets.filter(({ topic }) => isReadable.get(topic) === false)
    return new Map(rejected.map((at) => [partitionNameOf(at), toDenial(at.topic)]))
  })
})

/** Returns the function with which one pass commits its groups. */
export const openCommits = (cluster: Cluster, mode: CommitMode): Effect.Effect<CommitOffsets> =>
  mode === "validate"
    ? makeValidation(cluster)
    : Effect.succeed((...commit) => mode ? commitGroup(cluster, ...commit) : Effect.succeed(new Map()))
