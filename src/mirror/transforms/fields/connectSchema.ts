/**
 * The schema in an envelope of Kafka Connect's JsonConverter, `{"schema": ..., "payload": ...}`. A mask needs it to write a hash
 * that a field's declared type can hold. The schema is part of a record, so nothing here relies on its shape.
 */
import { isObject } from "../../../util/json.ts"
import { fitDigits, FLOAT_KIND, type HashKind, toDecimalKind, toHashNumber, toKind } from "./hashes.ts"
import { JSON_BYTES } from "./jsonScanner.ts"
import type { FittedHash, JsonType, UnknownType } from "./jsonType.ts"
import { findNamedType, isTypeName, type NamedType } from "./namedTypes.ts"

/** Null for a value without a declared type. */
export type ConnectSchema = Readonly<Record<string, unknown>> | null

const toSchema = (value: unknown): ConnectSchema => isObject(value) ? value : null

/** The schema of a whole parsed document, as that of a struct with the field `payload`. */
export const findEnvelopeSchema = (document: unknown): ConnectSchema =>
  isObject(document) && isObject(document["schema"]) && "payload" in document
    ? { type: "struct", fields: [{ ...document["schema"], field: "payload" }] }
    : null

/** By a struct's list of fields. Searching that list for every member would take quadratic time. */
const fieldIndexes = new WeakMap<ReadonlyArray<unknown>, ReadonlyMap<unknown, ConnectSchema>>()

const findField = (fields: ReadonlyArray<unknown>, name: string): ConnectSchema => {
  let byName = fieldIndexes.get(fields)
  if (byName === undefined) {
    // The first of two fields with one name counts.
    byName = new Map(fields.filter(isObject).reverse().map((field) => [field["field"], field]))
    fieldIndexes.set(fields, byName)
  }
  return byName.get(name) ?? null
}

/** The schema of an object's member or an array's element. */
export const findMemberSchema = (schema: ConnectSchema, name: string, isElement: boolean): ConnectSchema => {
  if (schema === null) return null
  const { fields, items, keys, type, values } = schema
  if (type === "array") return toSchema(items)
  // A map whose keys are not strings is written as an array of [key, value].
  if (type === "map") {
    return isElement
      ? { fields: [{ ...toSchema(keys), field: "0" }, { ...toSchema(values), field: "1" }] }
      : toSchema(values)
  }
  return Array.isArray(fields) ? findField(fields, name) : null
}

const findRange = (schema: ConnectSchema): number | undefined => findNamedType(schema?.["name"])?.range

const INTEGER_BITS: ReadonlyMap<unknown, number> = new Map([["int8", 8], ["int16", 16], ["int32", 32]])

/** True if the type has all values of 32 bits, and no others. */
export const isInt32 = (schema: ConnectSchema): boolean =>
  schema?.["type"] === "int32" && findRange(schema) === undefined

const DECIMAL = "org.apache.kafka.connect.data.Decimal"

const readParameter = (schema: ConnectSchema, name: string): number | null => {
  const value = Number(toSchema(schema?.["parameters"])?.[name] ?? NaN)
  return Number.isSafeInteger(value) ? value : null
}

const readPrecision = (schema: ConnectSchema): number => readParameter(schema, "connect.decimal.precision") ?? Infinity

const toUnscaled = (hash: number, schema: ConnectSchema): number => fitDigits(hash, readPrecision(schema))

/** The kind of what `fitNumber` returns. */
export const findNumberKind = (schema: NonNullable<ConnectSchema>): HashKind => {
  if (schema["name"] === DECIMAL) return toDecimalKind(readPrecision(schema))
  const range = findRange(schema)
  if (range !== undefined) return toKind(`integer from 0 to ${range - 1}`, range)
  if (schema["type"] === "float") return FLOAT_KIND
  const bits = INTEGER_BITS.get(schema["type"]) ?? 64
  // An integer of 32 bits is permuted, so no two merge.
  return bits === 32 ? "32-bit" : toKind(`${bits}-bit`, 2 ** bits)
}

/** Reduces a hash, which is a safe integer from 0, to a JSON number of the declared type. */
export const fitNumber = (hash: number, schema: ConnectSchema): string => {
  if (schema === null) return String(hash)
  if (schema["name"] === DECIMAL) return `${toUnscaled(hash, schema)}e${-(readParameter(schema, "scale") ?? 0)}`
  const range = findRange(schema)
  if (range !== undefined) return String(hash % range)
  const bits = INTEGER_BITS.get(schema["type"])
  // The low bits are also what JsonConverter reads from a number that is too large.
  return String(bits === undefined ? hash : BigInt.asIntN(bits, BigInt(hash)))
}

/** The same for a Decimal in base64. Null for a string of any other type. */
export const fitDecimalString = (hash: number, schema: ConnectSchema): string | null => {
  if (schema?.["name"] !== DECIMAL) return null
  const bytes = Buffer.alloc(8)
  bytes.writeBigInt64BE(BigInt(toUnscaled(hash, schema)))
  return bytes.toString("base64")
}

const toJson = (value: unknown): Buffer =>
  Buffer.from(JSON.stringify(Buffer.isBuffer(value) ? value.toString("base64") : value))

class ConnectType implements JsonType {
  readonly minItems = 0
  readonly is32Bit: boolean
  readonly isUsuallyBlank: boolean
  readonly unknown: UnknownType | null = null
  readonly #schema: NonNullable<ConnectSchema>
  readonly #named: NamedType | null
  readonly #numberKind: HashKind
  readonly #blank: Buffer | null = null
  /** The types of a struct's fields, by their names. */
  #fields: Map<string, JsonType> | undefined
  /** The type of an array's elements or a map's values, and of a map's entry as an array. */
  #value: JsonType | null = null
  #entry: JsonType | null = null

  /** `asMember` is what the struct that has this field says about it. */
  constructor(schema: NonNullable<ConnectSchema>, asMember?: NamedType) {
    const { default: usual, name, optional, parameters, type } = schema
    this.#schema = schema
    this.#named = asMember ?? findNamedType(name, parameters)
    this.#numberKind = findNumberKind(schema)
    this.is32Bit = isInt32(schema)
    this.isUsuallyBlank = this.#named?.isUsuallyBlank === true
    if (this.#named?.blank !== undefined) this.#blank = toJson(this.#named.blank)
    const isContainer = type === "struct" || type === "array" || type === "map"
    if (this.#named === null && typeof name === "string" && (!isContainer || isTypeName(name))) {
      const fallback = optional === true ? null : usual ?? undefined
      this.#blank = fallback === undefined ? null : toJson(fallback)
      this.unknown = { name, hasBlank: fallback !== undefined }
    }
  }

  findMember(name: string): JsonType | null {
    const known = this.#fields?.get(name)
    if (known !== undefined) return known
    const schema = findMemberSchema(this.#schema, name, false)
    const { type } = this.#schema
    if (schema === null) return null
    if (type === "array" || type === "map") return this.#value ??= new ConnectType(schema)
    this.#fields ??= new Map()
    return this.#fields.getOrInsert(name, new ConnectType(schema, this.#named?.members?.get(name)))
  }

  findElement(index: number): JsonType | null {
    const { type } = this.#schema
    if (type === "map") return this.#entry ??= toConnectType(findMemberSchema(this.#schema, "", true))
    return this.findMember(type === "array" ? "" : String(index))
  }

  declares(name: string): boolean {
    if (this.#fields?.has(name) === true) return true
    const { fields } = this.#schema
    return Array.isArray(fields) && findField(fields, name) !== null
  }

  findBlank(first: number): Buffer | null {
    return first === JSON_BYTES.OPEN_ARRAY && this.unknown === null ? null : this.#blank
  }

  hashNumber(digest: string): FittedHash | null {
    if (this.#named?.hash === null) return null
    return { kind: this.#numberKind, json: fitNumber(toHashNumber(digest), this.#schema) }
  }

  hashString(digest: string): FittedHash | null {
    const hash = this.#named?.hash
    if (hash === null) return null
    if (hash !== undefined) return { kind: hash.kind, json: JSON.stringify(hash.write(digest)) }
    const decimal = fitDecimalString(toHashNumber(digest), this.#schema)
    // The other formats hash a decimal's bytes, and this hashes their base64.
    if (decimal !== null) {
      return { kind: toDecimalKind(readPrecision(this.#schema), " in base64"), json: `"${decimal}"` }
    }
    return { kind: this.#schema["type"] === "bytes" ? "bytes in base64" : "string", json: `"${digest}"` }
  }
}

export const toConnectType = (schema: ConnectSchema): JsonType | null => schema && new ConnectType(schema)

/** The type of an envelope whose member `schema` has this value. */
export const toEnvelopeType = (schema: unknown): JsonType =>
  new ConnectType({ fields: [{ field: "schema" }, { ...toSchema(schema), field: "payload" }] })
