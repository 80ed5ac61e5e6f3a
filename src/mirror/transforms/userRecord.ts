/** Converts a record for a user's transform, and checks and converts the result. No error quotes the result. */
import { Predicate } from "effect"
import { TOPIC_ALLOWED, TOPIC_NAME } from "../../config/flowSettings.ts"
import type { TransformHeader, TransformRecord } from "./api.ts"
import { copyShortLived, encodeShortLived } from "./shortLived.ts"
import type { Header, MirrorRecord } from "./transform.ts"

interface HeaderKey {
  readonly text: string
  readonly bytes: Buffer
}

/** A hidden property of each header, which preserves a key that is not UTF-8. */
const raw = Symbol("raw header key")

type GivenHeader = TransformHeader & { readonly [raw]?: HeaderKey }

/** By position in the list of headers. Consecutive records mostly have the same keys, which are then decoded once. */
const lastKeys: Array<HeaderKey> = []
const MAX_LAST_KEYS = 32

const hasBytes = ({ bytes }: HeaderKey, key: Buffer): boolean => {
  if (bytes.length !== key.length) return false
  for (let n = 0; n < key.length; n++) if (bytes[n] !== key[n]) return false
  return true
}

const decodeKey = (key: Buffer, position: number): HeaderKey => {
  const last = lastKeys[position]
  if (last !== undefined && hasBytes(last, key)) return last
  const decoded = { text: key.toString("utf8"), bytes: Buffer.from(key) }
  if (position < MAX_LAST_KEYS) lastKeys[position] = decoded
  return decoded
}

/**
 * The user may keep or modify the copy. The original bytes are reused for retries, and later for other records. All parts share
 * one allocation, which holds nothing else, so no other record can be reached through a part's `buffer`.
 */
export const toUser = ({ headers, key, offset, partition, timestamp, topic, value }: MirrorRecord): TransformRecord => {
  let size = (key?.length ?? 0) + (value?.length ?? 0)
  for (const header of headers) size += header.value?.length ?? 0
  const memory = Buffer.allocUnsafeSlow(size)
  let used = 0
  const copy = (bytes: Buffer | null): Buffer | null => {
    if (bytes === null) return null
    memory.set(bytes, used)
    return memory.subarray(used, used += bytes.length)
  }
  const toHeader = (header: Header, position: number): GivenHeader => {
    const decoded = decodeKey(header.key, position)
    return { key: decoded.text, value: copy(header.value), [raw]: decoded }
  }
  return {
    topic,
    partition,
    offset,
    timestamp: Number(timestamp),
    key: copy(key),
    value: copy(value),
    headers: headers.map(toHeader)
  }
}

/** Marks a result of `copyResult`, whose key and value need no further copy. */
const copied = Symbol("copied result")

const describeType = (value: unknown): string => {
  if (Predicate.isPromiseLike(value)) return "a promise without await"
  return typeof value === "object" ? "an object" : value === undefined ? "nothing" : `a ${typeof value}`
}

/**
 * Copies a buffer, because the user may change it before the lane has encoded the record. `undefined` is what a missing property
 * gives, so it is not taken for null: a tombstone would delete the key's value on a compacted topic.
 */
const asBytes = (value: unknown, field: string, isCopy = false): Buffer | null => {
  if (value === null) return null
  if (isCopy && Buffer.isBuffer(value)) return value
  if (value instanceof Uint8Array) return copyShortLived(value)
  if (typeof value === "string") return encodeShortLived(value)
  const what = value === undefined ? "undefined" : describeType(value)
  throw new TypeError(`returned ${what} as ${field}; expected a Buffer, a string or null`)
}

const asHeader = (header: unknown): Header => {
  if (typeof header !== "object" || header === null || !("key" in header) || typeof header.key !== "string") {
    throw new TypeError("returned a header that is not { key: string, value: Buffer | null }")
  }
  const original = (header as GivenHeader)[raw]
  const key = original?.text === header.key ? original.bytes : Buffer.from(header.key, "utf8")
  return { key, value: asBytes((header as GivenHeader).value, "a header's value") }
}

/** A timestamp beyond 64 bits would fail the whole batch. It is rejected here, where the error can name the transform. */
const asTimestamp = (value: unknown): bigint => {
  if (typeof value === "number" && Math.abs(value) < 2 ** 63) return BigInt(Math.trunc(value))
  throw new TypeError(
    `returned ${describeType(value)} as the timestamp; expected milliseconds since 1970, within 64 bits`
  )
}

/**
 * Describes a result that is not a record, or returns null if it is one. An unrelated object, such as a bare new value, must be
 * rejected: it would leave every field unchanged, so data that the transform should mask would be mirrored unmasked.
 */
const describeNonRecord = (result: unknown, given: TransformRecord): string | null => {
  if (typeof result !== "object" || result === null) return describeType(result)
  if (Array.isArray(result)) return "a list"
  if (ArrayBuffer.isView(result)) return "bytes"
  if (Object.hasOwn(result, "value")) return null
  const fields = Object.keys(result)
  const known = fields.filter((field) => Object.hasOwn(given, field))
  if (known.length === 0) return "an object with no record field"
  // A payload can have a field such as `timestamp` by chance. Its field names are data, so the message omits them.
  return known.length < fields.length ? "an object with unknown fields and no value" : null
}

const copyIfBytes = (value: unknown): unknown => value instanceof Uint8Array ? copyShortLived(value) : value

const copyFields = (fields: object): Record<string, unknown> =>
  Object.assign({ ...fields }, Object.fromEntries(Object.entries(fields).map(([key, one]) => [key, copyIfBytes(one)])))

/** Copies a result that `fromUser` gets only after the user's code has run again. An invalid one stays invalid. */
export const copyResult = <A>(result: A): A => {
  if (!Predicate.isObject(result) || ArrayBuffer.isView(result)) return result
  const copy = copyFields(result)
  const { headers } = copy
  if (Array.isArray(headers)) {
    copy["headers"] = headers.map((one: unknown) => Predicate.isObject(one) ? copyFields(one) : one)
  }
  return { ...copy, [copied]: true } as A
}

/** No client may write to these. */
const KAFKA_TOPICS = new Set(["__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"])

const checkTopic = (topic: unknown, before: string): string => {
  if (topic === before) return before
  if (typeof topic !== "string" || topic === "") {
    throw new TypeError("returned a record whose topic is empty or not a string")
  }
  if (TOPIC_NAME.test(topic) && !KAFKA_TOPICS.has(topic)) return topic
  throw new TypeError(`returned a topic that is illegal or Kafka's own; expected ${TOPIC_ALLOWED}`)
}

const asHeaders = (headers: unknown): ReadonlyArray<Header> => {
  if (!Array.isArray(headers)) throw new TypeError("returned headers that are not a list")
  // `map` would skip a hole in the list.
  if (headers.includes(undefined)) throw new TypeError("returned undefined as a header")
  return headers.map(asHeader)
}

/** A field that the result leaves out is the given record's, which the user can still change. */
export const fromUser = (result: unknown, record: MirrorRecord, given: TransformRecord): MirrorRecord | null => {
  if (result === null) return null
  const what = describeNonRecord(result, given)
  if (what !== null) throw new TypeError(`returned ${what}; expected a record or null`)
  // Merging the two objects would cost more than a simple transform.
  const changes = result as Partial<TransformRecord>
  const topic = checkTopic("topic" in changes ? changes.topic : given.topic, record.topic)
  const time = "timestamp" in changes ? changes.timestamp : given.timestamp
  const key = "key" in changes ? changes.key : given.key
  const value = "value" in changes ? changes.value : given.value
  const isCopy = copied in changes
  return {
    topic,
    sourceTopic: record.sourceTopic,
    partition: record.partition,
    offset: record.offset,
    // An unchanged timestamp keeps its full 64-bit precision.
    timestamp: time === Number(record.timestamp) ? record.timestamp : asTimestamp(time),
    key: asBytes(key, "the key", isCopy && key !== given.key),
    value: asBytes(value, "the value", isCopy && value !== given.value),
    headers: asHeaders("headers" in changes ? changes.headers : given.headers)
  }
}
