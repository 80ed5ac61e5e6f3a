/**
 * What a Mask makes of a record's key. Equal keys stay equal, and different ones stay different, or compaction would delete live
 * records. No result may ever change, because new copies must join with earlier ones.
 */
import { isUtf8 } from "node:buffer"
import type { KeyFormat } from "../../config/masks.ts"
import type { MaskParams } from "../../config/types.ts"
import { parseJson } from "../../util/json.ts"
import { findDocument, hasKeySchema, readDocument } from "./fields/documents.ts"
import { type HashKind, nameKind, toHashNumber, toUuid } from "./fields/hashes.ts"
import { JSON_BYTES, opensContainer, skipSpace } from "./fields/jsonScanner.ts"
import { parseKeptPath } from "./fields/paths.ts"
import { FieldRules, NO_OBSERVER, type PathObserver, type RuleOptions } from "./fields/rules.ts"
import type { SourceSchemas } from "./fields/sourceSchemas.ts"
import { IncompleteKeyMask, UnreadableDocument } from "./fields/unreadable.ts"
import { findPrefixHeader } from "./fields/wireFormat.ts"
import type { MirrorRecord } from "./transform.ts"

/** Returns the key to write. It reports the paths that it finds in the key. */
type MaskKey = (record: MirrorRecord, key: Buffer, observer: PathObserver) => Buffer

type MakeKeyMask = (options: RuleOptions, schemas: SourceSchemas | null) => MaskKey

const UNNAMED_FIELD = "has a field that neither keep nor hash.fields names, so different keys could become equal. " +
  "Add each of the key's fields to one of them, or set key: hash"

const UNHASHABLE_FIELD = "has a field that cannot be hashed, such as an enum, a boolean or a Protobuf timestamp, " +
  "so different keys would become equal. Set key: fields, and list that field in keep and the key's other fields in hash.fields"

const EARLIER_COPY = "To continue a copy whose keys were hashed without key.format, set key.format: bytes"

const UNSTATED_JSON =
  `is a JSON object or array. Set key.format: json, which hashes each of its values. ${EARLIER_COPY}`

const UNSTATED_BYTES =
  "is not text, and has no schema id that the source's registry knows. Set key.format to long or int for a " +
  `number, or to bytes for a hash in hexadecimal digits. ${EARLIER_COPY}`

const describeNarrowField = (path: string, kind: HashKind): string =>
  `has ${path === "" ? "a type" : `the field ${path}, with a type`} of so few values (${
    nameKind(kind)
  }) that the hashes of different keys ` +
  `could become equal. Set key: fields, and list that field in keep and the key's other fields in hash.fields. ${EARLIER_COPY}`

const isMalformed = (error: unknown): error is UnreadableDocument =>
  error instanceof UnreadableDocument && !(error instanceof IncompleteKeyMask)

/** It fails only after the whole key is read, because other data may start like a document. */
const makeKeyReader = (options: RuleOptions, schemas: SourceSchemas | null, allowsNarrow = false): MaskKey => {
  const problems: Array<string> = []
  const rules = new FieldRules({
    ...options,
    onUnhashable: () => void problems.push(UNHASHABLE_FIELD),
    onHashed: (path, kind) => {
      if (typeof kind !== "string" && !allowsNarrow) problems.push(describeNarrowField(path, kind))
      options.onHashed?.(path, kind)
    }
  })
  return (record, key, observer) => {
    problems.length = 0
    rules.observer = observer
    const masked = readDocument(rules, findDocument(record, "key", key, schemas))
    if (problems[0] !== undefined) throw new IncompleteKeyMask(problems[0])
    return masked
  }
}

/** The key has lost nothing if it has no unnamed value, and would be the same with all that is unnamed left in it. */
const makeFieldsKey: MakeKeyMask = (options, schemas) => {
  let hasUnnamed = false
  const readMasked = makeKeyReader(options, schemas)
  const readWhole = makeKeyReader({ ...options, unlisted: "report", onValue: () => void (hasUnnamed = true) }, schemas)
  return (record, key, observer) => {
    hasUnnamed = false
    const masked = readMasked(record, key, observer)
    if (!masked.equals(readWhole(record, key, NO_OBSERVER)) || hasUnnamed) throw new IncompleteKeyMask(UNNAMED_FIELD)
    return masked
  }
}

const toHashAll = (options: RuleOptions): RuleOptions => ({ ...options, paths: [], unlisted: "hash", whole: "hash" })

const isJson = (key: Buffer): boolean => isUtf8(key) && parseJson(key.toString()) !== undefined

const [TAB, CARRIAGE_RETURN, SPACE] = [0x09, 0x0d, 0x20]

const isControl = (byte: number): boolean => byte < TAB || (byte > CARRIAGE_RETURN && byte < SPACE)

/** The bytes of a small number are valid UTF-8 too. */
const isText = (key: Buffer): boolean => !key.some(isControl) && isUtf8(key)

/** A hash in hexadecimal digits would be unreadable for the consumers of any key but a text. */
const requireText = (key: Buffer): void => {
  if (!isText(key)) throw new IncompleteKeyMask(UNSTATED_BYTES)
  if (opensContainer(key[skipSpace(key, 0)] ?? 0) && isJson(key)) throw new IncompleteKeyMask(UNSTATED_JSON)
}

/** A string gets the hash that it has as a field, whether it is plain text, JSON or serialized with a schema. */
const makeDetectedKey = (format: "unstated" | "bytes"): MakeKeyMask => (options, schemas) => {
  const { hash } = new FieldRules(options)
  const readKey = makeKeyReader(toHashAll(options), schemas, format === "bytes")
  const hashFields = (record: MirrorRecord, key: Buffer) => readKey(record, key, NO_OBSERVER)
  return (record, key) => {
    if (findPrefixHeader(record.headers, "key") >= 0) return hashFields(record, key)
    if (key[0] === JSON_BYTES.QUOTE && isJson(key)) return hashFields(record, key)
    try {
      if (hasKeySchema(record, key, schemas)) return hashFields(record, key)
    } catch (error) {
      // Other bytes may start like a schema id.
      if (!isMalformed(error)) throw error
    }
    if (format === "unstated") requireText(key)
    const masked = Buffer.from(hash(key))
    options.onHashed?.("", "string")
    return masked
  }
}

const rejectFormat = (format: KeyFormat, expected: string): never => {
  throw new UnreadableDocument(
    `is not ${expected}, which key.format: ${format} states. Correct key.format, or remove it if the keys have a schema id`
  )
}

/** A key of fixed format has no fields. `hashKey` gives it the hash of a field of its type. */
const makePlainKey =
  (kind: HashKind, hashKey: (key: Buffer, rules: FieldRules) => Buffer): MakeKeyMask => (options) => {
    const rules = new FieldRules(options)
    return (record, key) => {
      if (findPrefixHeader(record.headers, "key") >= 0) {
        throw new UnreadableDocument("has a schema id in a header, which shows its format. Remove key.format")
      }
      const masked = hashKey(key, rules)
      options.onHashed?.("", kind)
      return masked
    }
  }

const hashString = (key: Buffer, { hash }: FieldRules): Buffer =>
  key[0] !== 0 && isUtf8(key) ? Buffer.from(hash(key)) : rejectFormat("string", "text in UTF-8")

/** JsonConverter puts a string in quotes. */
const UUID = /^("?)([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})\1$/i

const hashUuid = (key: Buffer, { hash }: FieldRules): Buffer => {
  const [, quote = "", text = ""] = UUID.exec(key.toString("latin1")) ?? rejectFormat("uuid", "the text of a UUID")
  return Buffer.from(quote + toUuid(hash(text)) + quote)
}

const hashInt = (key: Buffer, rules: FieldRules): Buffer => {
  if (key.length !== 4) rejectFormat("int", "an integer of 4 bytes")
  const masked = Buffer.allocUnsafe(4)
  masked.writeUInt32BE(toHashNumber(rules.hashNumber(String(key.readInt32BE()), true)))
  return masked
}

const hashLong = (key: Buffer, { hash }: FieldRules): Buffer => {
  if (key.length !== 8) rejectFormat("long", "an integer of 8 bytes")
  const masked = Buffer.allocUnsafe(8)
  masked.writeBigInt64BE(BigInt(toHashNumber(hash(String(key.readBigInt64BE())))))
  return masked
}

/** The names of a key's members pass, and so does the schema in an envelope, because its readers need them. */
const makeJsonKey: MakeKeyMask = (options, schemas) => {
  const hashAll = toHashAll(options)
  const readPlain = makeKeyReader({ ...hashAll, hidesUndeclared: false }, schemas)
  const readEnvelope = makeKeyReader({ ...hashAll, paths: [parseKeptPath("schema.*", 0)] }, schemas)
  return (record, key) => {
    if (findPrefixHeader(record.headers, "key") >= 0 || key[0] === 0) rejectFormat("json", "JSON without a schema id")
    const isEnvelope = findDocument(record, "key", key, schemas).type !== null
    return (isEnvelope ? readEnvelope : readPlain)(record, key, NO_OBSERVER)
  }
}

const HASHED_KEYS: Readonly<Record<KeyFormat | "unstated", MakeKeyMask>> = {
  unstated: makeDetectedKey("unstated"),
  bytes: makeDetectedKey("bytes"),
  string: makePlainKey("string", hashString),
  uuid: makePlainKey("uuid", hashUuid),
  int: makePlainKey("32-bit", hashInt),
  long: makePlainKey("64-bit", hashLong),
  json: makeJsonKey
}

export const makeKeyMask = (params: MaskParams, options: RuleOptions, schemas: SourceSchemas | null): MaskKey => {
  const method = params.get("key")
  if (method === "keep") return (_record, key) => key
  const format = params.get("key.format") as KeyFormat | undefined
  const maskKey = (method === "fields" ? makeFieldsKey : HASHED_KEYS[format ?? "unstated"])(options, schemas)
  return (record, key, observer) => {
    try {
      return maskKey(record, key, observer)
    } catch (error) {
      throw isMalformed(error) ? new UnreadableDocument(error.problem, "key") : error
    }
  }
}
