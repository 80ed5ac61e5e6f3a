/**
 * Remembers that something other than the mirror may have changed a copy, until a full comparison has found the copy equal. A
 * change and its comparison have a record each, so that a comparison cannot clear a change that was stored while it ran. Pure.
 */
import { Schema } from "effect"
import { type ControlRecord, type ControlRecords, defineKind, withTopic } from "../../flow/control/recordKind.ts"
import { json, Text, TwoParts } from "../../flow/control/fields.ts"

/** [source topic, cause]: when something other than the mirror last may have changed its copy. */
export const ChangedCopyRecord = defineKind(
  "copy-changed",
  TwoParts,
  json(Schema.Struct({ atMs: Schema.Number, configs: Schema.Array(Text) })),
  withTopic("source topic", 0)
)

/** [source topic, cause]: the `atMs` of the change after which a full comparison has found the copy equal. */
export const ComparedCopyRecord = defineKind(
  "copy-compared",
  TwoParts,
  json(Schema.Number),
  withTopic("source topic", 0)
)

export interface CopyChange {
  /** The source topic. */
  readonly topic: string
  /** "config", or "records" if clients have written to a compacted copy. A later release may add causes. */
  readonly cause: string
  readonly atMs: number
  /** The target topic's configs that could delete records, as NAME=VALUE. */
  readonly configs: ReadonlyArray<string>
}

export const makeChangeRecord = ({ atMs, cause, configs, topic }: CopyChange): ControlRecord =>
  ChangedCopyRecord.make([topic, cause], { atMs, configs })

export const makeComparedRecord = ({ atMs, cause, topic }: CopyChange): ControlRecord =>
  ComparedCopyRecord.make([topic, cause], atMs)

/** The latest change of each topic and cause, whether or not it was compared. */
export const listCopyChanges = (records: ControlRecords): ReadonlyArray<CopyChange> =>
  ChangedCopyRecord.list(records).map(([[topic, cause], change]) => ({ topic, cause, ...change }))

export const listUncomparedChanges = (records: ControlRecords): ReadonlyArray<CopyChange> =>
  listCopyChanges(records).filter(({ atMs, cause, topic }) => ComparedCopyRecord.get(records, [topic, cause]) !== atMs)
