/**
 * A binding ties the acknowledgement of source records to the commit of their output on the target. A lane makes the same
 * calls, in the same order, with every binding:
 *
 *   start                       before the first fetch; again after an `unknown` outcome, a failure or an interruption
 *   triage(ranges)              done: acknowledge without writing. wait: keep the locks and retry. ours: mirror them.
 *   begin                       opens a transaction; one at a time, unless the binding is pipelined
 *   transaction.produce(...)    writes outputs and dead-letter records; any number of calls
 *   transaction.stage(ranges)   declares the source offsets that the outputs cover, gaps included
 *   transaction.finish(...)     pipelined only: the last `produce` and `stage` in one request
 *   transaction.commit          committed: acknowledge the records, or commit their offsets.
 *                               aborted: release the records, or write them again.
 *                               unknown: call `start`, which resolves the outcome, and triage the same ranges again.
 *
 * After a failure between `begin` and `commit`, the lane calls `transaction.abort`. It acknowledges nothing on the source
 * before `committed` or `done`.
 */
import { Effect, type Scope } from "effect"
import type { TopicMetadata } from "../kafka/wire/cluster.ts"
import { isDenied } from "../kafka/wire/denied.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import type { SourcePartition, TopicPartition } from "../kafka/wire/partitionName.ts"
import { isRetriable } from "../kafka/wire/retry.ts"
import type { RangeSet } from "../util/offsetRanges.ts"
import { type BindingName, BindingStopped, findFatalRejection } from "./bindingErrors.ts"
import type { SharedLedger } from "./ledger/sharedLedger.ts"
import type { ProducerError } from "./producer/produceErrors.ts"
import type { Outgoing, ProduceOutcome } from "./producer/produceState.ts"
import type { Outcome } from "./producer/transactionState.ts"
import type { SourceRange } from "./sourceRange.ts"

export { type BindingName, BindingStopped, type Outcome, findFatalRejection, type SourceRange }

export type Guarantee = "exactly-once" | "at-least-once"

/** A range of source offsets that a transaction covers, and its share group acknowledgement type. */
export interface StagedRange extends SourceRange {
  /** Default accept. gap: offsets that hold no record. */
  readonly type?: "accept" | "reject" | "gap"
}

/** The share group member that holds the record locks. The KIP-1289 binding names it in TxnShareAcknowledge. */
export interface ShareMember {
  readonly groupId: string
  readonly memberId: string
  /** 0 while not joined. */
  readonly memberEpoch: number
}

export interface Triage {
  /** Already on the target: acknowledge without output. */
  readonly done: ReadonlyArray<SourceRange>
  /** In another transaction whose outcome is not known yet: keep the locks and retry soon. */
  readonly wait: ReadonlyArray<SourceRange>
  readonly ours: ReadonlyArray<SourceRange>
}

/** Where a produced batch landed on the target. It is stored in the ledger entry. */
export interface OutputOffset extends TopicPartition {
  /** -1: written, offset not known. */
  readonly baseOffset: number
}

export interface BoundTransaction {
  readonly produce: (
    batches: ReadonlyArray<Outgoing>
  ) => Effect.Effect<ReadonlyArray<ProduceOutcome>, ProducerError | BindingStopped>
  /**
   * Declares the source offsets that the transaction covers. May be called repeatedly, with disjoint ranges. After a failure
   * the caller must abort. `offsetMapBatches` are sent with the binding's own records. If their topic rejects them
   * permanently, the binding stops (`findFatalRejection`).
   */
  readonly stage: (
    ranges: ReadonlyArray<StagedRange>,
    outputs: ReadonlyArray<OutputOffset>,
    offsetMapBatches?: ReadonlyArray<Outgoing>
  ) => Effect.Effect<void, ProducerError | BindingStopped>
  /** See `PipelinedTransaction`. Declared here so that code that wraps a transaction can pass it on. */
  readonly finish?: BoundTransactionFinish
  /** See `SelfAcknowledgingTransaction`. */
  readonly left?: () => ReadonlyArray<SourceRange>
  /** Adds a check that `commit` runs once the ledger is read up to this transaction. It returns why to abort, or null. */
  readonly addCheck?: (check: Effect.Effect<string | null>) => void
  readonly commit: Effect.Effect<Outcome, BindingStopped>
  /** Never returns "unknown", because no commit was requested. The next `begin` cleans up after a failed abort. */
  readonly abort: Effect.Effect<Outcome, BindingStopped>
}

type BoundTransactionFinish = (
  batches: ReadonlyArray<Outgoing>,
  ranges: ReadonlyArray<StagedRange>
) => ReturnType<BoundTransaction["produce"]>

export interface PipelinedTransaction extends BoundTransaction {
  /**
   * Writes the last outputs and stages all ranges, in one request per broker. Only offset-map batches may be staged
   * afterwards. If an output is not written, the transaction can only be aborted.
   */
  readonly finish: BoundTransactionFinish
}

export interface SelfAcknowledgingTransaction extends BoundTransaction {
  /** The ranges passed to `stage` that the broker has certainly not added to the transaction. If there are any, it must abort. */
  readonly left: () => ReadonlyArray<SourceRange>
}

export interface BindingOf<Kind extends string, Transaction extends BoundTransaction> {
  readonly kind: Kind
  readonly name: BindingName
  readonly guarantee: Guarantee
  /** Resolves the outcome of this lane's earlier transactions. Runs until that succeeds, and may be interrupted. */
  readonly start: Effect.Effect<void, BindingStopped>
  readonly triage: (ranges: ReadonlyArray<SourceRange>) => Effect.Effect<Triage, BindingStopped>
  readonly begin: Effect.Effect<Transaction, BindingStopped>
}

export type Binding =
  /** One transaction at a time. The lane acknowledges after the commit. */
  | BindingOf<"plain", BoundTransaction>
  /** After `finish`, the next transaction may begin and write while this one commits. They commit in order. */
  | BindingOf<"pipelined", PipelinedTransaction>
  /**
   * The transaction itself acknowledges the source records (KIP-1289). Whatever its outcome, the lane stays responsible only
   * for the ranges that `left` returns. The source redelivers the others after an abort.
   */
  | BindingOf<"self-acknowledging", SelfAcknowledgingTransaction>

export type Support =
  | { readonly supported: true }
  | {
    readonly supported: false
    /** A message for the operator that names what is missing. */
    readonly reason: string
    /** True if only a change of configuration or of a cluster's features can make the binding usable. */
    readonly isPermanent: boolean
    /** True if the mirror lacks an ACL, so that nothing shows that the clusters cannot offer the binding. */
    readonly isDenied: boolean
  }

export const unsupported = (reason: string, { isDenied = false, isPermanent = false } = {}): Support => ({
  supported: false,
  reason,
  isPermanent,
  isDenied
})

/**
 * Turns a non-retriable error into "unsupported". A retriable one says nothing about the cluster, so it fails and the check
 * is retried.
 */
export const unsupportedAfter = (error: WireError): Effect.Effect<Support, WireError> =>
  isRetriable(error) ? Effect.fail(error) : Effect.succeed(unsupported(error.message, { isDenied: isDenied(error) }))

export interface BoundLane {
  readonly name: string
  readonly member?: () => ShareMember | null
  /** Runs after each InitProducerId that may have undone a fencing of a transactional producer, before it may write. */
  readonly afterInit: Effect.Effect<void>
  /** True while another process may have taken over from this one. A fencing is then an ordinary abort. */
  readonly expectsFencing?: () => boolean
  /** Runs before each write of a producer that cannot be fenced. */
  readonly beforeUnfencedWrite: Effect.Effect<void>
  /** Lets the lane refuse a topic when its producer learns the topic's id. */
  readonly mayWriteTo: ((topic: TopicMetadata) => boolean) | undefined
  /** A binding that also positions the lane's consumer, and so was created before it. */
  readonly ownBinding?: Binding | undefined
}

/** A binding that the clusters may or may not support. */
export interface BindingCandidate {
  readonly name: BindingName
  readonly guarantee: Guarantee
  /** Checks whether the clusters support this binding. It runs again when their feature versions change. */
  readonly support: Effect.Effect<Support, WireError>
  /** A binding for one lane. */
  readonly make: (lane: BoundLane) => Effect.Effect<Binding, BindingStopped, Scope.Scope>
  /** Present if the lanes cannot mirror archived records, because they hold no locks on them. A binding for a lane that can. */
  readonly makeForRepair?: (
    lane: BoundLane,
    readBacklog: Effect.Effect<(at: SourcePartition) => RangeSet>
  ) => Effect.Effect<Binding, BindingStopped, Scope.Scope>
  /** The ledger, if the binding has one. It is shared with the lanes, and used for start offsets and repair. */
  readonly ledger?: Effect.Effect<SharedLedger, BindingStopped, Scope.Scope>
}

export interface BindingChoice {
  /** Null if no permitted binding is supported. The flow must not run then. */
  readonly candidate: BindingCandidate | null
  readonly wanted: Guarantee
  /** Null if there is no candidate. */
  readonly effective: Guarantee | null
  /** The unsupported bindings, in the order in which they were tried. */
  readonly reasons: ReadonlyArray<{ readonly binding: BindingName; readonly reason: string }>
  /** Those of them for which the mirror lacks an ACL. */
  readonly denied: ReadonlyArray<BindingName>
  /**
   * True if an unsupported binding may become usable without a change of cluster features, so that it is worth checking
   * again.
   */
  readonly improvable: boolean
}

/**
 * Returns the first supported binding of `order`. At-least-once is tried last, if `fallback` allows it. If
 * at-least-once is wanted, it is chosen at once, without reasons.
 */
export const chooseBinding = Effect.fnUntraced(function*(options: {
  /** delivery.guarantee */
  readonly wanted: Guarantee
  /** exactly.once.bindings */
  readonly order: ReadonlyArray<BindingName>
  /** exactly.once.fallback */
  readonly fallback: "if-unsupported" | "at-least-once" | "fail"
  readonly candidates: ReadonlyArray<BindingCandidate>
}): Effect.fn.Return<BindingChoice, WireError> {
  const { candidates, fallback, wanted } = options
  const atLeastOnce: ReadonlyArray<BindingName> = wanted === "at-least-once" || fallback !== "fail"
    ? ["at-least-once"]
    : []
  const names = [
    ...new Set([
      ...(wanted === "exactly-once"
        ? options.order.filter((name) => name !== "at-least-once")
        : []),
      ...atLeastOnce
    ])
  ]
  const reasons: Array<{ binding: BindingName; reason: string }> = []
  const denied: Array<BindingName> = []
  let improvable = false
  for (const name of names) {
    if (name === "at-least-once" && fallback === "if-unsupported" && denied.length > 0) break
    const candidate = candidates.find((known) => known.name === name)
    if (candidate === undefined) {
      reasons.push({ binding: name, reason: "this version of onceover does not implement it" })
      continue
    }
    const support = yield* candidate.support
    if (support.supported) return { candidate, wanted, effective: candidate.guarantee, reasons, denied, improvable }
    if (support.isDenied) denied.push(name)
    improvable ||= !support.isPermanent
    reasons.push({ binding: name, reason: support.reason })
  }
  return { candidate: null, wanted, effective: null, reasons, denied, improvable }
})
