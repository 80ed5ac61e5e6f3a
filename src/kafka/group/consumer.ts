/**
 * A consumer group member that returns raw record batches. membership/ handles rebalances and commits; fetch/ reads records.
 *
 * Guarantees:
 * 1. Within a generation, poll returns each partition contiguously and in order.
 * 2. Only offsets confirmed through `commit`, under the current assignment, are committed.
 * 3. On revocation, `onRevoke` runs and confirmed offsets are committed, each with a timeout. Nothing is committed for lost
 *    partitions. The new owner rereads whatever was not committed.
 * 4. Records missing from the source are never skipped silently (positions/validatePositions.ts, `resolveGap`).
 * 5. Closing the scope commits confirmed offsets and leaves the group, with a timeout, also on interruption.
 */
import { Deferred, Effect, FiberMap, Semaphore, type Scope } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"
import type { TopicPartition } from "../wire/partitionName.ts"
import { nowMs } from "../wire/retry.ts"
import {
  type ClientConfig,
  type ClientSettings,
  integer,
  parseClientConfig,
  parsing,
  type SettingsError
} from "../wire/settings.ts"
import { fetchTopicMetadata } from "./positions/topicMetadata.ts"
import { CommitTracker, type Confirmed } from "./commit/commitTracker.ts"
import { type CommitOutcome, commitBeforeLeave, flush, commitBeforeRevoke, runCommitter } from "./commit/committer.ts"
import type { MembershipError } from "./errors.ts"
import { runFetcher } from "./fetch/fetcher.ts"
import { mergeChunks } from "./fetch/mergeFetches.ts"
import type { MakeMembership, Membership, MembershipHandlers } from "./membership/membership.ts"
import { fetchFrom, moveTo, newPartition, type ConsumedPartition } from "./partitionState.ts"
import { partitionKey } from "./position.ts"
import { chooseProtocol, type MemberPreferences, type RebalanceProtocol, membershipFor } from "./membership/protocol.ts"
import { parseGroupSettings } from "./settings.ts"
import {
  dropBuffered,
  fail,
  type Fetched,
  type GroupConsumerState,
  type ResolveGap,
  type StartAt
} from "./consumerState.ts"
import { Signal } from "../../util/signal.ts"
import { runPositionUpdater } from "./positions/positionUpdater.ts"
import { formatMs } from "../../util/text.ts"

export interface GroupConsumerOptions {
  readonly cluster: Cluster
  /** The cluster's client settings with consumer.override.* applied, under Kafka's names. */
  readonly settings: ClientSettings
  readonly groupId: string
  /** "classic" works with every broker. "consumer" is KIP-848 (Kafka 4.0 or later). "auto" prefers it when available. */
  readonly protocol: RebalanceProtocol | "auto"
  readonly member?: MemberPreferences
  /** Identifies this consumer's broker connections. Must be unique in the process, like a lane's name. */
  readonly name: string
  /**
   * Called before partitions are revoked: finish or drop their in-flight records and confirm the finished ones. Interrupted on
   * timeout. poll no longer returns records of these partitions.
   */
  readonly onRevoke?: (partitions: ReadonlyArray<TopicPartition>) => Effect.Effect<void>
  /** Called when partitions are already lost: drop their in-flight records. */
  readonly onLost?: (partitions: ReadonlyArray<TopicPartition>) => Effect.Effect<void>
  /**
   * Overrides the start offsets of newly assigned partitions, for example from a ledger. Called once per batch of partitions.
   * A null offset falls back to the committed offset and auto.offset.reset.
   */
  readonly startAt?: StartAt
  /** Flags commits as the only record of progress. Default: true unless `startAt` is set. */
  readonly withoutLedger?: boolean
  /** Default: every gap stops its partition. */
  readonly resolveGap?: ResolveGap
  /** Called with the number of assigned partitions whenever it changes, and with 0 on close. */
  readonly onAssignment?: (partitions: number) => void
  /** Called with the seconds that a successful commit took. */
  readonly onCommit?: (seconds: number) => void
  /** offset.flush.interval.ms: the maximum delay between confirming an offset and committing it. Default 1000. */
  readonly commitIntervalMs?: number
  /** Limit on bytes fetched but not yet polled, with at most 8 MiB per broker. Doubled for high-latency brokers (fetchSize.ts). Default 64 MiB. */
  readonly maxBufferedBytes?: () => number
  /** How long to delay a small fetch while earlier records are still waiting to be polled. Default 0. */
  readonly gatherMs?: number
  /** Timeout for closing. The final commit and leaving the group each get half. Default 10000. */
  readonly closeTimeoutMs?: number
  /** How soon new partitions of a subscribed topic are seen. Default 5000. */
  readonly refreshTopicsMs?: number
  /** For tests. */
  readonly membership?: MakeMembership
}

export interface PartitionView extends Readonly<ConsumedPartition> {
  /** -1: the group has none. */
  readonly committed: number
}

export type PartitionFilter = (state: Readonly<Pick<ConsumedPartition, "key" | "problem" | "waiting">>) => boolean

export type GroupError = MembershipError | WireError

export interface GroupConsumer {
  /** Replaces the subscription. Partitions of topics that remain subscribed are not affected. */
  readonly subscribe: (topics: ReadonlyArray<string>) => Effect.Effect<void, GroupError>
  /**
   * Returns buffered records up to `maxBytes` (at least one chunk), waiting up to `maxWaitMs` for the first.
   * Call it from the fiber that uses the result. A race or timeout around it could discard records that are not fetched again.
   */
  readonly poll: (
    options: { readonly maxWaitMs: number; readonly maxBytes: number }
  ) => Effect.Effect<ReadonlyArray<Fetched>, GroupError>
  /** Announces the time until the next poll, so that small fetches can be delayed until shortly before it. */
  readonly nextPollIn: (waitMs: number) => Effect.Effect<void>
  /**
   * Confirms offsets that are safe on the target, to be committed later. Returns how many were dropped because their assignment
   * has ended. An offset past what poll returned is a defect.
   */
  readonly commit: (positions: ReadonlyArray<Confirmed>) => Effect.Effect<number>
  /** Commits the confirmed offsets immediately. */
  readonly flush: Effect.Effect<CommitOutcome>
  /** Stops fetching and returning these partitions. Their buffered records are dropped and fetched again on resume. */
  readonly pause: (partitions: ReadonlyArray<TopicPartition>) => Effect.Effect<void>
  readonly resume: (partitions: ReadonlyArray<TopicPartition>) => Effect.Effect<void>
  /** Makes poll return the partition again from an offset that is not confirmed yet. Ignored if the generation has ended. */
  readonly rewind: (to: Omit<Confirmed, "leaderEpoch">) => Effect.Effect<void>
  /** The assigned partitions that pass the filter, with their positions, end offsets and problems. */
  readonly partitionsWhere: (wanted: PartitionFilter) => Effect.Effect<ReadonlyArray<PartitionView>>
}

const COMMIT_TIMEOUT_MS = 10_000
/** Minimum lifetime of a preferred read replica. With zero, it would expire before the first fetch, every time. */
const MIN_REPLICA_AGE_MS = 1_000

const listViews = (shared: GroupConsumerState, wanted: PartitionFilter): Effect.Effect<ReadonlyArray<PartitionView>> =>
  Effect.sync(() =>
    [...shared.partitions.values()].filter(wanted).map((state) => ({
      ...state,
      committed: shared.commits.committed(state)
    }))
  )

const takeReady = (shared: GroupConsumerState, maxBytes: number): ReadonlyArray<Fetched> => {
  const taken: Array<Fetched> = []
  let bytes = 0
  while (shared.ready.length > taken.length) {
    const chunk = shared.ready[taken.length] as Fetched
    if (taken.length > 0 && bytes + chunk.bytes > maxBytes) break
    bytes += chunk.bytes
    taken.push(chunk)
    const state = shared.partitions.get(partitionKey(chunk))
    if (state?.generation !== chunk.generation) continue
    state.buffered -= chunk.bytes
    state.deliveredTo = chunk.next
  }
  shared.ready.splice(0, taken.length)
  if (taken.length > 0) shared.fetchable.notify()
  return mergeChunks(taken)
}

/**
 * Only the wait can be interrupted or time out. Records are dequeued in one step afterwards, so none is dequeued without being
 * returned. A failed consumer returns no more records.
 */
const poll = (shared: GroupConsumerState): GroupConsumer["poll"] => ({ maxBytes, maxWaitMs }) => {
  const wait = Effect.suspend(() => {
    const arrived = shared.arrived.next
    return shared.ready.length > 0 ? Effect.void : arrived
  })
  return Effect.suspend(() => {
    const failed = Deferred.await(shared.failure)
    if (Deferred.isDoneUnsafe(shared.failure)) return failed
    if (shared.ready.length > 0) return Effect.succeed(takeReady(shared, maxBytes))
    return wait.pipe(
      Effect.timeoutOption(maxWaitMs),
      Effect.raceFirst(failed),
      Effect.andThen(Effect.sync(() => takeReady(shared, maxBytes)))
    )
  })
}

const confirm = (shared: GroupConsumerState) => (positions: ReadonlyArray<Confirmed>): Effect.Effect<number> =>
  Effect.sync(() => {
    let dropped = 0
    for (const position of positions) {
      const state = shared.partitions.get(partitionKey(position))
      if (state?.generation === position.generation && position.offset > state.deliveredTo) {
        throw new Error(
          `${state.key}: offset ${position.offset} was confirmed, but poll has only returned offsets below ${state.deliveredTo}`
        )
      }
      if (!shared.commits.confirm(position)) dropped++
    }
    return dropped
  })

/** Stops fetching and returning the partitions, and returns their states. */
const revoke = (
  shared: GroupConsumerState,
  partitions: ReadonlyArray<TopicPartition>
): ReadonlyArray<ConsumedPartition> => {
  const states = partitions.flatMap((at) => shared.partitions.get(partitionKey(at)) ?? [])
  for (const state of states) {
    moveTo(state, "revoked")
    dropBuffered(shared, state)
  }
  return states
}

const remove = (
  shared: GroupConsumerState,
  partitions: ReadonlyArray<TopicPartition>,
  options: GroupConsumerOptions
): void => {
  for (const state of revoke(shared, partitions)) {
    shared.partitions.delete(state.key)
    shared.commits.forget(state)
  }
  options.onAssignment?.(shared.partitions.size)
}

/** The consumer's rebalance handlers. `commitNow` must have its own timeout. */
const makeRebalanceHandlers = (
  shared: GroupConsumerState,
  options: GroupConsumerOptions,
  hookMs: number,
  commitNow: Effect.Effect<CommitOutcome>
): MembershipHandlers => ({
  assigned: (partitions) =>
    Effect.sync(() => {
      for (const at of partitions) {
        const state = newPartition(at, ++shared.generations)
        shared.partitions.set(state.key, state)
      }
      options.onAssignment?.(shared.partitions.size)
      shared.work.notify()
    }),
  revoked: (partitions) =>
    Effect.suspend(() => {
      revoke(shared, partitions)
      const hook = options.onRevoke?.(partitions) ?? Effect.void
      return hook.pipe(
        Effect.timeoutOrElse({
          duration: hookMs,
          orElse: () =>
            Effect.logWarning(
              `group ${shared.groupId}: in-flight records of revoked partitions did not finish within ${
                formatMs(hookMs)
              } and are dropped`
            )
        }),
        Effect.andThen(commitBeforeRevoke(commitNow)),
        Effect.flatMap((outcome) =>
          outcome.kind === "committed"
            ? Effect.void
            : Effect.logInfo(
              `group ${shared.groupId}: partitions were revoked without a commit, so their last records will be read again: ${outcome.error.message}`
            )
        ),
        Effect.ensuring(Effect.sync(() => remove(shared, partitions, options)))
      )
    }),
  lost: (partitions) =>
    Effect.suspend(() => {
      remove(shared, partitions, options)
      return options.onLost?.(partitions) ?? Effect.void
    }),
  failed: (error) => Effect.sync(() => fail(shared, error))
})

const setPaused = (shared: GroupConsumerState, paused: boolean): GroupConsumer["pause"] => (partitions) =>
  Effect.sync(() => {
    for (const at of partitions) {
      const state = shared.partitions.get(partitionKey(at))
      if (state === undefined || state.paused === paused) continue
      state.paused = paused
      if (paused) dropBuffered(shared, state)
    }
    shared.fetchable.notify()
  })

const rewind = (shared: GroupConsumerState): GroupConsumer["rewind"] => (to) =>
  Effect.sync(() => {
    const state = shared.partitions.get(partitionKey(to))
    if (state?.generation !== to.generation) return
    dropBuffered(shared, state)
    // The epoch stays, or a truncation below the offset would go unnoticed. A later record's epoch raises no false alarm.
    state.position = state.deliveredTo = to.offset
  })

/** Records each topic's partition count before the member joins. */
const rememberCounts = (shared: GroupConsumerState, topics: ReadonlyArray<string>): Effect.Effect<void, WireError> =>
  shared.cluster.retrying(fetchTopicMetadata(shared.cluster, topics)).pipe(Effect.map((found) => {
    for (const [name, topic] of found.topics) shared.initialPartitionCounts.set(name, topic.partitions.length)
  }))

const makeShared = (
  options: GroupConsumerOptions,
  settings: GroupConsumerState["settings"],
  client: ClientConfig
): GroupConsumerState => ({
  cluster: options.cluster,
  groupId: options.groupId,
  settings,
  purpose: `fetch:${options.name}`,
  requestTimeoutMs: client.requestTimeoutMs,
  replicaMaxAgeMs: Math.max(MIN_REPLICA_AGE_MS, client.metadataMaxAgeMs),
  maxBufferedBytes: options.maxBufferedBytes ?? (() => 64 * 1024 * 1024),
  gatherMs: options.gatherMs ?? 0,
  partitions: new Map(),
  ready: [],
  commits: new CommitTracker(),
  startAt: options.startAt ?? null,
  withoutLedger: options.withoutLedger ?? options.startAt === undefined,
  resolveGap: options.resolveGap ?? (() => Effect.succeed(null)),
  onCommit: options.onCommit ?? (() => {}),
  initialPartitionCounts: new Map(),
  counts: new Map(),
  work: new Signal(),
  fetchable: new Signal(),
  arrived: new Signal(),
  failure: Deferred.makeUnsafe(),
  generations: 0,
  lastFetchOrder: 0,
  nextPollMs: 0
})

/**
 * Connects the consumer. It joins the group on the first `subscribe`.
 * @see KIP-62 (max.poll.interval.ms), KIP-320 (truncation), KIP-429 (incremental rebalances), KIP-848
 */
export const makeGroupConsumer = Effect.fnUntraced(function*(
  options: GroupConsumerOptions
): Effect.fn.Return<GroupConsumer, GroupError | SettingsError, Scope.Scope> {
  const settings = yield* parseGroupSettings(options.settings)
  const client = yield* parseClientConfig(options.settings)
  const sessionMs = yield* parsing(() => integer(options.settings, "session.timeout.ms", 45_000, 1, 2_147_483_647))
  const shared = makeShared(options, settings, client)
  const protocol = options.protocol === "auto"
    ? yield* chooseProtocol(options.cluster, options.groupId)
    : options.protocol
  // Limits the time for a revocation. The group would wait up to max.poll.interval.ms, too long if lanes wait for each
  // other's partitions.
  const revokeMs = Math.max(
    1_000,
    Math.min(30_000, Math.floor(settings.maxPollIntervalMs / 3), Math.floor(sessionMs / 2))
  )
  const commitLock = Semaphore.makeUnsafe(1)
  const commitNow = (timeoutMs: number): Effect.Effect<CommitOutcome> =>
    Effect.suspend(() => flush(shared, membership, commitLock, timeoutMs))
  const closeMs = Math.floor((options.closeTimeoutMs ?? 10_000) / 2)
  // Registered first so that it runs last: an interrupted revocation also calls `onAssignment`, and the final count must be
  // 0.
  yield* Effect.addFinalizer(() => Effect.sync(() => options.onAssignment?.(0)))
  const membership: Membership = yield* (options.membership ?? membershipFor(protocol, {
    cluster: options.cluster,
    groupId: options.groupId,
    settings: options.settings,
    client,
    group: settings,
    member: options.member,
    name: options.name,
    refreshTopicsMs: options.refreshTopicsMs ?? 5_000
  }))({
    groupId: options.groupId,
    revokeTimeoutMs: revokeMs,
    closeTimeoutMs: closeMs
  }, makeRebalanceHandlers(shared, options, Math.floor(revokeMs * 0.6), commitNow(Math.floor(revokeMs * 0.3))))
  yield* Effect.addFinalizer(() =>
    commitBeforeLeave(shared, commitNow(Math.ceil(closeMs / 4)), closeMs).pipe(
      Effect.andThen(options.cluster.release(shared.purpose))
    )
  )
  const fetchers = yield* FiberMap.make<number>()
  const brokers = () => new Set([...shared.partitions.values()].map(fetchFrom).filter((id) => id >= 0))
  // A defect in a background fiber is raised by poll, so that the caller does not hang.
  const guard = (work: Effect.Effect<never>): Effect.Effect<unknown> =>
    work.pipe(Effect.catchDefect((defect) => Deferred.die(shared.failure, defect)))
  const startFetcher = (id: number) =>
    FiberMap.run(fetchers, id, guard(runFetcher(shared, id)), { onlyIfMissing: true })
  const startFetchers = Effect.suspend(() => {
    shared.fetchable.notify()
    return Effect.forEach(brokers(), startFetcher, { discard: true })
  })
  yield* Effect.forkScoped(guard(runPositionUpdater(shared, membership, startFetchers)))
  yield* Effect.forkScoped(
    guard(runCommitter(shared, membership, commitLock, options.commitIntervalMs ?? 1_000, COMMIT_TIMEOUT_MS))
  )
  let started = settings.offsetReset === "earliest"
  return {
    subscribe: (topics) => {
      const first = !started && topics.length > 0
      started ||= first
      return (first ? rememberCounts(shared, topics) : Effect.void).pipe(Effect.andThen(membership.subscribe(topics)))
    },
    poll: poll(shared),
    nextPollIn: (waitMs) => Effect.map(nowMs, (now) => void (shared.nextPollMs = now + waitMs)),
    commit: confirm(shared),
    flush: commitNow(COMMIT_TIMEOUT_MS),
    pause: setPaused(shared, true),
    resume: setPaused(shared, false),
    rewind: rewind(shared),
    partitionsWhere: (wanted) => listViews(shared, wanted)
  }
})
