/** How far the source and the dead-letter topic had got. Each kind's comment begins with the parts of its key. */
import { Schema } from "effect"
import { json, Offsets, OnePart } from "../control/fields.ts"
import {
  type ControlRecord,
  type ControlRecords,
  defineKind,
  type ValueOf,
  withFlow,
  withTopic
} from "../control/recordKind.ts"

/** [source topic]: each partition's end offset and lag, as last seen before the source went down or the topic was paused. */
export const SourceEndRecord = defineKind(
  "source-end",
  OnePart,
  json(Schema.Struct({
    atMs: Schema.Number,
    partitions: Schema.Array(Schema.Tuple([Schema.Number, Schema.NullOr(Schema.Number)])),
    /** The open transactions that held records back. */
    transactions: Schema.optionalKey(Schema.Array(Schema.Struct({
      partition: Schema.String,
      offset: Schema.Number,
      behind: Schema.Number,
      owner: Schema.NullOr(Schema.String)
    })))
  })),
  withTopic("source topic", 0)
)

/**
 * [dead-letter topic id]: its end offsets at the flow's first run, and when the flow's ledger began. The records before
 * `flowStart` belong to a retired flow of the same name. For those before `ledgerStart`, the ledger does not show what was replayed.
 */
export const DeadLetterStartRecord = defineKind(
  "dead-letter-start",
  OnePart,
  json(Schema.Struct({ flowStart: Offsets, ledgerStart: Offsets })),
  withFlow("topic")
)

type SourceEnds = ValueOf<typeof SourceEndRecord>
type DeadLetterStart = ValueOf<typeof DeadLetterStartRecord>

export const readKnownEnds = (records: ControlRecords) => ({
  ofSource: (topic: string): SourceEnds | undefined => SourceEndRecord.get(records, [topic]),
  ofDeadLetters: (topicId: string): DeadLetterStart | undefined => DeadLetterStartRecord.get(records, [topicId])
})

/** Null: the source responds again, so what was last seen no longer matters. */
export const planSourceEnds = (topic: string, ends: SourceEnds | null): ControlRecord =>
  ends === null ? SourceEndRecord.tombstone([topic]) : SourceEndRecord.make([topic], ends)

export const planDeadLetterStart = (topicId: string, start: DeadLetterStart): ControlRecord =>
  DeadLetterStartRecord.make([topicId], start)
