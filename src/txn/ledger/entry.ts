/**
 * The entries of the ledger topic and their encoding. The ledger outlives the release that wrote it, so the first byte is a
 * format version and a test pins the bytes. An unknown entry is an error and is never skipped, because a skipped DONE entry
 * would cause duplicates.
 *
 *   entry    := version(1 byte: 1 or 2) kind(1 byte: 1 DONE, 2 SNAPSHOT, 3 AWAY, 4 BACK, 5 MEMBER, 6 REPLAY) body
 *   DONE     := transactionVersion(1 byte: 1 or 2) text(transactional id) slot ranges count { target }
 *   SNAPSHOT := number(decided below) count { slot ranges }
 *   AWAY     := text(binding) count { slot ranges }
 *   BACK     := number(offset of the AWAY that it ends)
 *   MEMBER   := text(member id)
 *   REPLAY   := count { slot ranges }
 *   slot     := text(cluster id) topic number(partition) [version 2: number(generation)]
 *   topic    := 0 uuid(16 bytes) | 1 text
 *   ranges   := count { number(first - end of the previous range) number(last - first) }
 *   target   := text(topic) number(partition) number(base offset + 1, 0: unknown) number(first source offset + 1, 0: unknown)
 *   text     := count bytes (UTF-8);  count, number := unsigned varint, 7 bits per byte, low bits first, below 2^53
 *
 * Only an entry that names a replayed slot has version 2, so older releases can read the ledger of a flow that never replays.
 */
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"
import { ByteReader, ByteWriter, ProtocolError, tooShort } from "../../kafka/wire/protocol/bytes.ts"
import type { OffsetRange, RangeSet } from "../../util/offsetRanges.ts"

/** Identifies a source partition permanently. A recreated topic has a new id, and therefore new slots. */
export interface Slot {
  readonly clusterId: string
  /** 22 characters of base64url, or the topic name if the source brokers have no topic ids. */
  readonly topicId: string
  readonly partition: number
  /** Each replay raises it (rule R16). Absent: 0. */
  readonly generation?: number
}

/** Identifies a source partition in the ledger's maps, in every generation: "cluster id/topic id/partition". */
export const slotKey = (slot: Slot): string => `${slot.clusterId}/${slot.topicId}/${slot.partition}`

export const inGeneration = (slot: Slot, generation: number): Slot => generation === 0 ? slot : { ...slot, generation }

/** The position of an output batch on the target. */
export interface Target extends TopicPartition {
  /** -1: written, offset not known. */
  readonly baseOffset: number
  /** The source offset of its first record; -1: not known. */
  readonly sourceOffset: number
}

/** States that the enclosing transaction has mirrored these source offsets. */
export interface DoneEntry {
  readonly kind: "done"
  readonly slot: Slot
  /** The mirrored source offsets. They include offsets without a record (markers, compacted), so that adjacent ranges merge. */
  readonly ranges: RangeSet
  readonly transactionalId: string
  /** The writer's transaction version. It determines which markers apply to the entry (ledgerState.ts). */
  readonly transactionVersion: 1 | 2
  readonly targets: ReadonlyArray<Target>
}

/**
 * All mirrored source offsets, at a time when every entry before ledger offset `decidedBelow` had its marker. Readers merge
 * it into their state.
 */
export interface SnapshotEntry {
  readonly kind: "snapshot"
  readonly decidedBelow: number
  readonly slots: ReadonlyArray<{ readonly slot: Slot; readonly done: RangeSet }>
}

/** Begins a bypass period, in which records are mirrored without the ledger. `slots` is the group's progress until then. */
export interface AwayEntry {
  readonly kind: "away"
  /** The binding that is used instead, for messages. */
  readonly binding: string
  readonly slots: ReadonlyArray<{ readonly slot: Slot; readonly done: RangeSet }>
}

/** Ends a bypass period. It is ignored unless `after` is the offset of the newest AWAY entry. */
export interface BackEntry {
  readonly kind: "back"
  readonly after: number
}

/** States that this member of the source group uses the ledger during a bypass period. */
export interface MemberEntry {
  readonly kind: "member"
  readonly id: string
}

/** Begins a new generation of these slots, in which only `done` counts as mirrored. */
export interface ReplayEntry {
  readonly kind: "replay"
  readonly slots: ReadonlyArray<{ readonly slot: Slot; readonly done: RangeSet }>
}

export type BypassEntry = AwayEntry | BackEntry | MemberEntry
export type LedgerEntry = DoneEntry | SnapshotEntry | BypassEntry | ReplayEntry

type Version = 1 | 2
const NEWEST_VERSION = 2
const KINDS = { done: 1, snapshot: 2, away: 3, back: 4, member: 5, replay: 6 } as const
const TOPIC_ID = 0
const TOPIC_NAME = 1
const UUID = /^[A-Za-z0-9_-]{22}$/

export const isUuid = (id: string): boolean =>
  UUID.test(id) && Buffer.from(id, "base64url").toString("base64url") === id

export const writeNumber = (out: ByteWriter, value: number): void => {
  if (!Number.isSafeInteger(value) || value < 0) {
    throw new ProtocolError({ what: `${value} cannot be encoded in a ledger entry` })
  }
  out.uvarint(value)
}

export const writeText = (out: ByteWriter, text: string): void => {
  const bytes = Buffer.from(text, "utf8")
  writeNumber(out, bytes.length)
  out.raw(bytes)
}

export const writeTopicId = (out: ByteWriter, topicId: string): void => {
  if (isUuid(topicId)) {
    out.int8(TOPIC_ID)
    out.uuid(topicId)
  } else {
    out.int8(TOPIC_NAME)
    writeText(out, topicId)
  }
}

const writeSlot = (out: ByteWriter, slot: Slot, version: Version): void => {
  writeText(out, slot.clusterId)
  writeTopicId(out, slot.topicId)
  writeNumber(out, slot.partition)
  if (version === 2) writeNumber(out, slot.generation ?? 0)
}

export const writeRanges = (out: ByteWriter, ranges: RangeSet): void => {
  writeNumber(out, ranges.length)
  let end = 0
  for (const { first, last } of ranges) {
    writeNumber(out, first - end)
    writeNumber(out, last - first)
    end = last + 1
  }
}

const writeDone = (out: ByteWriter, entry: DoneEntry, version: Version): void => {
  out.int8(entry.transactionVersion)
  writeText(out, entry.transactionalId)
  writeSlot(out, entry.slot, version)
  writeRanges(out, entry.ranges)
  writeNumber(out, entry.targets.length)
  for (const target of entry.targets) {
    writeText(out, target.topic)
    writeNumber(out, target.partition)
    writeNumber(out, target.baseOffset + 1)
    writeNumber(out, target.sourceOffset + 1)
  }
}

const writeSlots = (out: ByteWriter, slots: SnapshotEntry["slots"], version: Version): void => {
  writeNumber(out, slots.length)
  for (const { done, slot } of slots) {
    writeSlot(out, slot, version)
    writeRanges(out, done)
  }
}

const writeBody = (out: ByteWriter, entry: LedgerEntry, version: Version): void => {
  switch (entry.kind) {
    case "done":
      return writeDone(out, entry, version)
    case "snapshot":
      writeNumber(out, entry.decidedBelow)
      return writeSlots(out, entry.slots, version)
    case "away":
      writeText(out, entry.binding)
      return writeSlots(out, entry.slots, version)
    case "replay":
      return writeSlots(out, entry.slots, version)
    case "back":
      return writeNumber(out, entry.after)
    case "member":
      return writeText(out, entry.id)
  }
}

const isReplayed = ({ slot }: { readonly slot: Slot }): boolean => (slot.generation ?? 0) > 0

const versionOf = (entry: LedgerEntry): Version =>
  (entry.kind === "done" ? isReplayed(entry) : "slots" in entry && entry.slots.some(isReplayed)) ? 2 : 1

/** Throws ProtocolError if a number is negative or not a safe integer. */
export const encodeEntry = (entry: LedgerEntry): Buffer => {
  const out = new ByteWriter()
  const version = versionOf(entry)
  out.int8(version)
  out.int8(KINDS[entry.kind])
  writeBody(out, entry, version)
  return Buffer.concat(out.chunks())
}

export const readNumber = (reader: ByteReader): number => {
  const value = reader.scanUvarint(8)
  if (Number.isSafeInteger(value)) return value
  if (Number.isNaN(value)) throw tooShort(1, 0)
  throw new ProtocolError({ what: "a number in the ledger entry is beyond 2^53" })
}

/** Reads a count of items that each take at least `size` bytes. */
export const readCount = (reader: ByteReader, size: number): number => {
  const count = readNumber(reader)
  if (count * size > reader.remaining) {
    throw new ProtocolError({
      what: `the ledger entry declares ${count} items, but only ${reader.remaining} bytes are left`
    })
  }
  return count
}

export const readText = (reader: ByteReader): string => reader.text(readCount(reader, 1))

export const readTopicId = (reader: ByteReader): string => {
  const kind = reader.int8()
  if (kind !== TOPIC_ID && kind !== TOPIC_NAME) {
    throw new ProtocolError({ what: `the ledger entry has an unknown kind of topic identifier (${kind})` })
  }
  return kind === TOPIC_ID ? reader.uuid() : readText(reader)
}

const readSlot = (reader: ByteReader, version: Version): Slot => {
  const clusterId = readText(reader)
  const topicId = readTopicId(reader)
  const slot = { clusterId, topicId, partition: readNumber(reader) }
  return version === 2 ? inGeneration(slot, readNumber(reader)) : slot
}

export const readRanges = (reader: ByteReader): RangeSet => {
  const count = readCount(reader, 2)
  const ranges: Array<OffsetRange> = []
  let end = 0
  // The encoding guarantees ascending ranges. Adjacent ones are merged.
  for (let i = 0; i < count; i++) {
    const hole = readNumber(reader)
    const first = end + hole
    const last = first + readNumber(reader)
    if (!Number.isSafeInteger(last)) throw new ProtocolError({ what: "a range in the ledger entry ends beyond 2^53" })
    const before = hole === 0 ? ranges.pop() : undefined
    ranges.push({ first: before?.first ?? first, last })
    end = last + 1
  }
  return ranges
}

const readDone = (reader: ByteReader, format: Version): DoneEntry => {
  const version = reader.int8()
  if (version !== 1 && version !== 2) {
    throw new ProtocolError({
      what: `the ledger entry has transaction version ${version}; only 1 and 2 are supported`
    })
  }
  const transactionalId = readText(reader)
  const slot = readSlot(reader, format)
  const ranges = readRanges(reader)
  const count = readCount(reader, 4)
  const targets: Array<Target> = []
  for (let i = 0; i < count; i++) {
    targets.push({
      topic: readText(reader),
      partition: readNumber(reader),
      baseOffset: readNumber(reader) - 1,
      sourceOffset: readNumber(reader) - 1
    })
  }
  return { kind: "done", slot, ranges, transactionalId, transactionVersion: version, targets }
}

const readSlots = (reader: ByteReader, version: Version): SnapshotEntry["slots"] => {
  const count = readCount(reader, 4)
  const slots: Array<{ slot: Slot; done: RangeSet }> = []
  for (let i = 0; i < count; i++) slots.push({ slot: readSlot(reader, version), done: readRanges(reader) })
  return slots
}

/** Returns null for an unknown kind. */
const readBody = (kind: number, reader: ByteReader, version: Version): LedgerEntry | null => {
  switch (kind) {
    case KINDS.done:
      return readDone(reader, version)
    case KINDS.snapshot:
      return { kind: "snapshot", decidedBelow: readNumber(reader), slots: readSlots(reader, version) }
    case KINDS.away:
      return { kind: "away", binding: readText(reader), slots: readSlots(reader, version) }
    case KINDS.replay:
      return version === 2 ? { kind: "replay", slots: readSlots(reader, version) } : null
    case KINDS.back:
      return { kind: "back", after: readNumber(reader) }
    case KINDS.member:
      return { kind: "member", id: readText(reader) }
    default:
      return null
  }
}

/** Throws ProtocolError if the bytes are not an entry in a known format version. */
export const decodeEntry = (bytes: Buffer): LedgerEntry => {
  const reader = new ByteReader(bytes)
  const version = reader.int8()
  if (version !== 1 && version !== 2) {
    throw new ProtocolError({
      what: version > NEWEST_VERSION
        ? `a ledger entry has format ${version}, but this release reads formats up to ${NEWEST_VERSION}: a newer onceover wrote it, so this one must be upgraded`
        : `a record of the ledger topic is not a ledger entry (it begins with ${version}): only onceover may write there`
    })
  }
  const kind = reader.int8()
  const entry = readBody(kind, reader, version)
  if (entry === null) throw new ProtocolError({ what: `a ledger entry is of the unknown kind ${kind}` })
  if (reader.remaining > 0) throw new ProtocolError({ what: `${reader.remaining} bytes follow a ledger entry` })
  return entry
}
