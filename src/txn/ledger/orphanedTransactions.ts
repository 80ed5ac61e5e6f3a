/**
 * Ends hanging transactions (hanging.ts) that no lane will end itself: the lane never restarted, or it no longer writes to the
 * partition. Until then, read_committed consumers cannot read past them. Part of ledger rule R14.
 *
 * Only on a target with transaction version 2, although the transaction itself may have version 1. Once the coordinator is two
 * epochs ahead, the marker cannot end a newer transaction, however late it arrives.
 */
import { Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { type BindingStopped, describeProblem } from "../bindingErrors.ts"
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"
import { defaultProducerSettings } from "../producer/producerSettings.ts"
import { acquireProducerId } from "../producer/initProducerId.ts"
import {
  describeHanging,
  type OpenTransaction,
  findOpenTransactions,
  describeTransaction,
  adviseUnknownOutcome,
  adviseFailedMarker,
  isIdle,
  toDecision,
  writeMarker
} from "./hanging.ts"
import { determineOutcome } from "./hangingOutcome.ts"
import { listFlowTransactions } from "./knownTransactions.ts"
import type { LedgerReader } from "./reader.ts"

export interface OrphanedTransactionOptions {
  readonly cluster: Cluster
  readonly flow: string
  /** A label for the broker connections. Requests with different labels use different connections. */
  readonly purpose: string
  readonly ledger: {
    readonly hangingOutcomes: Map<string, TransactionResult>
    readonly reader: LedgerReader
  }
  /**
   * True if a live lane would have ended this transaction by now. Writing its marker from here may fence that lane, which
   * aborts any transaction that the lane has begun since.
   */
  readonly isOrphaned: (at: OpenTransaction, transactionalId: string) => boolean
  readonly log: (level: "info" | "warn", message: string) => void
}

export type TransactionResult = "committed" | "aborted"

/** The transaction version of the markers written here. */
const VERSION = 2

const sendMarker = (
  { cluster, purpose }: OrphanedTransactionOptions,
  at: OpenTransaction,
  outcome: TransactionResult
) => cluster.retrying(writeMarker(cluster, purpose, at, outcome === "committed", VERSION), { topic: at.topic })

const endOne = (options: OrphanedTransactionOptions, at: OpenTransaction, transactionalId: string) =>
  Effect.gen(function*() {
    const { cluster, ledger: { hangingOutcomes, reader }, log, purpose } = options
    const state = yield* describeTransaction(cluster, purpose, transactionalId)
    if (state === null || state.producerId !== at.producerId || state.producerEpoch <= at.epoch) return
    const isLast = state.producerEpoch === at.epoch + 1
    // Either the coordinator is still writing the markers, or the lane has begun its next transaction and will end this one
    // itself.
    if (isLast && !isIdle(state)) return
    // Only now is the ledger sure to have the entries of all transactions that the coordinator has completed.
    yield* reader.toEnd
    const isStillOpen = Effect.map(
      findOpenTransactions(cluster, purpose, [at]),
      ({ open }) => open.some(({ epoch, start }) => epoch === at.epoch && start === at.start)
    )
    // If a marker has arrived since the first check, do not fence the lane.
    if (!(yield* isStillOpen)) return
    const name = `${at.producerId}/${at.epoch}`
    const outcome = hangingOutcomes.get(name) ??
      determineOutcome(at, { ledger: reader.state(), decision: toDecision(state), defaultVersion: VERSION })
    const description = describeHanging(cluster, at, transactionalId)
    if (outcome === null) return log("warn", describeProblem(adviseUnknownOutcome(description, cluster, at, VERSION)))
    // Remember the outcome: fencing erases it on the coordinator, and the transaction may hang in other partitions too.
    hangingOutcomes.set(name, outcome)
    const repair = Effect.gen(function*() {
      if (isLast) {
        yield* acquireProducerId({ ...defaultProducerSettings, cluster, transactionalId, purpose })
        // Check again: before it was fenced, the lane may have written the marker itself, and then new records that a second
        // marker would end.
        if (!(yield* isStillOpen)) return
      }
      yield* sendMarker(options, at, outcome)
      log("warn", `${description}; it was ${outcome}, and onceover has now written the marker`)
    })
    yield* Effect.catch(
      repair,
      ({ message }) =>
        Effect.sync(() =>
          log("warn", describeProblem(adviseFailedMarker(description, cluster, at, VERSION, outcome, message)))
        )
    )
  })

/** Ends the transactions that any lane of this flow has left hanging in these partitions. */
export const endOrphanedTransactions = Effect.fnUntraced(function*(
  options: OrphanedTransactionOptions,
  partitions: ReadonlyArray<TopicPartition>
): Effect.fn.Return<void, WireError | BindingStopped> {
  const { cluster, flow, isOrphaned, purpose } = options
  if (partitions.length === 0 || ((yield* cluster.features).get("transaction.version") ?? 0) < 2) return
  const { open } = yield* findOpenTransactions(
    cluster,
    purpose,
    partitions.map((at) => ({ ...at, producerId: null }))
  )
  if (open.length === 0) return
  const known = yield* listFlowTransactions(cluster, flow)
  for (const at of open) {
    const owner = known.find(({ binding, producerId }) => binding === "ledger" && producerId === at.producerId)
    if (owner !== undefined && isOrphaned(at, owner.transactionalId)) {
      yield* endOne(options, at, owner.transactionalId)
    }
  }
})
