/**
 * Finds the source logs in which group sync must not move a group, because they are not known to be intact. Until a truncated log
 * is replayed, the offset map takes the new records for the lost ones, so a group that has read the former would pass the latter.
 */
import { Effect } from "effect"
import type { Positions } from "../kafka/admin/groupOffsets.ts"
import type { MirroredPartition } from "../offsets/map/snapshot.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"

/** A healthy log's check ends well within this time, so the same pass syncs its groups. */
const CHECK_WAIT = "3 seconds"
const POLL_MS = 50

/** `epoch`: the latest leader epoch that a group has committed in the log, or -1. */
type CommittedLog = MirroredPartition & { readonly epoch: number }
/** Whether the log is known to be intact. If it is not, this requests its check. */
type ConfirmIntact = (log: CommittedLog) => boolean

/** By partition name. */
const listCommittedLogs = (topics: ReadonlyArray<MirroredTopic>, offsets: ReadonlyMap<string, Positions>) => {
  const byName = new Map(topics.map((topic) => [topic.source, topic]))
  const logs = new Map<string, CommittedLog>()
  for (const positions of offsets.values()) {
    for (const [name, { leaderEpoch: epoch = -1, partition, topic: source }] of positions) {
      const topic = byName.get(source)
      if (topic === undefined || partition >= topic.partitions) continue
      if (epoch > (logs.get(name)?.epoch ?? -Infinity)) logs.set(name, { topic, partition, epoch })
    }
  }
  return logs
}

export class UncheckedLogs {
  #confirmIntact: ConfirmIntact = () => true
  /** The last pass's result. A pass does not wait for these logs again, because that would delay all the others. */
  #unchecked: ReadonlySet<string> = new Set()

  /** The truncation watch needs the offset map, so it is opened after group sync. */
  checkWith(confirmIntact: ConfirmIntact): void {
    this.#confirmIntact = confirmIntact
  }

  /** Returns the names of these offsets' partitions whose logs are not known to be intact. Call it after reading the offsets. */
  readonly find = Effect.fnUntraced(
    { self: this },
    function*(this: UncheckedLogs, topics: ReadonlyArray<MirroredTopic>, offsets: ReadonlyMap<string, Positions>) {
      const open = listCommittedLogs(topics, offsets)
      const isWorthWaiting = (): boolean => {
        for (const [name, log] of open) if (this.#confirmIntact(log)) open.delete(name)
        return open.keys().some((name) => !this.#unchecked.has(name))
      }
      if (isWorthWaiting()) {
        yield* Effect.timeoutOption(Effect.repeat(Effect.sleep(POLL_MS), { while: isWorthWaiting }), CHECK_WAIT)
      }
      this.#unchecked = new Set(open.keys())
      return this.#unchecked
    }
  )
}
