/**
 * What a flow knows about each source log: a leader epoch, and an offset that the log has reached in it. The control topic gets
 * each new epoch before a lane mirrors one of its records, so a flow that was killed still knows which log its progress is in.
 */
import { Schema } from "effect"
import { json, Text } from "../../flow/control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, withTopic } from "../../flow/control/recordKind.ts"
import type { EpochEnd } from "../../kafka/admin/epochEnds.ts"
import { chooseLater, endOfBatch } from "../../offsets/batchFingerprint.ts"
import type { BatchFingerprint } from "../../offsets/record.ts"
import type { MirroredPartition } from "../../offsets/snapshot.ts"
import { getTurn } from "../../flow/state/directions.ts"

export interface LostOffsets {
  /** The first offset that holds another record than before, or none. */
  readonly from: number
  /** An offset that the log had reached. */
  readonly to: number
}

/** If `isTruncated`, the log has certainly lost records, from `from` or an earlier offset on. Otherwise it may be intact. */
export interface LogDoubt extends LostOffsets {
  readonly isTruncated: boolean
}

export interface KnownLog {
  /** The partition's generation when the epoch was checked: 0 before its first replay. */
  readonly generation: number
  /** -1 if the brokers report none. */
  readonly epoch: number
  readonly end: number
  /** The epoch that the flow knew before this one, and where it ended. */
  readonly earlier: EpochEnd | null
  /** The highest batch that a lane has taken in this generation. */
  readonly lastBatch?: BatchFingerprint
  /** How often the epoch has gone back in this generation, because a restore has lost elections but no record. */
  readonly restores?: number
  /** The lanes hold the partition until an operator requests a replay. */
  readonly doubt?: LogDoubt
  /** How many doubts the source has refuted in this generation. */
  readonly refuted?: number
}

const { Number: Num } = Schema

/** Generation, epoch, end offset, and the earlier epoch with its end offset. */
const StoredLog = Schema.Tuple([Num, Num, Num, Schema.NullOr(Schema.Tuple([Num, Num]))])

/**
 * [source topic, its id, partition]: its KnownLog, which applies while the topic's direction has this `turn`. Each partition has its
 * own record, because several processes check the partitions of a topic at the same time.
 */
export const SourceEpochRecord = defineKind(
  "source-epoch",
  Schema.Tuple([Text, Text, Text]),
  json(Schema.Struct({
    turn: Num,
    log: StoredLog,
    lastBatch: Schema.optionalKey(
      Schema.Struct({ lastOffset: Num, maxTimestamp: Num, crc: Num, count: Schema.optionalKey(Num) })
    ),
    restores: Schema.optionalKey(Num),
    doubt: Schema.optionalKey(Schema.Struct({ from: Num, to: Num, isTruncated: Schema.Boolean })),
    refuted: Schema.optionalKey(Num)
  })),
  withTopic("source topic id", 1)
)

type StoredValue = NonNullable<ReturnType<typeof SourceEpochRecord.get>>

const toKnownLog = ({ log: [generation, epoch, end, earlier], turn: _turn, ...rest }: StoredValue): KnownLog => ({
  generation,
  epoch,
  end,
  earlier: earlier && { epoch: earlier[0], end: earlier[1] },
  ...rest
})

const toStoredValue = (turn: number, { earlier, end, epoch, generation, ...rest }: KnownLog): StoredValue => ({
  turn,
  log: [generation, epoch, end, earlier && [earlier.epoch, earlier.end]],
  ...rest
})

/** Positive if `a` was found after `b`. A doubt is the last finding of its generation, unless it is refuted. */
export const compareEpochs = (a: KnownLog, b: KnownLog): number =>
  a.generation - b.generation || (a.refuted ?? 0) - (b.refuted ?? 0) || Number("doubt" in a) - Number("doubt" in b) ||
  (a.restores ?? 0) - (b.restores ?? 0) ||
  a.epoch - b.epoch

/** Adds to a checked log what the lanes have taken of it during the check. */
export const mergeProgress = (checked: KnownLog, known: KnownLog | undefined): KnownLog => {
  if (known?.generation !== checked.generation) return checked
  const end = compareEpochs(known, checked) === 0 ? Math.max(known.end, checked.end) : checked.end
  const lastBatch = chooseLater(known.lastBatch, checked.lastBatch)
  return { ...checked, end, ...lastBatch && { lastBatch } }
}

const toKey = ({ partition, topic }: MirroredPartition) => [topic.source, topic.sourceId, String(partition)] as const

export const findStoredLog = (records: ControlRecords, at: MirroredPartition): KnownLog | undefined => {
  const stored = SourceEpochRecord.get(records, toKey(at))
  return stored?.turn === getTurn(records, at.topic.source) ? toKnownLog(stored) : undefined
}

const toRecord = (records: ControlRecords, at: MirroredPartition, log: KnownLog): ControlRecord =>
  SourceEpochRecord.make(toKey(at), toStoredValue(getTurn(records, at.topic.source), log))

/** Stores a later epoch or a doubt. A write for each higher offset would grow a topic that every start reads in full. */
export const planEpochRecord = (
  records: ControlRecords,
  at: MirroredPartition,
  log: KnownLog
): ReadonlyArray<ControlRecord> => {
  const stored = findStoredLog(records, at)
  return stored === undefined || compareEpochs(log, stored) > 0 ? [toRecord(records, at, log)] : []
}

/** Also stores a higher end offset or a later batch. */
export const planProgressRecord = (
  records: ControlRecords,
  at: MirroredPartition,
  log: KnownLog
): ReadonlyArray<ControlRecord> => {
  const stored = findStoredLog(records, at)
  if (stored === undefined || compareEpochs(log, stored) !== 0) return planEpochRecord(records, at, log)
  const isFurther = log.end > stored.end || endOfBatch(log.lastBatch) > endOfBatch(stored.lastBatch)
  // Another process may have stored a later batch.
  return isFurther ? [toRecord(records, at, mergeProgress(log, stored))] : []
}
