/**
 * Lets the flow check a source log before group sync translates an offset in it. Until the flow has found a truncation, its offset
 * map takes the new records for the lost ones, so a group that has read the former would be moved past the latter.
 */
import { Effect } from "effect"
import type { Positions } from "../kafka/admin/groupOffsets.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { MirroredPartition } from "../offsets/map/snapshot.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"

/** A log that cannot be checked has no leader, or a slow one. Its groups' last offsets must still reach the target. */
const CHECK_TIMEOUT = "3 seconds"

interface CheckedLog {
  /** See `Cluster.findInterruption`. */
  readonly interruption: number
  /** The latest leader epoch that a group has committed. */
  readonly epoch: number
}

type CommittedLog = MirroredPartition & Pick<CheckedLog, "epoch">
type AwaitIntact = (logs: ReadonlyArray<CommittedLog>) => Effect.Effect<void>

export class UncheckedLogs {
  readonly #source: Cluster
  #awaitIntact: AwaitIntact = () => Effect.void
  /** By partition name. */
  readonly #checked = new Map<string, CheckedLog>()

  constructor(source: Cluster) {
    this.#source = source
  }

  /** The truncation watch needs the offset map, so it is opened after group sync. */
  checkWith(awaitIntact: AwaitIntact): void {
    this.#awaitIntact = awaitIntact
  }

  /** Waits for the check of these offsets' logs, once after each start, lost connection or election. */
  check(topics: ReadonlyArray<MirroredTopic>, offsets: ReadonlyMap<string, Positions>): Effect.Effect<void> {
    return Effect.suspend(() => {
      const byName = new Map(topics.map((topic) => [topic.source, topic]))
      const due = new Map<string, CommittedLog>()
      for (const positions of offsets.values()) {
        for (const [name, { leaderEpoch: epoch = -1, partition, topic: source }] of positions) {
          const topic = byName.get(source)
          if (topic === undefined) continue
          const [last, interruption] = [this.#checked.get(name), this.#source.findInterruption(source, partition)]
          if (last?.interruption === interruption && epoch <= last.epoch) continue
          this.#checked.set(name, { interruption, epoch })
          due.set(name, { topic, partition, epoch })
        }
      }
      if (due.size === 0) return Effect.void
      return Effect.asVoid(Effect.timeoutOption(this.#awaitIntact([...due.values()]), CHECK_TIMEOUT))
    })
  }
}
