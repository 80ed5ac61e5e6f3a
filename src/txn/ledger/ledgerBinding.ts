/**
 * Exactly-once delivery between two clusters. Each transaction on the target includes a ledger entry that lists the source
 * offsets it mirrors, and the order of entries in the log decides which transaction may commit. docs/design/ledger.md has the rules
 * (R1 to R18) and the safety argument.
 *
 * Invariant: after a request with an unknown outcome, the lane first recovers. It calls InitProducerId and reads the ledger to
 * its end (R8).
 */
import { Effect, Latch, type Scope, Semaphore } from "effect"
import {
  type BindingCandidate,
  type BoundLane,
  BindingStopped,
  type Binding,
  type PipelinedTransaction,
  type Outcome,
  type SourceRange,
  type Support,
  type Triage,
  unsupported,
  unsupportedAfter
} from "../binding.ts"
import type { ProducerOptions } from "../producer/producer.ts"
import { makeTransactionalProducer, type TransactionalProducer } from "../producer/transactionalProducer.ts"
import { LogOnChange } from "../../util/logOnChange.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { poll } from "../../kafka/wire/poll.ts"
import { initProducerId } from "../../kafka/wire/messages/initProducerId.ts"
import { endTxn } from "../../kafka/wire/messages/endTxn.ts"
import { listLaneTransactionalIds, SECOND_ID_SUFFIX } from "./knownTransactions.ts"
import { MarkerCheck, type ProducerEpoch } from "./markerCheck.ts"
import { ensureLedgerTopic } from "./ledgerTopic.ts"
import { LedgerTransaction, type TransactionLane } from "./ledgerTransaction.ts"
import { LEDGER_PARTITION } from "./log.ts"
import { claimsOf, classifyClaim } from "./rules.ts"
import type { UndecidedEntry } from "./ledgerState.ts"
import { openLedger, sharedWhileUsed, type SharedLedger, type SharedLedgerOptions } from "./sharedLedger.ts"
import { rest } from "../../util/pace.ts"

export interface LedgerOptions
  extends SharedLedgerOptions, Pick<ProducerOptions, "settings" | "onStall" | "onRecover">
{
  /** The id must be stable across restarts of this instance, and unique among all live lanes. */
  readonly transactionalId: (lane: string) => string
  /** See ProducerOptions. */
  readonly onWaiting?: (transactionalId: string, reason: string | null) => void
}

const stopped = (what: string): BindingStopped => new BindingStopped({ binding: "ledger", what })
/** How long a shutdown waits for the abort of an interrupted lane's transaction. */
const CLOSE_ABORT_MS = 5_000
/** How often an idle lane checks that its last transactions have ended on every partition. */
const IDLE_CHECK_MS = 1_000
/** How a transaction that is about to begin waits for proof that the previous one has ended, before it renews the epoch anyway. */
const END_CHECKS = { intervalMs: 200, timeoutMs: 5_000, until: (hasEnded: boolean) => hasEnded }

/** One of a lane's two transactional producers, with its recovery state. */
class LaneProducer implements TransactionLane {
  readonly #ledger: SharedLedger
  readonly #producer: TransactionalProducer
  readonly #markerCheck: MarkerCheck
  /** The lane's two transactional ids. The lane never fences these when it waits for an entry's marker. */
  readonly #ids: ReadonlyArray<string>
  readonly #oneAtATime = Semaphore.makeUnsafe(1)
  /**
   * True if the last transaction's outcome may be unknown. The next one must then wait for InitProducerId and a ledger read
   * (R8).
   */
  #mayBeUnresolved = true
  #open = false
  /** Whether a transaction has begun since the last idle check. */
  #hasBegun = false
  /** Opens when a transaction has ended, and the next one needs a new epoch (R17). */
  readonly #renewalDue = Latch.makeUnsafe(false)

  constructor(
    ledger: SharedLedger,
    producer: TransactionalProducer,
    markerCheck: MarkerCheck,
    ids: ReadonlyArray<string>
  ) {
    this.#ledger = ledger
    this.#ids = ids
    this.#producer = producer
    this.#markerCheck = markerCheck
  }

  get markerCheck(): MarkerCheck {
    return this.#markerCheck
  }

  get producer(): TransactionalProducer {
    return this.#producer
  }
  get ledger(): SharedLedger {
    return this.#ledger
  }

  /** True before the first transaction and after an unknown outcome (R8). Always false while a transaction is open. */
  get needsRecovery(): Effect.Effect<boolean> {
    return Effect.map(this.#producer.ready, (ready) => !this.#open && (this.#mayBeUnresolved || !ready))
  }

  /** Recovers: calls InitProducerId, reads the ledger to its end, and ends hanging transactions (R8, R9). */
  get start(): Effect.Effect<void, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      this.#mayBeUnresolved = true
      this.#open = false
      yield* this.#markerCheck.readCoordinatorDecision
      yield* Effect.mapError(this.#producer.init, (error) => stopped(error.message))
      const { reader, topic } = this.#ledger
      yield* reader.toEnd
      const writer = yield* this.#writer()
      // InitProducerId has completed this id's transactions, so an entry that still has no marker belongs to a hanging
      // transaction.
      const isHanging = reader.state().open.some(({ producerId }) => producerId === writer.own.producerId)
      const open = isHanging ? [{ topic: topic.name, partition: LEDGER_PARTITION }] : []
      if (yield* this.#markerCheck.verifyAfterRecovery(writer, open)) yield* reader.toEnd
      this.#mayBeUnresolved = false
    })
  }

  *#writer(): Effect.fn.Return<ProducerEpoch, BindingStopped> {
    const own = yield* this.#producer.identity
    if (own === null) return yield* stopped("the producer has no producer id although InitProducerId succeeded")
    return { own, version: yield* this.#producer.version }
  }

  /**
   * Ends hanging transactions if the producer has been idle (R14). A failure here is only logged; it recurs in the next
   * transaction, which stops the lane.
   */
  readonly checkIdle: Effect.Effect<void, BindingStopped> = this.exclusively(Effect.gen({ self: this }, function*() {
    const isBusy = this.#open || this.#hasBegun
    this.#hasBegun = false
    if (isBusy) return
    if (!(yield* this.needsRecovery)) yield* this.#markerCheck.verifyIdle
    else if (yield* this.#markerCheck.isAnyOpen) yield* this.start
  }))

  /**
   * Waits until a transaction has ended, and prepares the next one while the lane's other producer has its turn (R17).
   *
   * Under transaction version 2, other processes rely on the coordinator's outcome to end a hanging transaction (R14). A renewal
   * erases that outcome, so the check for hanging transactions comes first.
   */
  readonly renewAhead: Effect.Effect<void, BindingStopped> = Effect.gen({ self: this }, function*() {
    yield* this.#renewalDue.await
    this.#renewalDue.closeUnsafe()
    if ((yield* this.#producer.version) === 1) {
      yield* this.#producer.renew()
      yield* this.#betweenTransactions(this.#markerCheck.verifyLast)
    } else {
      yield* this.#betweenTransactions(
        Effect.flatMap(this.#markerCheck.verifyLast, (hasEnded) => hasEnded ? this.#producer.renew() : Effect.void)
      )
    }
  })

  /** Skips the effect if a transaction is open or needs recovery. A check would take an open transaction for a hanging one. */
  #betweenTransactions(effect: Effect.Effect<unknown, BindingStopped>): Effect.Effect<unknown, BindingStopped> {
    return this.exclusively(
      Effect.flatMap(this.needsRecovery, (needsRecovery) => needsRecovery || this.#open ? Effect.void : effect)
    )
  }

  /** Completes a renewal that the next transaction has to wait for. The transaction's first write reports a failed check. */
  *#completeRenewal(): Effect.fn.Return<void> {
    const { verifyLast } = this.#markerCheck
    if ((yield* this.#producer.version) === 2) yield* this.#producer.renew(Effect.ignore(poll(verifyLast, END_CHECKS)))
    else yield* Effect.all([this.#producer.renew(), Effect.ignore(verifyLast)], { concurrency: "unbounded" })
  }

  /**
   * Splits the ranges into offsets that are already mirrored, in a transaction without a marker yet, or still to be written
   * (R3).
   */
  readonly triage = Effect.fnUntraced(
    { self: this },
    function*(this: LaneProducer, ranges: ReadonlyArray<SourceRange>): Effect.fn.Return<Triage, BindingStopped> {
      const triage: Record<keyof Triage, Array<SourceRange>> = { done: [], wait: [], ours: [] }
      const { reader, sourceClusterId } = this.#ledger
      for (const claim of claimsOf(sourceClusterId, ranges)) {
        yield* reader.until((state) => state.ready)
        const sorted = classifyClaim(reader.state(), claim)
        const topicId =
          ranges.find((range) => range.topic === claim.topic && range.partition === claim.slot.partition)?.topicId ??
            claim.slot.topicId
        for (const part of ["done", "wait", "ours"] as const) {
          for (const range of sorted[part]) {
            triage[part].push({ topic: claim.topic, topicId, partition: claim.slot.partition, ...range })
          }
        }
        if (sorted.blockingEntries.length > 0) yield* this.fenceIfStalled(sorted.blockingEntries)
      }
      return triage
    }
  )

  fenceIfStalled(entries: ReadonlyArray<UndecidedEntry>): Effect.Effect<number> {
    return this.#ledger.fencer.fenceExpired(entries, this.#ledger.reader.state().open, this.#ids)
  }

  /** Runs the effect without a concurrent idle check. */
  exclusively<A, E>(effect: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return this.#oneAtATime.withPermit(effect)
  }

  readonly begin: Effect.Effect<PipelinedTransaction, BindingStopped> = Effect.gen({ self: this }, function*() {
    if (!this.#mayBeUnresolved && this.#producer.needsRenewal()) yield* this.#completeRenewal()
    if (yield* this.needsRecovery) yield* this.start
    yield* Effect.mapError(this.#producer.begin, (error) => stopped(error.message))
    const writer = yield* this.#writer()
    this.#ledger.producerIds.add(writer.own.producerId)
    // This flag is cleared only when the outcome is known, so an interrupted transaction is followed by recovery.
    this.#mayBeUnresolved = true
    this.#open = true
    this.#hasBegun = true
    return new LedgerTransaction(this, this.#markerCheck.begin(writer)).bound
  })

  ended(outcome: Outcome): Outcome {
    this.#open = false
    this.#mayBeUnresolved = outcome.kind === "unknown"
    if (this.#producer.needsRenewal()) this.#renewalDue.openUnsafe()
    return outcome
  }
}

const openProducer = Effect.fnUntraced(function*(
  options: LedgerOptions & Pick<BoundLane, "afterInit" | "expectsFencing" | "mayWriteTo">,
  ledger: SharedLedger,
  purpose: string,
  transactionalId: string,
  ids: ReadonlyArray<string>
): Effect.fn.Return<LaneProducer, never, Scope.Scope> {
  const markerCheck = new MarkerCheck({
    cluster: options.target,
    purpose,
    transactionalId,
    ledger: () => ledger.reader.state(),
    log: options.log
  })
  const producer = yield* makeTransactionalProducer({
    ...options,
    cluster: options.target,
    purpose,
    transactionalId,
    gate: markerCheck,
    onWaiting: (reason) => options.onWaiting?.(transactionalId, reason)
  })
  return new LaneProducer(ledger, producer, markerCheck, ids)
})

/** Starts a producer's idle check and its renewals. No other fiber awaits them, so their errors are logged here. */
const startBackgroundWork = (
  bound: LaneProducer,
  log: LedgerOptions["log"]
): Effect.Effect<void, never, Scope.Scope> => {
  const problems = new LogOnChange((_level, message) => log("warn", message))
  const warnOnce = (message: string) =>
    Effect.sync(() => problems.report(bound.producer.transactionalId, "warn", message))
  const repeat = (step: Effect.Effect<void, BindingStopped>) =>
    step.pipe(
      Effect.catch(({ what }) => warnOnce(what)),
      Effect.catchDefect((defect) => warnOnce(`ledger: could not check for hanging transactions: ${String(defect)}`)),
      Effect.forever,
      Effect.forkScoped
    )
  return Effect.forEach([Effect.andThen(rest(IDLE_CHECK_MS), bound.checkIdle), bound.renewAhead], repeat, {
    discard: true
  })
}

/**
 * Alternates a lane's transactions between two producers. Commits stay in order (R10), but one transaction can write while the
 * previous one commits. This helps even without overlap: EndTxn returns before the markers are written, and the broker would
 * delay the same producer's next transaction in steps of 20 ms until they are.
 */
const alternateProducers = (lanes: readonly [LaneProducer, LaneProducer]): Binding => {
  const [first, second] = lanes
  let last: LaneProducer = second
  return {
    name: "ledger",
    guarantee: "exactly-once",
    kind: "pipelined",
    start: Effect.forEach(lanes, (lane) => lane.exclusively(Effect.suspend(() => lane.start)), { discard: true }),
    triage: (ranges) => last.triage(ranges),
    begin: Effect.gen(function*() {
      const [next, other] = last === first ? [second, first] : [first, second]
      // If the other producer's last outcome is unknown, use it now, so that it recovers before any new transaction begins
      // (R9).
      const now = (yield* other.needsRecovery) ? other : next
      last = now
      return yield* now.exclusively(now.begin)
    })
  }
}

const makeBinding = Effect.fnUntraced(function*(
  options: LedgerOptions & BoundLane,
  acquire: Effect.Effect<SharedLedger, BindingStopped, Scope.Scope>,
  lane: string
): Effect.fn.Return<Binding, BindingStopped, Scope.Scope> {
  const ledger = yield* acquire
  const purpose = `ledger-produce-${lane}`
  const ids = listLaneTransactionalIds(options.transactionalId(lane))
  const first = yield* openProducer(options, ledger, purpose, ids[0], ids)
  // A broker serves a connection's requests in order. Separate connections keep a commit from queuing after the next transaction's records.
  const second = yield* openProducer(options, ledger, `${purpose}${SECOND_ID_SUFFIX}`, ids[1], ids)
  // An open transaction blocks read_committed consumers, so a clean shutdown aborts both. This finalizer runs before either
  // producer releases its connections.
  yield* Effect.addFinalizer(() =>
    Effect.forEach(
      [first, second],
      ({ producer }) => Effect.timeoutOption(producer.abort, CLOSE_ABORT_MS),
      { concurrency: "unbounded", discard: true }
    )
  )
  // The background work is interrupted before that finalizer, which would otherwise wait for a renewal.
  for (const producer of [first, second]) yield* startBackgroundWork(producer, options.log)
  return alternateProducers([first, second])
})

const support = (options: LedgerOptions): Effect.Effect<Support, WireError> =>
  Effect.gen(function*() {
    const { flow, replicationFactor, source, target, targetAdmin = target } = options
    yield* source.retrying(source.clusterId)
    for (const api of [initProducerId, endTxn]) {
      const offered = yield* Effect.result(target.retrying(target.negotiate({ kind: "any" }, api)))
      if (offered._tag === "Success") continue
      if (offered.failure._tag !== "UnsupportedError") return yield* offered.failure
      return unsupported(`the target does not support transactions: ${offered.failure.message}`)
    }
    const topic = yield* ensureLedgerTopic({
      cluster: targetAdmin,
      flow,
      mode: "validate",
      uncorrected: options.memory?.uncorrected,
      ...(replicationFactor === undefined ? {} : { replicationFactor })
    })
    return topic.ok ? { supported: true } as const : unsupported(topic.reason, { isDenied: topic.isDenied === true })
  }).pipe(Effect.catch(unsupportedAfter))

export type LedgerCandidate = BindingCandidate & Required<Pick<BindingCandidate, "ledger">>

export const ledger = (options: LedgerOptions): LedgerCandidate => {
  const shared = sharedWhileUsed(openLedger(options))
  return {
    name: "ledger",
    guarantee: "exactly-once",
    support: support(options),
    make: (lane) => makeBinding({ ...options, ...lane }, shared, lane.name),
    ledger: shared
  }
}
