/**
 * Remembers which source offset each synced target offset was translated from. Kafka does not record who committed an offset, and
 * the commit metadata belongs to the application. So only this shows that a group is ahead on the target because it was reset on
 * the source. If an entry is missing, the operator is asked instead.
 *
 * Groups commit all the time, and every command reads the whole control topic. So the service stores the entries within a budget,
 * and beyond it only when it notices a reset and when it stops.
 */
import { Effect } from "effect"
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import { CommitWatch } from "./commitWatch.ts"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import { planAheadRecords } from "./aheadGroups.ts"
import type { GroupOffset } from "./groupOffset.ts"
import { planKeptGroups, planSynced, readStoredGroups } from "../../flow/state/groups.ts"

const BURST_BYTES = 256 * 1024
/** About 3 MB a week, which is how long a broker by default leaves a segment uncompacted. */
const BYTES_PER_SECOND = 5
const WRITE_TIMEOUT_MS = 2_000

type OffsetPair = readonly [source: number, target: number]

interface KnownTopic {
  /** The group and the target topic. */
  readonly key: readonly [string, string]
  readonly partitions: Map<number, OffsetPair>
}

export class SyncedOffsets {
  readonly controlLog: ControlLog
  readonly commits: CommitWatch
  readonly #topics = new Map<string, KnownTopic>()
  readonly #unstored = new Set<KnownTopic>()
  #budget = BURST_BYTES
  #refilledAtMs = -Infinity

  constructor(controlLog: ControlLog) {
    this.controlLog = controlLog
    this.commits = new CommitWatch({ cached: () => controlLog.cached(), write: (records) => this.write(records) })
  }

  #readStored(key: KnownTopic["key"]): Map<number, OffsetPair> {
    const stored = readStoredGroups(this.controlLog.cached()).findSynced(...key) ?? []
    return new Map(stored.map(({ partition, sourceOffset, targetOffset }) => [partition, [sourceOffset, targetOffset]]))
  }

  /** The source offset that was synced as the target offset `offset`. Null if none is known. */
  findSource(group: string, { partition, topic }: TopicPartition, offset: number): number | null {
    const own = this.#topics.get(JSON.stringify([group, topic]))?.partitions.get(partition)
    // Another process may have synced the group since.
    const pair = own?.[1] === offset ? own : this.#readStored([group, topic]).get(partition)
    return pair?.[1] === offset ? pair[0] : null
  }

  /** Whether the flow has synced any offset of the group in the target partition. */
  has(group: string, { partition, topic }: TopicPartition): boolean {
    return this.#topics.get(JSON.stringify([group, topic]))?.partitions.has(partition) === true ||
      this.#readStored([group, topic]).has(partition)
  }

  add(group: string, { partition, topic }: TopicPartition, pair: OffsetPair): void {
    const key = [group, topic] as const
    const name = JSON.stringify(key)
    const synced = this.#topics.getOrInsertComputed(name, () => ({ key, partitions: this.#readStored(key) }))
    const known = synced.partitions.get(partition)
    if (known?.[0] === pair[0] && known[1] === pair[1]) return
    synced.partitions.set(partition, pair)
    this.#unstored.add(synced)
  }

  /** Returns whether it succeeded. */
  write(records: ReadonlyArray<ControlRecord>): Effect.Effect<boolean> {
    if (records.length === 0) return Effect.succeed(true)
    return Effect.isSuccess(Effect.timeout(Effect.interruptible(this.controlLog.write(records)), WRITE_TIMEOUT_MS))
  }

  /** Stores the changes of the urgent groups, and as many others as the budget allows. */
  store(isUrgent: (group: string) => boolean): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      const now = yield* nowMs
      this.#budget = Math.min(BURST_BYTES, this.#budget + (now - this.#refilledAtMs) / 1_000 * BYTES_PER_SECOND)
      this.#refilledAtMs = now
      const due = new Map<KnownTopic, ControlRecord>()
      for (const synced of this.#unstored) {
        if (this.#budget <= 0 && !isUrgent(synced.key[0])) continue
        const [group, target] = synced.key
        const offsets = [...synced.partitions].map(([partition, [sourceOffset, targetOffset]]) => ({
          partition,
          sourceOffset,
          targetOffset
        }))
        const record = planSynced({ group, target, offsets })
        this.#budget -= record[0].length + record[1].length
        due.set(synced, record)
      }
      if (!(yield* this.write([...due.values()]))) return
      for (const synced of due.keys()) this.#unstored.delete(synced)
    })
  }

  /** Call when the process stops. */
  close(): Effect.Effect<void> {
    return Effect.andThen(this.store(() => true), this.commits.close())
  }

  /** Stores which of these offsets would skip records. */
  storeAhead(rows: ReadonlyArray<GroupOffset>): Effect.Effect<void> {
    return Effect.suspend(() => Effect.asVoid(this.write(planAheadRecords(this.controlLog.cached(), rows))))
  }

  /** Forgets all other groups. */
  retain(groups: ReadonlySet<string>): Effect.Effect<void> {
    return Effect.suspend(() => {
      for (const [name, synced] of this.#topics) {
        if (groups.has(synced.key[0])) continue
        this.#topics.delete(name)
        this.#unstored.delete(synced)
      }
      this.commits.retain(groups)
      return Effect.asVoid(this.write(planKeptGroups(this.controlLog.cached(), groups)))
    })
  }
}
