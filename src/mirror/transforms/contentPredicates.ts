/** The predicates that read a record's key or value. */
import { crc32 } from "node:zlib"
import type { MaskCounts } from "../../metrics/maskCounts.ts"
import { boundedRegex, PatternTimeout } from "../../util/boundedRegex.ts"
import { findDocument, readDocument } from "./fields/documents.ts"
import { parsePath } from "./fields/paths.ts"
import { FieldRules } from "./fields/rules.ts"
import type { SourceSchemas } from "./fields/sourceSchemas.ts"
import { UnreadableDocument } from "./fields/unreadable.ts"
import { ID_PREFIX_BYTES, measurePrefix } from "./fields/wireFormat.ts"
import type { Parameters } from "./parameters.ts"
import type { MirrorRecord } from "./transform.ts"
import { countMatches } from "./withFields.ts"

/** Returns null for a record that has nothing to test. Throws if it cannot be read, or must wait for its schema. */
export type ContentTest = (record: MirrorRecord) => boolean | null

/** True if any plain value at the path matches. A mistyped path would drop or pass every record, so it is counted like a mask's. */
export const makeFieldMatches = (
  { required }: Parameters,
  name: string,
  counts: MaskCounts,
  schemas: SourceSchemas | null
): ContentTest => {
  const field = required("field")
  const path = { ...parsePath(field, 0, "report"), matchesObjects: false }
  const regex = boundedRegex(required("pattern"))
  let hasMatched = false
  const onValue = (text: string): void => {
    try {
      hasMatched ||= regex.test(text)
    } catch (error) {
      // Its message quotes the text.
      if (!(error instanceof PatternTimeout)) throw error
      throw new UnreadableDocument(`takes too long to match at ${field}. Simplify the predicate's pattern`)
    }
  }
  const rules = new FieldRules({ paths: [path], unlisted: "copy", onValue })
  const findMatches = counts.open({ transform: `predicates.${name}`, setting: "field", paths: [field] })
  const testValue = countMatches(rules, findMatches, (record, value) => {
    hasMatched = false
    readDocument(rules, findDocument(record, "value", value, schemas))
    return hasMatched
  })
  return (record) => record.value === null ? null : testValue(record, record.value)
}

/** MurmurHash3's last step. It makes the sample independent of the partition, which librdkafka takes from the same CRC-32. */
const mix = (bits: number): number => {
  const first = Math.imul(bits ^ bits >>> 16, 0x85eb_ca6b)
  const second = Math.imul(first ^ first >>> 13, 0xc2b2_ae35)
  return (second ^ second >>> 16) >>> 0
}

/** Equal keys of two topics may have different schema ids, so the id does not count. */
const hashKey = (key: Buffer): number =>
  crc32(
    key.length > ID_PREFIX_BYTES && measurePrefix(key, 0, key.length, false) > 0 ? key.subarray(ID_PREFIX_BYTES) : key
  )

/** The hash must never change, or a running flow would change its sample. */
export const makeKeySample = ({ required }: Parameters): ContentTest => {
  const limit = Number(required("percent")) / 100 * 2 ** 32
  return ({ key, offset, partition, sourceKey = key }) =>
    mix(sourceKey === null ? crc32(`${partition}@${offset}`) : hashKey(sourceKey)) < limit
}
