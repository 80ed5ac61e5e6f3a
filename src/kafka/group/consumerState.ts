/**
 * State shared by a group consumer's fibers: partitions, the queue of fetched records, commit tracking and signals. The
 * fibers are in positions/positionUpdater.ts, fetch/fetcher.ts and commit/committer.ts.
 */
import { Deferred, Effect } from "effect"
import type { BatchView } from "../wire/batch/recordBatch.ts"
import type { Cluster } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"
import type { Lease } from "../../util/bufferPool.ts"
import type { SourcePartition } from "../wire/partitionName.ts"
import type { CommitTracker } from "./commit/commitTracker.ts"
import type { GapError, MembershipError } from "./errors.ts"
import { type ConsumedPartition, moveTo } from "./partitionState.ts"
import type { GroupSettings } from "./settings.ts"
import type { Signal } from "../../util/signal.ts"

/** Consecutive record batches of one partition (a "chunk"). `poll` returns a partition's chunks in offset order. */
export interface Fetched extends SourcePartition {
  /** Changes when the partition is reassigned or rewound. Pass it to `commit`, which drops positions with an outdated value. */
  readonly generation: number
  /** The fetch offset. The first batch may start earlier; records below this offset must not be copied. */
  readonly first: number
  /** The next fetch offset. Commit it once the target has acknowledged all of `batches`. */
  readonly next: number
  /** Leader epoch to commit with `next`; -1: unknown. */
  readonly leaderEpoch: number
  /** Data batches only, in order; empty when there were markers or aborted records only. */
  readonly batches: ReadonlyArray<BatchView>
  /** Size in the source log, for buffer limits. */
  readonly bytes: number
  readonly abortedRecords: number
  /** Reference counts on the pooled buffers that contain `batches`. Release them when the batches are no longer needed. */
  readonly leases?: ReadonlyArray<Lease>
  /** Set if the consumer skipped a gap to reach this chunk. */
  readonly gap: GapError | null
}

/** A newly assigned partition that needs a start offset. */
export interface StartingPartition {
  readonly at: SourcePartition
  /** The group's committed offset, or null. */
  readonly committed: number | null
  /** The committed offset's metadata. */
  readonly metadata: string
  readonly logStart: number
}

/** @see GroupConsumerOptions.startAt. Returns one offset per partition, in the same order. */
export type StartAt = (beginnings: ReadonlyArray<StartingPartition>) => Effect.Effect<ReadonlyArray<number | null>>

export interface GroupConsumerState {
  readonly cluster: Cluster
  readonly groupId: string
  readonly settings: GroupSettings
  /** A label for the broker connections. Requests with different labels use different connections. */
  readonly purpose: string
  readonly requestTimeoutMs: number
  readonly maxBufferedBytes: () => number
  /** @see GroupConsumerOptions.gatherMs */
  readonly gatherMs: number
  /** How long a preferred read replica is used (KIP-392): metadata.max.age.ms, but at least a second. */
  readonly replicaMaxAgeMs: number
  readonly partitions: Map<string, ConsumedPartition>
  readonly ready: Array<Fetched>
  readonly commits: CommitTracker
  readonly startAt: StartAt | null
  readonly withoutLedger: boolean
  readonly resolveGap: ResolveGap
  readonly onCommit: (seconds: number) => void
  /**
   * Each topic's partition count when the group started reading it. auto.offset.reset=latest applies only to these partitions;
   * later ones are read from the beginning. Not needed with earliest.
   */
  readonly initialPartitionCounts: Map<string, number>
  /** Each topic's partition count in the latest metadata. */
  readonly counts: Map<string, number>
  /** Wakes the position updater when a partition's stage changes. */
  readonly work: Signal
  /** Wakes the fetchers when the queue has room, or partitions or leaders change. */
  readonly fetchable: Signal
  /** Wakes `poll` when records are queued. */
  readonly arrived: Signal
  readonly failure: Deferred.Deferred<never, MembershipError | WireError>
  generations: number
  lastFetchOrder: number
  /** When the next poll is expected, on the `nowMs` clock. @see GroupConsumer.nextPollIn */
  nextPollMs: number
}

/**
 * True if the partition has not been revoked or reassigned since `state` was created. If it has, a late response must be
 * ignored.
 */
export const isCurrent = (shared: GroupConsumerState, state: ConsumedPartition): boolean =>
  shared.partitions.get(state.key) === state && state.stage !== "revoked"

/**
 * Removes a partition's queued chunks and rewinds its position to the first of them. Wakes the fetchers, because no poll will
 * do so if the queue is now empty.
 */
export const dropBuffered = (shared: GroupConsumerState, state: ConsumedPartition): void => {
  let kept = 0
  let rewound = false
  for (const result of shared.ready) {
    if (result.generation === state.generation) {
      if (!rewound) state.position = result.first
      rewound = true
    } else shared.ready[kept++] = result
  }
  shared.ready.length = kept
  state.buffered = 0
  state.token++
  shared.fetchable.notify()
}

/** Returns the offset at which reading resumes, usually `gap.to`, or null to stop the partition. */
export type ResolveGap = (gap: GapError) => Effect.Effect<number | null, WireError>

/**
 * Moves the position to `next`. The skip is queued as an empty chunk. Confirming it commits the new position, so that a
 * restart does not hit the gap again.
 */
export const skipGap = (
  shared: GroupConsumerState,
  state: ConsumedPartition,
  gap: GapError,
  { epoch, next }: { readonly next: number; readonly epoch: number }
): void => {
  // After a forward skip, positions that await a commit stay valid. After a rewind or a recreated topic they do not, so a new
  // generation invalidates them.
  if (next < state.position || gap.kind === "recreated") {
    state.generation = ++shared.generations
    // Queued chunks of the old generation are still returned, but no longer count as buffered.
    state.buffered = 0
    shared.commits.open(state, state.generation, -1)
    state.deliveredTo = next
  }
  state.position = next
  state.positionEpoch = epoch
  state.recreated = false
  moveTo(state, "ready")
  enqueue(shared, state, {
    first: next,
    next,
    leaderEpoch: epoch,
    batches: [],
    bytes: 0,
    abortedRecords: 0,
    gap
  })
}

/** Queues fetched batches of a partition for `poll`. */
export const enqueue = (
  shared: GroupConsumerState,
  state: ConsumedPartition,
  chunk: Pick<Fetched, "first" | "next" | "leaderEpoch" | "batches" | "bytes" | "abortedRecords" | "leases" | "gap">
): void => {
  state.buffered += chunk.bytes
  const { generation, partition, topic, topicId } = state
  shared.ready.push({ topic, partition, topicId, generation, ...chunk })
  shared.arrived.notify()
}

/** Fails the consumer: every later poll fails with the first error. */
export const fail = (shared: GroupConsumerState, error: MembershipError | WireError): void => {
  Deferred.doneUnsafe(shared.failure, Effect.fail(error))
}
