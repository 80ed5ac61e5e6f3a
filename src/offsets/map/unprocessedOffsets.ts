/**
 * Determines from the offset map which offsets a flow in share mode has yet to process. Without the ledger, that is the only
 * evidence of an archived record: a broker counts a delivery when it acquires the record, even if the response never reaches a
 * lane. A lane writes the map before it acknowledges, or with KIP-1289 in the same transaction. So an offset that the group has
 * passed, and that a later read of the map does not cover, is not mirrored.
 *
 * The map is evidence only from a stored offset on. It begins at the group's start offset, because an operator may have moved
 * the group on purpose before that. It then follows the map, which bounds the duplicates if the map ever loses records.
 *
 * A flow without the map keeps the same evidence in the control topic (processedOffsets.ts).
 */
import { Effect } from "effect"
import { findReplay, keptBelow } from "../../flow/commands/replays.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { shareStartOffsets } from "../../kafka/admin/groupOffsets.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import { reachableEnds } from "../../kafka/admin/listOffsets.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import {
  partitionIndexes,
  partitionName,
  partitionNameOf,
  type SourcePartition
} from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { RedeliveredRecord, UnreadOffsetsRecord } from "../../mirror/repair/controlRecords.ts"
import { readRedelivered, toRedeliveredRecords } from "../../mirror/repair/redeliveries.ts"
import type { Delivery } from "../../mirror/sources/delivery.ts"
import { isRepair } from "../../mirror/sources/fetchHole.ts"
import { SkipToStartRecord } from "../../topics/controlRecords.ts"
import { listSourcePartitions } from "../../topics/selectTopics.ts"
import {
  between,
  firstUncovered,
  intersect,
  type RangeSet,
  rangeSet,
  subtract,
  union
} from "../../util/offsetRanges.ts"
import { type FlowGroup, readGroupProgress } from "../ledger/groupState.ts"
import { readPeriods } from "../ledger/periods.ts"
import { CheckedMapRecord, CheckedOffsetsRecord } from "./controlRecords.ts"
import { applyReplays, readGenerations } from "./generations.ts"
import type { OffsetsTopic } from "./offsetsTopic.ts"
import { CONTROL_TOPIC_ID, ProcessedOffsets } from "./processedOffsets.ts"

/** Past every offset. */
export const END_OF_LOG = Number.MAX_SAFE_INTEGER

/** Every process of the flow reads what is stored, so the checked offsets advance rarely. */
const STORE_EVERY_MS = 3_600_000
const REREAD_MS = 500

export interface Unprocessed {
  /** Includes the offsets that the group has yet to deliver. */
  readonly of: (at: SourcePartition) => RangeSet
  /** False if an open transaction hides map records, which may cover more. */
  readonly isComplete: boolean
}

const findGeneration = (records: ControlRecords, at: SourcePartition): number => {
  const replay = findReplay(records, at)
  return replay === null ? 0 : replay.generation - (replay.start === null ? 1 : 0)
}

export class UnprocessedOffsets {
  readonly #group: FlowGroup
  readonly #evidence: OffsetsTopic | ProcessedOffsets
  readonly #generationAtStart: ReturnType<typeof readGenerations>
  readonly #storeEveryMs: number
  #storedAtMs: number | null = null

  constructor(group: FlowGroup, evidence: OffsetsTopic | ProcessedOffsets, storeEveryMs = STORE_EVERY_MS) {
    this.#storeEveryMs = storeEveryMs
    this.#group = group
    this.#evidence = evidence
    this.#generationAtStart = readGenerations(group.controlLog.cached())
  }

  /** Whether the flow has run without the ledger since `begin` was first called for it. */
  get hasBegun(): boolean {
    return CheckedMapRecord.get(this.#group.controlLog.cached(), [this.#group.groupId]) !== undefined
  }

  /** Stores the offsets from which the evidence counts, unless they are stored. Call it before the first lane starts. */
  readonly begin = Effect.fnUntraced({ self: this }, function*(this: UnprocessedOffsets) {
    const { controlLog, groupId, source, target } = this.#group
    const evidence = this.#evidence
    const isMap = !(evidence instanceof ProcessedOffsets)
    const mapId = isMap ? (yield* findTopic(target, evidence.name))?.id : CONTROL_TOPIC_ID
    const findStoredId = () => CheckedMapRecord.get(controlLog.cached(), [groupId])
    if (mapId === undefined || findStoredId() === mapId) return
    const starts = (yield* shareStartOffsets(source, groupId)).filter(({ startOffset }) => startOffset >= 0)
    const later = starts.length === 0 ? null : yield* this.#readLaterStarts(isMap)
    // If no other process has begun by now, the group has made this progress before any did.
    const records = yield* controlLog.read
    if (findStoredId() === mapId) return
    const checked = Array.from(Map.groupBy(starts, ({ topicId }) => topicId), ([topicId, ofTopic]) => {
      const topic = ofTopic[0]?.topic ?? ""
      const byPartition = new Map(ofTopic.map(({ partition, startOffset }) => [partition, startOffset]))
      const partitions = partitionIndexes(Math.max(...byPartition.keys()) + 1)
      return CheckedOffsetsRecord.make([groupId, topicId], {
        offsets: partitions.map((n) => later?.get(partitionName(topic, n)) ?? byPartition.get(n) ?? null),
        generations: partitions.map((partition) => findGeneration(records, { topic, topicId, partition }))
      })
    })
    yield* controlLog.write([...checked, CheckedMapRecord.make([groupId], mapId)])
  })

  /** Before the flow changes to other evidence: stores which of the source's offsets this one lacks. */
  readonly handOver = Effect.fnUntraced({ self: this }, function*(this: UnprocessedOffsets) {
    const { controlLog, source, topics } = this.#group
    const { found } = yield* reachableEnds(source, topics(), false)
    const { of } = yield* this.read()
    yield* controlLog.write(
      topics().flatMap(listSourcePartitions).flatMap((at) =>
        toRedeliveredRecords(at, intersect(of(at), between(0, found.get(partitionNameOf(at)) ?? 0)))
      )
    )
  })

  /** Reads the evidence to its end. Read the group's progress first. */
  readonly read = Effect.fnUntraced(
    { self: this },
    function*(this: UnprocessedOffsets): Effect.fn.Return<Unprocessed, WireError> {
      const evidence = this.#evidence
      const isComplete = yield* evidence instanceof ProcessedOffsets ? Effect.as(evidence.read, true) : evidence.read
      yield* this.begin()
      const records = this.#group.controlLog.cached()
      if (!(evidence instanceof ProcessedOffsets)) applyReplays(evidence.map, records)
      const listRedelivered = readRedelivered(records)
      const of = (at: SourcePartition): RangeSet => {
        if (this.#awaitsRestart(at)) return []
        const covered = this.#coveredIn(at)
        const unchecked = between(this.#findChecked(at, covered), END_OF_LOG)
        return subtract(union(unchecked, rangeSet(listRedelivered(at))), covered)
      }
      return { of, isComplete }
    }
  )

  /** The offsets of a repair that another process had processed by the last `read`. A blocked repair may wait for a long time. */
  readonly findProcessedElsewhere = (delivery: Delivery): RangeSet =>
    isRepair(delivery) ? intersect(rangeSet(delivery.ranges), this.#coveredIn(delivery)) : []

  /** Like `read`, but waits for the transactions that hide map records. */
  readonly readWhole = Effect.fnUntraced({ self: this }, function*(this: UnprocessedOffsets) {
    while (true) {
      const { isComplete, of } = yield* this.read()
      if (isComplete) return of
      yield* Effect.sleep(REREAD_MS)
    }
  })

  /** Repeats `readWhole` until it succeeds. The check that found the offsets reports a lasting failure. */
  get awaitWhole(): Effect.Effect<Unprocessed["of"]> {
    return Effect.eventually(Effect.tapError(this.readWhole(), () => Effect.sleep(REREAD_MS)))
  }

  /** After a `read`: removes the stored offsets that the map covers by now, and now and then advances the checked offsets. */
  readonly store = Effect.fnUntraced({ self: this }, function*(this: UnprocessedOffsets) {
    const { controlLog } = this.#group
    const now = yield* nowMs
    // The processes store their offsets in the control topic until they are checked.
    const isDue = this.#evidence instanceof ProcessedOffsets
      ? now - (this.#storedAtMs ?? -Infinity) >= this.#evidence.intervalMs
      : now - (this.#storedAtMs ??= now) >= this.#storeEveryMs
    const mirrored = RedeliveredRecord.list(controlLog.cached()).filter(([[topicId, partition, first, last]]) =>
      firstUncovered(this.#coveredIn({ topicId, partition: Number(partition) }), Number(first)) > Number(last)
    )
    yield* controlLog.write([
      ...mirrored.map(([key]) => RedeliveredRecord.tombstone(key)),
      ...isDue ? this.#planChecked() : []
    ])
    if (isDue) this.#storedAtMs = now
  })

  /** By partition name, where new evidence has to begin after the start offset that the group reports. */
  readonly #readLaterStarts = Effect.fnUntraced({ self: this }, function*(this: UnprocessedOffsets, isMap: boolean) {
    const { source, topics } = this.#group
    // A recreated map lacks the records that the group has acknowledged past its start offset.
    if (isMap) return this.hasBegun ? (yield* reachableEnds(source, topics(), false)).found : null
    // The reported start offset is stale. Beginning there is safe, but duplicates the last records before it moved.
    const passed = yield* Effect.orElseSucceed(readGroupProgress(this.#group), () => [])
    return new Map(passed.map((at) => [partitionNameOf(at), firstUncovered(at.ranges, 0)]))
  })

  #planChecked(): ReadonlyArray<ControlRecord> {
    const { controlLog, groupId, topics } = this.#group
    const records = controlLog.cached()
    return topics().flatMap((topic) => {
      const partitions = listSourcePartitions(topic)
      const offsets = partitions.map((at) => {
        const covered = this.#coveredIn(at)
        const reported = UnreadOffsetsRecord.get(records, [at.topicId, String(at.partition)]) ?? 0
        // The reported offsets may be from before a replay.
        const from = Math.max(this.#findChecked(at, covered), findReplay(records, at) === null ? reported : 0)
        return from >= END_OF_LOG ? null : firstUncovered(covered, from)
      })
      const generations = partitions.map((at) => findGeneration(records, at))
      const record = CheckedOffsetsRecord.make([groupId, topic.sourceId], { offsets, generations })
      const isUnusable = offsets.includes(null) || partitions.some((at) => this.#awaitsRestart(at))
      return isUnusable || records.get(record[0]) === record[1] ? [] : [record]
    })
  }

  /** A replay restarts the flow. Until then, the group's progress and the map may belong to different generations. */
  #awaitsRestart(at: SourcePartition): boolean {
    const generation = this.#generationAtStart(at.topicId, at.partition).replay?.generation ?? 0
    return (findReplay(this.#group.controlLog.cached(), at)?.generation ?? 0) !== generation
  }

  /** The offset from which the map must cover everything that the group has passed. */
  #findChecked(at: SourcePartition, covered: RangeSet): number {
    const { controlLog, firstOffset, groupId } = this.#group
    const { partition, topic, topicId } = at
    const records = controlLog.cached()
    const replay = findReplay(records, at)
    const stored = CheckedOffsetsRecord.get(records, [groupId, topicId])
    const checked = stored?.offsets[partition] ?? null
    const first = firstOffset(at) ?? checked ?? covered[0]?.first ?? END_OF_LOG
    const from = replay === null
      ? Math.max(checked ?? 0, first, SkipToStartRecord.get(records, [groupId, topicId])?.[partition] ?? 0)
      : stored?.generations[partition] === replay.generation
      ? checked ?? first
      // The map keeps what it covered before the replay's first offset, unless the replay has another target topic.
      : Math.min(first, keptBelow(replay) > 0 ? checked ?? covered[0]?.first ?? first : first)
    if (this.#evidence instanceof ProcessedOffsets) return from
    const { unmappedInShareMode } = readPeriods(records, { source: topic, sourceId: topicId })(partition)
    return Math.min(END_OF_LOG, Math.max(from, unmappedInShareMode))
  }

  #coveredIn(at: Omit<SourcePartition, "topic">): RangeSet {
    return this.#evidence instanceof ProcessedOffsets
      ? this.#evidence.coveredIn(at)
      : this.#evidence.map.sourcePartition(at.topicId, at.partition)?.covered ?? []
  }
}
