/** The transform Mask: an allow-list for the key, the headers and the value of a record, in any format. */
import { isUtf8 } from "node:buffer"
import type { MaskCounts } from "../../metrics/maskCounts.ts"
import { parseJson } from "../../util/json.ts"
import { splitList } from "../../util/text.ts"
import { type Document, hasKeySchema, findDocument, readDocument } from "./fields/documents.ts"
import { type Hash, makeHash, makePermutation } from "./fields/hashes.ts"
import { JSON_BYTES } from "./fields/jsonScanner.ts"
import { parseKeptPath, parsePath } from "./fields/paths.ts"
import { FieldRules, NO_OBSERVER, type PathObserver, type RuleOptions } from "./fields/rules.ts"
import type { SourceSchemas } from "./fields/sourceSchemas.ts"
import { UnreadableDocument } from "./fields/unreadable.ts"
import { findPrefixHeader } from "./fields/wireFormat.ts"
import type { Parameters } from "./parameters.ts"
import type { Header, MirrorRecord, OnEnvelope, TransformStep } from "./transform.ts"
import { countMatches, listPaths, waitForSchemas, withContent } from "./withFields.ts"

/** Returns the key to write. It reports the paths that it finds in the key. */
type MaskKey = (record: MirrorRecord, key: Buffer, observer: PathObserver) => Buffer

const aboutKey = (maskKey: MaskKey): MaskKey => (record, key, observer) => {
  try {
    return maskKey(record, key, observer)
  } catch (error) {
    throw error instanceof UnreadableDocument ? new UnreadableDocument(error.problem, "key") : error
  }
}

const NO_KEY_FIELD = "has no field that keep or hash.fields names, so all keys would become equal. " +
  "Add the key's fields to one of them, or set key: hash"

const UNHASHABLE_KEY = "has a field that cannot be hashed, such as an enum, a boolean or a Protobuf timestamp, " +
  "so different keys would become equal. Set key: fields, and list that field in keep and the key's other fields in hash.fields"

class UnhashableKey extends UnreadableDocument {}

/** It fails only after the whole key is read, because other data may start like a document. */
const makeKeyReader = (options: RuleOptions, schemas: SourceSchemas | null): MaskKey => {
  let unhashable = 0
  const rules = new FieldRules({ ...options, onUnhashable: () => void unhashable++ })
  return (record, key, observer) => {
    unhashable = 0
    rules.observer = observer
    const masked = readDocument(rules, findDocument(record, "key", key, schemas))
    if (unhashable > 0) throw new UnhashableKey(UNHASHABLE_KEY)
    return masked
  }
}

const makeFieldsKey = (options: RuleOptions, schemas: SourceSchemas | null): MaskKey => {
  const readKey = makeKeyReader(options, schemas)
  return (record, key, observer) => {
    let hasField = false
    const match = (index: number): void => {
      hasField = true
      observer.match(index)
    }
    const masked = readKey(record, key, { match, excuse: (index) => observer.excuse(index) })
    if (!hasField) throw new UnreadableDocument(NO_KEY_FIELD)
    return masked
  }
}

/** A string gets the hash that it has as a field, whether it is plain text, JSON or serialized with a schema. */
const makeHashedKey = (hash: Hash, options: RuleOptions, schemas: SourceSchemas | null): MaskKey => {
  const readKey = makeKeyReader({ ...options, paths: [], unlisted: "hash", whole: "hash" }, schemas)
  const hashFields = (record: MirrorRecord, key: Buffer) => readKey(record, key, NO_OBSERVER)
  return (record, key) => {
    if (findPrefixHeader(record.headers, "key") >= 0) return hashFields(record, key)
    if (key[0] === JSON_BYTES.QUOTE && isUtf8(key) && parseJson(key.toString()) !== undefined) {
      return hashFields(record, key)
    }
    try {
      if (hasKeySchema(record, key, schemas)) return hashFields(record, key)
    } catch (error) {
      const onlyStartsLikeId = error instanceof UnreadableDocument && !(error instanceof UnhashableKey)
      if (!onlyStartsLikeId) throw error
    }
    return Buffer.from(hash(key))
  }
}

const makeKeyMask = (parameters: Parameters, options: RuleOptions, schemas: SourceSchemas | null): MaskKey => {
  const method = parameters.optional("key")
  if (method === "keep") return (_record, key) => key
  if (method === "fields") return aboutKey(makeFieldsKey(options, schemas))
  return aboutKey(makeHashedKey(makeHash(parameters.required("hash.secret")), options, schemas))
}

export const makeMask = (
  parameters: Parameters,
  transform: string,
  counts: MaskCounts,
  schemas: SourceSchemas | null
): Omit<TransformStep, "name"> => {
  const { optional, required } = parameters
  const hashed = listPaths(parameters, "hash.fields")
  const kept = listPaths(parameters, "keep").filter((path) => !hashed.includes(path))
  const needsHash = hashed.length > 0 || optional("key") === "hash"
  const secret = needsHash ? required("hash.secret") : null
  const options: RuleOptions = {
    paths: [...kept.map(parseKeptPath), ...hashed.map((path, n) => parsePath(path, kept.length + n, "hash"))],
    unlisted: "blank",
    hidesUndeclared: true,
    ...secret !== null && { hash: makeHash(secret), permute: makePermutation(secret) }
  }
  const rules = new FieldRules(options)
  const maskKey = makeKeyMask(parameters, options, schemas)
  const setting = hashed.length === 0 ? "keep" : kept.length === 0 ? "hash.fields" : "keep or hash.fields"
  const findMatches = counts.open({ transform, setting, paths: [...kept, ...hashed] })
  const headerKeys = splitList(optional("headers")).map((key) => Buffer.from(key))
  const isListed = ({ key }: Header): boolean => headerKeys.some((listed) => key.equals(listed))

  /** A header with a schema id is a part of the key or the value. */
  const maskHeaders = ({ headers, key }: MirrorRecord, value: Document | null): ReadonlyArray<Header> => {
    if (headers.length === 0) return headers
    const ofKey = key === null ? -1 : findPrefixHeader(headers, "key")
    return headers.filter((header, n) => n === ofKey || n === value?.header || isListed(header))
  }

  const maskWithValue = countMatches(rules, findMatches, (record, value) => {
    const document = findDocument(record, "value", value, schemas)
    const key = record.key && maskKey(record, record.key, rules.observer)
    return withContent(record, key, readDocument(rules, document), maskHeaders(record, document))
  })
  const apply = (record: MirrorRecord): MirrorRecord => {
    const { key, value } = record
    if (value !== null) return maskWithValue(record, value)
    return withContent(record, key && maskKey(record, key, NO_OBSERVER), null, maskHeaders(record, null))
  }
  const route: OnEnvelope = (record) => ({ ...record, headers: record.headers.filter(isListed) })
  return { apply: waitForSchemas(apply), route }
}
