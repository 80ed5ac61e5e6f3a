/**
 * The control records in which a take-over describes the copies that MirrorMaker 2 has written before the flow. The brackets in a
 * comment list the parts of the record's key.
 */
import { Schema } from "effect"
import { json, Text, TwoParts } from "../control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, type ValueOf, withTopic } from "../control/recordKind.ts"
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"

/**
 * [source topic, partition]: the runs of those copies, which end at `sourceEnd` and `targetEnd`. The flow has no offset map yet, so
 * the runs wait here. The flow deletes the record once it has begun its map with them.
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

/** [target topic, partition]: the offset after those copies. A group's offset up to there may be one that MirrorMaker has synced. */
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

/** Returns a tombstone for each record with runs. Call it once the offset map has them. */
export const planEndOfHandOver = (records: ControlRecords): ReadonlyArray<ControlRecord> =>
  EarlierRunsRecord.list(records).map(([key]) => EarlierRunsRecord.tombstone(key))
