/** The control records about offsets that need repair. */
import { Schema } from "effect"
import { json, TwoParts, FourParts, Flag } from "../../state/controlTopic/fields.ts"
import { defineKind } from "../../state/controlTopic/recordKind.ts"

/** [source topic id, partition]: repair has reported the offsets below this one that it could no longer read. */
export const UnreadOffsetsRecord = defineKind("unread", TwoParts, json(Schema.Number))

/** [source topic id, partition, first offset, last offset]: the share group may archive these offsets before they are mirrored. */
export const RedeliveredRecord = defineKind("redelivered", FourParts, Flag)
