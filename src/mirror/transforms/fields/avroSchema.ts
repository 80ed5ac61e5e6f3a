/**
 * Turns an Avro schema into the types that avroReader.ts walks. It reads only what decides the encoding and the range of a value.
 * Registries accept schemas that a strict parser rejects, such as those with an invalid default.
 */
import { isObject, parseJson } from "../../../util/json.ts"
import { encodeFixed, encodeVarint, toZigZag } from "./binary.ts"
import { findNumberKind, fitNumber, isInt32 } from "./connectSchema.ts"
import { fitDigits, FLOAT_KIND, type HashKind, toDecimalKind, toHashNumber, toKind } from "./hashes.ts"
import { findNamedType, isTypeName, type NamedType, UUID } from "./namedTypes.ts"
import type { SchemaText } from "./schemaText.ts"
import { UnusableSchema } from "./unreadable.ts"

const PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"] as const
type AvroKind = typeof PRIMITIVES[number] | "fixed" | "enum" | "record" | "array" | "map" | "union"

/** Every kind has the same members, so that V8 compiles the reader for one shape. */
export interface AvroType {
  readonly kind: AvroKind
  /** A record's fields, a union's branches, or the one type of an array's items or a map's values. */
  readonly children: Array<AvroType>
  /** A record's field names, or an enum's symbols. */
  readonly names: Array<string>
  /** The bytes of a fixed. */
  readonly size: number
  /** True if a value takes no bytes, so that the input does not limit how many there are. */
  isEmpty: boolean
  /** The encoding of a blank value. Unused for a record or a union. */
  readonly blank: Buffer
  /** True for an int that no logical type narrows. */
  readonly is32Bit: boolean
  /** Encodes a hash. Null if the type has so few values that it is blanked instead. */
  readonly encodeHash: ((digest: string) => Buffer) | null
  readonly hashKind: HashKind
  /** As in NamedType. */
  readonly isUsuallyBlank: boolean
  /** Its name, if the table of named types lacks that. */
  readonly unknownName: string | null
  /** For such a type in a union with null: the index of that branch, which is its blank. */
  readonly nullBranch: Buffer | null
}

type Attributes = Readonly<Record<string, unknown>>

/** A blank of this size is allocated for the type. */
const MAX_FIXED_BYTES = 1024 * 1024
const ZERO = Buffer.of(0)

const makeType = (kind: AvroKind, members: Partial<AvroType> = {}): AvroType => ({
  kind,
  children: members.children ?? [],
  names: members.names ?? [],
  size: members.size ?? 0,
  isEmpty: members.isEmpty ?? false,
  blank: members.blank ?? ZERO,
  is32Bit: members.is32Bit ?? false,
  encodeHash: members.encodeHash ?? null,
  hashKind: members.hashKind ?? (kind === "float" ? FLOAT_KIND : kind),
  isUsuallyBlank: members.isUsuallyBlank ?? false,
  unknownName: members.unknownName ?? null,
  nullBranch: members.nullBranch ?? null
})

const changeType = (type: AvroType, changes: Partial<AvroType>): AvroType =>
  makeType(type.kind, { ...type, ...changes })

const withLength = (bytes: Buffer): Buffer => Buffer.concat([encodeVarint(toZigZag(bytes.length)), bytes])

const encodeString = (text: string): Buffer => withLength(Buffer.from(text))

/** Null unless the constant is a value of the type. A schema has bytes as a string. */
const encodeConstant = ({ kind }: AvroType, value: unknown): Buffer | null => {
  if (typeof value === "string" && kind === "string") return encodeString(value)
  if (typeof value === "string" && kind === "bytes") return withLength(Buffer.from(value, "latin1"))
  if (Buffer.isBuffer(value) && kind === "bytes") return withLength(value)
  if (typeof value !== "number") return null
  if (kind === "double") return encodeFixed(8, (bytes) => bytes.writeDoubleLE(value))
  return (kind === "int" || kind === "long") && Number.isSafeInteger(value) ? encodeVarint(toZigZag(value)) : null
}

const applyNamedType = (type: AvroType, named: NamedType): AvroType => {
  const { hash, isUsuallyBlank = false } = named
  if (type.kind === "union") {
    return changeType(type, { children: type.children.map((one) => applyNamedType(one, named)) })
  }
  if (type.kind === "record") return type
  const blanked = changeType(type, { blank: encodeConstant(type, named.blank) ?? type.blank, isUsuallyBlank })
  if (hash === null) return changeType(blanked, { encodeHash: null })
  if (hash === undefined || type.kind !== "string") return blanked
  return changeType(blanked, { hashKind: hash.kind, encodeHash: (digest) => encodeString(hash.write(digest)) })
}

/** Those of Avro's specification, which the functions below handle. */
const LOGICAL_TYPE = /^((big-)?decimal|uuid|date|duration|(time|(local-)?timestamp)-(millis|micros|nanos))$/

/** Applies the names in the attributes of a type that is no container. */
const applyNames = (type: AvroType, attributes: Attributes): AvroType => {
  const { "connect.name": name, logicalType } = attributes
  if (logicalType === "uuid" && type.kind === "string") return applyNamedType(type, UUID)
  const named = findNamedType(name, attributes["connect.parameters"])
  if (named !== null) return applyNamedType(type, named)
  const unknownName = logicalType ?? name
  const isUnknown = typeof unknownName === "string" && !LOGICAL_TYPE.test(unknownName) && !type.isEmpty
  return isUnknown ? changeType(type, { unknownName }) : type
}

const findUnknownName = (name: unknown): string | null => isTypeName(name) && findNamedType(name) === null ? name : null

/** Nothing says which values a type with an unknown name has, except that null and the field's default are among them. */
const makeUnion = (branches: ReadonlyArray<AvroType>): AvroType => {
  const index = branches.findIndex(({ kind }) => kind === "null")
  const withNull = (branch: AvroType): AvroType =>
    branch.unknownName === null || index < 0
      ? branch
      : changeType(branch, { nullBranch: encodeVarint(toZigZag(index)) })
  return makeType("union", { children: branches.map(withNull) })
}

const applyDefault = (type: AvroType, value: unknown): AvroType =>
  type.unknownName === null || type.kind === "record"
    ? type
    : changeType(type, { blank: encodeConstant(type, value) ?? type.blank })

const AS_CONNECT_TYPES: ReadonlyMap<unknown, string> = new Map([
  ["date", "org.apache.kafka.connect.data.Date"],
  ["time-millis", "org.apache.kafka.connect.data.Time"],
  ["time-micros", "io.debezium.time.MicroTime"],
  ["timestamp-millis", "org.apache.kafka.connect.data.Timestamp"],
  ["local-timestamp-millis", "org.apache.kafka.connect.data.Timestamp"]
])

/** A hash gets the same range as in Connect's JSON, so that both formats join. */
const makeInteger = (kind: "int" | "long", attributes: Attributes): AvroType => {
  const logical = [AS_CONNECT_TYPES.get(attributes["logicalType"]), attributes["connect.name"]]
  const name = logical.find((one) => findNamedType(one)?.range !== undefined)
  const declared = { name, type: attributes["connect.type"] ?? (kind === "int" ? "int32" : "int64") }
  return makeType(kind, {
    is32Bit: isInt32(declared),
    hashKind: findNumberKind(declared),
    encodeHash: (digest) => encodeVarint(toZigZag(Number(fitNumber(toHashNumber(digest), declared))))
  })
}

const DECIMAL_BYTES = 8

const readPrecision = ({ precision }: Attributes): number => Number(precision) || Infinity

const findBytesKind = (attributes: Attributes, usual: HashKind): HashKind =>
  attributes["logicalType"] === "decimal" ? toDecimalKind(readPrecision(attributes)) : usual

/** In two's complement, with the highest byte first. */
const encodeDecimal = (digest: string, attributes: Attributes, size: number): Buffer => {
  const unscaled = BigInt(fitDigits(toHashNumber(digest), readPrecision(attributes)))
  const bytes = encodeFixed(
    Math.max(size, DECIMAL_BYTES),
    (all) => all.writeBigInt64BE(unscaled, all.length - DECIMAL_BYTES)
  )
  return bytes.subarray(bytes.length - size)
}

/** The unscaled value and the scale, both zero. */
const BLANK_BIG_DECIMAL = withLength(Buffer.concat([withLength(ZERO), ZERO]))

const makeBytes = (attributes: Attributes): AvroType => {
  const { logicalType } = attributes
  if (logicalType === "big-decimal") return makeType("bytes", { blank: BLANK_BIG_DECIMAL })
  const encode = (digest: string): Buffer =>
    logicalType === "decimal" ? encodeDecimal(digest, attributes, DECIMAL_BYTES) : Buffer.from(digest, "hex")
  // No bytes at all would not be a valid decimal.
  return makeType("bytes", {
    blank: withLength(ZERO),
    hashKind: findBytesKind(attributes, "bytes"),
    encodeHash: (digest) => withLength(encode(digest))
  })
}

const DURATION_BYTES = 12

const makeFixed = (attributes: Attributes): AvroType => {
  const size = Number(attributes["size"])
  if (!Number.isInteger(size) || size < 0 || size > MAX_FIXED_BYTES) {
    throw new UnusableSchema(`has a fixed whose size is not from 0 to ${MAX_FIXED_BYTES}`)
  }
  const { logicalType } = attributes
  const isDuration = logicalType === "duration" && size === DURATION_BYTES
  const encodeHash = (digest: string): Buffer => {
    if (logicalType === "decimal") return encodeDecimal(digest, attributes, size)
    const bytes = Buffer.alloc(size, digest, "hex")
    // Readers cannot hold so many months and days, so only the milliseconds remain.
    return isDuration ? bytes.fill(0, 0, 8) : bytes
  }
  const hashKind = findBytesKind(
    attributes,
    isDuration ? toKind("duration", 2 ** 32) : toKind(`${size} bytes`, 256 ** size)
  )
  return makeType("fixed", { size, isEmpty: size === 0, blank: Buffer.alloc(size), encodeHash, hashKind })
}

const makePrimitive = (kind: typeof PRIMITIVES[number], attributes: Attributes): AvroType => {
  switch (kind) {
    case "null":
      return makeType(kind, { isEmpty: true, blank: Buffer.alloc(0) })
    case "boolean":
      return makeType(kind)
    case "int":
    case "long":
      return makeInteger(kind, attributes)
    case "float":
      return makeType(kind, {
        blank: Buffer.alloc(4),
        encodeHash: (digest) => encodeFixed(4, (bytes) => bytes.writeFloatLE(toHashNumber(digest)))
      })
    case "double":
      return makeType(kind, {
        blank: Buffer.alloc(8),
        hashKind: "64-bit",
        encodeHash: (digest) => encodeFixed(8, (bytes) => bytes.writeDoubleLE(toHashNumber(digest)))
      })
    case "bytes":
      return makeBytes(attributes)
    case "string":
      return makeType(kind, { encodeHash: encodeString })
  }
}

const MAX_SCHEMA_DEPTH = 1_000

const requireList = (attributes: Attributes, name: string): ReadonlyArray<unknown> => {
  const list = attributes[name]
  if (!Array.isArray(list)) throw new UnusableSchema(`has a type without its ${name}`)
  return list
}

class AvroParser {
  /** By full name. */
  readonly #named = new Map<string, AvroType>()

  parse(schema: unknown, namespace: string, depth: number): AvroType {
    if (depth > MAX_SCHEMA_DEPTH) throw new UnusableSchema(`is nested deeper than ${MAX_SCHEMA_DEPTH} levels`)
    const parseInner = (inner: unknown): AvroType => this.parse(inner, namespace, depth + 1)
    if (Array.isArray(schema)) return makeUnion(schema.map(parseInner))
    const attributes = isObject(schema) ? schema : { type: schema }
    const { type } = attributes
    if (isObject(type)) return parseInner(type)
    const primitive = PRIMITIVES.find((kind) => kind === type)
    if (primitive !== undefined) return applyNames(makePrimitive(primitive, attributes), attributes)
    switch (type) {
      case "array":
        return makeType(type, {
          children: [parseInner(attributes["items"])],
          unknownName: findUnknownName(attributes["connect.name"])
        })
      case "map":
        return makeType(type, { children: [parseInner(attributes["values"])] })
      case "fixed":
        return this.#define(attributes, namespace, makeFixed(attributes))
      case "enum":
        return this.#define(
          attributes,
          namespace,
          makeType(type, { names: requireList(attributes, "symbols").map(String) })
        )
      case "record":
      case "error":
        return this.#parseRecord(attributes, namespace, depth)
    }
    const named = this.#named.get(qualify(String(type), namespace)) ?? this.#named.get(String(type))
    if (named === undefined) throw new UnusableSchema(`refers to the type ${String(type)}, which it does not define`)
    return named
  }

  #define(attributes: Attributes, namespace: string, type: AvroType): AvroType {
    this.#named.set(findFullName(attributes, namespace), type)
    return type
  }

  #parseRecord(attributes: Attributes, outerNamespace: string, depth: number): AvroType {
    const fullName = findFullName(attributes, outerNamespace)
    const typeName = attributes["connect.name"] ?? fullName
    // It is defined before its fields, which may refer to it.
    const record = this.#define(
      attributes,
      outerNamespace,
      makeType("record", { unknownName: findUnknownName(typeName) })
    )
    const namespace = fullName.split(".").slice(0, -1).join(".")
    const members = findNamedType(typeName)?.members
    for (const field of requireList(attributes, "fields").filter(isObject)) {
      const name = String(field["name"])
      const type = applyDefault(this.parse(field["type"], namespace, depth + 1), field["default"])
      const named = members?.get(name)
      record.names.push(name)
      record.children.push(named === undefined ? type : applyNamedType(type, named))
    }
    record.isEmpty = record.children.every(({ isEmpty }) => isEmpty)
    return record
  }
}

const qualify = (name: string, namespace: string): string =>
  name.includes(".") || namespace === "" ? name : `${namespace}.${name}`

const findFullName = ({ name, namespace }: Attributes, outer: string): string =>
  qualify(String(name), typeof namespace === "string" ? namespace : outer)

/** Throws UnusableSchema. */
export const parseAvroSchema = ({ references, schema }: SchemaText): AvroType => {
  const parser = new AvroParser()
  const parseText = (text: string): AvroType => {
    const json = parseJson(text)
    if (json === undefined) throw new UnusableSchema("is not valid JSON")
    return parser.parse(json, "", 0)
  }
  for (const reference of references) parseText(reference.schema)
  return parseText(schema)
}
