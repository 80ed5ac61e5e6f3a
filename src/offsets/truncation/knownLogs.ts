/**
 * What a flow knows about each source log: a leader epoch, and an offset that the log has reached in it. The control topic gets
 * each new epoch before a lane mirrors one of its records, so a flow that was killed still knows which log its progress is in.
 */
import { Schema } from "effect"
import { json, Text } from "../../flow/control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, withTopic } from "../../flow/control/recordKind.ts"
import type { EpochEnd } from "../../kafka/admin/epochEnds.ts"
import { partitionIndexes } from "../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { getTurn } from "../../flow/commands/turns.ts"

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

/** Identifies a batch without its copy. */
export interface BatchPrint {
  readonly lastOffset: number
  readonly maxTimestamp: number
  readonly crc: number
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
  readonly lastBatch?: BatchPrint
  /** How often the epoch has gone back in this generation, because a restore has lost elections but no record. */
  readonly restores?: number
  /** The lanes hold the partition until an operator requests a replay. */
  readonly doubt?: LogDoubt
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
    lastBatch: Schema.optionalKey(Schema.Struct({ lastOffset: Num, maxTimestamp: Num, crc: Num })),
    restores: Schema.optionalKey(Num),
    doubt: Schema.optionalKey(Schema.Struct({ from: Num, to: Num, isTruncated: Schema.Boolean }))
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

/** Positive if `a` was found after `b`. A doubt is the last finding of its generation. */
export const compareEpochs = (a: KnownLog, b: KnownLog): number =>
  a.generation - b.generation || Number("doubt" in a) - Number("doubt" in b) || (a.restores ?? 0) - (b.restores ?? 0) ||
  a.epoch - b.epoch

const findLastOffset = ({ lastBatch }: KnownLog): number => lastBatch?.lastOffset ?? -1

/** Adds to a checked log what the lanes have taken of it during the check. */
export const mergeProgress = (checked: KnownLog, known: KnownLog | undefined): KnownLog => {
  if (known?.generation !== checked.generation) return checked
  const end = compareEpochs(known, checked) === 0 ? Math.max(known.end, checked.end) : checked.end
  const { lastBatch } = findLastOffset(known) > findLastOffset(checked) ? known : checked
  return { ...checked, end, ...lastBatch && { lastBatch } }
}

interface TopicLogs {
  readonly topicId: string
  readonly turn: number
  readonly partitions: Array<KnownLog | undefined>
}

export class KnownLogs {
  readonly #records: () => ControlRecords
  readonly #topics = new Map<string, TopicLogs>()

  constructor(records: () => ControlRecords) {
    this.#records = records
  }

  /** By partition, as the control topic has them. */
  readStored({ partitions, source, sourceId }: MirroredTopic): ReadonlyArray<KnownLog | undefined> {
    const records = this.#records()
    const turn = getTurn(records, source)
    return partitionIndexes(partitions).map((partition) => {
      const stored = SourceEpochRecord.get(records, [source, sourceId, String(partition)])
      return stored?.turn === turn ? toKnownLog(stored) : undefined
    })
  }

  /** By partition, as this process knows them. The caller may replace an element. */
  of(topic: MirroredTopic): Array<KnownLog | undefined> {
    const turn = getTurn(this.#records(), topic.source)
    const known = this.#topics.get(topic.source)
    if (known?.turn === turn && !wasRecreated(known.topicId, topic.sourceId)) return known.partitions
    const partitions = [...this.readStored(topic)]
    this.#topics.set(topic.source, { topicId: topic.sourceId, turn, partitions })
    return partitions
  }

  retain(topics: ReadonlyArray<MirroredTopic>): void {
    const names = new Set(topics.map(({ source }) => source))
    for (const name of this.#topics.keys()) if (!names.has(name)) this.#topics.delete(name)
  }

  /**
   * The records that store the later epochs among `logs`. A higher offset alone counts only `withEnds`, because
   * a write for each one would grow a topic that every start reads in full.
   */
  planRecords(
    topic: MirroredTopic,
    logs: ReadonlyArray<KnownLog | undefined>,
    withEnds = false
  ): ReadonlyArray<ControlRecord> {
    const stored = this.readStored(topic)
    const turn = getTurn(this.#records(), topic.source)
    return stored.flatMap((other, partition) => {
      const own = logs[partition]
      if (own === undefined) return []
      const order = other === undefined ? 1 : compareEpochs(own, other)
      const isFurther = other !== undefined && (own.end > other.end || findLastOffset(own) > findLastOffset(other))
      const isLater = order > 0 || (order === 0 && withEnds && isFurther)
      const key = [topic.source, topic.sourceId, String(partition)] as const
      // Another process may have stored a later batch.
      const log = order === 0 ? mergeProgress(own, other) : own
      return isLater ? [SourceEpochRecord.make(key, toStoredValue(turn, log))] : []
    })
  }
}
