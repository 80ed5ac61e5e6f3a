/** The control records of repair. Each comment begins with the parts of the record's key, in brackets. */
import { Schema } from "effect"
import { Flag, FourParts, json, KnownOffsets, OnePart, Ranges, TwoParts } from "../flow/control/fields.ts"
import { defineKind, withFlow, withTopic } from "../flow/control/recordKind.ts"

/** [source topic id, partition]: repair has reported the offsets below this one that it could no longer read. */
export const UnreadOffsetsRecord = defineKind("unread", TwoParts, json(Schema.Number), withTopic("source topic id", 0))

/** [source topic id, partition, first offset, last offset]: the share group may archive these offsets before they are mirrored. */
export const RedeliveredRecord = defineKind("redelivered", FourParts, Flag, withTopic("source topic id", 0))

/** [share group id]: the group's checked offsets apply. */
export const CheckingRecord = defineKind("checking", OnePart, Flag, withFlow("group"))

/**
 * [share group id, source topic id]: for each partition, the offset below which repair without the ledger has nothing to do, and
 * the replay generation in which that holds.
 */
export const CheckedOffsetsRecord = defineKind(
  "checked-offsets",
  TwoParts,
  json(Schema.Struct({ offsets: KnownOffsets, generations: Schema.Array(Schema.Number) })),
  withTopic("source topic id", 1)
)

/** [source topic id, writer id]: the unchecked done offsets of a process without the offset map, which releases up to 0.11.0 wrote. */
export const ProcessedRecord = defineKind(
  "processed",
  TwoParts,
  json(Schema.Array(Schema.Struct({ partition: Schema.Number, generation: Schema.Number, ranges: Ranges }))),
  withTopic("source topic id", 0)
)
