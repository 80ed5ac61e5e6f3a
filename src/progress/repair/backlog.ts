/**
 * Determines which offsets are not done, for a flow in share mode that has no ledger. A broker counts a delivery when it
 * acquires the record, even if the response never reaches a lane, and so can archive a record that no process has seen. An offset
 * that the group has passed therefore counts as done only if it is checked (flow/state/repair.ts), or some evidence lists it.
 *
 * The evidence is the offset map, which a lane writes before it acknowledges, or with KIP-1289 in the same transaction. What earlier
 * releases have stored in its place counts too (flow/state/upgrade.ts). If the map is deleted, repair duplicates the records after the
 * checked offsets.
 *
 * "The check" is this comparison. A partition's checked offset is stored in the control topic, and advances over what the evidence
 * lists. A RedeliveredRecord lists offsets that the group may have archived, also below it. So the backlog is the offsets from the
 * checked one on, and the redelivered ones, less those that the evidence lists as done.
 */
import { Effect } from "effect"
import { findReplay, keptBelow } from "../../flow/state/replays.ts"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import { type ShareStartOffset, shareStartOffsets } from "../../kafka/admin/groupOffsets.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { type PartitionById, partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { Delivery } from "../../mirror/sources/delivery.ts"
import { isRepair } from "../../mirror/sources/fetchHole.ts"
import { listSourcePartitions } from "../../topics/selectTopics.ts"
import {
  between,
  EMPTY,
  firstUncovered,
  intersect,
  type RangeSet,
  rangeSet,
  subtract,
  union
} from "../../util/offsetRanges.ts"
import { countPartitions, type FlowGroup, readPassedPartitions } from "./groupState.ts"
import { applyReplays, readGenerations } from "../../offsets/generations.ts"
import type { OffsetMapReader } from "../../offsets/offsetsTopic.ts"
import { readProcessed } from "../../flow/state/upgrade.ts"
import {
  findCheckedOffsets,
  findGeneration,
  findReportedEnd,
  isChecking,
  planCheckedOffsets,
  planEndOfRedeliveries,
  planStartOfCheck,
  readRedelivered
} from "../../flow/state/repair.ts"
import { readPeriods } from "../../flow/state/periods.ts"
import { findDiscardedEnd } from "../../flow/state/starts.ts"

/** Past every offset. */
const END_OF_LOG = Number.MAX_SAFE_INTEGER
export const EVERY_OFFSET = between(-1, END_OF_LOG)

const REREAD_MS = 500
/**
 * How often the checked offsets advance, which bounds the duplicates after the map is lost. Every start of a process reads all that
 * was stored in a day, so it is not shorter.
 */
const MIN_STORE_INTERVAL_MS = 300_000
const STORE_INTERVAL_MS_PER_PARTITION = 200

export interface BacklogView {
  /** Includes the offsets that the group has yet to deliver. */
  readonly of: (at: SourcePartition) => RangeSet
  /** False if an open transaction hides map records, which may list more. */
  readonly isComplete: boolean
}

export class RepairBacklog {
  readonly #group: FlowGroup
  readonly #map: OffsetMapReader | null
  readonly #generationAtStart: ReturnType<typeof readGenerations>
  #listProcessed: (at: PartitionById) => RangeSet = () => EMPTY
  #hasRead = false
  #storedAtMs = -Infinity

  /** `map` is null only in a flow that is about to adopt its progress into the ledger. */
  constructor(group: FlowGroup, map: OffsetMapReader | null) {
    this.#group = group
    this.#map = map
    this.#generationAtStart = readGenerations(group.controlLog.cached())
  }

  get hasRead(): boolean {
    return this.#hasRead
  }

  /**
   * Begins the check at the group's offsets, unless it has begun: an operator may have moved the group there on purpose. Call it
   * before the first lane starts.
   */
  readonly begin = Effect.fnUntraced({ self: this }, function*(this: RepairBacklog) {
    const { controlLog, groupId } = this.#group
    if (isChecking(controlLog.cached(), groupId)) return
    const starts = yield* this.#readStarts()
    // If no other process has begun by now, the group has made this progress before any did.
    const records = yield* controlLog.read
    if (!isChecking(records, groupId)) yield* controlLog.write(planStartOfCheck(records, groupId, starts))
  })

  /** Reads the evidence to its end. Read the group's progress first. */
  readonly read = Effect.fnUntraced(
    { self: this },
    function*(this: RepairBacklog): Effect.fn.Return<BacklogView, WireError> {
      const { controlLog } = this.#group
      this.#listProcessed = readProcessed(yield* controlLog.read, this.#generationAtStart)
      const isComplete = this.#map === null || (yield* this.#map.read)
      if (this.#map !== null) applyReplays(this.#map.map, controlLog.cached())
      this.#hasRead = true
      const listRedelivered = readRedelivered(controlLog.cached())
      const of = (at: SourcePartition): RangeSet => {
        if (this.#awaitsRestart(at)) return []
        const done = this.#doneIn(at)
        const unchecked = between(this.#findChecked(at, done), END_OF_LOG)
        return subtract(union(unchecked, rangeSet(listRedelivered(at))), done)
      }
      return { of, isComplete }
    }
  )

  /** The offsets of a repair that were done at the last `read`, by another process. A blocked repair may wait for a long time. */
  readonly findDoneElsewhere = (delivery: Delivery): RangeSet =>
    isRepair(delivery) ? intersect(rangeSet(delivery.ranges), this.#doneIn(delivery)) : []

  /** Like `read`, but waits for the transactions that hide map records. */
  readonly readWhole = Effect.fnUntraced({ self: this }, function*(this: RepairBacklog) {
    while (true) {
      const { isComplete, of } = yield* this.read()
      if (isComplete) return of
      yield* Effect.sleep(REREAD_MS)
    }
  })

  /** Repeats `readWhole` until it succeeds. The check that found the offsets reports a lasting failure. */
  get awaitWhole(): Effect.Effect<BacklogView["of"]> {
    return Effect.eventually(Effect.tapError(this.readWhole(), () => Effect.sleep(REREAD_MS)))
  }

  /** After a `read`: removes the stored offsets that are repaired by now, and now and then advances the checked offsets. */
  readonly store = Effect.fnUntraced({ self: this }, function*(this: RepairBacklog) {
    const { controlLog } = this.#group
    const now = yield* nowMs
    const intervalMs = Math.max(MIN_STORE_INTERVAL_MS, countPartitions(this.#group) * STORE_INTERVAL_MS_PER_PARTITION)
    const isDue = now - this.#storedAtMs >= intervalMs
    yield* controlLog.write([
      ...planEndOfRedeliveries(controlLog.cached(), (at) => this.#doneIn(at)),
      ...isDue ? this.#planChecked() : []
    ])
    if (isDue) this.#storedAtMs = now
  })

  /** Advances the checked offsets as far as possible, so that the next run duplicates nothing even if it lacks this evidence. */
  readonly storeAtStop = Effect.fnUntraced({ self: this }, function*(this: RepairBacklog) {
    const { controlLog } = this.#group
    // The flow may be stopping because its map was deleted.
    if (this.#hasRead) yield* controlLog.write(this.#planChecked())
    yield* this.read()
    yield* controlLog.write(this.#planChecked())
  })

  readonly #readStarts = Effect.fnUntraced({ self: this }, function*(this: RepairBacklog) {
    const { controlLog, groupId, source, topics } = this.#group
    const reported = (yield* shareStartOffsets(source, groupId)).filter(({ startOffset }) => startOffset >= 0)
    // The reported start offset is stale. Beginning there is safe, but duplicates the last records if no evidence can list them.
    const periods = new Map(topics().map((topic) => [topic.source, readPeriods(controlLog.cached(), topic)]))
    const lacksEvidence = ({ partition, startOffset, topic }: ShareStartOffset): boolean =>
      startOffset < (periods.get(topic)?.(partition).unmappedInShareMode ?? 0)
    const passed = reported.some(lacksEvidence)
      ? yield* Effect.orElseSucceed(readPassedPartitions(this.#group), () => [])
      : []
    const later = new Map(passed.map((at) => [partitionNameOf(at), firstUncovered(at.ranges, 0)]))
    return reported.map((at) => ({
      ...at,
      offset: lacksEvidence(at) ? later.get(partitionNameOf(at)) ?? at.startOffset : at.startOffset
    }))
  })

  /** Moves each checked offset past the done offsets, and past those that repair has reported as deleted. */
  #planChecked(): ReadonlyArray<ControlRecord> {
    const { controlLog, groupId, topics } = this.#group
    const records = controlLog.cached()
    return topics().flatMap((topic) => {
      const partitions = listSourcePartitions(topic)
      const offsets = partitions.map((at) => {
        const done = this.#doneIn(at)
        const reported = findReportedEnd(records, at)
        // The reported offsets may be from before a replay.
        const from = Math.max(this.#findChecked(at, done), findReplay(records, at) === null ? reported : 0)
        return from >= END_OF_LOG ? null : firstUncovered(done, from)
      })
      const generations = partitions.map((at) => findGeneration(records, at))
      const record = planCheckedOffsets(groupId, topic.sourceId, { offsets, generations })
      const isUnusable = offsets.includes(null) || partitions.some((at) => this.#awaitsRestart(at))
      return isUnusable || records.get(record[0]) === record[1] ? [] : [record]
    })
  }

  /** A replay restarts the flow. Until then, the group's progress and the evidence may belong to different generations. */
  #awaitsRestart(at: SourcePartition): boolean {
    const generation = this.#generationAtStart(at.topicId, at.partition).replay?.generation ?? 0
    return (findReplay(this.#group.controlLog.cached(), at)?.generation ?? 0) !== generation
  }

  /** The offset from which the evidence must list everything that the group has passed. */
  #findChecked(at: SourcePartition, done: RangeSet): number {
    const { controlLog, firstOffset, groupId } = this.#group
    const { partition, topicId } = at
    const records = controlLog.cached()
    const replay = findReplay(records, at)
    const stored = findCheckedOffsets(records, groupId, topicId)
    const checked = stored?.offsets[partition] ?? null
    // If nothing shows where the flow began, END_OF_LOG leaves repair nothing to do.
    const first = firstOffset(at) ?? checked ?? done[0]?.first ?? END_OF_LOG
    if (replay === null) {
      return Math.max(checked ?? 0, first, findDiscardedEnd(records, groupId, { topicId, partition }))
    }
    // The offset was stored during this replay, so it applies as it is.
    if (stored?.generations[partition] === replay.generation) return checked ?? first
    // The evidence keeps what was done before the replay's first offset, unless the replay has another target topic.
    if (keptBelow(replay) === 0) return first
    return Math.min(first, checked ?? done[0]?.first ?? first)
  }

  #doneIn(at: PartitionById): RangeSet {
    return union(this.#listProcessed(at), this.#map?.map.sourcePartition(at.topicId, at.partition)?.done ?? EMPTY)
  }
}
