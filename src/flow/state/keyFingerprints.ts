/** What has determined the keys and hashes in each copy. A route without a record here was last written by a release up to 0.13.0. Pure. */
import { Schema } from "effect"
import { json, Text, TwoParts } from "../control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, withTopic } from "../control/recordKind.ts"

/** `secret` is an HMAC of a constant under the secret. The paths are sorted. */
const StoredKeyMask = Schema.Union([
  Schema.Struct({ key: Schema.Literal("hash"), format: Text, secret: Text }),
  Schema.Struct({
    key: Schema.Literal("fields"),
    keep: Schema.Array(Text),
    hashed: Schema.Array(Text),
    secret: Schema.NullOr(Text)
  })
])
export type StoredKeyMask = typeof StoredKeyMask.Type

/** A mask that hashes only fields of the value. Those join with the keys and fields of other copies. */
const StoredFieldMask = Schema.Struct({ key: Schema.Literal("keep"), secret: Text })

const KeyFingerprint = Schema.Array(Schema.Union([StoredKeyMask, StoredFieldMask]))

/** The masks that change a topic's keys or hash its fields, in order. */
export type KeyFingerprint = typeof KeyFingerprint.Type

/** [target topic, source topic]: the fingerprints that were found to give the keys of this copy, oldest first. */
export const KeyFingerprintRecord = defineKind(
  "key-fingerprints",
  TwoParts,
  json(Schema.Array(KeyFingerprint)),
  withTopic("target topic", 0)
)

interface NamedRoute {
  readonly source: string
  readonly target: string
}

export const listKeyFingerprints = (
  records: ControlRecords,
  { source, target }: NamedRoute
): ReadonlyArray<KeyFingerprint> => KeyFingerprintRecord.get(records, [target, source]) ?? []

/** A rolling restart needs two. */
const KEPT_FINGERPRINTS = 4

export const planKeyFingerprints = (
  { source, target }: NamedRoute,
  fingerprints: ReadonlyArray<KeyFingerprint>
): ControlRecord => KeyFingerprintRecord.make([target, source], fingerprints.slice(-KEPT_FINGERPRINTS))
