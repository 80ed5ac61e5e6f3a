/**
 * Commits the latest offset of each partition that the lane has confirmed as mirrored, with one commit in flight at a time.
 *
 * A commit rejected by a rebalance is not a failure, because the new owner rereads the records. A commit without a response is
 * resent, which is harmless.
 */
import { Duration, Effect, type Semaphore } from "effect"
import type { Confirmed } from "./commitTracker.ts"
import { writeCommitMetadata } from "../../admin/commitMetadata.ts"
import { type MembershipError, COORDINATOR_CODES } from "../errors.ts"
import type { CommittedPosition, Membership } from "../membership/membership.ts"
import { fail, type GroupConsumerState } from "../consumerState.ts"
import { OFFSETS_PER_COMMIT, splitIntoChunks } from "../../admin/chunkRequests.ts"
import { REBALANCE_IN_PROGRESS } from "../../wire/protocol/errorCodes.ts"
import { formatMs } from "../../../util/text.ts"

export type CommitOutcome =
  /** Every offset that the lane has confirmed as mirrored is committed. */
  | { readonly kind: "committed" }
  /** The assignment changed. The new owner rereads the records. */
  | { readonly kind: "rebalanced"; readonly error: MembershipError }
  /** A retriable error. The commit will be resent. */
  | { readonly kind: "later"; readonly error: MembershipError }
  /** A fatal error, such as a missing ACL. The consumer has failed. */
  | { readonly kind: "failed"; readonly error: MembershipError }

const COMMITTED: CommitOutcome = { kind: "committed" }

const withMetadata = (shared: GroupConsumerState, position: Confirmed): CommittedPosition => ({
  topic: position.topic,
  partition: position.partition,
  offset: position.offset,
  leaderEpoch: position.leaderEpoch,
  metadata: writeCommitMetadata({
    topicId: shared.commits.topicId(position),
    partitions: shared.initialPartitionCounts.get(position.topic) ?? null,
    withoutLedger: shared.withoutLedger
  })
})

/** Omits partitions lost since `positions` was collected, because the coordinator does not check partition ownership. */
const commitOnce = (
  shared: GroupConsumerState,
  membership: Membership,
  positions: ReadonlyArray<Confirmed>,
  timeoutMs: number
): Effect.Effect<CommitOutcome> =>
  Effect.suspend(() => {
    const owned = positions.filter((position) => shared.commits.holds(position))
    if (owned.length === 0) return Effect.succeed(COMMITTED)
    return membership.commit(owned.map((one) => withMetadata(shared, one)), timeoutMs).pipe(
      Effect.timed,
      Effect.map(([took]): CommitOutcome => {
        shared.commits.settle(owned)
        shared.onCommit(Duration.toSeconds(took))
        return COMMITTED
      })
    )
  }).pipe(
    Effect.catch((error) =>
      Effect.succeed<CommitOutcome>({
        kind: error.rebalanced ? "rebalanced" : error.retriable ? "later" : "failed",
        error
      })
    )
  )

const commitWithTopicFallback = Effect.fnUntraced(function*(
  shared: GroupConsumerState,
  membership: Membership,
  positions: ReadonlyArray<Confirmed>,
  timeoutMs: number
): Effect.fn.Return<ReadonlyArray<CommitOutcome>> {
  const outcome = yield* commitOnce(shared, membership, positions, timeoutMs)
  if (outcome.kind === "committed" || outcome.kind === "rebalanced") return [outcome]
  const topics = [...Map.groupBy(positions, ({ topic }) => topic).values()]
  if (topics.length === 1 || outcome.error.code < 0 || COORDINATOR_CODES.has(outcome.error.code)) return [outcome]
  const outcomes: Array<CommitOutcome> = []
  for (const part of topics) {
    const one = yield* commitOnce(shared, membership, part, timeoutMs)
    outcomes.push(one)
    if (one.kind === "rebalanced") break
  }
  return outcomes
})

/**
 * Commits the confirmed offsets and returns the outcome. `timeoutMs` applies per request. A rejected multi-topic request is
 * retried topic by topic, so that one deleted or unauthorized topic does not block the others.
 */
export const flush = (
  shared: GroupConsumerState,
  membership: Membership,
  one: Semaphore.Semaphore,
  timeoutMs: number
): Effect.Effect<CommitOutcome> =>
  one.withPermits(1)(Effect.gen(function*() {
    const outcomes: Array<CommitOutcome> = []
    for (const some of splitIntoChunks(shared.commits.dirty(), () => 1, OFFSETS_PER_COMMIT)) {
      const part = yield* commitWithTopicFallback(shared, membership, some, timeoutMs)
      outcomes.push(...part)
      // After a rebalance or a connection error, the remaining requests would fail the same way.
      if (part.some((one) => one.kind === "rebalanced" || (one.kind !== "committed" && one.error.code < 0))) break
    }
    const worst = outcomes.find(({ kind }) => kind === "failed") ?? outcomes.find(({ kind }) => kind !== "committed") ??
      COMMITTED
    if (worst.kind === "failed") fail(shared, worst.error)
    return worst
  }))

/** Commits every `intervalMs`, for as long as the consumer runs. */
export const runCommitter = (
  shared: GroupConsumerState,
  membership: Membership,
  one: Semaphore.Semaphore,
  intervalMs: number,
  timeoutMs: number
): Effect.Effect<never> =>
  Effect.sleep(intervalMs).pipe(
    Effect.andThen(flush(shared, membership, one, timeoutMs)),
    Effect.flatMap((outcome) =>
      outcome.kind === "committed" ? Effect.void : Effect.logDebug(`${outcome.kind}: ${outcome.error.message}`)
    ),
    Effect.forever
  )

/** Commits before a revocation. Retries once if the group or coordinator is busy, because there is no later chance. */
export const commitBeforeRevoke = (commitNow: Effect.Effect<CommitOutcome>): Effect.Effect<CommitOutcome> =>
  Effect.flatMap(
    commitNow,
    (outcome) =>
      outcome.kind === "later" || (outcome.kind === "rebalanced" && outcome.error.code === REBALANCE_IN_PROGRESS)
        ? Effect.andThen(Effect.sleep(200), commitNow)
        : Effect.succeed(outcome)
  )

const RETRY_BACKOFF_MS = 200

/**
 * Commits before leaving the group, retrying for up to `forMs`. After a rebalance, the partitions that are still assigned can
 * be committed in the next generation.
 */
export const commitBeforeLeave = (
  shared: GroupConsumerState,
  commitOnce: Effect.Effect<CommitOutcome>,
  forMs: number
): Effect.Effect<void> =>
  Effect.gen(function*() {
    while (true) {
      const { kind } = yield* commitOnce
      if (kind === "committed" || kind === "failed") return
      yield* Effect.sleep(RETRY_BACKOFF_MS)
    }
  }).pipe(Effect.timeoutOrElse({
    duration: forMs,
    orElse: () =>
      Effect.logWarning(
        `group ${shared.groupId}: the last positions could not be committed within ${
          formatMs(forMs)
        }; records since the previous commit will be read again`
      )
  }))
