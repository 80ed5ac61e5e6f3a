/**
 * Builders for the fields of a Kafka message. As in Kafka's JSON definitions, a field has a type, versions, nullable
 * versions, a tag, a default and an "ignorable" flag (it may be dropped in a version that lacks it). The encoder, the
 * decoder (codec.ts) and the TypeScript types all derive from one declaration.
 *
 * Field names are Kafka's in camelCase, UUIDs are base64url strings, and int64 is a number (see bytes.ts). A field with
 * a `default` is optional when encoding. Import these builders from schema.ts.
 */
import { type ProducerId, ProtocolError } from "./bytes.ts"

export type Primitive =
  | "bool"
  | "int8"
  | "int16"
  | "int32"
  | "int64"
  | "float64"
  | "producerId"
  | "string"
  | "uuid"
  | "bytes"
  | "records"
export type FieldType = Primitive | { readonly array: FieldType } | { readonly struct: Fields }

/** Inclusive; an open end is Infinity. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

export interface Field<T, Optional extends boolean = boolean> {
  readonly type: FieldType
  readonly versions: VersionRange
  readonly nullable: VersionRange | null
  readonly tag: number | null
  readonly tagged: VersionRange | null
  readonly ignorable: boolean
  /** Marks an int64 that producers choose freely, such as a record timestamp. Values above 2^53 are rounded. */
  readonly rounded: boolean
  /** Undefined for a struct, which defaults to its fields' defaults. */
  readonly defaultValue: unknown
  readonly optional: Optional
  /** Carries the value's type. Never set at run time. */
  readonly _T?: T
}
export type Fields = Readonly<Record<string, Field<never>>> | Readonly<Record<string, Field<unknown>>>

/** A decoded message. Fields that the version lacks have their defaults. */
export type Decoded<F> = { readonly [K in keyof F]: F[K] extends Field<infer T> ? T : never }
type OptionalKeys<F> = { [K in keyof F]: F[K] extends Field<infer _T, true> ? K : never }[keyof F]
type InputOf<T> = T extends ReadonlyArray<infer E> ? ReadonlyArray<InputOf<E>>
  : T extends { readonly __fields?: infer F } ? (unknown extends F ? T : Encoded<F>)
  : T
/** A message to encode. Fields with a default are optional. */
export type Encoded<F> =
  & { readonly [K in Exclude<keyof F, OptionalKeys<F>>]: F[K] extends Field<infer T> ? InputOf<T> : never }
  & { readonly [K in OptionalKeys<F>]?: F[K] extends Field<infer T> ? InputOf<T> : never }
type StructValue<F> = Decoded<F> & { readonly __fields?: F }

/** Parses a version range in Kafka's notation: "3", "3-7", "3+" or "none". */
export const parseVersions = (text: string): VersionRange => {
  if (text === "none") return { min: 1, max: 0 }
  const parts = /^(\d+)(?:(\+)|-(\d+))?$/.exec(text)
  if (!parts) throw new ProtocolError({ what: `"${text}" is not a version range` })
  const min = Number(parts[1])
  return { min, max: parts[2] === "+" ? Infinity : Number(parts[3] ?? min) }
}
export const inRange = (range: VersionRange | null, version: number): boolean =>
  range !== null && version >= range.min && version <= range.max

interface Options<D> {
  /** Kafka's default; a field that has one may be left out when encoding. */
  readonly default?: D
  readonly tag?: number
  readonly tagged?: string
  readonly ignorable?: boolean
  readonly rounded?: boolean
}
type Has<O> = O extends { readonly default: unknown } ? true : false

const field = <T, Optional extends boolean>(
  type: FieldType,
  versions: string,
  nullable: string | null,
  options: Options<unknown>,
  implicit: unknown
): Field<T, Optional> => ({
  type,
  versions: parseVersions(versions),
  nullable: nullable === null ? null : parseVersions(nullable),
  tag: options.tag ?? null,
  tagged: options.tagged === undefined ? null : parseVersions(options.tagged),
  ignorable: options.ignorable ?? false,
  rounded: options.rounded ?? false,
  // Frozen: every decoded message that lacks the field shares it.
  defaultValue: frozen("default" in options ? options.default : implicit),
  optional: ("default" in options) as Optional
})
const frozen = (value: unknown): unknown => Array.isArray(value) ? Object.freeze(value) : value

/** `implicit` is Kafka's default for the type. */
const primitive =
  <T>(type: Primitive, implicit: T) =>
  <const O extends Options<T> = {}>(versions: string, options?: O): Field<T, Has<O>> =>
    field(type, versions, null, options ?? {}, implicit)
export const int8 = primitive<number>("int8", 0)
export const int16 = primitive<number>("int16", 0)
export const int32 = primitive<number>("int32", 0)
export const int64 = primitive<number>("int64", 0)
export const float64 = primitive<number>("float64", 0)
/** An int64 that keeps all 64 bits. */
export const producerId = primitive<ProducerId>("producerId", 0)
export const bool = primitive<boolean>("bool", false)
/** Kafka's value for a missing UUID. */
export const ZERO_UUID = "AAAAAAAAAAAAAAAAAAAAAA"
export const uuid = primitive<string>("uuid", ZERO_UUID)
export const str = primitive<string>("string", "")
export const bytes = primitive<Buffer>("bytes", Buffer.alloc(0))
/** A string that may be null in the versions of `nullable`. */
export const nstr = <const O extends Options<string | null> = {}>(
  versions: string,
  nullable: string,
  options?: O
): Field<string | null, Has<O>> => field("string", versions, nullable, options ?? {}, "")
/**
 * Concatenated record batches; a Fetch response may truncate the last one. Null is the default, so it is accepted in
 * every version and encoded as empty where the field is not nullable.
 */
export const records = <const O extends Options<Buffer | null> = {}>(
  versions: string,
  nullable: string | null,
  options?: O
): Field<Buffer | null, Has<O>> => field("records", versions, nullable, options ?? {}, null)

type Element<E> = E extends Field<infer T> ? T : StructValue<E>
/** Checks the type of `versions`, because a struct may itself have a field named "versions". */
const isField = (element: object): element is Field<unknown> => {
  const versions: unknown = "versions" in element ? element.versions : null
  return typeof versions === "object" && versions !== null && "min" in versions
}
const elementType = (element: object): FieldType => isField(element) ? element.type : { struct: element as Fields }
/** An array of structs or of primitives, such as `arr("0+", int32("0+"))`. */
export const arr = <const E extends object, const O extends Options<ReadonlyArray<never>> = {}>(
  versions: string,
  element: E,
  options?: O
): Field<ReadonlyArray<Element<E>>, Has<O>> => field({ array: elementType(element) }, versions, null, options ?? {}, [])
/** A list that may be null in the versions of `nullable`. */
export const narr = <const E extends object, const O extends Options<ReadonlyArray<never> | null> = {}>(
  versions: string,
  nullable: string,
  element: E,
  options?: O
): Field<ReadonlyArray<Element<E>> | null, Has<O>> =>
  field({ array: elementType(element) }, versions, nullable, options ?? {}, [])

type StructOptions = Options<never> & { readonly optional?: true }
type IsOptional<O> = O extends { readonly optional: true } ? true : false
/** One nested struct. With `optional` it may be left out when encoding; absent, it decodes to its fields' defaults. */
export const struct = <const F extends object, const O extends StructOptions = {}>(
  versions: string,
  fields: F,
  options?: O
): Field<StructValue<F>, IsOptional<O>> => ({
  ...field<StructValue<F>, boolean>({ struct: fields as unknown as Fields }, versions, null, options ?? {}, undefined),
  optional: (options?.optional === true) as IsOptional<O>
})
/** A struct that may be null in the versions of `nullable`. */
export const nstruct = <const F extends object, const O extends Options<null> = {}>(
  versions: string,
  nullable: string,
  fields: F,
  options?: O
): Field<StructValue<F> | null, Has<O>> =>
  field({ struct: fields as unknown as Fields }, versions, nullable, options ?? {}, undefined)
