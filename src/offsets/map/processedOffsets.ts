/**
 * The evidence for repair if an at-least-once flow in share mode has no offset map: each process stores in the control topic
 * which source offsets its lanes have processed. Every start reads that topic, so a process writes only now and then, and only
 * what the leader has yet to check (unprocessedOffsets.ts). Repair duplicates what a killed process had not stored yet.
 */
import { randomUUID } from "node:crypto"
import { Effect, type Scope, Semaphore } from "effect"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { readRedelivered } from "../../mirror/repair/redeliveries.ts"
import type { RepairPartitionState } from "../../mirror/repair/repairs.ts"
import type { Source } from "../../mirror/sources/delivery.ts"
import { between, contains, intersect, type RangeSet, rangeSet, subtract, union } from "../../util/offsetRanges.ts"
import { type FlowGroup, groupMembers } from "../ledger/groupState.ts"
import { CheckedMapRecord, CheckedOffsetsRecord, ProcessedRecord, UnmappedProcessRecord } from "./controlRecords.ts"
import { type GenerationOf, readGenerations } from "./generations.ts"

/** Stands for this evidence in CheckedMapRecord. */
export const CONTROL_TOPIC_ID = "control topic"

/** The interval grows with the partitions, which bounds what a flow writes in a day. */
const MIN_INTERVAL_MS = 10_000
const INTERVAL_MS_PER_PARTITION = 50
/** How long a stopping process waits for its last write. */
const CLOSE_TIMEOUT_MS = 2_000

type PartitionById = Omit<SourcePartition, "topic">
type Entry = Parameters<typeof ProcessedRecord.make>[1][number]

const keyOf = ({ partition, topicId }: PartitionById): string => `${topicId}/${partition}`

export const usesControlTopic = (records: ControlRecords, groupId: string): boolean =>
  CheckedMapRecord.get(records, [groupId]) === CONTROL_TOPIC_ID

/** Write this before the group moves without storing its offsets. Otherwise a later run would mirror them all again. */
export const planEndOfEvidence = (records: ControlRecords, groupId: string): ReadonlyArray<ControlRecord> =>
  usesControlTopic(records, groupId) ? [CheckedMapRecord.tombstone([groupId])] : []

/** What all processes have stored, without the offsets that a later replay mirrors again. */
const readStored = (records: ControlRecords, generationOf: GenerationOf): ReadonlyMap<string, RangeSet> => {
  const stored = new Map<string, RangeSet>()
  for (const [[topicId], entries] of ProcessedRecord.list(records)) {
    for (const { generation, partition, ranges } of entries) {
      const { replay } = generationOf(topicId, partition)
      const isSuperseded = replay !== undefined && replay.generation > generation
      const key = keyOf({ topicId, partition })
      const valid = isSuperseded ? intersect(ranges, between(0, replay.keptBelow)) : ranges
      stored.set(key, union(stored.get(key) ?? [], valid))
    }
  }
  return stored
}

/** Returns the offsets of a generation for which repair needs no evidence any more. */
const readChecked = (records: ControlRecords, groupId: string) => {
  const listRedelivered = readRedelivered(records)
  return (at: PartitionById, generation: number): RangeSet => {
    const checked = CheckedOffsetsRecord.get(records, [groupId, at.topicId])
    const checkedGeneration = checked?.generations[at.partition] ?? -1
    if (checkedGeneration < generation) return []
    const end = checkedGeneration > generation ? Infinity : checked?.offsets[at.partition] ?? 0
    return subtract(between(0, end), rangeSet(listRedelivered(at)))
  }
}

/** Whether the control topic shows that the flow has processed the offset. */
export const isStoredAsProcessed = (records: ControlRecords, groupId: string, at: PartitionById, offset: number) => {
  const generationOf = readGenerations(records)
  const checked = readChecked(records, groupId)(at, generationOf(at.topicId, at.partition).replay?.generation ?? 0)
  return contains(union(checked, readStored(records, generationOf).get(keyOf(at)) ?? []), offset)
}

export class ProcessedOffsets {
  readonly #group: FlowGroup
  readonly #ownMembers: () => ReadonlyArray<string>
  /** A replay restarts the flow, so the lanes stay in these generations. */
  readonly #generationOf: GenerationOf
  readonly #writerId = randomUUID()
  readonly #inOrder = Semaphore.makeUnsafe(1)
  /** What this process has processed, by topic id and partition. */
  readonly #own = new Map<string, Map<number, RangeSet>>()
  #stored: ReadonlyMap<string, RangeSet> = new Map()
  /** The group's progress, from so long ago that every running process has stored its part since. */
  #settled: ReadonlyMap<string, RangeSet> = new Map()
  #settling: { readonly atMs: number; readonly passed: ReadonlyMap<string, RangeSet> } | null = null
  #isAlone = false

  constructor(group: FlowGroup, ownMembers: () => ReadonlyArray<string>) {
    this.#group = group
    this.#ownMembers = ownMembers
    this.#generationOf = readGenerations(group.controlLog.cached())
  }

  get intervalMs(): number {
    const partitions = this.#group.topics().reduce((sum, topic) => sum + topic.partitions, 0)
    return Math.max(MIN_INTERVAL_MS, partitions * INTERVAL_MS_PER_PARTITION)
  }

  /** Deletes the records that earlier processes have left and repair has checked. Then stores until the scope closes. */
  readonly start = Effect.fnUntraced(
    { self: this },
    function*(this: ProcessedOffsets): Effect.fn.Return<void, WireError, Scope.Scope> {
      const { controlLog, groupId } = this.#group
      const records = controlLog.cached()
      const selectUnchecked = this.#readUnchecked(records)
      const obsolete = ProcessedRecord.list(records).filter(([[id], all]) => selectUnchecked(id, all).length === 0)
      yield* controlLog.write([
        ...obsolete.map(([key]) => ProcessedRecord.tombstone(key)),
        // An earlier process was probably unable to store its offsets too.
        ...controlLog.problem() === null ? [] : planEndOfEvidence(records, groupId)
      ])
      const store = Effect.ignore(this.#inOrder.withPermit(Effect.suspend(() => this.#store())))
      yield* Effect.addFinalizer(() => Effect.timeoutOption(Effect.interruptible(store), CLOSE_TIMEOUT_MS))
      yield* Effect.forkScoped(Effect.forever(Effect.suspend(() => Effect.delay(store, this.intervalMs))))
    }
  )

  /** Notes a lane's offsets before it acknowledges them. */
  track<E>(source: Source<E>): Source<E> {
    return {
      ...source,
      acknowledge: (delivery, acks) =>
        Effect.suspend(() => {
          this.#add(delivery, rangeSet(acks.filter(({ type }) => type !== "release")))
          return source.acknowledge(delivery, acks)
        })
    }
  }

  /** Call with the group's progress, before `read`. */
  readonly observe = Effect.fnUntraced(
    { self: this },
    function*(this: ProcessedOffsets, states: ReadonlyArray<RepairPartitionState>) {
      if (this.#group.controlLog.problem() !== null && (yield* this.#hasOtherMembers)) {
        // The others cannot store their offsets, and repair would duplicate all their work.
        for (const state of states) this.#add(state, state.decided)
      }
      const now = yield* nowMs
      if (this.#settling !== null && now - this.#settling.atMs < 2 * this.intervalMs) return
      this.#settled = this.#settling?.passed ?? this.#settled
      this.#settling = { atMs: now, passed: new Map(states.map((state) => [keyOf(state), state.decided])) }
    }
  )

  /** Reads what the other processes have stored. Each announces itself before its first record (unmappedPeriods.ts). */
  get read(): Effect.Effect<void, WireError> {
    return Effect.map(this.#group.controlLog.read, (records) => {
      this.#stored = readStored(records, this.#generationOf)
      this.#isAlone = UnmappedProcessRecord.list(records).length <= 1
    })
  }

  coveredIn(at: PartitionById): RangeSet {
    return union(this.#stored.get(keyOf(at)) ?? [], this.#own.get(at.topicId)?.get(at.partition) ?? [])
  }

  /** Those of the offsets that another process may have processed without having stored them yet. */
  selectUnsettled(at: PartitionById, offsets: RangeSet): RangeSet {
    return this.#isAlone ? [] : subtract(offsets, this.#settled.get(keyOf(at)) ?? [])
  }

  get #hasOtherMembers(): Effect.Effect<boolean, WireError> {
    return Effect.map(groupMembers(this.#group), (members) => members.some((id) => !this.#ownMembers().includes(id)))
  }

  #add({ partition, topicId }: PartitionById, ranges: RangeSet): void {
    const ofTopic = this.#own.get(topicId) ?? new Map<number, RangeSet>()
    this.#own.set(topicId, ofTopic.set(partition, union(ofTopic.get(partition) ?? [], ranges)))
  }

  #readUnchecked(records: ControlRecords) {
    const listChecked = readChecked(records, this.#group.groupId)
    return (topicId: string, entries: ReadonlyArray<Entry>): ReadonlyArray<Entry> =>
      entries.flatMap(({ generation, partition, ranges }) => {
        const unchecked = subtract(ranges, listChecked({ topicId, partition }, generation))
        return unchecked.length === 0 ? [] : [{ partition, generation, ranges: unchecked }]
      })
  }

  #store(): Effect.Effect<void, WireError> {
    const { controlLog, topics } = this.#group
    const records = controlLog.cached()
    const selectUnchecked = this.#readUnchecked(records)
    const mirrored = new Set(topics().map(({ sourceId }) => sourceId))
    const changed: Array<ControlRecord> = []
    for (const [topicId, ofTopic] of this.#own) {
      const all = Array.from(ofTopic, ([partition, ranges]) => {
        return { partition, generation: this.#generationOf(topicId, partition).replay?.generation ?? 0, ranges }
      })
      const entries = selectUnchecked(topicId, all)
      if (!mirrored.has(topicId)) this.#own.delete(topicId)
      else this.#own.set(topicId, new Map(entries.map(({ partition, ranges }) => [partition, ranges])))
      const key = [topicId, this.#writerId] as const
      const record = entries.length === 0 ? ProcessedRecord.tombstone(key) : ProcessedRecord.make(key, entries)
      if ((records.get(record[0]) ?? null) !== record[1]) changed.push(record)
    }
    return controlLog.write(changed)
  }
}
