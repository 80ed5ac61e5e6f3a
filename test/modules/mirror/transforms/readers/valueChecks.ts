/** What a deserializer leaves to the application: whether a value of a named type is one of that type. Its field's name has the type. */
import { isObject, parseJson } from "../../../../../src/util/json.ts"

type Members = Readonly<Record<string, unknown>>

const isBetween = (value: unknown, min: number, max: number): boolean => Number(value) >= min && Number(value) <= max
const isDate = ({ day, month, year }: Members) =>
  isBetween(year, 1, 9_999) && isBetween(month, 1, 12) && isBetween(day, 1, 31)
const isTimestamp = (text: string): boolean => /^\d{4}-\d\d-\d\dT.*Z$/.test(text) && !Number.isNaN(Date.parse(text))
const isTime = (text: string): boolean => isTimestamp(`1970-01-01T${text}`)

const TEXTS: Readonly<Record<string, (text: string) => boolean>> = {
  ZonedTimestamp: isTimestamp,
  IsoTimestamp: isTimestamp,
  ZonedTime: isTime,
  IsoTime: isTime,
  IsoDate: (text) => isTimestamp(text.replace(/Z$/, "T00:00:00Z")),
  Interval: (text) => /^P\d+Y\d+M\d+DT\d+H\d+M[\d.]+S$/.test(text),
  Uuid: (text) => /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/.test(text),
  Json: (text) => parseJson(text) !== undefined,
  Enum: (text) => ["well", "ill"].includes(text),
  EnumSet: (text) => ["", "well,ill"].includes(text)
}

/** Avro's unions wrap their values. */
const unwrap = (value: unknown): unknown => isObject(value) && !Buffer.isBuffer(value) ? Object.values(value)[0] : value

const hasPoint = ({ wkb }: Members): boolean => {
  const value = unwrap(wkb)
  const bytes = typeof value === "string" ? Buffer.from(value, "base64") : value
  return !Buffer.isBuffer(bytes) || (bytes.length === 21 && bytes.readUInt32LE(1) === 1)
}

/** Each with a member by which it is recognized. */
const STRUCTS: Readonly<Record<string, readonly [string, (members: Members) => boolean]>> = {
  VariableScaleDecimal: ["scale", ({ scale }) => isBetween(scale, 0, 38)],
  Geometry: ["wkb", hasPoint],
  Point: ["wkb", hasPoint],
  Any: ["type_url", ({ type_url: url, value }) => url === "" ? String(value) === "" : String(url).includes("/")],
  Date: ["year", isDate],
  DateTime: ["year", (members) => isDate(members) && isBetween(members["hours"], 0, 23)],
  // The scale that protobufSchemas.ts declares.
  Decimal: ["scale", ({ scale }) => scale === 2],
  Fraction: ["denominator", ({ denominator }) => Number(denominator) > 0],
  LatLng: ["latitude", ({ latitude, longitude }) => isBetween(latitude, -90, 90) && isBetween(longitude, -180, 180)],
  Money: ["nanos", ({ nanos }) => isBetween(nanos, 0, 999_999_999)],
  TimeOfDay: ["hours", ({ hours, minutes }) => isBetween(hours, 0, 23) && isBetween(minutes, 0, 59)]
}

/** Returns the name of the first type that has an invalid value in a decoded record, or null. */
export const findInvalidType = (value: unknown, label = ""): string | null => {
  if (typeof value === "string") return TEXTS[label]?.(value) === false ? label : null
  if (!isObject(value) || Buffer.isBuffer(value)) return null
  const [member, isValid] = STRUCTS[label] ?? []
  if (member !== undefined && member in value) return isValid?.(value) === true ? null : label
  const results = Object.entries(value).map(([name, inner]) =>
    findInvalidType(inner, /^f\d+_(\w+)$/.exec(name)?.[1] ?? label)
  )
  return results.find((result) => result !== null) ?? null
}
