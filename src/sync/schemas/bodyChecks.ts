/**
 * Distinguishes a serialized record from other bytes that start like one, such as a big-endian long from 2^24 upwards. Only
 * in the first are the bytes after the id a complete value of the schema.
 */
import { isObject, parseJson } from "../../util/json.ts"
import type { SchemaDefinition } from "./registry.ts"
import { ByteReader } from "../../kafka/wire/protocol/bytes.ts"

export const LONG_BYTES = 8

/** Tests the bytes that follow the id. */
export type BodyCheck = (body: Buffer) => boolean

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
/** A walk that ends at the bound has shown a match if it has come this far. */
const CONVINCING_BYTES = 32

const MAX_VARINT_BYTES = 10

/** NaN if the body has none here. */
const readVarint = (reader: ByteReader): number => {
  const value = reader.scanUvarint(MAX_VARINT_BYTES)
  return value === Infinity ? NaN : value
}

const readZigZag = (reader: ByteReader): number => {
  const bits = readVarint(reader)
  return bits % 2 === 0 ? bits / 2 : -(bits + 1) / 2
}

const trySkip = (reader: ByteReader, length: number): boolean =>
  length >= 0 && (reader.position += length) <= reader.end

const isAvroValue = (root: unknown, named: ReadonlyMap<string, unknown>, body: Buffer): boolean => {
  const reader = new ByteReader(body)
  const readLong = () => readZigZag(reader)
  let steps = 0
  let isUndecided = false
  const skipBlocks = (skipItem: () => boolean): boolean => {
    for (let count = readLong(); count !== 0; count = readLong()) {
      // A negative count is followed by the block's size.
      if (Number.isNaN(count) || (count < 0 && !(readLong() >= 0))) return false
      for (let left = Math.abs(count); left > 0; left--) if (!skipItem()) return false
    }
    return true
  }
  const skipValue = (type: unknown): boolean => {
    if (++steps > MAX_STEPS) isUndecided = reader.position >= CONVINCING_BYTES
    if (steps > MAX_STEPS || type === undefined) return false
    if (Array.isArray(type)) return skipValue(type[readLong()])
    const details = isObject(type) ? type : { type }
    const kind = details["type"]
    if (typeof kind !== "string") return skipValue(kind)
    const list = (name: string): ReadonlyArray<unknown> => Array.isArray(details[name]) ? details[name] : []
    switch (kind) {
      case "null":
        return true
      case "boolean":
        return (body[reader.position++] ?? 2) < 2
      case "int":
      case "long":
        return !Number.isNaN(readLong())
      case "float":
      case "double":
        return trySkip(reader, kind === "float" ? 4 : 8)
      case "bytes":
      case "string":
        return trySkip(reader, readLong())
      case "fixed":
        return trySkip(reader, Number(details["size"]))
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
  return skipValue(root) ? reader.position === body.length : isUndecided
}

/** Message indexes, and then well-formed fields. */
const isProtobufValue: BodyCheck = (body) => {
  const reader = new ByteReader(body)
  const count = readZigZag(reader)
  if (!(count >= 0)) return false
  for (let n = 0; n < count; n++) if (!(readZigZag(reader) >= 0)) return false
  while (reader.position < body.length) {
    const tag = readVarint(reader)
    const type = tag % 8
    const varint = type === 0 || type === 2 ? readVarint(reader) : 0
    // By wire type: a varint, 8 bytes, a length, the start and the end of a group, 4 bytes.
    const length = [0, 8, varint, 0, 0, 4][type] ?? -1
    if (!(tag >= 8 && varint >= 0 && trySkip(reader, length))) return false
  }
  return true
}

export const makeBodyCheck = ({ schema, schemaType }: SchemaDefinition): BodyCheck => {
  if (schemaType === "PROTOBUF") return isProtobufValue
  if (schemaType === "JSON") return (body) => parseJson(body.toString()) !== undefined
  const root = schemaType === "AVRO" ? parseJson(schema) : undefined
  // The serializer writes the type `bytes` without its length.
  if (root === undefined || root === "bytes") return () => true
  const named = new Map<string, unknown>()
  collectNamedTypes(root, named)
  return (body) => isAvroValue(root, named, body)
}
