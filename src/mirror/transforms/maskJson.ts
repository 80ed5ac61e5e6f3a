/**
 * The transform MaskJson. It edits the bytes of a value (maskWriter.ts), because parsing and printing it would round large numbers
 * and reorder keys.
 */
import { isUtf8 } from "node:buffer"
import { createHmac, createSecretKey } from "node:crypto"
import type { MaskCounts } from "../../metrics/maskCounts.ts"
import { parseJson } from "../../util/json.ts"
import { splitList } from "../../util/text.ts"
import { type ConnectSchema, findEnvelopeSchema, fitDecimalString, fitNumber } from "./connectSchema.ts"
import {
  decodeString,
  FALSE,
  InvalidJson,
  NULL,
  OPEN_ARRAY,
  OPEN_OBJECT,
  QUOTE,
  rejectJson,
  TRUE
} from "./jsonScanner.ts"
import { buildPathTree, isDottedPath, parseKeptPath, parseMaskedPath } from "./maskPaths.ts"
import { MaskWriter, type Replacer } from "./maskWriter.ts"
import type { Parameters } from "./parameters.ts"
import type { ApplyStep } from "./transform.ts"

/** By a value's first byte. Any other value is a number. */
const BLANKS: ReadonlyMap<number | undefined, Buffer> = new Map([
  [OPEN_ARRAY, Buffer.from("[]")],
  // Connect writes a Decimal as base64, and rejects an empty one. This is base64 for zero.
  [QUOTE, Buffer.from(`"AAAA"`)],
  [NULL, Buffer.from("null")],
  [TRUE, Buffer.from("false")],
  [FALSE, Buffer.from("false")]
])
const BLANK_NUMBER = Buffer.from("0")

const replaceWithBlank = (bytes: Buffer, from: number): Buffer => BLANKS.get(bytes[from]) ?? BLANK_NUMBER

/** 52 bits, which a reader that parses numbers as doubles keeps exact. */
const NUMBER_HASH_DIGITS = 13

const makeHashReplacer = (secret: string): Replacer => {
  const key = createSecretKey(Buffer.from(secret))
  const hash = (text: string): string => createHmac("sha256", key).update(text).digest("hex")
  const toNumber = (digest: string): number => Number.parseInt(digest.slice(0, NUMBER_HASH_DIGITS), 16)
  const replace: Replacer["replace"] = (bytes, from, to, schema) => {
    if (bytes[from] === QUOTE) {
      const digest = hash(decodeString(bytes, from, to))
      return Buffer.from(`"${(schema && fitDecimalString(toNumber(digest), schema)) ?? digest}"`)
    }
    // Null and booleans are blanked, because a hash would not hide a value that has only two possibilities.
    return BLANKS.get(bytes[from]) ?? Buffer.from(fitNumber(toNumber(hash(bytes.toString("latin1", from, to))), schema))
  }
  return { enters: [OPEN_OBJECT, OPEN_ARRAY], replace }
}

const chooseReplacer = ({ optional, required }: Parameters): Replacer => {
  const method = optional("replace.with")
  // A blank object keeps its members, because a schema may require them.
  if (method === "blank") return { enters: [OPEN_OBJECT], replace: replaceWithBlank }
  if (method === "hash") return makeHashReplacer(required("hash.secret", "the key of the hash"))
  const replacement = optional("replacement")
  if (replacement === undefined) return { enters: [], replace: null }
  const json = Buffer.from(JSON.stringify(replacement))
  return { enters: [], replace: () => json }
}

/** A document can have the member `schema` only if it has one of these: the name, or an escape of one of its letters. */
const SIGNS_OF_SCHEMA = [`schema"`, "\\u006", "\\u007"].map((text) => Buffer.from(text))

/** The schema may follow the payload, so it is read beforehand. */
const readSchema = (value: Buffer, start: number): ConnectSchema =>
  SIGNS_OF_SCHEMA.some((sign) => value.includes(sign))
    ? findEnvelopeSchema(parseJson(value.toString("utf8", start)))
    : null

/** A zero byte and a 32-bit id, as Confluent's serializers write them. No JSON starts with a zero byte. */
const SCHEMA_ID_BYTES = 5
const SCHEMA_ID_HINT = "the value is not valid JSON. If it is JSON after a schema id, set schema.id.prefix: true"

/** Throws TransformError for an invalid path. */
export const makeMask = (parameters: Parameters, transform: string, counts: MaskCounts): ApplyStep => {
  const keeps = parameters.optional("keep") !== undefined
  const setting = keeps ? "keep" : "fields"
  const listed = [...new Set(splitList(parameters.optional(setting)))]
  const paths = listed.map(keeps ? parseKeptPath : parseMaskedPath)
  if (paths.length === 0 || !paths.every(isDottedPath)) {
    const wildcards = keeps ? "brackets, and with .* only at the end" : "wildcards or brackets"
    parameters.reject(setting, `dotted paths such as customer.email, separated by commas, without ${wildcards}`)
  }
  const writer = new MaskWriter(buildPathTree(paths), keeps, chooseReplacer(parameters))
  // Only a hash depends on the declared type.
  const needsSchema = parameters.optional("replace.with") === "hash"
  const allowsSchemaId = parameters.optional("schema.id.prefix")?.toLowerCase() === "true"
  const findMatches = counts.open({ transform, setting, paths: listed })
  return (record) => {
    const { topic, value } = record
    if (value === null) return record
    const matches = findMatches(topic)
    const start = value[0] === 0 ? SCHEMA_ID_BYTES : 0
    if (start > 0 && !allowsSchemaId) throw new InvalidJson(SCHEMA_ID_HINT)
    if (!isUtf8(start === 0 ? value : value.subarray(start))) rejectJson()
    return { ...record, value: writer.mask(value, start, needsSchema ? readSchema(value, start) : null, matches) }
  }
}
