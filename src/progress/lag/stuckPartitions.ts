/**
 * Frees share partitions that the broker no longer delivers. Kafka 4.4.0 moves a partition's start offset only at an
 * acknowledgement, and delivers nothing once the offsets from there on have used up the record locks. It skips aborted records
 * without an acknowledgement, and does not store that it has. So a partition stalls permanently if:
 *
 * - an aborted transaction has more records than there are locks, or
 * - the leader reloads the partition, and that many offsets follow aborted records, or
 * - the leader reloads the partition after compaction has removed aborted records. It then waits to deliver their offsets.
 *
 * Only resetting the group helps, and Kafka resets only an empty group. Every process finds the same partitions and stops its
 * lanes, so they need no coordination. The reset passes no unprocessed record, but the broker redelivers the acknowledged ones
 * after it.
 */
import { Clock, Effect } from "effect"
import { type GroupPosition, readGroupOffsets, type ShareStartOffset } from "../../kafka/admin/groupOffsets.ts"
import { listReachableHighWatermarks } from "../../kafka/admin/listOffsets.ts"
import { writeStartOffsets } from "../../kafka/admin/startOffsets.ts"
import { fetchAt } from "../../kafka/group/fetch/fetchPartition.ts"
import { hasActiveMembers } from "../../kafka/group/groupType.ts"
import { readPartitionProgress } from "../../share/shareGroupState.ts"
import { readRecordLocks } from "../../share/groupConfig.ts"
import { between, endOf, firstUncovered, type RangeSet, union } from "../../util/offsetRanges.ts"
import { listFirst } from "../../util/text.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf, type SourcePartition, topicIn } from "../../kafka/wire/partitionName.ts"
import type { PartitionState } from "../../flow/status/flowState.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { SourceMonitor } from "../gaps/sourceMonitor.ts"
import { poll } from "../../kafka/wire/poll.ts"
import { failAfter } from "../../util/timeout.ts"
import { plainError } from "../../util/plainError.ts"
import type { ProblemOwner } from "../../flow/status/problems.ts"
import { runCheck } from "../../flow/status/periodicCheck.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"

export interface StuckPartitionsOptions
  extends Pick<SourceMonitor, "cluster" | "committed" | "groupId" | "log" | "state">
{
  /** The topics that lanes read. */
  readonly topics: () => ReadonlyArray<MirroredTopic>
  /** False if redelivered records would break the flow's guarantee. */
  readonly mayRedeliver: boolean
  /** The offsets that the ledger lists as mirrored. Absent if the flow has no ledger. */
  readonly doneIn?: ((at: SourcePartition) => Effect.Effect<RangeSet, WireError>) | undefined
}

interface StuckPartition extends GroupPosition {
  /** The group's first unprocessed offset. No record is left to mirror from there up to `offset`. */
  readonly from: number
}

interface LagSample extends Pick<PartitionState, "end" | "lag" | "position"> {
  isSound: boolean
}

/** Longer than the interval at which the lag is updated. */
const CHECK_MS = 6_000
const POLL_MS = 500
/** Longer than a killed member's session. */
const LEAVE_TIMEOUT_MS = 60_000
/** A failed reset is retried at the next multiple of this time, so that all processes retry together. */
const RETRY_MS = 600_000
const MAX_SCAN_BYTES = 4 * 1024 * 1024
const STALL: ProblemOwner = { name: "share group" }

class ResetRejected extends plainError("ResetRejected") {}

export class StuckPartitions {
  readonly #options: StuckPartitionsOptions
  /** The lagging partitions at the last check, by name. */
  #samples = new Map<string, LagSample>()
  #stuck: ReadonlyArray<string> = []
  /** By topic id and partition: offsets without a record. A large aborted transaction is read once, while the lanes still run. */
  readonly #empty = new Map<string, RangeSet>()
  /** Why the stuck partitions cannot be freed. */
  #problem: string | null = null
  #retryAtMs = 0
  #isDue = false

  constructor(options: StuckPartitionsOptions) {
    this.#options = options
  }

  /** The lanes must stop, so that `reset` can run. */
  get isDue(): boolean {
    return this.#isDue
  }

  /** Why the partition stays stalled, or null. */
  readonly whyStuck = (name: string): string | null => this.#stuck.includes(name) ? this.#problem : null

  #fetch(at: SourcePartition, offset: number, maxBytes: number, readCommitted: boolean) {
    const { cluster } = this.#options
    const reading = { cluster, purpose: "tail", readCommitted, maxBytes, maxWaitMs: 0 }
    return Effect.flatMap(
      cluster.leaders([at.topic]),
      (topics) => fetchAt(reading, topics.get(at.topic)?.partitions[at.partition]?.leader ?? -1, at, offset)
    )
  }

  /** The first offset from `from` on that is not processed, and that may have a record for the flow. */
  readonly #findNextRecord = Effect.fnUntraced(
    { self: this },
    function*(this: StuckPartitions, at: SourcePartition, from: number, processed: RangeSet) {
      const key = `${at.topicId}/${at.partition}`
      let offset = from
      for (let maxBytes = 1;; maxBytes = Math.min(64 * maxBytes, MAX_SCAN_BYTES)) {
        const empty = this.#empty.get(key) ?? []
        offset = firstUncovered(union(processed, empty), offset)
        const { batches, next } = yield* this.#fetch(at, offset, maxBytes, this.#options.committed)
        const end = batches[0]?.baseOffset ?? next
        if (end <= offset) return offset
        this.#empty.set(key, union(empty, between(offset, end)))
      }
    }
  )

  /** Null if the partition is sound. `end` is its high watermark, and `locks` the group's limit of record locks. */
  #inspectPartition(at: ShareStartOffset, end: number, locks: number): Effect.Effect<StuckPartition | null, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { cluster, doneIn, groupId, state } = this.#options
      // The group has no start offset before its first acknowledgement.
      const isNew = at.startOffset < 0
      const start = isNew ? state.partitions.get(partitionNameOf(at))?.position ?? end : at.startOffset
      const hasAcknowledged = at.lag >= 0 && at.lag < end - start
      if (at.lag === 0 || (!hasAcknowledged && end - start < locks)) return null
      // The stored start offset trails the acknowledgements.
      const { beyond, ranges } = yield* readPartitionProgress(cluster, groupId, at, end)
      // `beyond` counts the processed offsets that are missing from `ranges`.
      const isExact = beyond === 0
      const processed = union(ranges, doneIn === undefined ? [] : yield* doneIn(at))
      // A broker also reports no start offset while the share coordinator is unavailable.
      if (isNew && (processed.length > 0 || (!isExact && doneIn === undefined))) return null
      const moveTo = (from: number, offset: number) => (
        { topic: at.topic, partition: at.partition, from, offset, metadata: "" }
      )
      const first = firstUncovered(ranges, start)

      // The first two causes: the offsets before the next record to deliver use up the locks.
      const from = isExact ? first : firstUncovered(processed, start)
      const next = end - from < locks ? from : yield* this.#findNextRecord(at, from, processed)
      if (next - from >= locks) return moveTo(from, next)

      // The third cause: the log has a hole at the first offset. Until later offsets are acknowledged, the broker passes a hole by itself.
      if (!hasAcknowledged || (isExact && endOf(ranges) <= first)) return null
      const fetched = yield* this.#fetch(at, first, 1, false)
      const stored = fetched.stored[0]?.first ?? fetched.next
      return stored > first ? moveTo(first, stored) : null
    })
  }

  /** `sound` omits the partitions that could not be read. */
  readonly #inspect = Effect.fnUntraced({ self: this }, function*(this: StuckPartitions, names: ReadonlySet<string>) {
    const { cluster, groupId } = this.#options
    const named = new Set([...names].map(topicIn))
    const topics = this.#options.topics().filter(({ source }) => named.has(source))
    const stuck: Array<StuckPartition> = []
    const sound: Array<string> = []
    if (topics.length === 0) return { stuck, sound }
    const starts = yield* readGroupOffsets(cluster, groupId, "share", { topics, isRequired: () => false })
    // After the lag, or new records would hide the acknowledged ones.
    const { found: ends } = yield* listReachableHighWatermarks(cluster, topics)
    const locks = yield* readRecordLocks(cluster, groupId)
    for (const name of names) {
      const at = starts.get(name)?.share
      const end = ends.get(name)
      if (at === undefined || end === undefined) continue
      const result = yield* Effect.result(this.#inspectPartition(at, end, locks))
      if (result._tag === "Failure") continue
      if (result.success === null) sound.push(name)
      else stuck.push(result.success)
    }
    return { stuck, sound }
  })

  /** Returns the partitions that lag and have not moved since the last check, unless they were found sound as they are now. */
  #sampleStalled(): ReadonlySet<string> {
    const before = this.#samples
    this.#samples = new Map()
    const stalled = new Set<string>()
    for (const [name, { end, lag, position }] of this.#options.state.partitions) {
      if ((lag ?? 0) === 0) continue
      const last = before.get(name)
      const isStalled = last !== undefined && last.position === position
      const isSound = isStalled && last.isSound && last.end === end && last.lag === lag
      this.#samples.set(name, { end, isSound, lag, position })
      if (isStalled && !isSound) stalled.add(name)
    }
    return stalled
  }

  get #check(): Effect.Effect<void, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { state } = this.#options
      const { sound, stuck } = yield* this.#inspect(this.#sampleStalled())
      for (const sample of sound.flatMap((name) => this.#samples.get(name) ?? [])) sample.isSound = true
      if (this.#isDue) return
      this.#stuck = stuck.map(partitionNameOf)
      if (stuck.length === 0) {
        this.#empty.clear()
        this.#problem = null
        state.problems.report(STALL, [])
      } else if (!this.#options.mayRedeliver) {
        this.#report("a reset would duplicate records. Set exactly.once.bindings to ledger")
      } else this.#isDue = (yield* Clock.currentTimeMillis) >= this.#retryAtMs
    })
  }

  #report(obstacle: string): void {
    const { groupId, state } = this.#options
    const where = listFirst(this.#stuck)
    this.#problem = `share group ${groupId} is stalled in ${where} at aborted or compacted offsets, and ${obstacle}`
    state.problems.report(STALL, [makeFinding("flow-blocked", aboutFlow(state.name), this.#problem)])
  }

  get watch(): Effect.Effect<never> {
    return runCheck(this.#options.state, {
      owner: "stalled partitions",
      purpose: "check why the share group's partitions are stalled",
      uses: ["source"],
      check: this.#check,
      wait: CHECK_MS,
      waitsFirst: true
    })
  }

  /** Returns false while the group has members. */
  get #tryReset(): Effect.Effect<boolean, WireError | ResetRejected> {
    return Effect.gen({ self: this }, function*() {
      const { cluster, groupId, log } = this.#options
      const isActive = yield* hasActiveMembers(cluster, groupId)
      const { stuck } = yield* this.#inspect(new Set(this.#stuck))
      // Another process has reset the group.
      if (stuck.length === 0) return true
      if (isActive) return false
      const result = yield* writeStartOffsets({ source: cluster, groupId, mode: "share" }, stuck)
      if (result.kind === "active") return false
      if (result.kind === "failed") return yield* new ResetRejected({ what: result.message })
      for (const at of stuck) {
        const moved = `moved share group ${groupId} from offset ${at.from} to ${at.offset}`
        log(
          "info",
          `${partitionNameOf(at)}: ${moved}, because the broker had stopped delivering at aborted or compacted offsets`
        )
      }
      return true
    })
  }

  /** Call while this process runs no lane. */
  reset(isEnding: () => boolean): Effect.Effect<void> {
    const attempt = Effect.suspend(() => isEnding() ? Effect.succeed(true) : this.#tryReset)
    const resetOnceEmpty = poll(attempt, { intervalMs: POLL_MS, until: (isDone) => isDone })
    const message = "the group still has members. Stop every process that uses it, and start this flow first"
    return resetOnceEmpty.pipe(
      failAfter(LEAVE_TIMEOUT_MS, message),
      Effect.catch((error) =>
        Effect.map(Clock.currentTimeMillis, (atMs) => {
          this.#retryAtMs = (Math.floor(atMs / RETRY_MS) + 1) * RETRY_MS
          this.#report(`the flow could not reset it: ${error.message}`)
        })
      ),
      Effect.map(() => void (this.#isDue = false))
    )
  }
}
