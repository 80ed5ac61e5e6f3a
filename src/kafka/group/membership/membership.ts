/**
 * The interface to consumer group membership, implemented by classicMembership.ts and consumerMembership.ts. It never fetches
 * records.
 *
 * Both guarantee that every call returns or fails within a timeout. Partitions are released once `revoked` returns or times
 * out, so a stuck handler cannot block the group. The member leaves when the scope closes, also on interruption.
 */
import { Effect, type Scope } from "effect"
import { pluralize } from "../../../util/plural.ts"
import type { TopicPartition } from "../../wire/partitionName.ts"
import type { MembershipError } from "../errors.ts"
import type { Position } from "../position.ts"
import { formatMs } from "../../../util/text.ts"

/** A committed position with its commit metadata. */
export interface CommittedPosition extends Position {
  readonly metadata: string
}

export interface Membership {
  /** Replaces the subscription; an empty one leaves the group. Remaining topics keep their partitions unless the assignor is eager. */
  readonly subscribe: (topics: ReadonlyArray<string>) => Effect.Effect<void, MembershipError>
  /** Completes with the coordinator's response. The caller must not run two commits concurrently. */
  readonly commit: (
    positions: ReadonlyArray<CommittedPosition>,
    timeoutMs: number
  ) => Effect.Effect<void, MembershipError>
  /** Partitions that the group has no offset for are absent. */
  readonly committed: (
    partitions: ReadonlyArray<TopicPartition>,
    timeoutMs: number
  ) => Effect.Effect<ReadonlyArray<CommittedPosition>, MembershipError>
}

/** Handlers are called sequentially and must not fail. All except `revoked` should return quickly. */
export interface MembershipHandlers {
  readonly assigned: (partitions: ReadonlyArray<TopicPartition>) => Effect.Effect<void>
  /** The member owns the partitions until this returns or `revokeTimeoutMs` passes. Finish and commit here. */
  readonly revoked: (partitions: ReadonlyArray<TopicPartition>) => Effect.Effect<void>
  /** The member no longer owns the partitions. Drop their records and commit nothing. */
  readonly lost: (partitions: ReadonlyArray<TopicPartition>) => Effect.Effect<void>
  /** A fatal error, such as a missing ACL, a fenced instance id or a wrong password. */
  readonly failed: (error: MembershipError) => Effect.Effect<void>
}

export interface MembershipOptions {
  readonly groupId: string
  /** Timeout for the `revoked` handler. Keep it well below the group's rebalance timeout. */
  readonly revokeTimeoutMs: number
  /** Timeout for leaving the group. */
  readonly closeTimeoutMs: number
}

export type MakeMembership = (
  options: MembershipOptions,
  handlers: MembershipHandlers
) => Effect.Effect<Membership, MembershipError, Scope.Scope>

/** Runs the `revoked` handler and interrupts it on timeout. */
export const finishRevoked = (
  { groupId, revokeTimeoutMs }: MembershipOptions,
  handlers: MembershipHandlers,
  partitions: ReadonlyArray<TopicPartition>
): Effect.Effect<void> =>
  handlers.revoked(partitions).pipe(Effect.timeoutOrElse({
    duration: revokeTimeoutMs,
    orElse: () =>
      Effect.logWarning(
        `group ${groupId}: releasing ${
          pluralize(partitions.length, "partition")
        } with unfinished work, because the revocation took longer than ${formatMs(revokeTimeoutMs)}`
      )
  }))
