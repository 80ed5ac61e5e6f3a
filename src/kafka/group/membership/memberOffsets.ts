/**
 * Commits and fetches offsets as a KIP-848 member. The coordinator accepts a commit only with the current member epoch, which
 * any heartbeat may change.
 */
import { Effect } from "effect"
import type { Cluster } from "../../wire/cluster.ts"
import type { TopicPartition } from "../../wire/partitionName.ts"
import { GROUP_ID_NOT_FOUND, STALE_MEMBER_EPOCH, UNKNOWN_MEMBER_ID } from "../../wire/protocol/errorCodes.ts"
import { type WireError, brokerError } from "../../wire/errors.ts"
import { explainDenial } from "../../wire/denied.ts"
import { offsetCommit } from "../../wire/messages/offsetCommit.ts"
import { offsetFetch } from "../../wire/messages/offsetFetch.ts"
import { isRetriable, retryWithin } from "../../wire/retry.ts"
import { type MembershipError, membershipError, COORDINATOR_CODES } from "../errors.ts"
import type { CommittedPosition } from "./membership.ts"
import type { Signal } from "../../../util/signal.ts"

export interface MemberIdentity {
  readonly cluster: Cluster
  readonly groupId: string
  readonly id: string
  readonly instanceId: string | null
  /** 0 while the member is not in the group. */
  readonly epoch: number
  /** How many times the member has left or been fenced. */
  readonly memberships: number
  /** Fires with each new epoch. */
  readonly epochChanged: Signal
  /** Triggers an immediate heartbeat. */
  readonly changed: Signal
  readonly purpose: string
}

type GroupClient = Pick<MemberIdentity, "cluster" | "groupId" | "purpose">

/** The first OffsetCommit version with member epochs, and the last with topic names. */
const MEMBER_EPOCH_VERSION = 9
/** The first OffsetFetch version with a `groups` array. Version 9 is also its last with topic names. */
const MULTI_GROUP_VERSION = 8
/** The coordinator is not ready, or a transaction is pending (UNSTABLE_OFFSET_COMMIT). */
const RETRIABLE_CODES: ReadonlySet<number> = new Set([...COORDINATOR_CODES, 88])

const passes = (error: WireError): boolean =>
  error._tag === "BrokerError" ? RETRIABLE_CODES.has(error.code) : isRetriable(error)

/** Retries a coordinator request for up to `timeoutMs`, rediscovering the coordinator each time. */
const retryOnCoordinator = <A>(
  member: GroupClient,
  operation: string,
  timeoutMs: number,
  effect: Effect.Effect<A, WireError>
): Effect.Effect<A, MembershipError> =>
  retryWithin(effect, {
    timeoutMs,
    backoffMs: 100,
    backoffMaxMs: 1_000,
    shouldRetry: passes,
    beforeRetry: () => member.cluster.invalidateCoordinator({ kind: "group", key: member.groupId })
  }).pipe(Effect.mapError((error) => membershipError(member.groupId, operation, explainDenial(member.cluster, error))))

const byTopic = <P extends TopicPartition>(entries: ReadonlyArray<P>) => [...Map.groupBy(entries, ({ topic }) => topic)]

/** Returns the first partition error code, or 0 if all offsets were committed. */
const commitOnce = (
  member: MemberIdentity,
  positions: ReadonlyArray<CommittedPosition>,
  timeoutMs: number
): Effect.Effect<number, WireError> =>
  member.cluster.request(
    { kind: "group", key: member.groupId },
    offsetCommit,
    {
      groupId: member.groupId,
      generationIdOrMemberEpoch: member.epoch,
      memberId: member.id,
      groupInstanceId: member.instanceId,
      topics: byTopic(positions).map(([name, of]) => ({
        name,
        partitions: of.map(({ leaderEpoch, metadata, offset, partition }) => ({
          partitionIndex: partition,
          committedOffset: offset,
          committedLeaderEpoch: leaderEpoch,
          committedMetadata: metadata
        }))
      }))
    },
    { purpose: member.purpose, timeoutMs, minVersion: MEMBER_EPOCH_VERSION, maxVersion: MEMBER_EPOCH_VERSION }
  ).pipe(
    Effect.map(({ topics }) =>
      topics.flatMap(({ partitions }) => partitions).find(({ errorCode }) => errorCode !== 0)?.errorCode ?? 0
    )
  )

/**
 * Commits only if the member has not left or been fenced since `memberships` was read. After a rejoin, another member may own
 * the partitions.
 */
const commitInMembership = Effect.fnUntraced(function*(
  member: MemberIdentity,
  memberships: number,
  positions: ReadonlyArray<CommittedPosition>,
  timeoutMs: number
): Effect.fn.Return<void, WireError> {
  while (true) {
    const { epoch, epochChanged } = member
    const next = epochChanged.next
    const isOver = epoch === 0 || member.memberships !== memberships
    const code = isOver ? UNKNOWN_MEMBER_ID : yield* commitOnce(member, positions, timeoutMs)
    if (code === 0) return
    if (code === UNKNOWN_MEMBER_ID || code === GROUP_ID_NOT_FOUND) {
      // Trigger a heartbeat, which gets the same error and rejoins.
      if (!isOver) member.changed.notify()
      return yield* brokerError("OffsetCommit", UNKNOWN_MEMBER_ID, "")
    }
    if (code !== STALE_MEMBER_EPOCH) return yield* brokerError("OffsetCommit", code, "")
    // The epoch is stale. The next heartbeat returns the new one.
    if (member.epoch !== epoch) continue
    member.changed.notify()
    yield* next
  }
})

/** Completes when the coordinator has stored the offsets. */
export const commitPositions = (
  member: MemberIdentity,
  positions: ReadonlyArray<CommittedPosition>,
  timeoutMs: number
): Effect.Effect<void, MembershipError> =>
  Effect.suspend(() => {
    const commit = commitInMembership(member, member.memberships, positions, timeoutMs)
    return retryOnCoordinator(member, "commit", timeoutMs, commit)
  })

/** What the group has committed; partitions without an offset are absent. */
export const committedPositions = (
  member: GroupClient,
  partitions: ReadonlyArray<TopicPartition>,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<CommittedPosition>, MembershipError> =>
  retryOnCoordinator(
    member,
    "committed",
    timeoutMs,
    Effect.gen(function*() {
      const { groupId } = member
      const topics = byTopic(partitions).map(([name, of]) => ({
        name,
        partitionIndexes: of.map(({ partition }) => partition)
      }))
      const response = yield* member.cluster.request(
        { kind: "group", key: groupId },
        offsetFetch,
        { groups: [{ groupId, topics }], requireStable: true },
        { purpose: member.purpose, timeoutMs, minVersion: MULTI_GROUP_VERSION, maxVersion: MEMBER_EPOCH_VERSION }
      )
      const group = response.groups[0]
      const found: Array<CommittedPosition> = []
      if (group === undefined || group.errorCode === GROUP_ID_NOT_FOUND) return found
      if (group.errorCode !== 0) return yield* brokerError("OffsetFetch", group.errorCode, "")
      for (const topic of group.topics) {
        for (const p of topic.partitions) {
          // Treating an error as "no offset" would reset the partition.
          if (p.errorCode !== 0) return yield* brokerError("OffsetFetch", p.errorCode, "")
          if (p.committedOffset < 0) continue
          found.push({
            topic: topic.name,
            partition: p.partitionIndex,
            offset: p.committedOffset,
            leaderEpoch: p.committedLeaderEpoch,
            metadata: p.metadata ?? ""
          })
        }
      }
      return found
    })
  )
