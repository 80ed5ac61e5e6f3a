/**
 * How to mask the named types of Connect, Debezium, Confluent and Google, in every format. A mask replaces a value with a hash or with
 * a *blank*, a placeholder. Consumers parse such a type, so both must be valid for it: io.debezium.time.ZonedTimestamp is a string,
 * but its blank is "1970-01-01T00:00:00Z". Users join new copies with earlier ones, so never change a blank or a hash that is valid.
 */
import { isObject } from "../../../util/json.ts"
import { type HashKind, NIL_UUID, toHashNumber, toKind, toUuid } from "./hashes.ts"

export type Constant = string | number | Buffer

export interface TextHash {
  readonly kind: HashKind
  readonly write: (digest: string) => string
}

/** What an entry leaves out is as usual for the underlying type. */
export interface NamedType {
  readonly blank?: Constant
  /** For a string. Null, for any type, if it has no hash and is blanked instead. */
  readonly hash?: TextHash | null
  /** For an integer: the number of its values, which start at 0. */
  readonly range?: number
  /** True if keys usually have the blank value here, so that blanking it does not make different keys equal. */
  readonly isUsuallyBlank?: boolean
  /** For a struct. */
  readonly members?: ReadonlyMap<string, NamedType>
  /** True for a Protobuf message that counts as a plain value, as its equivalents in the other formats do. */
  readonly isPlain?: boolean
}

const DAY_MS = 86_400_000
/** From 1970 to the end of 9999, where the dates of most databases end. */
const DAYS = 2_932_897

const USUAL: NamedType = {}
const UNHASHED: NamedType = { hash: null }

const makeConstant = (blank: Constant): NamedType => ({ blank, hash: null })

const makeText = (blank: string, kind: HashKind, write: TextHash["write"]): NamedType => ({
  blank,
  hash: { kind, write }
})

const makeStruct = (members: Readonly<Record<string, NamedType>>): NamedType => ({
  members: new Map(Object.entries(members))
})

const makePlain = (members: Readonly<Record<string, NamedType>>): NamedType => ({
  ...makeStruct(members),
  isPlain: true
})

const listUnhashed = (...names: ReadonlyArray<string>) => Object.fromEntries(names.map((name) => [name, UNHASHED]))

const toTimestamp = (digest: string): string => new Date(toHashNumber(digest) % (DAYS * DAY_MS)).toISOString()
const toDate = (digest: string): string => toTimestamp(digest).slice(0, "1970-01-01".length)
const toTime = (digest: string): string => toTimestamp(digest).slice("1970-01-01T".length)
const toSeconds = (digest: string): number => toHashNumber(digest) % 2 ** 31

export const UUID = makeText(NIL_UUID, "uuid", toUuid)
const TIMESTAMP = makeText("1970-01-01T00:00:00Z", "timestamp as text", toTimestamp)
const TIME = makeText("00:00:00Z", toKind("time as text", DAY_MS), toTime)

const DATE_PARTS = { year: makeConstant(1970), month: makeConstant(1), day: makeConstant(1) }
const TIME_PARTS = listUnhashed("hours", "minutes", "seconds", "nanos")

const STRUCTURED_TIME = makeStruct({
  ...DATE_PARTS,
  ...TIME_PARTS,
  ...listUnhashed("years", "months", "days", "hour", "minute", "second", "offsetSeconds", "precision"),
  zoneId: makeConstant("UTC"),
  specialValue: makeConstant("POSITIVE_INFINITY")
})

/** The point (0, 0) in the well-known binary format. */
const ORIGIN = Buffer.concat([Buffer.of(1, 1, 0, 0, 0), Buffer.alloc(16)])
const GEOMETRY = makeStruct({ wkb: makeConstant(ORIGIN), srid: UNHASHED })

type TypeParameters = Readonly<Record<string, unknown>>
type Entry = NamedType | ((parameters: TypeParameters) => NamedType)

/** Debezium escapes a comma in a symbol with a backslash. */
const makeEnum = ({ allowed }: TypeParameters): NamedType =>
  typeof allowed === "string" ? makeConstant(allowed.split(/(?<!\\),/, 1).join("").replaceAll("\\,", ",")) : USUAL

/** Connect's converters reject a decimal whose scale is not the declared one. */
const makeDecimal = ({ scale }: TypeParameters): NamedType =>
  makePlain({ ...listUnhashed("value", "precision"), scale: makeConstant(Math.trunc(Number(scale)) || 0) })

const inPackage = (name: string, entries: Readonly<Record<string, Entry>>) =>
  Object.entries(entries).map(([type, entry]) => [`${name}.${type}`, entry] as const)

const NAMED_TYPES: ReadonlyMap<unknown, Entry> = new Map([
  ...inPackage("org.apache.kafka.connect.data", {
    Date: { range: DAYS },
    Decimal: USUAL,
    Time: { range: DAY_MS },
    Timestamp: { range: DAYS * DAY_MS }
  }),
  ...inPackage("io.debezium.time", {
    Date: { range: DAYS },
    Interval: makeText(
      "P0Y0M0DT0H0M0S",
      toKind("interval as text", 2 ** 31),
      (digest) => `P0Y0M0DT0H0M${toSeconds(digest)}S`
    ),
    IsoDate: makeText("1970-01-01Z", toKind("date with an offset", DAYS), (digest) => `${toDate(digest)}Z`),
    IsoTime: TIME,
    IsoTimestamp: TIMESTAMP,
    MicroDuration: USUAL,
    MicroTime: { range: DAY_MS * 1_000 },
    MicroTimestamp: USUAL,
    NanoDuration: USUAL,
    NanoTime: { range: DAY_MS * 1_000_000 },
    NanoTimestamp: USUAL,
    StructuredDate: STRUCTURED_TIME,
    StructuredDuration: STRUCTURED_TIME,
    StructuredTime: STRUCTURED_TIME,
    StructuredTimestamp: STRUCTURED_TIME,
    StructuredZonedTime: STRUCTURED_TIME,
    StructuredZonedTimestamp: STRUCTURED_TIME,
    Time: { range: DAY_MS },
    Timestamp: { range: DAYS * DAY_MS },
    Year: USUAL,
    ZonedTime: TIME,
    ZonedTimestamp: TIMESTAMP
  }),
  ...inPackage("io.debezium.data", {
    Bits: USUAL,
    Enum: makeEnum,
    EnumSet: makeConstant(""),
    Json: makeText("{}", "JSON as text", (digest) => `"${digest}"`),
    Ltree: USUAL,
    Tsvector: USUAL,
    Uuid: UUID,
    VariableScaleDecimal: makeStruct({ scale: { hash: null, isUsuallyBlank: true } }),
    Xml: USUAL,
    "geometry.Circle": USUAL,
    "geometry.Geography": GEOMETRY,
    "geometry.Geometry": GEOMETRY,
    "geometry.Line": makeStruct({ a: { blank: 1 } }),
    "geometry.Point": GEOMETRY
  }),
  ...inPackage("confluent.type", {
    Decimal: makeDecimal,
    // An empty dictionary, and null.
    Variant: makeStruct({ metadata: makeConstant(Buffer.of(1, 0, 0)), value: makeConstant(Buffer.of(0)) })
  }),
  ...inPackage("google.protobuf", {
    Any: makeStruct({ type_url: UNHASHED, value: makeConstant(Buffer.alloc(0)) }),
    Duration: makePlain(TIME_PARTS),
    Timestamp: makePlain(TIME_PARTS)
  }),
  ...inPackage("google.type", {
    Color: makeStruct(listUnhashed("red", "green", "blue")),
    Date: makePlain(DATE_PARTS),
    DateTime: makeStruct({ ...DATE_PARTS, ...TIME_PARTS }),
    Decimal: makeStruct({ value: makeText("", "digits", (digest) => String(toHashNumber(digest))) }),
    Fraction: makeStruct({ denominator: { blank: 1 } }),
    LatLng: makeStruct(listUnhashed("latitude", "longitude")),
    Money: makeStruct(listUnhashed("currency_code", "nanos")),
    TimeOfDay: makePlain(TIME_PARTS),
    TimeZone: makeStruct({ id: makeConstant("UTC"), version: UNHASHED })
  })
])

/** Null if the table lacks the name. */
export const findNamedType = (name: unknown, parameters?: unknown): NamedType | null => {
  const entry = NAMED_TYPES.get(name) ?? null
  return typeof entry === "function" ? entry(isObject(parameters) ? parameters : {}) : entry
}

/** A struct's name, or a JSON Schema's title, is usually that of a table or an event. In these packages, it is that of a type. */
export const isTypeName = (name: unknown): name is string =>
  typeof name === "string" && /^(io\.debezium\.(data|time)|org\.apache\.kafka\.connect\.data)\./.test(name)

/** The values of JSON Schema's `format`. */
export const STRING_FORMATS: ReadonlyMap<unknown, NamedType> = new Map(Object.entries({
  "date-time": TIMESTAMP,
  date: makeText("1970-01-01", toKind("date as text", DAYS), toDate),
  time: TIME,
  duration: makeText("P0D", toKind("duration as text", 2 ** 31), (digest) => `PT${toSeconds(digest)}S`),
  email: makeText("blank@example.invalid", "email", (digest) => `${digest.slice(0, 16)}@example.invalid`),
  uri: makeText("https://example.invalid", "uri", (digest) => `https://example.invalid/${digest.slice(0, 16)}`),
  ipv4: makeText("0.0.0.0", toKind("ipv4", 2 ** 32), (digest) => Buffer.from(digest, "hex").subarray(0, 4).join(".")),
  ipv6: makeText("::", "ipv6", (digest) => digest.slice(0, 32).replace(/.{4}(?!$)/g, "$&:")),
  uuid: UUID
}))
