/** A source topic's earlier retentions (integrity/differences/raises.ts). Each kind's comment begins with the parts of its key. */
import { Schema } from "effect"
import { json, Offsets, Text, TwoParts } from "../control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, type ValueOf, withTopic } from "../control/recordKind.ts"
import { ExpiredEndsRecord } from "./upgrade.ts"

/** [target topic, source topic id]: the source topic still had these retention configs after it had reached the offsets `ends`. */
export const SeenRetentionRecord = defineKind(
  "retention",
  TwoParts,
  json(Schema.Struct({ atMs: Schema.Number, configs: Schema.Record(Text, Text), ends: Offsets })),
  withTopic("source topic id", 1)
)

/**
 * [target topic, source topic id]: the raises of the source's retention. Each has the source's offsets `ends` from when the old one was
 * last seen, the id and the log start offsets of the copy at the raise, and the time that the old one had reached (null: any).
 */
export const RaisedRetentionRecord = defineKind(
  "raised-retention",
  TwoParts,
  json(Schema.Array(Schema.Struct({
    ends: Offsets,
    copyId: Text,
    copyStarts: Offsets,
    olderThanMs: Schema.NullOr(Schema.Number)
  }))),
  withTopic("source topic id", 1)
)

export type SeenRetention = ValueOf<typeof SeenRetentionRecord>
export type StoredRaise = ValueOf<typeof RaisedRetentionRecord>[number]

export interface RouteKey {
  readonly target: string
  readonly sourceId: string
}

export interface StoredRetentions {
  /** At the last sync. */
  readonly seen: SeenRetention | undefined
  readonly raises: ReadonlyArray<StoredRaise>
  /** The source offsets of a raise that release 0.9.0 has stored without bounds, until a sync has bounded it. */
  readonly unboundedEnds: StoredRaise["ends"] | undefined
}

export const readRetentions = (records: ControlRecords, { sourceId, target }: RouteKey): StoredRetentions => {
  const key = [target, sourceId] as const
  const raises = RaisedRetentionRecord.get(records, key)
  return {
    seen: SeenRetentionRecord.get(records, key),
    raises: raises ?? [],
    unboundedEnds: raises === undefined ? ExpiredEndsRecord.get(records, key) : undefined
  }
}

/** Null: the source has no retention limit. */
export const planSeenRetention = ({ sourceId, target }: RouteKey, seen: SeenRetention | null): ControlRecord =>
  seen === null ? SeenRetentionRecord.tombstone([target, sourceId]) : SeenRetentionRecord.make([target, sourceId], seen)

export const planRaises = ({ sourceId, target }: RouteKey, raises: ReadonlyArray<StoredRaise>): ControlRecord =>
  RaisedRetentionRecord.make([target, sourceId], raises)
