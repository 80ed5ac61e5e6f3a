/**
 * Ledger rule R14: a producer adds a partition to a transaction only after verifying that its previous transaction has ended there.
 * A marker ends all of a producer's open records, so after a hanging transaction (hanging.ts) one marker would end both.
 *
 * There are two proofs, and neither depends on a clock:
 * - The last stable offset is past the transaction's records. This is the usual case, and costs one request per leader.
 * - The coordinator has no markers in flight, and after that the leader has nothing open. The order matters: a marker that only
 *   the leader has can be lost with the leader. A transaction that is still open then is hanging, and gets its outcome's marker.
 *
 * After a recovery (R8), the lane does not know which partitions were written earlier under its transactional id, so it checks each
 * before its first write there. It also checks when it has been idle for a second or two, so that a hanging transaction does not keep
 * blocking consumers. An idle lane only logs an unknown outcome, and stops when it begins its next transaction.
 *
 * A marker that the broker has not confirmed is sent again. The first request may still arrive, and would end a new transaction that has
 * the marker's epoch, so the producer gets a new epoch before it writes again.
 */
import { Effect, Semaphore } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import {
  CONCURRENT_TRANSACTIONS,
  LEADER_NOT_AVAILABLE,
  NOT_ENOUGH_REPLICAS
} from "../../kafka/wire/protocol/errorCodes.ts"
import { ConnectionError } from "../../kafka/wire/errors.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { BindingStopped, describeProblem } from "../bindingErrors.ts"
import type { PartitionGate } from "../producer/partitionGate.ts"
import { TransactionMustAbort } from "../producer/produceErrors.ts"
import type { Withheld } from "../producer/produceRequest.ts"
import {
  type CoordinatorDecision,
  fetchDecision,
  describeHanging,
  markerEpoch,
  fetchMarkerStatus,
  type OpenTransaction,
  findOpenTransactions,
  adviseUnknownOutcome,
  adviseFailedMarker,
  writeMarker
} from "./hanging.ts"
import { determineOutcome, determineVersion, type TransactionHistory } from "./hangingOutcome.ts"
import {
  type RequestContext,
  isPermanentRejection,
  lastStableOffsets,
  mayStillArrive,
  type UnreachablePartitions
} from "./leaderRequests.ts"
import type { TransactionIdentity } from "./rules.ts"
import type { ProducerId } from "../../kafka/wire/protocol/bytes.ts"

/** How often an unresponsive leader is retried for partitions that the lane is not writing to. */
const RECHECK_MS = 10_000

/** Null: unknown. */
type KnownOutcome = CoordinatorDecision["outcome"] | null

/** A producer under one epoch. */
export interface ProducerEpoch {
  readonly own: TransactionIdentity
  readonly version: 1 | 2
}

/** A transaction of this producer. */
export interface TrackedTransaction extends ProducerEpoch {
  /** "aborted" until the commit is requested; then null until the outcome is known. */
  outcome: KnownOutcome
}

/** A partition where the producer's transaction is not yet verified to have ended. */
interface UnverifiedPartition extends TopicPartition {
  readonly producerId: ProducerId
  /** The transaction to verify. Null stands for any transaction from before the last InitProducerId. */
  readonly transaction: TrackedTransaction | null
  /** The offset of the transaction's last batch here, or -1 if unknown. */
  offset: number
  /** A hanging transaction whose marker was sent but not confirmed. Only the leader may have that marker. */
  unconfirmed: OpenTransaction | null
  /** Why the last check failed, which is why writes to the partition are withheld. */
  withheld: Withheld | null
  /** Until this monotonic time, the partition is checked only if a write is waiting for it. */
  nextCheckMs: number
}

export interface MarkerCheckOptions {
  readonly cluster: Cluster
  readonly purpose: string
  readonly transactionalId: string
  readonly ledger: () => TransactionHistory
  readonly log: (level: "debug" | "info" | "warn", message: string) => void
}

interface CheckResult extends Pick<UnreachablePartitions<UnverifiedPartition>, "connectionError"> {
  readonly marked?: boolean
}

export class MarkerCheck implements PartitionGate {
  readonly #options: MarkerCheckOptions
  readonly #unverified = new Map<string, UnverifiedPartition>()
  /** Partitions verified since InitProducerId. All of this producer's later writes to them are tracked here. */
  readonly #verified = new Set<string>()
  /** "producerId/epoch" of our own markers that got no response and may still reach the broker. */
  readonly #markersInFlight = new Set<string>()
  /** Checks run one at a time: a second marker would end the records written after the first. */
  readonly #oneAtATime = Semaphore.makeUnsafe(1)
  #writer: ProducerEpoch = { own: { producerId: -1, epoch: -1 }, version: 1 }
  #last: TrackedTransaction | null = null
  /** True from the start of a transaction until its first write. */
  #isNew = false
  /** How the id's last transaction ended according to the coordinator, read before InitProducerId erased it. */
  #decision: CoordinatorDecision | null = null

  constructor(options: MarkerCheckOptions) {
    this.#options = options
  }

  /** Call when a transaction begins. */
  begin(writer: ProducerEpoch): TrackedTransaction {
    this.#writer = writer
    this.#last = { ...writer, outcome: "aborted" }
    this.#isNew = true
    return this.#last
  }

  isOpen(at: TopicPartition): boolean {
    return this.#last !== null && this.#unverified.get(partitionNameOf(at))?.transaction === this.#last
  }

  /**
   * Call before the open transaction writes to these partitions. Checks once that earlier transactions have ended there; the
   * first call also checks all other partitions of those transactions. The producer retries unverified partitions through
   * `open`. Fails if a hanging transaction cannot be ended.
   */
  readonly admit = Effect.fnUntraced(
    { self: this },
    function*(this: MarkerCheck, partitions: ReadonlyArray<TopicPartition>): Effect.fn.Return<void, BindingStopped> {
      const blocked = this.#enter(partitions)
      const due = yield* this.#dueForCheck(
        this.#isNew ? this.#unverified.values().filter(({ transaction }) => transaction !== this.#last) : blocked
      )
      this.#isNew = false
      if (due.length === 0) return
      yield* this.#verify(due)
      this.#enter(blocked)
    }
  )

  open(partitions: ReadonlyArray<TopicPartition>, timeoutMs: number): ReturnType<PartitionGate["open"]> {
    return Effect.gen({ self: this }, function*() {
      // Aborting is safe: the partition was not added, so it gets no marker. The next transaction hits the same error and
      // stops the lane.
      const { connectionError } = yield* Effect.mapError(
        this.#verify(this.#enter(partitions), timeoutMs),
        ({ what }) => new TransactionMustAbort({ what })
      )
      // After this failure the producer calls InitProducerId, which moves it past the marker's epoch.
      if (this.#needsNewEpoch) {
        return yield* new TransactionMustAbort({
          what:
            "a WriteTxnMarkers request got no response and could still end this transaction; retrying with a new epoch"
        })
      }
      if (connectionError !== undefined) {
        const { isAvoided = false, message: what } = connectionError
        const address = this.#options.cluster.name
        return yield* new ConnectionError({ address, kind: "timeout", outcome: "unsent", what, isAvoided })
      }
      return new Map(this.#enter(partitions).map((at) => [partitionNameOf(at), at.withheld ?? NO_LEADER]))
    })
  }

  /** Records that the open transaction wrote a batch at this offset. */
  recordWrite(at: TopicPartition, offset: number): void {
    const unverified = this.#unverified.get(partitionNameOf(at))
    if (unverified !== undefined) unverified.offset = Math.max(unverified.offset, offset)
  }

  /** For an idle lane whose outcomes are all known. Ends hanging transactions, so that consumers need not wait for the lane's next write. */
  get verifyIdle(): Effect.Effect<void, BindingStopped> {
    return Effect.flatMap(this.#dueForCheck(this.#unverified.values()), (due) => Effect.asVoid(this.#verify(due)))
  }

  /** Between two transactions. Makes one attempt to verify that the last one has ended everywhere, and returns whether it has. */
  get verifyLast(): Effect.Effect<boolean, BindingStopped> {
    const listLeft = () => [...this.#unverified.values().filter(({ transaction }) => transaction === this.#last)]
    return Effect.suspend(() => Effect.map(this.#verify(listLeft()), () => listLeft().length === 0))
  }

  /** For an idle lane with an unknown outcome. True if this producer has a transaction open in any partition. */
  get isAnyOpen(): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function*() {
      const { cluster, purpose } = this.#options
      const due = yield* this.#dueForCheck(this.#unverified.values())
      const described = yield* findOpenTransactions(cluster, purpose, due)
      // This response does not prove that the transactions have ended, so the partitions stay unverified until recovery (R8).
      yield* this.#postpone({ later: due })
      return described.open.some((at) => this.#isOwn(at))
    })
  }

  /** First step of recovery (R8): reads the coordinator's decision before InitProducerId erases it. */
  get readCoordinatorDecision(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      if (this.#last !== null && this.#last.outcome !== null) return
      const { cluster, purpose, transactionalId } = this.#options
      this.#decision = (yield* fetchDecision(cluster, purpose, transactionalId)) ?? this.#decision
    })
  }

  /**
   * Last step of recovery (R8), after InitProducerId and after reading the ledger to its end. `more`: partitions where an earlier
   * process left a transaction open. Returns true if markers were written.
   */
  verifyAfterRecovery(
    writer: ProducerEpoch,
    more: ReadonlyArray<TopicPartition>
  ): Effect.Effect<boolean, BindingStopped> {
    return Effect.suspend(() => {
      if (this.#last !== null) this.#last.outcome ??= this.#recordedOutcome(this.#last)
      this.#writer = writer
      // Verify every partition again, because another process may have used the transactional id meanwhile.
      this.#verified.clear()
      this.#markersInFlight.clear()
      for (const at of more) if (!this.#unverified.has(partitionNameOf(at))) this.#track(at, null)
      for (const at of this.#unverified.values()) at.offset = -1
      return Effect.map(this.#verify([...this.#unverified.values()]), ({ marked = false }) => marked)
    })
  }

  #track({ partition, topic }: TopicPartition, transaction: TrackedTransaction | null): UnverifiedPartition {
    const { producerId } = this.#writer.own
    const unverified: UnverifiedPartition = {
      topic,
      partition,
      producerId,
      transaction,
      offset: -1,
      unconfirmed: null,
      withheld: null,
      nextCheckMs: 0
    }
    this.#unverified.set(partitionNameOf(unverified), unverified)
    return unverified
  }

  /**
   * Whether a marker in flight has the producer's current epoch. It would end a transaction of that epoch: brokers reject only
   * lower epochs, except under transaction version 2 from Kafka 4.2 on (KIP-1228).
   */
  get #needsNewEpoch(): boolean {
    const { epoch, producerId } = this.#writer.own
    return this.#markersInFlight.has(`${producerId}/${epoch}`)
  }

  /**
   * Lets the open transaction write to each partition where all earlier transactions are verified to have ended. Returns the
   * other partitions.
   */
  #enter(partitions: ReadonlyArray<TopicPartition>): ReadonlyArray<UnverifiedPartition> {
    const blocked = new Set<UnverifiedPartition>()
    const mayEnter = !this.#needsNewEpoch
    for (const at of partitions) {
      const key = partitionNameOf(at)
      const unverified = this.#unverified.get(key) ??
        this.#track(at, mayEnter && this.#verified.has(key) ? this.#last : null)
      if (unverified.transaction !== this.#last) blocked.add(unverified)
    }
    return [...blocked]
  }

  #dueForCheck(partitions: Iterable<UnverifiedPartition>): Effect.Effect<ReadonlyArray<UnverifiedPartition>> {
    const all = [...partitions]
    return Effect.map(nowMs, (now) => all.filter(({ nextCheckMs }) => nextCheckMs <= now))
  }

  /** False for a transaction with a newer epoch: it belongs to the producer that fenced this one, and may still be running. */
  #isOwn({ epoch, producerId }: OpenTransaction): boolean {
    const { own } = this.#writer
    return producerId !== own.producerId || epoch <= own.epoch
  }

  #markVerified(at: UnverifiedPartition): void {
    this.#unverified.delete(partitionNameOf(at))
    this.#verified.add(partitionNameOf(at))
  }

  #postpone({ later }: UnreachablePartitions<UnverifiedPartition>, why = NO_LEADER): Effect.Effect<void> {
    return Effect.map(nowMs, (now) => {
      for (const at of later) {
        at.withheld = why
        at.nextCheckMs = now + RECHECK_MS
      }
    })
  }

  /** Makes one attempt to verify that the transactions in these partitions have ended. */
  #verify(
    partitions: ReadonlyArray<UnverifiedPartition>,
    timeoutMs?: number
  ): Effect.Effect<CheckResult, BindingStopped> {
    const { cluster, purpose } = this.#options
    return this.#oneAtATime.withPermit(
      Effect.gen(() => this.#verifyByStableOffset({ cluster, purpose, timeoutMs }, partitions))
    )
  }

  *#verifyByStableOffset(
    context: RequestContext,
    partitions: ReadonlyArray<UnverifiedPartition>
  ): Effect.fn.Return<CheckResult, BindingStopped> {
    const isUnverified = (at: UnverifiedPartition) => this.#unverified.get(partitionNameOf(at)) === at
    // ListOffsets is sent even without an offset to compare, to confirm the leader: followers also respond to
    // DescribeProducers.
    const stable = yield* lastStableOffsets(context, partitions.filter(isUnverified))
    for (const [at, lastStable] of stable.found) {
      const offset = at.unconfirmed?.start ?? at.offset
      if (offset >= 0 && lastStable > offset) this.#markVerified(at)
    }
    yield* this.#postpone(stable)
    const unreachable = new Set(stable.later)
    const rest = partitions.filter((at) => isUnverified(at) && !unreachable.has(at))
    const result = rest.length === 0 ? {} : yield* this.#verifyByProducerState(context, rest)
    return { ...result, connectionError: stable.connectionError ?? result.connectionError }
  }

  *#verifyByProducerState(
    context: RequestContext,
    partitions: ReadonlyArray<UnverifiedPartition>
  ): Effect.fn.Return<CheckResult, BindingStopped> {
    const { cluster, purpose, transactionalId } = this.#options
    // InitProducerId has already waited for the markers of earlier transactions.
    const markers = partitions.every(({ transaction }) => transaction === null)
      ? "sent"
      : yield* fetchMarkerStatus(context, transactionalId)
    if (markers !== "sent") {
      for (const at of partitions) {
        if (markers === "unavailable") this.#markVerified(at)
        else at.withheld = markers === "in flight" ? MARKERS_IN_FLIGHT : NO_COORDINATOR
      }
      return {}
    }
    const described = yield* findOpenTransactions(cluster, purpose, partitions, context.timeoutMs)
    yield* this.#postpone(described)
    const unreachable = new Set(described.later)
    const hanging = described.open.filter((at) => this.#isOwn(at))
    const byName = new Map(hanging.map((at) => [partitionNameOf(at), at]))
    let marked = false
    for (const at of partitions) {
      if (unreachable.has(at)) continue
      const open = byName.get(partitionNameOf(at)) ?? at.unconfirmed
      if (open === null) this.#markVerified(at)
      else yield* this.#endHanging(at, open)
      marked ||= open !== null
    }
    return { connectionError: described.connectionError, marked }
  }

  *#endHanging(at: UnverifiedPartition, open: OpenTransaction): Effect.fn.Return<void, BindingStopped> {
    const { cluster, log, purpose, transactionalId } = this.#options
    const { outcome, version } = this.#identify(open, at.transaction)
    const description = describeHanging(cluster, open, transactionalId)
    at.nextCheckMs = 0
    if (outcome === null) {
      return yield* new BindingStopped({
        binding: "ledger",
        ...adviseUnknownOutcome(description, cluster, open, version)
      })
    }
    const before = at.unconfirmed
    at.unconfirmed = open
    const marker = `${open.producerId}/${markerEpoch(open, version)}`
    const wasInFlight = this.#markersInFlight.has(marker)
    // Counted as in flight before it is sent, so that it still counts if the request is interrupted.
    this.#markersInFlight.add(marker)
    const written = yield* Effect.result(writeMarker(cluster, purpose, open, outcome === "committed", version))
    if (!wasInFlight && (written._tag === "Success" || !mayStillArrive(written.failure))) {
      this.#markersInFlight.delete(marker)
    }
    if (written._tag === "Success") {
      this.#markVerified(at)
      return log("warn", `${description}; it was ${outcome}, and onceover has now written the marker`)
    }
    const problem = adviseFailedMarker(description, cluster, open, version, outcome, written.failure.message)
    if (!isPermanentRejection(written.failure)) {
      return yield* this.#postpone({ later: [at] }, { code: NOT_ENOUGH_REPLICAS, detail: describeProblem(problem) })
    }
    // The marker was rejected, so it is not in the log. An operator has to end the transaction.
    at.unconfirmed = before
    return yield* new BindingStopped({ binding: "ledger", ...problem })
  }

  /** The outcome and version of a hanging transaction, which is either the tracked one or that of an earlier process. */
  #identify(open: OpenTransaction, tracked: TrackedTransaction | null): Omit<TrackedTransaction, "own"> {
    if (tracked?.own.epoch === open.epoch) {
      return { outcome: tracked.outcome ?? this.#recordedOutcome(tracked), version: tracked.version }
    }
    const defaultVersion = (tracked ?? this.#writer).version
    const evidence = { ledger: this.#options.ledger(), decision: this.#decision, defaultVersion }
    return { outcome: determineOutcome(open, evidence), version: determineVersion(open, evidence) }
  }

  #recordedOutcome({ own, version }: ProducerEpoch): KnownOutcome {
    const inLedger = this.#options.ledger().outcomeOf(own.producerId, own.epoch)
    if (inLedger === "committed" || inLedger === "aborted") return inLedger
    const { epoch, outcome, producerId } = this.#decision ?? { epoch: -1, outcome: null, producerId: -1 }
    return producerId === own.producerId && epoch === own.epoch + (version === 2 ? 1 : 0) ? outcome : null
  }
}

// Reasons to withhold a batch. Each has the error code that a broker would return in the same situation.
const NO_LEADER: Withheld = {
  code: LEADER_NOT_AVAILABLE,
  detail: "no leader is available to check for a hanging transaction"
}
const NO_COORDINATOR: Withheld = { code: NOT_ENOUGH_REPLICAS, detail: "the transaction coordinator is not responding" }
const MARKERS_IN_FLIGHT: Withheld = {
  code: CONCURRENT_TRANSACTIONS,
  detail: "the previous transaction's markers are still being written"
}
