/**
 * Lets a restore that one log has shown count against the others, at the start of a flow without an offset map.
 *
 * Such a flow stores only a few batches while it runs (batchBudget.ts). After a kill, its ledger therefore has processed offsets for
 * which no batch vouches. Those logs pass only once every log has had its first check, and none has shown a restore.
 */
import { type LogVerdict, showsRestore } from "./judgeLog.ts"
import type { CheckedPartition } from "./logEnds.ts"

export class RestoreEvidence<P> {
  /** The logs that an earlier run has mirrored, and that this one has neither passed nor held. */
  readonly #undecided: Set<P>
  /** Those of them that may still show a restore. */
  readonly #awaited: Set<P>
  #isFound = false

  constructor(logs: ReadonlyArray<P>) {
    this.#undecided = new Set(logs)
    this.#awaited = new Set(logs)
  }

  /** Whether the log's next check must allow for a restore. */
  affects(log: P): boolean {
    return this.#isFound && this.#undecided.has(log)
  }

  /** A check without a verdict also ends the wait, so that an offline partition holds no other. */
  addCheck(log: P, { known, wasShort }: CheckedPartition, verdict: LogVerdict | undefined): void {
    if (verdict !== undefined && showsRestore(known, verdict)) this.#isFound = true
    if (verdict?.kind !== "short" || wasShort) this.#awaited.delete(log)
  }

  /** Whether an "intact" from this check is final. `needsMap` means that the flow has processed offsets past the log's last batch. */
  mayPass(log: P, { followsRestore = false, needsMap }: CheckedPartition): boolean {
    if (!needsMap || followsRestore || !this.#undecided.has(log)) return true
    return !this.#isFound && this.#awaited.size === 0
  }

  /** The logs that need another check before all can be decided. */
  listDue(): ReadonlyArray<P> {
    return [...this.#isFound ? this.#undecided : this.#awaited]
  }

  /** Takes a log that is decided, or that the flow no longer mirrors. */
  remove(log: P): void {
    this.#undecided.delete(log)
    this.#awaited.delete(log)
  }
}
