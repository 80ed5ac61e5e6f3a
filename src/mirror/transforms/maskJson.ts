/** The transform MaskJson, which masks some fields of a JSON value, or all but some. */
import type { MaskCounts } from "../../metrics/maskCounts.ts"
import { parseJson } from "../../util/json.ts"
import { findEnvelopeSchema, toConnectType } from "./fields/connectSchema.ts"
import { findEnvelopeType } from "./fields/envelope.ts"
import { makeHash } from "./fields/hashes.ts"
import { readJson } from "./fields/jsonReader.ts"
import { InvalidJson, skipByteOrderMark } from "./fields/jsonScanner.ts"
import type { JsonType } from "./fields/jsonType.ts"
import { parseKeptPath, parsePath, type Treatment } from "./fields/paths.ts"
import { FieldRules } from "./fields/rules.ts"
import { ID_PREFIX_BYTES } from "./fields/wireFormat.ts"
import type { Parameters } from "./parameters.ts"
import type { ApplyStep } from "./transform.ts"
import { countMatches, listPaths, withContent } from "./withFields.ts"

const chooseTreatment = ({ optional }: Parameters): Treatment => {
  const method = optional("replace.with")
  if (method === "blank" || method === "hash") return method
  return optional("replacement") === undefined ? "omit" : "replace"
}

/** A document can have the member `schema` only if it has one of these: the name, or an escape of one of its letters. */
const SIGNS_OF_SCHEMA = [`schema"`, "\\u006", "\\u007"].map((text) => Buffer.from(text))

/** The schema may follow the payload, so it is read beforehand. */
const readType = (value: Buffer, start: number): JsonType | null =>
  SIGNS_OF_SCHEMA.some((sign) => value.includes(sign))
    ? toConnectType(findEnvelopeSchema(parseJson(value.toString("utf8", skipByteOrderMark(value, start)))))
    : null

const SCHEMA_ID_HINT = "is not valid JSON. If it is JSON after a schema id, set schema.id.prefix: true"

export const makeMaskJson = (parameters: Parameters, transform: string, counts: MaskCounts): ApplyStep => {
  const { optional, required } = parameters
  const keeps = optional("keep") !== undefined
  const setting = keeps ? "keep" : "fields"
  const listed = listPaths(parameters, setting)
  const treatment = chooseTreatment(parameters)
  const rules = new FieldRules({
    paths: listed.map(keeps ? parseKeptPath : (path, index) => parsePath(path, index, treatment)),
    unlisted: keeps ? treatment : "copy",
    hash: treatment === "hash" ? makeHash(required("hash.secret")) : undefined,
    replacement: Buffer.from(JSON.stringify(optional("replacement") ?? ""))
  })
  const allowsSchemaId = optional("schema.id.prefix")?.toLowerCase() === "true"
  const findMatches = counts.open({ transform, setting, paths: listed })
  const maskValue = countMatches(rules, findMatches, (_record, value) => {
    // No JSON starts with a zero byte.
    const start = value[0] === 0 ? ID_PREFIX_BYTES : 0
    if (start > 0 && !allowsSchemaId) throw new InvalidJson(SCHEMA_ID_HINT)
    const type = treatment === "hash" ? readType(value, start) : treatment === "blank" ? findEnvelopeType(value) : null
    return readJson(rules, value, start, type)
  })
  return (record) =>
    record.value === null ? record : withContent(record, record.key, maskValue(record, record.value), record.headers)
}
