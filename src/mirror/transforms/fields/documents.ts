/** Finds the format of a key or a value, and calls its reader. It is JSON without a schema id, and otherwise what the registry says. */
import type { Rec } from "../../../kafka/wire/batch/records.ts"
import { readAvro } from "./avroReader.ts"
import type { AvroType } from "./avroSchema.ts"
import { Cursor } from "./binary.ts"
import { findEnvelopeType } from "./envelope.ts"
import { readJson } from "./jsonReader.ts"
import type { JsonType } from "./jsonType.ts"
import { rejectOtherFormats } from "./otherFormats.ts"
import { readMessageIndexes, readProtobuf } from "./protobufReader.ts"
import type { ProtobufMessage } from "./protobufSchema.ts"
import type { FieldRules } from "./rules.ts"
import type { SourceSchemas } from "./sourceSchemas.ts"
import { UnreadableDocument } from "./unreadable.ts"
import {
  findPrefixHeader,
  ID_PREFIX_BYTES,
  measurePrefix,
  type Part,
  readSchemaId,
  type SchemaId,
  type TranslatedIds
} from "./wireFormat.ts"

export type WithDocuments = Pick<Rec, "headers" | "key" | "value"> & {
  readonly sourceTopic: string
  readonly translatedIds?: TranslatedIds | undefined
}

type Typed =
  | { readonly format: "json"; readonly type: JsonType | null }
  | { readonly format: "avro"; readonly type: AvroType }
  | { readonly format: "protobuf"; readonly type: ProtobufMessage }

/** A key or a value whose format is known. */
export type Document = Typed & {
  readonly bytes: Buffer
  /** After the schema id and Protobuf's message indexes. */
  readonly start: number
  /** The index of the header that has those instead, or -1. */
  readonly header: number
}

/** Registries count upwards, so bytes that would be a higher id are other data, which no message may show. */
const MAX_LIKELY_ID = 2 ** 24
const LONG_BYTES = 8

const indexes = new Cursor("Protobuf")

/** The source's id of a schema, also if `translate-ids` has already written the target's. */
const findSourceId = (record: WithDocuments, part: Part, written: SchemaId): SchemaId => {
  const translated = record.translatedIds?.[part]
  if (translated === undefined) return written
  if (translated.target === written) return translated.source
  throw new UnreadableDocument("has a schema id that an earlier transform has written, and that is not the source's")
}

/**
 * `bytes` is the record's key or value. `schemas` is null if the source has no registry. Throws UnreadableDocument, whose message
 * speaks of the value, and what `schemas` throws.
 */
export const findDocument = (
  record: WithDocuments,
  part: Part,
  bytes: Buffer,
  schemas: SourceSchemas | null
): Document => {
  const header = record.headers.length === 0 ? -1 : findPrefixHeader(record.headers, part)
  const prefixed = header < 0 ? bytes : record.headers[header]?.value as Buffer
  let end = measurePrefix(prefixed, 0, prefixed.length, header >= 0)
  if (end === 0) {
    rejectOtherFormats(bytes, record.headers, part)
    return { format: "json", type: findEnvelopeType(bytes), bytes, start: 0, header }
  }
  if (schemas === null) {
    throw new UnreadableDocument(
      "has a schema id, but the source cluster has no schema.registry.url. Set that in the file"
    )
  }
  const id = findSourceId(record, part, readSchemaId(prefixed))
  const schema = schemas.find(id, record.sourceTopic, part)
  if (schema === null) {
    const which = typeof id === "number" && id > MAX_LIKELY_ID ? "starts like a schema id" : `has schema id ${id}`
    throw new UnreadableDocument(`${which}, which the source's schema registry does not know, or hides from the mirror`)
  }
  if (schema.format === "unusable") throw new UnreadableDocument(`has schema id ${id}, whose schema ${schema.why}`)
  let type: Typed["type"]
  if (schema.format === "protobuf") {
    indexes.open(prefixed, end)
    type = readMessageIndexes(indexes, schema.messages)
    end = indexes.at
    indexes.close()
  } else type = schema.type
  if (header >= 0 && end < prefixed.length) {
    throw new UnreadableDocument("has other bytes after the schema id in its header")
  }
  return { format: schema.format, type, bytes, start: header < 0 ? end : 0, header } as Document
}

/** For a key that may be any bytes: true if a header has its id, or it starts with one of the source's registry. Throws what `schemas` throws. */
export const hasKeySchema = (record: WithDocuments, key: Buffer, schemas: SourceSchemas | null): boolean => {
  if (findPrefixHeader(record.headers, "key") >= 0) return true
  if (schemas === null || measurePrefix(key, 0, key.length, false) !== ID_PREFIX_BYTES) return false
  const id = findSourceId(record, "key", readSchemaId(key))
  if (typeof id !== "number" || id > MAX_LIKELY_ID) return false
  // A number from Kafka's LongSerializer can start like any id.
  const { sourceTopic } = record
  return (key.length !== LONG_BYTES || schemas.isForKeys(id, sourceTopic)) &&
    schemas.find(id, sourceTopic, "key") !== null
}

/** Returns the document's bytes with the rules applied. Throws UnreadableDocument. */
export const readDocument = (rules: FieldRules, document: Document): Buffer => {
  switch (document.format) {
    case "json":
      return readJson(rules, document.bytes, document.start, document.type)
    case "avro":
      return readAvro(rules, document.bytes, document.start, document.type)
    case "protobuf":
      return readProtobuf(rules, document.bytes, document.start, document.type)
  }
}
