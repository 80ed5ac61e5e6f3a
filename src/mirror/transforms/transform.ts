/**
 * The input and output types of transforms. Transforms run in order on decoded records. A flow without transforms passes batches
 * through where it can (src/mirror/copy/copy.ts).
 *
 * As in MirrorMaker 2, a transform sees the topic name after the replication policy has renamed it.
 */
import type { TranslatedIds } from "./fields/wireFormat.ts"

export interface Header {
  /** Bytes rather than a string, so a key that is not UTF-8 is preserved. */
  readonly key: Buffer
  /** A null value is distinct from an empty one. */
  readonly value: Buffer | null
}

/**
 * The part of a record that most transforms need: its topic and headers. The key, value and timestamp can then be copied without
 * being decoded.
 */
export interface Envelope {
  /** The target topic. */
  readonly topic: string
  readonly headers: ReadonlyArray<Header>
  /** null for a tombstone. Otherwise a placeholder, not the record's value. */
  readonly value: unknown
  /** Only in a prediction (routed.ts): whether to assume that a transform's predicate on the content selects the record. */
  readonly isSelectedBy?: (transform: string) => boolean
}

/** What the masks have done with one record so far. The masks write it, and closedChain.ts judges it. */
export interface MaskTrail {
  /** The masks that select some of the topic's records, and change their keys. One of them must do so, and only one. */
  readonly keyMasks: ReadonlyArray<string>
  /** "unlisted": it was selected only by masks whose tables have no entry for its topic. */
  state: "unselected" | "unlisted" | "handled"
  hasMaskedKey: boolean
}

/** A record with its position on the source. */
export interface LocatedRecord extends Envelope {
  readonly partition: number
  /** The source offset. */
  readonly offset: number
  /** The source record's timestamp, in milliseconds since the epoch. */
  readonly timestamp: bigint
  /** True if the broker has set the timestamp (LogAppendTime). */
  readonly hasAppendTime?: boolean
  readonly key: Buffer | null
  readonly value: Buffer | null
}

/** A record on its way through the transforms. */
export interface MirrorRecord extends LocatedRecord {
  readonly sourceTopic: string
  /** Lets a transform that reads fields find their schema in the source's registry. */
  readonly translatedIds?: TranslatedIds | undefined
  /** Present if a `KeySample` follows a transform that may change the key. */
  readonly sourceKey?: Buffer | null | undefined
  /** Present if a record could pass the masks of the flow without being selected. */
  readonly trail?: MaskTrail | undefined
}

const copyBytes = (bytes: Buffer): Buffer => Buffer.from(bytes)

/** For a record that must outlive its batch, such as a failed one. Its parts are slices of a buffer that is reused. */
export const copyRecord = <R extends LocatedRecord>(record: R): R => ({
  ...record,
  key: record.key && copyBytes(record.key),
  value: record.value && copyBytes(record.value),
  headers: record.headers.map(({ key, value }) => ({ key: copyBytes(key), value: value && copyBytes(value) }))
})

/** Returns null to drop the record. A kept record's result must depend on the envelope alone, because it may be reused. */
export type OnEnvelope = <R extends Envelope>(record: R) => R | null

/**
 * Overwrites bytes of an encoded record without changing any length. `keyAt` is the position of the key's length, which
 * the value and the headers follow up to `end`. Returns false if the record needs `apply`.
 */
export type InPlace = (bytes: Buffer, keyAt: number, end: number) => boolean

/** The result for one record. The flow decides whether a failure releases the record, dead-letters it or blocks its partition. */
export type TransformOutcome =
  | { readonly kind: "keep"; readonly record: MirrorRecord }
  | { readonly kind: "drop" }
  | { readonly kind: "failed"; readonly transform: string; readonly retriable: boolean; readonly error: Error }

export type ApplyStep = (record: MirrorRecord) => MirrorRecord | null | Promise<MirrorRecord | null>

/** One step of a chain. `apply` may return null to drop the record, or throw; chain.ts converts both to outcomes. */
export interface TransformStep {
  readonly name: string
  readonly apply: ApplyStep
  /** How many calls may be in progress. Present for a user's code. */
  readonly concurrency?: number
  /** Equivalent to `apply`, but never throws. Absent if the transform needs the whole record. */
  readonly onEnvelope?: OnEnvelope | undefined
  /** What `apply` does to the envelope, unless it fails. Absent if that depends on the key or the value. */
  readonly route?: OnEnvelope | undefined
}
