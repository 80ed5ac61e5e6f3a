/**
 * Lets the flow check a source log before group sync translates an offset in it. Until the flow has found a truncation, its offset
 * map takes the new records for the lost ones, so a group that has read the former would be moved past the latter.
 */
import { Effect } from "effect"
import type { Positions } from "../kafka/admin/groupOffsets.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { SelectIntact } from "../offsets/onlyCopies.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"

/** A log that cannot be checked has no leader, or a slow one. Its groups' last offsets must still reach the target. */
const CHECK_TIMEOUT = "3 seconds"

interface CheckedLog {
  /** See `Cluster.findInterruption`. */
  readonly interruption: number
  /** The latest leader epoch that a group has committed. */
  readonly epoch: number
}

export class UncheckedLogs {
  readonly #source: Cluster
  #selectIntact: SelectIntact | null = null
  /** By partition name. */
  readonly #checked = new Map<string, CheckedLog>()

  constructor(source: Cluster) {
    this.#source = source
  }

  /** The truncation watch needs the offset map, so it is opened after group sync. */
  checkWith(selectIntact: SelectIntact): void {
    this.#selectIntact = selectIntact
  }

  /** Checks the topics of these offsets after a start, a lost connection or an election. Otherwise sends no request. */
  check(topics: ReadonlyArray<MirroredTopic>, offsets: ReadonlyMap<string, Positions>): Effect.Effect<void> {
    return Effect.suspend(() => {
      if (this.#selectIntact === null) return Effect.void
      const changed = new Set<string>()
      for (const positions of offsets.values()) {
        for (const [name, { leaderEpoch: epoch = -1, partition, topic }] of positions) {
          const [last, interruption] = [this.#checked.get(name), this.#source.findInterruption(topic, partition)]
          if (last?.interruption === interruption && epoch <= last.epoch) continue
          this.#checked.set(name, { interruption, epoch })
          changed.add(topic)
        }
      }
      const due = topics.filter(({ source }) => changed.has(source))
      return due.length === 0
        ? Effect.void
        : Effect.asVoid(Effect.timeoutOption(this.#selectIntact(due), CHECK_TIMEOUT))
    })
  }
}
