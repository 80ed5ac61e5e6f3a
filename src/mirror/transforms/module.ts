/**
 * Loads a user-defined transform: a JavaScript or TypeScript module that exports `transform(record)`.
 *
 * The record is { topic, partition, offset, timestamp, key, value, headers: [{ key, value }] }. Key and value are Buffers or null,
 * header keys are strings, and the timestamp is a number. The function returns a record, null to drop it, or a promise of either.
 * Omitted fields keep their values, but at least one field must be present. Throwing rejects the record; an error with
 * `retriable: true` has it redelivered. A promise still pending after one minute counts as a retriable error, because it would
 * otherwise stall the lane's partitions silently.
 */
import { Effect } from "effect"
import { pathToFileURL } from "node:url"
import { TransformError } from "./parameters.ts"
import type { Header, MirrorRecord, Transform } from "./transform.ts"

interface UserHeader {
  readonly key: string
  readonly value: Buffer | null
}
/** The record passed to the user's function. Each header also has a hidden `raw` key, which preserves bytes that are not UTF-8. */
interface UserRecord {
  topic: string
  partition: number
  offset: number
  timestamp: number
  key: Buffer | null
  value: Buffer | null
  headers: Array<UserHeader>
}

const raw = Symbol("raw header key")

/** The user may keep or modify the copy. The original buffer is reused for retries, and later for other fetch responses. */
const copyBytes = (bytes: Buffer | null): Buffer | null => bytes === null ? null : Buffer.from(bytes)

const toUser = (record: MirrorRecord): UserRecord => ({
  topic: record.topic,
  partition: record.partition,
  offset: record.offset,
  timestamp: Number(record.timestamp),
  key: copyBytes(record.key),
  value: copyBytes(record.value),
  headers: record.headers.map((h) => ({ key: h.key.toString("utf8"), value: copyBytes(h.value), [raw]: h.key }))
})

const asBytes = (value: unknown, field: string): Buffer | null => {
  if (value === null) return null
  if (Buffer.isBuffer(value)) return value
  if (value instanceof Uint8Array) return Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  if (typeof value === "string") return Buffer.from(value, "utf8")
  throw new TypeError(`returned a ${typeof value} as ${field}; expected a Buffer, a string or null`)
}

const asHeader = (header: unknown): Header => {
  if (typeof header !== "object" || header === null || !("key" in header) || typeof header.key !== "string") {
    throw new TypeError("returned a header that is not { key: string, value: Buffer | null }")
  }
  const original = raw in header ? header[raw] : undefined
  const key = Buffer.isBuffer(original) && original.toString("utf8") === header.key
    ? original
    : Buffer.from(header.key, "utf8")
  return { key, value: asBytes("value" in header ? header.value ?? null : null, `the value of header "${header.key}"`) }
}

/** A timestamp beyond 64 bits would fail the whole batch. It is rejected here, where the error can name the transform. */
const asTimestamp = (value: unknown): bigint => {
  if (typeof value === "number" && Math.abs(value) < 2 ** 63) return BigInt(Math.trunc(value))
  throw new TypeError(`returned ${String(value)} as the timestamp; expected milliseconds since 1970`)
}

/**
 * Describes a result that is not a record, or returns null if it is one. An unrelated object, such as a bare new value, must be
 * rejected: it would leave every field unchanged, so data that the transform should mask would be mirrored unmasked.
 */
const describeNonRecord = (result: unknown, given: UserRecord): string | null => {
  if (result === undefined) return "nothing"
  if (typeof result !== "object" || result === null) return `a ${typeof result}`
  if (Array.isArray(result)) return "a list"
  if (ArrayBuffer.isView(result)) return "bytes"
  const fields = Object.keys(result)
  const known = fields.filter((field) => Object.hasOwn(given, field))
  if (known.length === 0) return "an object with no record field"
  // A payload can have a field such as `timestamp` by chance. Its field names are data, so the message omits them.
  return known.length < fields.length && !known.includes("value") ? "an object with unknown fields and no value" : null
}

const fromUser = (result: unknown, record: MirrorRecord, given: UserRecord): MirrorRecord | null => {
  if (result === null) return null
  const what = describeNonRecord(result, given)
  if (what !== null) throw new TypeError(`returned ${what}; expected a record or null`)
  const next = { ...given, ...(result as Partial<UserRecord>) }
  if (typeof next.topic !== "string" || next.topic === "") {
    throw new TypeError("returned a record whose topic is empty or not a string")
  }
  if (!Array.isArray(next.headers)) throw new TypeError("returned headers that are not a list")
  // An unchanged timestamp keeps its full 64-bit precision.
  const timestamp = next.timestamp === given.timestamp && given.timestamp === Number(record.timestamp)
    ? record.timestamp
    : asTimestamp(next.timestamp)
  return {
    topic: next.topic,
    partition: record.partition,
    offset: record.offset,
    timestamp,
    key: asBytes(next.key ?? null, "the key"),
    value: asBytes(next.value ?? null, "the value"),
    headers: next.headers.map(asHeader)
  }
}

/** Accepts any thenable, because a library's promise need not be a native Promise. */
const isPromise = (result: unknown): result is PromiseLike<unknown> =>
  typeof result === "object" && result !== null && "then" in result && typeof result.then === "function"

const TIMEOUT_MS = 60_000

/** Rejects with a retriable error if the promise does not settle in time. */
const withTimeout = (promise: PromiseLike<unknown>): Promise<unknown> => {
  const { promise: late, reject } = Promise.withResolvers<never>()
  const timer = setTimeout(() => {
    reject(Object.assign(new Error(`did not complete within ${TIMEOUT_MS / 1_000} s`), { retriable: true }))
  }, TIMEOUT_MS)
  return Promise.race([promise, late]).finally(() => clearTimeout(timer))
}

/** Loads the module once. Fails if it cannot be loaded or exports no transform function. */
export const loadModuleTransform = Effect.fn("loadModuleTransform")(function*(name: string, path: string) {
  const unusable = (what: string) => new TransformError({ message: `transform "${name}": ${path} ${what}` })
  const loaded = yield* Effect.tryPromise({
    try: () => import(pathToFileURL(path).href) as Promise<Record<string, unknown>>,
    catch: (cause) => unusable(`cannot be loaded: ${cause instanceof Error ? cause.message : String(cause)}`)
  })
  const given = typeof loaded["transform"] === "function" ? loaded["transform"] : loaded["default"]
  if (typeof given !== "function") return yield* unusable("exports no function named transform")
  const user = given as (record: UserRecord) => unknown
  const transform: Transform = {
    name,
    apply: (record) => {
      const view = toUser(record)
      // The user may mutate the record, so a copy is kept for comparison.
      const before = { ...view }
      const result = user(view)
      if (isPromise(result)) return withTimeout(result).then((settled: unknown) => fromUser(settled, record, before))
      return fromUser(result, record, before)
    }
  }
  return transform
})
