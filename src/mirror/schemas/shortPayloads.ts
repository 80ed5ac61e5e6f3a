/**
 * Distinguishes a serialized record of 8 bytes from a big-endian long, whose first five bytes look like a schema id from
 * 2^24 upwards. Only in the first are the last three bytes a complete value of the schema.
 */
import type { SchemaDefinition } from "./registry.ts"

export const LONG_BYTES = 8

/** Tests the bytes that follow the id. */
export type BodyCheck = (body: Buffer) => boolean

type AvroObject = Readonly<Record<string, unknown>>

const isObject = (type: unknown): type is AvroObject => typeof type === "object" && type !== null

const shortName = (name: string): string => name.slice(name.lastIndexOf(".") + 1)

const collectNamedTypes = (type: unknown, named: Map<string, unknown>): void => {
  if (!isObject(type)) return
  if (typeof type["name"] === "string" && ["record", "enum", "fixed"].includes(String(type["type"]))) {
    named.set(shortName(type["name"]), type)
  }
  for (const child of Object.values(type)) collectNamedTypes(child, named)
}

/** Bounds the walk through a recursive type or an array of nulls, neither of which consumes bytes. */
const MAX_STEPS = 1_000

const isAvroValue = (root: unknown, named: ReadonlyMap<string, unknown>, body: Buffer): boolean => {
  let at = 0
  let steps = 0
  let isUndecided = false
  const readLong = (): number => {
    for (let bits = 0, shift = 0; at < body.length; shift += 7) {
      const byte = body[at++] as number
      bits |= (byte & 0x7f) << shift
      if (byte < 0x80) return (bits >>> 1) ^ -(bits & 1)
    }
    return NaN
  }
  const skip = (length: number): boolean => length >= 0 && (at += length) <= body.length
  const skipBlocks = (skipItem: () => boolean): boolean => {
    for (let count = readLong(); count !== 0; count = readLong()) {
      if (!(count > 0)) return false
      while (count-- > 0) if (!skipItem()) return false
    }
    return true
  }
  const skipValue = (type: unknown): boolean => {
    if (++steps > MAX_STEPS || type === undefined) return false
    if (Array.isArray(type)) return skipValue(type[readLong()])
    const details: AvroObject = isObject(type) ? type : { type }
    const kind = details["type"]
    if (typeof kind !== "string") return skipValue(kind)
    const list = (name: string): ReadonlyArray<unknown> => Array.isArray(details[name]) ? details[name] : []
    switch (kind) {
      case "null":
        return true
      case "boolean":
        return (body[at++] ?? 2) < 2
      case "int":
      case "long":
        return !Number.isNaN(readLong())
      case "float":
      case "double":
        return false
      case "bytes":
      case "string":
        return skip(readLong())
      case "fixed":
        return skip(Number(details["size"]))
      case "enum":
        return list("symbols")[readLong()] !== undefined
      case "array":
        return skipBlocks(() => skipValue(details["items"]))
      case "map":
        return skipBlocks(() => skipValue("string") && skipValue(details["values"]))
      case "record":
        return list("fields").every((field) => isObject(field) && skipValue(field["type"]))
      default:
        // A type that is not defined here belongs to a referenced schema, and may account for the remaining bytes.
        isUndecided = !named.has(shortName(kind))
        return skipValue(named.get(shortName(kind)))
    }
  }
  return skipValue(root) ? at === body.length : isUndecided
}

/** Three bytes hold the first message's index and one short field, or two indexes and an empty message. */
const isProtobufValue: BodyCheck = ([count = 0, tag = 0, last = 0]) =>
  count === 0
    ? tag >= 8 && tag < 0x80 && (tag % 8 === 0 ? last < 0x80 : tag % 8 === 2 && last === 0)
    : count === 4 && ((tag | last) & 0x81) === 0

const parseJson = (text: string): unknown => {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

export const makeBodyCheck = ({ schema, schemaType }: SchemaDefinition): BodyCheck => {
  if (schemaType === "PROTOBUF") return isProtobufValue
  if (schemaType === "JSON") return (body) => parseJson(body.toString()) !== undefined
  const root = schemaType === "AVRO" ? parseJson(schema) : undefined
  if (root === undefined) return () => true
  const named = new Map<string, unknown>()
  collectNamedTypes(root, named)
  return (body) => isAvroValue(root, named, body)
}
