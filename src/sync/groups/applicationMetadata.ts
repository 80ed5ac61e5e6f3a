/** Decides what becomes of an application's commit metadata on a cluster whose offsets differ. Pure. */

export type MetadataKind =
  /** It refers to no offset. */
  | "portable"
  /** It lists finished records by their distance from the committed offset. */
  | "offset-list"
  | "unknown"

/** The first byte of each encoding of Confluent's Parallel Consumer. */
const OFFSET_LIST_FORMATS: ReadonlySet<number> = new Set(Buffer.from("L\u00EElanJosep", "latin1"))
/** Kafka Streams commits a version byte, the partition's time in eight bytes and, from version 2, its processors' state. */
const STREAMS_VERSIONS: ReadonlySet<number> = new Set([1, 2])
const STREAMS_MIN_BYTES = 9
/** Some clients commit their member id, which ends in a UUID. */
const MEMBER_ID = /-[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/
const FIRST_PRINTABLE = 0x20

export const classifyMetadata = (metadata: string): MetadataKind => {
  if (metadata === "" || MEMBER_ID.test(metadata)) return "portable"
  const bytes = Buffer.from(metadata, "base64")
  if (bytes.toString("base64") !== metadata) return /\d/.test(metadata) ? "unknown" : "portable"
  const [format = 0] = bytes
  if (STREAMS_VERSIONS.has(format) && bytes.length >= STREAMS_MIN_BYTES) return "portable"
  return OFFSET_LIST_FORMATS.has(format) && bytes.some((byte) => byte < FIRST_PRINTABLE) ? "offset-list" : "unknown"
}

/**
 * A list of offsets would mark the wrong records as finished. Without it, the application processes all records from the
 * committed offset on. Unknown metadata is kept, because its application may not start without it.
 */
export const translateMetadata = (metadata: string, hasSameOffsets: boolean) => {
  const kind = hasSameOffsets ? "portable" : classifyMetadata(metadata)
  return { metadata: kind === "offset-list" ? "" : metadata, hasUnsafeMetadata: kind !== "portable" }
}
