/** How far a copy is known to have its source's tombstones and records. Each kind's comment begins with the parts of its key. */
import { Schema } from "effect"
import { json, Offsets, OnePart, Text, TwoParts } from "../control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, type ValueOf, withTopic } from "../control/recordKind.ts"
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"

/**
 * [compacted source topic]: every tombstone that was written before `atMs` has been mirrored, except those of `deletedKeys`
 * keys (sync/configs/tombstones.ts). `ends`: the source's end offsets at that time, or empty if they are unknown.
 */
export const TombstoneCheckRecord = defineKind(
  "tombstones",
  OnePart,
  json(Schema.Struct({
    /** How often the topic had been reversed. */
    turn: Schema.Number,
    atMs: Schema.Number,
    ends: Offsets,
    deletedKeys: Schema.Number,
    /** The lowest delete.retention.ms that was seen since `atMs`. */
    tombstoneMs: Schema.optionalKey(Schema.Number),
    /** The source's log start offsets when the keys were last compared, unless all were 0. */
    starts: Schema.optionalKey(Offsets)
  })),
  withTopic("source topic", 0)
)

/** The end of the compared offsets, the last record's offset, its batch's checksum, and the leader epoch. */
const LogPosition = Schema.Tuple([Schema.Number, Schema.Number, Schema.Number, Schema.Number])

/**
 * [source topic, partition]: how far it was found equal to its partition of the target topic `topic`. `basis`
 * is a digest of the topic ids and settings. `counts`: equal, dead-lettered and skipped records, and offsets before the target's start.
 */
export const VerifiedPrefixRecord = defineKind(
  "verified",
  TwoParts,
  json(Schema.Struct({
    basis: Text,
    topic: Text,
    source: LogPosition,
    target: LogPosition,
    counts: Schema.Tuple([Schema.Number, Schema.Number, Schema.Number, Schema.Number]),
    sinceMs: Schema.Number,
    atMs: Schema.Number,
    /** The source's delete.retention.ms at `atMs`, if it was compacted. */
    tombstoneMs: Schema.optionalKey(Schema.Number),
    /** How many offsets the target had deleted, if any. */
    deletedOffsets: Schema.optionalKey(Schema.Number)
  })),
  withTopic("source topic", 0)
)

export type VerifiedPrefix = ValueOf<typeof VerifiedPrefixRecord>
export type TombstoneCheck = ValueOf<typeof TombstoneCheckRecord>

/** A check from another turn says nothing about this one. */
export const findTombstoneCheck = (
  records: ControlRecords,
  topic: string,
  turn: number
): TombstoneCheck | undefined => {
  const check = TombstoneCheckRecord.get(records, [topic])
  return check?.turn === turn ? check : undefined
}

export const planTombstoneCheck = (topic: string, check: TombstoneCheck): ControlRecord =>
  TombstoneCheckRecord.make([topic], check)

const toKey = ({ partition, topic }: TopicPartition) => [topic, String(partition)] as const

export const findVerifiedPrefix = (records: ControlRecords, source: TopicPartition): VerifiedPrefix | undefined =>
  VerifiedPrefixRecord.get(records, toKey(source))

/** Null: the prefix no longer holds. */
export const planVerifiedPrefix = (source: TopicPartition, prefix: VerifiedPrefix | null): ControlRecord =>
  prefix === null ? VerifiedPrefixRecord.tombstone(toKey(source)) : VerifiedPrefixRecord.make(toKey(source), prefix)

/** Deletes the prefixes of all other source topics. */
export const planKeptPrefixes = (records: ControlRecords, kept: ReadonlySet<string>): ReadonlyArray<ControlRecord> =>
  VerifiedPrefixRecord.tombstonesWhere(records, ([topic]) => !kept.has(topic))
