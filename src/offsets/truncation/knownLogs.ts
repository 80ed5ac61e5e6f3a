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
import { readTurn } from "../gaps/storedGaps.ts"

export interface KnownLog {
  /** The partition's generation when the epoch was checked: 0 before its first replay. */
  readonly generation: number
  /** -1 if the brokers report none. */
  readonly epoch: number
  readonly end: number
  /** The epoch that the flow knew before this one, and where it ended. */
  readonly earlier: EpochEnd | null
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
  json(Schema.Struct({ turn: Num, log: StoredLog })),
  withTopic("source topic id", 1)
)

const toKnownLog = ([generation, epoch, end, earlier]: typeof StoredLog.Type): KnownLog => ({
  generation,
  epoch,
  end,
  earlier: earlier && { epoch: earlier[0], end: earlier[1] }
})

const toStoredLog = ({ earlier, end, epoch, generation }: KnownLog): typeof StoredLog.Type => [
  generation,
  epoch,
  end,
  earlier && [earlier.epoch, earlier.end]
]

/** Positive if `a` is from a later generation or epoch than `b`. */
export const compareEpochs = (a: KnownLog, b: KnownLog): number => a.generation - b.generation || a.epoch - b.epoch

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
    const turn = readTurn(records, source)
    return partitionIndexes(partitions).map((partition) => {
      const stored = SourceEpochRecord.get(records, [source, sourceId, String(partition)])
      return stored?.turn === turn ? toKnownLog(stored.log) : undefined
    })
  }

  /** By partition, as this process knows them. The caller may replace an element. */
  of(topic: MirroredTopic): Array<KnownLog | undefined> {
    const turn = readTurn(this.#records(), topic.source)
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
   * The records that store the later epochs among `logs`. A higher end offset alone counts only `withEnds`, because
   * regular writes would grow a topic that every start reads in full.
   */
  planRecords(
    topic: MirroredTopic,
    logs: ReadonlyArray<KnownLog | undefined>,
    withEnds = false
  ): ReadonlyArray<ControlRecord> {
    const stored = this.readStored(topic)
    const turn = readTurn(this.#records(), topic.source)
    return stored.flatMap((other, partition) => {
      const own = logs[partition]
      if (own === undefined) return []
      const isLater = other === undefined || (compareEpochs(own, other) || (withEnds ? own.end - other.end : 0)) > 0
      const key = [topic.source, topic.sourceId, String(partition)] as const
      return isLater ? [SourceEpochRecord.make(key, { turn, log: toStoredLog(own) })] : []
    })
  }
}
