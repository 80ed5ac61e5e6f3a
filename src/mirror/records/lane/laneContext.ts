/** The state that a lane's modules share: its dependencies, and the records that wait for a retry. */
import { Effect, type Fiber, FiberSet, type Scope } from "effect"
import type { Binding, BindingStopped, Outcome, StagedRange } from "../../../txn/binding.ts"
import { type OffsetRange, rangeSet, subtract } from "../../../util/offsetRanges.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { nowMs } from "../../../kafka/wire/retry.ts"
import { type CopyResult, Prefetcher } from "./prefetch.ts"
import type { CopyRules, CopyUnit, Output } from "../copy/copyUnit.ts"
import type { TransactionLimits } from "./transactionSizer.ts"
import { CallBacklog } from "./callBacklog.ts"
import type { CallScheduler } from "./callScheduler.ts"
import type { Delivery, OffsetAck, Source } from "../sources/delivery.ts"
import { compact, HELD_BYTES, heldBytes } from "./retryMemory.ts"
import { PollBuffer } from "./pollBuffer.ts"
import type { CompletedWork } from "./completed.ts"
import type { LaneEvents } from "./laneEvents.ts"
import { offsetsOf, type Pending, RetryQueue } from "./retryQueue.ts"
import { SendCost } from "./sendCost.ts"
import { Sequencer } from "./sequencer.ts"
import type { Skips } from "./skips.ts"
import type { TransformChain } from "../transforms/chain.ts"
import type { DeadLetter } from "../copy/deadLetters.ts"
import type { Outgoing } from "../../../txn/producer/produceState.ts"

/** How to copy a source partition, or why its target partition is not available. */
export type TargetLookup = { readonly ok: true; readonly rules: Omit<CopyRules, "ordered"> } | {
  readonly ok: false
  readonly reason: string
}

/** Copies a delivery in its own way, for example with the target's schema ids, or returns why it must wait. */
export type InterceptCopy = (request: {
  readonly delivery: Delivery
  readonly chain: TransformChain | null
  /** Copies the delivery with the given chain. */
  readonly copy: (chain: TransformChain | null) => Effect.Effect<CopyResult>
  readonly retrySoon: () => void
}) => Effect.Effect<CopyResult>

export interface LaneOptions<E> {
  readonly source: Source<E>
  readonly binding: Binding
  /** The size limits of a transaction. Without them, each poll is one transaction. */
  readonly limits?: TransactionLimits
  /** Present if the flow has a user's transform. */
  readonly calls?: CallScheduler | undefined
  /** Ensures that the source partition has a target partition. */
  readonly resolveTarget: (topic: string, partition: number, topicId: string) => Effect.Effect<TargetLookup, WireError>
  /** Ensures that a target topic exists, by name. Returns null, or why it does not. */
  readonly ensureOutput: (
    topic: string,
    sourceTopic: string,
    partition: number
  ) => Effect.Effect<string | null, WireError>
  /** Reports that the target no longer has this topic, so that `resolveTarget` and `ensureOutput` check it again. */
  readonly onTopicMissing: (topic: string) => void
  /** Encodes a dead-letter record as a batch. Null if no dead-letter topic is configured. */
  readonly deadLetter: ((failed: DeadLetter) => Output) | null
  /** Builds a transaction's offset-map batches. Absent if the flow keeps no offset map. */
  readonly offsetMapBatches?: MapRecordBuilder
  /** The configs of a target topic, to explain a rejected record. Empty if they cannot be read. */
  readonly targetConfigs?: (topic: string) => Effect.Effect<ReadonlyMap<string, string>>
  /** The records that an operator has told the flow to leave out. Null if the flow cannot leave any out. */
  readonly skips?: Skips | null
  readonly interceptCopy?: InterceptCopy | undefined
  readonly onRecordRefused: "block" | "deadletter"
  readonly errorsTolerance: "none" | "all"
  readonly events: LaneEvents
  readonly stopping: () => boolean
}

// Reasons why a delivery is in the retry queue. They appear in /status and in the log.
export const DELIVERED_TWICE = "the source delivered these records twice, and the other delivery is being written"
export const AFTER_REJECTED = "the target rejected an earlier batch of the partition"
export const AFTER_UNWRITTEN = "an earlier record of the partition has not been written yet"
export const ABORTED = "the transaction with these records had to be aborted"
export const UNDECIDED =
  "another transaction with these records is still open. If its process has died, the lane aborts it after ledger.patience.ms"

/** Bounds of the exponential backoff between passes over the retry queue. */
export const RETRY_FLOOR_MS = 1_000
export const RETRY_CEILING_MS = 15_000

/** The interval between checks of records that are in another open transaction. */
export const UNDECIDED_RETRY_MS = 100

/**
 * After the target rejects a batch, the ledger entry is sent in its own request for this long. More rejections are
 * likely, and one in the same request as the entry aborts the transaction.
 */
export const SEPARATE_ENTRY_MS = 30_000

export interface PendingCommit {
  readonly txn: CompletedWork
  readonly fiber: Fiber.Fiber<Outcome, BindingStopped>
}

export interface LaneContext<E> {
  readonly options: LaneOptions<E>
  readonly pending: RetryQueue
  /**
   * True if partition order is kept: each partition is written in the order of its deliveries, and stops at a record
   * that cannot be written.
   */
  readonly ordered: boolean
  /** Puts the deliveries of a share group into offset order; null in consumer mode and where order is not kept. */
  readonly sequencer: Sequencer | null
  /** Null unless the flow has a user's transform. */
  readonly backlog: CallBacklog<E> | null
  readonly acknowledging: FiberSet.FiberSet<void, E>
  /**
   * The size limit for merged batches, by source topic. A target with a low max.message.bytes can reject a merged batch whose
   * parts it would accept. The limit is learned from rejections, because reading the config needs another ACL.
   */
  readonly mergeLimits: Map<string, number>
  readonly sendCost: SendCost
  readonly prefetcher: Prefetcher
  /** The scope of the lane's background fibers. */
  readonly scope: Scope.Scope
  /** The transaction that is being committed while the next one is written. */
  committing: PendingCommit | null
  /** When the next retry pass is due. Monotonic, so that setting the wall clock back does not delay retries. */
  retryAtMs: number
  retryDelayMs: number
  /** Makes the next retry pass due now. */
  readonly retrySoon: () => void
  /** How many records operators had skipped at the last retry pass. A change triggers the next pass at once. */
  skipCount: number
  /** True if the last retry pass found records in another open transaction. */
  undecided: boolean
  /**
   * Until this monotonic time, the ledger entry is written only after the produce responses for the records have
   * arrived.
   */
  separateEntryUntilMs: number
  /** True if a transaction was aborted since the last retry pass. That is not a rejection, so the backoff stays short. */
  aborted: boolean
}

export const makeContext = <E>(options: LaneOptions<E>): Effect.Effect<LaneContext<E>, never, Scope.Scope> =>
  Effect.map(Effect.zip(FiberSet.make<void, E>(), Effect.scope), ([acknowledging, scope]) => {
    const { calls, events } = options
    const budget = options.limits?.budget
    const backlog = calls === undefined ? null : new CallBacklog(options.source, calls, budget)
    const { source } = backlog ?? options
    const { ordering } = source
    const pending = new RetryQueue()
    const lane: LaneContext<E> = {
      options: { ...options, source },
      backlog,
      pending,
      ordered: source.mode === "consumer" || ordering !== undefined,
      sequencer: ordering === undefined
        ? null
        : new Sequencer({ ordering, source, pending, events, budget, scope, isBusy: calls?.isBusy }),
      acknowledging,
      scope,
      prefetcher: new Prefetcher(
        new PollBuffer((delivery) => options.source.owns(delivery), budget),
        scope
      ),
      committing: null,
      mergeLimits: new Map(),
      sendCost: new SendCost(),
      retryAtMs: 0,
      retrySoon: () => void (lane.retryAtMs = 0),
      skipCount: options.skips?.count() ?? 0,
      retryDelayMs: RETRY_FLOOR_MS,
      undecided: false,
      separateEntryUntilMs: 0,
      aborted: false
    }
    return lane
  })

const toAcks = (ranges: ReadonlyArray<OffsetRange>, type: OffsetAck["type"]): ReadonlyArray<OffsetAck> =>
  ranges.map((range) => ({ first: range.first, last: range.last, type }))

/** The source acknowledgements for a `CopyUnit` whose records are all written or dead-lettered (`rejected`). */
export const unitAcks = (unit: CopyUnit, rejected: ReadonlyArray<OffsetRange>): ReadonlyArray<OffsetAck> => {
  const accepted = rejected.length === 0 ? unit.accept : subtract(rangeSet(unit.accept), rangeSet(rejected))
  return [
    ...toAcks(accepted, "accept"),
    ...toAcks(rejected, "reject"),
    ...toAcks(unit.gaps, "gap")
  ]
}

/** Pauses the partition if order is kept, or if the retry queue already uses too much memory. */
const pause = <E>(lane: LaneContext<E>, { partition, topic }: Delivery) =>
  lane.ordered || heldBytes(lane.pending.items()) > HELD_BYTES
    ? lane.options.source.pause(topic, partition)
    : Effect.void

/** Share mode: true if the retry queue uses so much memory that the lane must stop polling. Retries continue. */
export const isFull = <E>(lane: LaneContext<E>): boolean =>
  lane.options.source.mode === "share" && lane.pending.size > 0 && heldBytes(lane.pending.items()) > 2 * HELD_BYTES

/**
 * Copies the bytes of a retry-queue item if they are a small part of a fetch response, so that the response's buffer
 * can be reused.
 */
export const detachFromResponse = <E, I extends Pending>({ options: { source } }: LaneContext<E>, item: I): I => {
  const own = compact(item)
  if (own !== item) source.releaseBytes(item.delivery, offsetsOf(item))
  return own
}

/** Adds records to the retry queue. If partition order is kept, their partition is paused. */
export const hold = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, item: Pending) {
  if (lane.pending.size === 0) {
    lane.retryDelayMs = RETRY_FLOOR_MS
    lane.retryAtMs = (yield* nowMs) + RETRY_FLOOR_MS
  }
  lane.pending.add(detachFromResponse(lane, item))
  // An aborted transaction is retried at once, so the partition does not count as blocked yet.
  if (item.reason !== ABORTED) {
    lane.options.events.blocked(item.delivery, lane.pending.reasonOf(item.delivery) ?? item.reason)
  }
  yield* pause(lane, item.delivery)
})

/**
 * Queues records for a retry because the ledger has them in a transaction whose commit or abort marker has not been
 * read yet. That wait is usually short, so the partition is not reported as blocked.
 */
export const holdUndecided = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, delivery: Delivery) {
  const soon = (yield* nowMs) + UNDECIDED_RETRY_MS
  lane.retryAtMs = lane.pending.size === 0 ? soon : Math.min(lane.retryAtMs, soon)
  lane.pending.add(detachFromResponse(lane, { kind: "copy", delivery, reason: UNDECIDED }))
  yield* pause(lane, delivery)
})

/** An output batch that the target has acknowledged. */
export interface WrittenBatch {
  readonly output: Pick<Output, "offsets" | "partition" | "recordCount" | "source" | "topic">
  /** -1: the batch was written, but the broker did not return its offset. */
  readonly baseOffset: number
}

export type MapRecordBuilder = (
  ranges: ReadonlyArray<StagedRange>,
  written: ReadonlyArray<WrittenBatch>
) => ReadonlyArray<Outgoing>
