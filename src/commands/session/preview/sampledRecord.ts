/** A record before and after a flow's transforms, as `check --sample` shows it. */
import { isUtf8 } from "node:buffer"
import { decodeDocument } from "../../../mirror/transforms/fields/decode.ts"
import { hasKeySchema, findDocument } from "../../../mirror/transforms/fields/documents.ts"
import { RegistryUnavailable, type SourceSchemas } from "../../../mirror/transforms/fields/sourceSchemas.ts"
import { UnreadableDocument } from "../../../mirror/transforms/fields/unreadable.ts"
import type { Part } from "../../../mirror/transforms/fields/wireFormat.ts"
import type { MirrorRecord } from "../../../mirror/transforms/transform.ts"
import { waitForSchemas } from "../../../mirror/transforms/withFields.ts"
import type { TransformedRecord } from "./transformSample.ts"

/** Text if the bytes are UTF-8. */
export type SampledBytes = string | { readonly base64: string } | null

/** A key or a value that has a schema id. */
export interface DecodedPart {
  readonly format: "Avro" | "Protobuf" | "JSON Schema"
  /** As text, so that a long keeps all its digits. */
  readonly json: string
}

export interface SampledContent {
  readonly topic: string
  readonly timestamp: number
  readonly key: SampledBytes
  readonly value: SampledBytes
  readonly decodedKey?: DecodedPart
  readonly decodedValue?: DecodedPart
  readonly headers: ReadonlyArray<{ readonly key: string; readonly value: SampledBytes }>
}

export interface SampledRecord {
  readonly partition: number
  readonly offset: number
  /** Present if the flow would start past it, because the flow has no record to mirror yet. */
  readonly isBeforeStart?: true
  readonly before: SampledContent
  /** Null if a transform drops the record or fails. */
  readonly after: SampledContent | null
  readonly error: string | null
  /** Present if the record could not be given the schema ids that `run` would give it. `after` then has the source's. */
  readonly whyUntranslated?: string
}

const toSampledBytes = (bytes: Buffer | null): SampledBytes =>
  bytes === null ? null : isUtf8(bytes) ? bytes.toString() : { base64: bytes.toString("base64") }

const FORMAT_NAMES = { avro: "Avro", protobuf: "Protobuf", json: "JSON Schema" } as const

/** Null unless it has a schema id, and fits that schema. */
const decodePart = (record: MirrorRecord, part: Part, schemas: SourceSchemas | null): DecodedPart | null => {
  const bytes = record[part]
  try {
    if (bytes === null || (part === "key" && !hasKeySchema(record, bytes, schemas))) return null
    const document = findDocument(record, part, bytes, schemas)
    const hasId = document.start > 0 || document.header >= 0
    return hasId ? { format: FORMAT_NAMES[document.format], json: decodeDocument(document) } : null
  } catch (error) {
    if (error instanceof UnreadableDocument || error instanceof RegistryUnavailable) return null
    throw error
  }
}

const toContent = (record: MirrorRecord, schemas: SourceSchemas | null): SampledContent => {
  const { headers, key, timestamp, topic, value } = record
  const [decodedKey, decodedValue] = [decodePart(record, "key", schemas), decodePart(record, "value", schemas)]
  return {
    topic,
    timestamp: Number(timestamp),
    key: toSampledBytes(key),
    value: toSampledBytes(value),
    ...decodedKey && { decodedKey },
    ...decodedValue && { decodedValue },
    headers: headers.map((header) => ({ key: header.key.toString(), value: toSampledBytes(header.value) }))
  }
}

const describeFailure = (outcome: TransformedRecord["outcome"]): string | null => {
  if (outcome === null) {
    return "the transforms were not called, because the user's code would get the source's schema id"
  }
  return outcome.kind === "failed" ? `transform "${outcome.transform}" failed: ${outcome.error.message}` : null
}

export const toSample = async (
  { outcome, record, whyUntranslated }: TransformedRecord,
  schemas: SourceSchemas | null
): Promise<SampledRecord> => {
  const show = waitForSchemas((one) => toContent(one, schemas))
  return {
    partition: record.partition,
    offset: record.offset,
    before: await show(record),
    after: outcome?.kind === "keep" ? await show(outcome.record) : null,
    error: describeFailure(outcome),
    ...whyUntranslated !== undefined && { whyUntranslated }
  }
}
