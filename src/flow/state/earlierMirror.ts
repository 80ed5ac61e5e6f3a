/** The copies of the mirror that a flow has taken over from. Each kind's comment begins with the parts of its key. */
import { Schema } from "effect"
import { json, Text, TwoParts } from "../control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, type ValueOf, withTopic } from "../control/recordKind.ts"
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"

/**
 * [source topic, partition]: the runs of another mirror's copies, which end at `sourceEnd` and `targetEnd`. A take-over leaves them
 * for the flow, which deletes the record once it has begun its map with them.
 */
export const EarlierRunsRecord = defineKind(
  "earlier-runs",
  TwoParts,
  json(Schema.Struct({
    sourceId: Schema.String,
    targetId: Schema.String,
    sourceEnd: Schema.Number,
    targetEnd: Schema.Number,
    runs: Schema.Array(Schema.Struct({
      source: Schema.Number,
      count: Schema.Number,
      target: Schema.Number,
      high: Schema.Number,
      loose: Schema.Boolean
    }))
  })),
  withTopic("source topic", 0)
)

/** [target topic, partition]: the end of the copies of the mirror that the flow has taken over from. */
export const EarlierCopiesRecord = defineKind(
  "earlier-copies",
  TwoParts,
  json(Schema.Struct({ targetId: Text, end: Schema.Number })),
  withTopic("target topic", 0)
)

type EarlierRuns = ValueOf<typeof EarlierRunsRecord>
type EarlierCopies = ValueOf<typeof EarlierCopiesRecord>

const toKey = ({ partition, topic }: TopicPartition) => [topic, String(partition)] as const

export const readEarlierMirror = (records: ControlRecords) => ({
  findRuns: (source: TopicPartition): EarlierRuns | undefined => EarlierRunsRecord.get(records, toKey(source)),
  findCopies: (target: TopicPartition): EarlierCopies | undefined => EarlierCopiesRecord.get(records, toKey(target))
})

export const planEarlierRuns = (source: TopicPartition, runs: EarlierRuns): ControlRecord =>
  EarlierRunsRecord.make(toKey(source), runs)

export const planEarlierCopies = (target: TopicPartition, copies: EarlierCopies): ControlRecord =>
  EarlierCopiesRecord.make(toKey(target), copies)

/** Call it once the offset map has the runs. */
export const planEndOfHandOver = (records: ControlRecords): ReadonlyArray<ControlRecord> =>
  EarlierRunsRecord.list(records).map(([key]) => EarlierRunsRecord.tombstone(key))
