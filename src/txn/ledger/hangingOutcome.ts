/**
 * Determines the outcome of a hanging transaction that another process ran (ledger rule R14). No I/O.
 *
 * The outcome comes from the transaction's marker in the ledger, or from the coordinator until an InitProducerId erases it there. Under
 * version 1, neither counts, because either may belong to another transaction. A transaction has aborted if a ledger that was read from
 * its first record has no entry for it.
 */
import type { CoordinatorDecision } from "./hanging.ts"
import type { LedgerState } from "./ledgerState.ts"
import type { TransactionIdentity } from "./rules.ts"

export type TransactionHistory = Pick<LedgerState, "isComplete" | "outcomeOf" | "versionOf">

export interface OutcomeEvidence {
  /** Must be read to its end after `decision` was fetched. */
  readonly ledger: TransactionHistory
  readonly decision: CoordinatorDecision | null
  /** The transaction's version if the ledger does not show it. */
  readonly defaultVersion: 1 | 2
}

/**
 * The version with which a transaction was written, which may be older than the target's. If it has no entry, an entry of the next
 * epoch can still show version 1.
 */
export const determineVersion = (
  { epoch, producerId }: TransactionIdentity,
  { defaultVersion, ledger }: Omit<OutcomeEvidence, "decision">
): 1 | 2 => ledger.versionOf(producerId, epoch) ?? (ledger.versionOf(producerId, epoch + 1) === 1 ? 1 : defaultVersion)

/** Returns null if the outcome cannot be determined. */
export const determineOutcome = (
  transaction: TransactionIdentity,
  evidence: OutcomeEvidence
): CoordinatorDecision["outcome"] | null => {
  const { epoch, producerId } = transaction
  const { decision, ledger } = evidence
  const recorded = ledger.outcomeOf(producerId, epoch)
  // Under version 1, the coordinator's next epoch may be that of the next transaction (R17). An entry proves nothing either,
  // because releases up to 0.9.0 used one epoch for many transactions.
  if (determineVersion(transaction, evidence) === 2) {
    if (recorded === "committed" || recorded === "aborted") return recorded
    if (decision?.producerId === producerId && decision.epoch === epoch + 1) return decision.outcome
  }
  // Every committed transaction has an entry.
  return recorded === null && ledger.isComplete ? "aborted" : null
}
