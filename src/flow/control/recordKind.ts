/**
 * Defines a kind of control record. A key is a JSON array of strings: the kind, then what the record is about. flow/state
 * defines the kinds that several files need, and any other kind is private to its file. They are stored formats: add kinds and optional fields,
 * and never change one (test/compatibility has their bytes).
 */
import { Option, Schema } from "effect"

/** A null value is a tombstone. */
export type ControlRecord = readonly [key: string, value: string | null]
/** The last value of each key. */
export type ControlRecords = ReadonlyMap<string, string>

/** The part of a key by which a record belongs to a topic. */
export type TopicSubject = "source topic" | "source topic id" | "target topic"

/** What else a record can be about. While one about a topic or an ACL names a deleted topic, that topic's records do not expire. */
export type OtherSubject = "flow" | "cluster" | "group" | "process" | "command" | "topic" | "ACL"

export type Lifetime =
  | { readonly lasts: "with its topic"; readonly subject: TopicSubject; readonly part: number }
  | { readonly lasts: "with the flow" | "until deleted"; readonly subject: OtherSubject }

/** The record expires once both clusters have deleted its topic (sync/configs/expiredRecords.ts). `part` is the subject's index in the key. */
export const withTopic = (subject: TopicSubject, part: number): Lifetime => ({ lasts: "with its topic", subject, part })

/** The record may stay until `retire`. */
export const withFlow = (subject: OtherSubject): Lifetime => ({ lasts: "with the flow", subject })

/** The code that owns the kind deletes each record that no longer applies. */
export const untilDeleted = (subject: OtherSubject): Lifetime => ({ lasts: "until deleted", subject })

export interface DefinedKind {
  readonly lifetime: Lifetime
  /** The keys of its records, each encoded and in its parts. */
  readonly listKeys: (records: ControlRecords) => ReadonlyArray<readonly [string, ReadonlyArray<string>]>
}

const definedKinds: Array<DefinedKind> = []

/** The kinds of the modules that are loaded. The service must load every kind that expires with its topic. */
export const listDefinedKinds = (): ReadonlyArray<DefinedKind> => definedKinds

/** A record that does not match the kind's Schema is treated as absent: a later release may have written it. */
export interface RecordKind<Key extends ReadonlyArray<string>, Value> {
  readonly make: (key: Key, value: Value) => readonly [key: string, value: string]
  readonly tombstone: (key: Key) => ControlRecord
  /** A tombstone for each stored record that passes the test. */
  readonly tombstonesWhere: (
    records: ControlRecords,
    isObsolete: (key: Key, value: Value) => boolean
  ) => ReadonlyArray<ControlRecord>
  /** Whether an encoded key belongs to this kind. */
  readonly isKey: (key: string) => boolean
  readonly get: (records: ControlRecords, key: Key) => Value | undefined
  readonly list: (records: ControlRecords) => ReadonlyArray<readonly [Key, Value]>
}

interface DecodedRecord<Key, Value> {
  readonly valueText: string
  readonly entry: readonly [Key, Value] | null
}

/** For each kind. Deleted records stay in its cache until it has decoded this much. */
const MAX_CACHED_CHARACTERS = 2_000_000

export const defineKind = <Key extends ReadonlyArray<string>, Value>(
  name: string,
  keySchema: Schema.Codec<Key>,
  valueSchema: Schema.Codec<Value, string>,
  lifetime: Lifetime
): RecordKind<Key, Value> => {
  const prefix = `[${JSON.stringify(name)}`
  const encodeKey = (key: Key): string => JSON.stringify([name, ...key])
  const isKey = Schema.is(keySchema)
  const parseKey = Schema.decodeOption(Schema.fromJsonString(Schema.Array(Schema.String)))
  const encodeValue = Schema.encodeSync(valueSchema)
  const decodeValue = Schema.decodeUnknownOption(valueSchema)
  // Periodic tasks read thousands of records, of which few have changed.
  const cache = new Map<string, DecodedRecord<Key, Value>>()
  let cachedCharacters = 0
  const decode = (keyText: string, valueText: string): readonly [Key, Value] | null => {
    const known = cache.get(keyText)
    if (known?.valueText === valueText) return known.entry
    if (cachedCharacters > MAX_CACHED_CHARACTERS) {
      cache.clear()
      cachedCharacters = 0
    }
    const key = Option.getOrUndefined(parseKey(keyText))?.slice(1)
    const value = decodeValue(valueText)
    const entry = isKey(key) && Option.isSome(value) ? [key, value.value] as const : null
    cache.set(keyText, { valueText, entry })
    cachedCharacters += keyText.length + valueText.length
    return entry
  }
  const kind: RecordKind<Key, Value> = {
    make: (key, value) => [encodeKey(key), encodeValue(value)],
    tombstone: (key) => [encodeKey(key), null],
    tombstonesWhere: (records, isObsolete) =>
      kind.list(records).filter(([key, value]) => isObsolete(key, value)).map(([key]) => kind.tombstone(key)),
    isKey: (key) => key.startsWith(prefix),
    get: (records, key) => {
      const keyText = encodeKey(key)
      const valueText = records.get(keyText)
      return valueText === undefined ? undefined : decode(keyText, valueText)?.[1]
    },
    list: (records) => {
      const found: Array<readonly [Key, Value]> = []
      records.forEach((valueText, keyText) => {
        const entry = keyText.startsWith(prefix) ? decode(keyText, valueText) : null
        if (entry !== null) found.push(entry)
      })
      return found
    }
  }
  definedKinds.push({ lifetime, listKeys: (records) => kind.list(records).map(([key]) => [encodeKey(key), key]) })
  return kind
}

export type ValueOf<Kind extends { readonly get: (...args: never) => unknown }> = NonNullable<ReturnType<Kind["get"]>>
