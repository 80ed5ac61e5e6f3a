/** The oracle for "what reads the original reads the masked copy": draws schemas, records and masks, and has readers judge the copies. */
import { Ajv } from "ajv"
import protobuf from "protobufjs"
import { BUILT_IN_FILES } from "../../../../../src/mirror/transforms/fields/protobufBuiltIns.ts"
import type { Batch, Reader } from "../../../../kit/realReaders.ts"
import { PREFIX, PROTOBUF_PREFIX } from "../fields/formats.ts"
import { openMask, toSchemas } from "../fields/steps.ts"
import { drawAvroSchema, parseAvro } from "./avroSchemas.ts"
import { Drawing } from "./drawing.ts"
import { drawEnvelopeSchema } from "./envelopes.ts"
import { drawJsonSchema } from "./jsonSchemas.ts"
import { drawProtobufSchema } from "./protobufSchemas.ts"
import { findInvalidType } from "./valueChecks.ts"

const RECORDS_PER_SCHEMA = 3

/** Returns a function that decodes a record, and throws if it does not fit the schema. */
type OpenDecoder = (schema: string) => (record: Buffer) => unknown

const openAvro: OpenDecoder = (schema) => {
  const type = parseAvro(schema)
  return (record) => type.fromBuffer(record.subarray(PREFIX.length))
}

const openAjv: OpenDecoder = (schema) => {
  const ajv = new Ajv({
    strict: false,
    meta: false,
    validateSchema: false,
    validateFormats: false,
    code: { optimize: false }
  })
  const validate = ajv.compile(JSON.parse(schema) as object)
  return (record) => {
    const value: unknown = JSON.parse(record.toString("utf8", PREFIX.length))
    if (!validate(value)) throw new Error(ajv.errorsText(validate.errors))
    return value
  }
}

const openProtobuf: OpenDecoder = (schema) => {
  const root = new protobuf.Root()
  for (const text of [...BUILT_IN_FILES, schema]) protobuf.parse(text, root, { keepCase: true })
  const type = root.resolveAll().lookupType(`drawn.${/message (\w+)/.exec(schema)?.[1]}`)
  const options = { defaults: true, longs: Number, bytes: String }
  return (record) => type.toObject(type.decode(record.subarray(PROTOBUF_PREFIX.length)), options)
}

const openEnvelope: OpenDecoder = () => (record) =>
  (JSON.parse(record.toString().trim()) as { payload: unknown }).payload

export const ORACLE_FORMATS = {
  Avro: { draw: drawAvroSchema, open: openAvro },
  Protobuf: { draw: drawProtobufSchema, open: openProtobuf },
  "JSON Schema": { draw: drawJsonSchema, open: openAjv },
  envelope: { draw: drawEnvelopeSchema, open: openEnvelope }
}

export type OracleFormat = keyof typeof ORACLE_FORMATS

/** Reads with this project's own dependencies: avsc, protobufjs or Ajv. */
export const makeLocalReader = (format: OracleFormat): Reader => (batches) =>
  Promise.resolve(batches.map(({ records, schema }) => {
    const decode = ORACLE_FORMATS[format].open(schema)
    return records.map((record) => {
      try {
        const invalid = findInvalidType(decode(record))
        return invalid && `a value of ${invalid} is invalid`
      } catch (error) {
        return String(error)
      }
    })
  }))

export const drawCase = (format: OracleFormat, seed: number) => {
  const drawing = new Drawing(seed)
  const { drawRecord, schema } = ORACLE_FORMATS[format].draw(drawing)
  const originals = Array.from({ length: RECORDS_PER_SCHEMA }, drawRecord)
  const { hashed, keep } = drawing.drawMask()
  const params = {
    keep: String(format === "envelope" ? ["schema.*", ...keep] : keep),
    ...hashed.length > 0 && { "hash.fields": String(hashed) }
  }
  const findLongest = (listed: ReadonlyArray<string>, path: string): number =>
    Math.max(
      -1,
      ...listed.map((one) => one.replace(/\.\*$/, "")).filter((one) => `${path}.`.startsWith(`${one}.`)).map((one) =>
        one.length
      )
    )
  const mayPass = ({ path }: { readonly path: string }): boolean => findLongest(keep, path) > findLongest(hashed, path)
  const passing = new Set(drawing.markers.filter(mayPass).map(({ text }) => text))
  const secrets = drawing.markers.map(({ text }) => text).filter((text) => !passing.has(text))
  return { hashed, keep, originals, params, schema, secrets }
}

/**
 * Only a string under a JSON Schema may fail: one that is hashed although no hash fits, or a kept `code` whose limits depend on a masked
 * `country`.
 */
const isExpectedFailure = (error: unknown, hashed: ReadonlyArray<string>, keep: ReadonlyArray<string>): boolean => {
  const [, path = "", keyword] = /fits its JSON Schema at (\S+), because of the keyword (\w+)\./.exec(String(error)) ??
    []
  const covers = (one: string): boolean => `${path}.`.startsWith(`${one.replace(/\.\*$/, "")}.`)
  return (path.endsWith(".code") && keep.some(covers)) ||
    (/^(pattern|maxLength)$/.test(keyword ?? "") && hashed.some(covers))
}

export const runOracle = async (
  format: OracleFormat,
  firstSeed: number,
  count: number,
  readers: ReadonlyArray<Reader>
) => {
  const problems: Array<string> = []
  const batches: Array<Batch> = []
  let failures = 0
  for (let seed = firstSeed; seed < firstSeed + count; seed++) {
    const { hashed, keep, originals, params, schema, secrets } = drawCase(format, seed)
    const { maskValue } = openMask(params, toSchemas([schema]))
    const copies = originals.flatMap((original) => {
      try {
        return [Buffer.from(maskValue(original))]
      } catch (error) {
        if (isExpectedFailure(error, hashed, keep)) failures++
        else problems.push(`seed ${seed}: ${String(error)}`)
        return []
      }
    })
    const leaked = secrets.find((secret) => copies.some((copy) => copy.includes(secret)))
    if (leaked !== undefined) problems.push(`seed ${seed}: a copy has ${leaked}`)
    batches.push({ schema: schema?.schema ?? "", records: [...originals, ...copies] })
  }
  for (const read of readers) {
    for (const [n, errors] of (await read(batches)).entries()) {
      const index = errors.findIndex((error) => error !== null)
      const which = index < RECORDS_PER_SCHEMA ? "an original" : "a copy"
      if (index >= 0) problems.push(`seed ${firstSeed + n}: ${which} is rejected: ${errors[index]?.slice(0, 300)}`)
    }
  }
  const copies = batches.reduce((sum, { records }) => sum + records.length - RECORDS_PER_SCHEMA, 0)
  return { copies, failures, problems }
}
