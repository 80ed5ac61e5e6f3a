/**
 * Notices a source that was restored from a backup while a flow without an offset map was down.
 *
 * A check compares a log with the last batch that the flow has stored for it. Such a flow stores a batch only now and then
 * (batchBudget.ts). After a kill, the stored batch may end at offset 100 although the flow has mirrored up to 150. If a restore has
 * replaced the records from 120 on, the check still finds the log intact.
 *
 * A restore affects many logs, so another one is likely to show it. Therefore such an "intact" is postponed until every log has had
 * its first check. If none has shown a restore, the verdict stands. Otherwise the log is checked again with `followsRestore`, and
 * that check no longer trusts the offsets from 100 to 150.
 */
import { type LogVerdict, showsRestore } from "./judgeLog.ts"
import type { CheckedPartition } from "./logEnds.ts"

/** `Log` is whatever the caller identifies a source partition by. */
export class RestoreEvidence<Log> {
  /** The logs that have no final verdict yet. */
  readonly #undecided: Set<Log>
  /** Those of them whose first check has not ended. */
  readonly #unchecked: Set<Log>
  #hasSeenRestore = false

  /** Takes the logs that an earlier run of the flow has mirrored. */
  constructor(logs: ReadonlyArray<Log>) {
    this.#undecided = new Set(logs)
    this.#unchecked = new Set(logs)
  }

  /** Whether the log's next check needs `followsRestore`. */
  mayBeRestored(log: Log): boolean {
    return this.#hasSeenRestore && this.#undecided.has(log)
  }

  /** A check that has failed has no verdict. It counts all the same, so that an offline partition delays no other. */
  addCheck(log: Log, { known, wasShort }: CheckedPartition, verdict: LogVerdict | undefined): void {
    if (verdict !== undefined && showsRestore(known, verdict)) this.#hasSeenRestore = true
    // A log that is too short for the first time may only have a new leader that is catching up.
    const needsSecondCheck = verdict?.kind === "short" && !wasShort
    if (!needsSecondCheck) this.#unchecked.delete(log)
  }

  /** Whether an "intact" from this check is final. */
  mayPass(log: Log, { followsRestore = false, needsMap: hasUncomparedOffsets }: CheckedPartition): boolean {
    const dependsOnOthers = hasUncomparedOffsets && !followsRestore && this.#undecided.has(log)
    return !dependsOnOthers || (this.#unchecked.size === 0 && !this.#hasSeenRestore)
  }

  /** The logs that need a check before the postponed verdicts can be decided. */
  listDue(): ReadonlyArray<Log> {
    return [...this.#hasSeenRestore ? this.#undecided : this.#unchecked]
  }

  /** Takes a log that has its final verdict, or that the flow no longer mirrors. */
  remove(log: Log): void {
    this.#undecided.delete(log)
    this.#unchecked.delete(log)
  }
}
