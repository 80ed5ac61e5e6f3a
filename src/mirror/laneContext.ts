/** What a lane is given, and the state that its steps share. */
import { Effect, type Fiber, FiberSet, type Result, type Scope } from "effect"
import type { Binding, BindingStopped, Outcome } from "../txn/binding.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import type { MemoryShare } from "../util/memoryBudget.ts"
import type { CopiedDelivery, CopyRules, Output } from "./copy/copyUnit.ts"
import type { DeadLetters } from "./copy/deadLetters.ts"
import type { KeyPlacement } from "./copy/placement.ts"
import type { Delivery, Source } from "./sources/delivery.ts"
import type { TransformChain } from "./transforms/chain.ts"
import { type CallScheduler, INLINE_RUNNER, type TransformRunner } from "./callScheduler.ts"
import type { LaneEvents } from "./laneEvents.ts"
import type { LaneTransaction, MapRecordBuilder } from "./laneTransaction.ts"
import { LaneQueue } from "./queue.ts"
import type { WaitReason } from "./queueItem.ts"
import type { ShareLimits } from "./shareLimits.ts"
import type { Rejection } from "./rejectedRecord.ts"
import type { Skips } from "./skips.ts"
import { type TransactionLimits, TransactionSizer } from "./transactionSizer.ts"

/** Why a delivery cannot be copied now. */
export interface CopyProblem {
  readonly reason: string
  /** True if the bytes are corrupt or their schema could not be copied. That may be permanent, so a job stops waiting. */
  readonly isUnreadable: boolean
}

export type CopyResult = Result.Result<CopiedDelivery, CopyProblem>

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
  /** The lane's part of the process's memory. Default: all of it. */
  readonly memory?: MemoryShare
  /** Which records get small batches and transactions. Default: none. */
  readonly shareLimits?: ShareLimits | undefined
  /** Present if the flow has a user's transform. */
  readonly calls?: CallScheduler | undefined
  /** Present if the flow places records by key. */
  readonly placement?: KeyPlacement | undefined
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
  /** Encodes dead-letter records as one batch. Null if no dead-letter topic is configured. */
  readonly deadLetter: ((letters: DeadLetters) => Output) | null
  /** Builds a transaction's offset-map batches. Absent if the flow keeps no offset map. */
  readonly offsetMapBatches?: MapRecordBuilder
  /** The configs of a target topic, to explain a rejected record. Empty if they cannot be read. */
  readonly targetConfigs?: (topic: string) => Effect.Effect<ReadonlyMap<string, string>>
  /** Raises the limit that has rejected a record, if the flow may, and returns whether to send the record again. */
  readonly raiseLimit?: (rejection: Rejection) => Effect.Effect<boolean>
  /** The records that an operator has told the flow to leave out. Null if the flow cannot leave any out. */
  readonly skips?: Skips | null
  /** How the operator makes the flow load its transforms again, as the end of a sentence. */
  readonly reloadAdvice?: string
  /** Returns why a delivery must wait before the lane mirrors or acknowledges any of it, or null. */
  readonly admit: (delivery: Delivery) => WaitReason | null
  readonly interceptCopy?: InterceptCopy | undefined
  readonly onRecordRefused: "block" | "deadletter"
  readonly errorsTolerance: "none" | "all"
  readonly events: LaneEvents
  readonly stopping: () => boolean
}

export interface LaneContext<E> {
  readonly options: LaneOptions<E>
  readonly transforms: TransformRunner
  readonly queue: LaneQueue
  readonly sizer: TransactionSizer
  /**
   * The size limit for merged batches, by source topic. A target with a low max.message.bytes can reject a merged batch whose
   * parts it would accept. The limit is learned from rejections, because reading the config needs another ACL.
   */
  readonly mergeLimits: Map<string, number>
  readonly acknowledging: FiberSet.FiberSet<void, E>
  /** The scope of the lane's background fibers. */
  readonly scope: Scope.Scope
  /** The transaction that is being committed while the next one is written. */
  committing: { readonly txn: LaneTransaction; readonly fiber: Fiber.Fiber<Outcome, BindingStopped> } | null
  /** Until this monotonic time, the ledger entry is sent only after the target has accepted the records. */
  separateEntryUntilMs: number
}

export const makeContext = <E>(options: LaneOptions<E>): Effect.Effect<LaneContext<E>, never, Scope.Scope> => {
  const transforms = options.calls ?? INLINE_RUNNER
  return Effect.zipWith(FiberSet.make<void, E>(), Effect.scope, (acknowledging, scope) => ({
    options,
    transforms,
    queue: new LaneQueue({ ...options, transforms, budget: options.limits?.budget, scope }),
    sizer: new TransactionSizer(options.limits ?? null, options.memory),
    mergeLimits: new Map(),
    acknowledging,
    scope,
    committing: null,
    separateEntryUntilMs: 0
  }))
}
