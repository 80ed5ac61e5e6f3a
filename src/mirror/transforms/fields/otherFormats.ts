/** Recognizes the formats that no reader here reads, so that a failure names them. None of them can start as JSON does. */
import type { Rec } from "../../../kafka/wire/batch/records.ts"
import { parseJson } from "../../../util/json.ts"
import { JSON_BYTES } from "./jsonScanner.ts"
import { UnreadableDocument } from "./unreadable.ts"
import { hasBytesAt, type Part } from "./wireFormat.ts"

const { OPEN_ARRAY, OPEN_OBJECT, QUOTE } = JSON_BYTES

const GLUE = "the wire format of AWS Glue Schema Registry"
const APICURIO = "the wire format of Apicurio Registry"

const PREFIXES = [
  // A version, the compression, which is none or zlib, and a UUID.
  { start: Buffer.of(3, 0), length: 18, format: GLUE },
  { start: Buffer.of(3, 5), length: 18, format: GLUE },
  // A zero and an id of 64 bits.
  { start: Buffer.alloc(5), length: 9, format: APICURIO },
  { start: Buffer.of(0xc3, 1), length: 10, format: "Avro's single-object encoding" },
  { start: Buffer.from("Obj\x01"), length: 4, format: "Avro's container file format" }
]

const hasApicurioHeader = (headers: Rec["headers"], part: Part): boolean =>
  headers.some(({ key }) => [`apicurio.${part}.globalId`, `apicurio.${part}.contentId`].includes(key.toString()))

/** For bytes without Confluent's schema id. Throws UnreadableDocument if they are in another known format. */
export const rejectOtherFormats = (bytes: Buffer, headers: Rec["headers"], part: Part): void => {
  const first = bytes[0]
  if (first === OPEN_OBJECT || first === OPEN_ARRAY || first === QUOTE) return
  const format = PREFIXES.find(({ length, start }) => bytes.length >= length && hasBytesAt(bytes, 0, start))?.format ??
    (hasApicurioHeader(headers, part) && parseJson(bytes.toString()) === undefined ? APICURIO : null)
  if (format === null) return
  throw new UnreadableDocument(
    `seems to be in ${format}, which onceover cannot read. It reads JSON and Confluent's wire format. ` +
      "Have the producer write one of those, or use a module for this topic"
  )
}
