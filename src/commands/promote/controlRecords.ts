/** The control records that a repeated `promote` reads. */
import { Schema } from "effect"
import { json, Text, TwoParts } from "../../flow/control/fields.ts"
import { defineKind, untilDeleted } from "../../flow/control/recordKind.ts"

/** [version of the command, index]: a finding despite which a planned promotion went on. */
export const PromotionFindingRecord = defineKind(
  "promotion-finding",
  TwoParts,
  json(Schema.Struct({
    code: Text,
    subject: Schema.Struct({ kind: Schema.Literals(["flow", "topic", "group", "principal"]), name: Text }),
    message: Text,
    records: Schema.NullOr(Schema.Number)
  })),
  untilDeleted("command")
)
