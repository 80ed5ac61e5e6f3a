/** The control records about offsets that need repair. */
import { Schema } from "effect"
import { json, TwoParts, FourParts, Flag } from "../../flow/control/fields.ts"
import { defineKind, withTopic } from "../../flow/control/recordKind.ts"

/** [source topic id, partition]: repair has reported the offsets below this one that it could no longer read. */
export const UnreadOffsetsRecord = defineKind("unread", TwoParts, json(Schema.Number), withTopic("source topic id", 0))

/** [source topic id, partition, first offset, last offset]: the share group may archive these offsets before they are mirrored. */
export const RedeliveredRecord = defineKind("redelivered", FourParts, Flag, withTopic("source topic id", 0))
