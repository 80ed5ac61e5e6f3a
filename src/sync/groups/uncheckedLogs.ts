/**
 * Finds the source logs in which group sync must not move a group, because they are not known to be intact. Until a truncated log
 * is replayed, the offset map takes the new records for the lost ones, so a group that has read the former would pass the latter.
 */
import { Effect } from "effect"
import type { Positions } from "../../kafka/admin/groupOffsets.ts"
import type { FindIntactLogs, QueriedLog } from "../../integrity/truncation/intactLogs.ts"
import { nameOf } from "../../integrity/truncation/logEnds.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"

/** A healthy log's check ends well within this time, so the same pass syncs its groups. */
const CHECK_WAIT = "3 seconds"
const POLL_MS = 50

/** Whether the log is known to be intact. If it is not, this requests its check. */
type ConfirmIntact = (log: QueriedLog) => boolean

/** By partition name. */
const listCommittedLogs = (topics: ReadonlyArray<MirroredTopic>, offsets: ReadonlyMap<string, Positions>) => {
  const byName = new Map(topics.map((topic) => [topic.source, topic]))
  const logs = new Map<string, QueriedLog>()
  for (const positions of offsets.values()) {
    for (const [name, { leaderEpoch: committedEpoch = -1, partition, topic: source }] of positions) {
      const topic = byName.get(source)
      if (topic === undefined || partition >= topic.partitions) continue
      if (committedEpoch > (logs.get(name)?.committedEpoch ?? -Infinity)) {
        logs.set(name, { topic, partition, committedEpoch })
      }
    }
  }
  return logs
}

/** Returns the names of these offsets' partitions whose logs are not known to be intact. Call it after reading the offsets. */
export const findUncheckedLogs = (
  findIntact: FindIntactLogs,
  topics: ReadonlyArray<MirroredTopic>,
  offsets: ReadonlyMap<string, Positions>
): Effect.Effect<ReadonlySet<string>> => {
  const logs = listCommittedLogs(topics, offsets)
  return Effect.map(findIntact([...logs.values()]), (intact) => new Set(logs.keys()).difference(intact))
}

/** Lets the frequent passes of a running flow use the results of its truncation watch, which costs no request. */
export class UncheckedLogs {
  #confirmIntact: ConfirmIntact = () => false
  /** A pass does not wait for these logs again, because that would delay all the others. */
  readonly #overdue = new Set<string>()

  /** The truncation watch needs the offset map, so it is opened after group sync. No log is intact until then. */
  checkWith(confirmIntact: ConfirmIntact): void {
    this.#confirmIntact = confirmIntact
  }

  readonly findIntact: FindIntactLogs = Effect.fnUntraced(
    { self: this },
    function*(this: UncheckedLogs, logs: ReadonlyArray<QueriedLog>) {
      let open = logs
      const isWorthWaiting = (): boolean => {
        open = open.filter((log) => !this.#confirmIntact(log))
        return open.some((log) => !this.#overdue.has(nameOf(log)))
      }
      if (isWorthWaiting()) {
        yield* Effect.timeoutOption(Effect.repeat(Effect.sleep(POLL_MS), { while: isWorthWaiting }), CHECK_WAIT)
      }
      for (const log of logs) this.#overdue.delete(nameOf(log))
      for (const log of open) this.#overdue.add(nameOf(log))
      return new Set(logs.map(nameOf)).difference(this.#overdue)
    }
  )
}
