/** Recognizes an envelope of Kafka Connect's JsonConverter: an object that starts with the members `schema` and `payload`, in any order. */
import { parseJson } from "../../../util/json.ts"
import { toEnvelopeType } from "./connectSchema.ts"
import {
  decodeName,
  JSON_BYTES,
  skipByteOrderMark,
  skipColon,
  skipSpace,
  skipString,
  skipValue
} from "./jsonScanner.ts"
import type { JsonType } from "./jsonType.ts"

const { COMMA, NULL, OPEN_OBJECT, QUOTE } = JSON_BYTES

const MAX_KNOWN_SCHEMA_BYTES = 64 * 1024
const MAX_KNOWN_SCHEMAS = 8
/** Records repeat the schemas of their topic's keys and values, and comparing their bytes costs far less than parsing them. */
const knownSchemas: Array<{ readonly text: Buffer; readonly type: JsonType }> = []

const WITHOUT_SCHEMA = toEnvelopeType(null)

const findType = (bytes: Buffer, at: number): JsonType => {
  for (const { text, type } of knownSchemas) {
    if (at + text.length <= bytes.length && text.compare(bytes, at, at + text.length) === 0) return type
  }
  const text = bytes.subarray(at, skipValue(bytes, at))
  const type = toEnvelopeType(parseJson(text.toString()))
  if (text.length <= MAX_KNOWN_SCHEMA_BYTES) {
    knownSchemas.unshift({ text: Buffer.from(text), type })
    knownSchemas.splice(MAX_KNOWN_SCHEMAS)
  }
  return type
}

/** Where the value of the member after `opening` starts, if it has this name. Otherwise -1. */
const findValue = (bytes: Buffer, from: number, opening: number, name: string): number => {
  const openingAt = skipSpace(bytes, from)
  if (bytes[openingAt] !== opening) return -1
  const at = skipSpace(bytes, openingAt + 1)
  if (bytes[at] !== QUOTE || bytes[at + 1] !== name.charCodeAt(0)) return -1
  const end = skipString(bytes, at)
  return decodeName(bytes, at, end) === name ? skipColon(bytes, end) : -1
}

/** The type of a document that is an envelope, or null. Throws InvalidJson. */
export const findEnvelopeType = (bytes: Buffer): JsonType | null => {
  const start = skipByteOrderMark(bytes, 0)
  const payloadAt = findValue(bytes, start, OPEN_OBJECT, "payload")
  const at = payloadAt < 0
    ? findValue(bytes, start, OPEN_OBJECT, "schema")
    : findValue(bytes, skipValue(bytes, payloadAt), COMMA, "schema")
  if (at < 0) return null
  if (bytes[at] === OPEN_OBJECT) return findType(bytes, at)
  // JsonConverter writes null for a value that has no schema.
  const hasNull = bytes[at] === NULL &&
    (payloadAt >= 0 || findValue(bytes, skipValue(bytes, at), COMMA, "payload") >= 0)
  return hasNull ? WITHOUT_SCHEMA : null
}
