/** Draws a schema of Kafka Connect, with Debezium's types. Each format turns it into what its converter writes. */
import type { Drawing } from "./drawing.ts"

export interface ConnectType {
  readonly type: string
  readonly name?: string
  readonly parameters?: Readonly<Record<string, string>>
  readonly optional?: boolean
  readonly default?: unknown
  readonly fields?: ReadonlyArray<ConnectType & { readonly field: string }>
  readonly items?: ConnectType
  readonly keys?: ConnectType
  readonly values?: ConnectType
  /** For a plain type. Bytes are a Buffer. */
  readonly sample?: (drawing: Drawing, path: string) => unknown
}

const fixed = (type: string, value: unknown): ConnectType => ({ type, sample: () => value })
const text = (write: (digits: string) => string): ConnectType => ({
  type: "string",
  sample: (drawing, path) => drawing.plant(path, write(drawing.nextDigits()))
})
const struct = (fields: Readonly<Record<string, ConnectType>>): ConnectType => ({
  type: "struct",
  fields: Object.entries(fields).map(([field, type]) => ({ ...type, field }))
})
const inPackage = (prefix: string, types: Readonly<Record<string, ConnectType>>): ReadonlyArray<ConnectType> =>
  Object.entries(types).map(([name, type]) => ({ ...type, name: `${prefix}.${name}` }))

const STRING = text((digits) => `secret-${digits}`)
const BYTES: ConnectType = { type: "bytes", sample: (drawing, path) => Buffer.from(drawing.plant(path)) }
const UNSCALED = fixed("bytes", Buffer.of(6, 70, 14))
const WKB = fixed("bytes", Buffer.from("0101000000000000000000f83f0000000000000440", "hex"))
const SRID = { ...fixed("int32", 4326), optional: true }
const TIMESTAMP = text((digits) => `1987-06-05T04:03:02.12${digits}Z`)
const TIME = text((digits) => `04:03:02.12${digits}Z`)

const PLAIN_TYPES: ReadonlyArray<ConnectType> = [
  STRING,
  STRING,
  BYTES,
  fixed("int8", -7),
  fixed("int16", 300),
  { type: "int32", sample: (drawing) => drawing.below(2 ** 30) - 2 ** 29 },
  fixed("int64", 2 ** 40),
  fixed("float", 1.5),
  fixed("double", -2.25),
  fixed("boolean", true)
]

export const KNOWN_TYPES: ReadonlyArray<ConnectType> = [
  ...inPackage("org.apache.kafka.connect.data", {
    Date: fixed("int32", 19_000),
    Time: fixed("int32", 1_000),
    Timestamp: fixed("int64", 411_100_000_000),
    Decimal: { ...UNSCALED, parameters: { scale: "2", "connect.decimal.precision": "9" } }
  }),
  ...inPackage("io.debezium.time", {
    Date: fixed("int32", 19_000),
    Time: fixed("int32", 1_000),
    Timestamp: fixed("int64", 411_100_000_000),
    MicroTime: fixed("int64", 1_000_000),
    MicroTimestamp: fixed("int64", 411_100_000_000_000),
    MicroDuration: fixed("int64", 1_000_000),
    NanoTime: fixed("int64", 1_000_000_000),
    NanoTimestamp: fixed("int64", 4_111_000_000_000_000),
    Year: fixed("int32", 1987),
    ZonedTimestamp: TIMESTAMP,
    ZonedTime: TIME,
    IsoTimestamp: TIMESTAMP,
    IsoTime: TIME,
    IsoDate: fixed("string", "1987-06-05Z"),
    Interval: text((digits) => `P1Y2M3DT4H5M6.${digits}S`)
  }),
  ...inPackage("io.debezium.data", {
    Uuid: text((digits) => `6f1e0c1a-52b3-4c57-9d1e-0a5b8f7c${digits}`),
    Json: { type: "string", sample: (drawing, path) => `{"a": "${drawing.plant(path)}"}` },
    Xml: { type: "string", sample: (drawing, path) => `<a>${drawing.plant(path)}</a>` },
    Ltree: text((digits) => `top.secret${digits}`),
    Enum: { ...fixed("string", "ill"), parameters: { allowed: "well,ill" } },
    EnumSet: { ...fixed("string", "well,ill"), parameters: { allowed: "well,ill" } },
    Bits: { ...fixed("bytes", Buffer.of(0xff, 2)), parameters: { length: "10" } },
    VariableScaleDecimal: struct({ scale: fixed("int32", 3), value: UNSCALED }),
    "geometry.Point": struct({
      x: fixed("double", 1.5),
      y: fixed("double", 2.5),
      wkb: { ...WKB, optional: true },
      srid: SRID
    })
  })
]

const OTHER_TYPES: ReadonlyArray<ConnectType> = [
  { ...struct({ wkb: WKB, srid: SRID }), name: "io.debezium.data.geometry.Geometry" },
  { ...STRING, name: "com.example.Iban" },
  { ...STRING, name: "com.example.Iban", default: "XX00" },
  { type: "array", items: fixed("double", 0.5), name: "io.debezium.data.DoubleVector" }
]

export const findLabel = ({ items, name, values }: ConnectType): string | undefined => {
  const inner = items ?? values
  return name?.split(".").at(-1) ?? (inner && findLabel(inner))
}

export const drawStruct = (drawing: Drawing, depth = 2): ConnectType => {
  const drawType = (level: number): ConnectType => {
    const type = drawing.pick([
      () => drawing.pick(PLAIN_TYPES),
      () => drawing.pick(KNOWN_TYPES),
      () => drawing.pick([...KNOWN_TYPES, ...OTHER_TYPES, ...OTHER_TYPES]),
      ...level === 0 ? [] : [
        () => drawStruct(drawing, level - 1),
        () =>
          drawing.isOneIn(2)
            ? { type: "array", items: drawType(level - 1) }
            : { type: "map", keys: drawing.pick([STRING, STRING, fixed("int32", 5)]), values: drawType(level - 1) }
      ]
    ])()
    return { ...type, optional: drawing.isOneIn(3) }
  }
  const types = drawing.list(1, 5, () => drawType(depth))
  return struct(Object.fromEntries(types.map((type) => [drawing.nextName(findLabel(type)), type])))
}

/** The value as JsonConverter writes it. */
export const drawJsonValue = (drawing: Drawing, type: ConnectType, path: string): unknown => {
  const { fields, items, keys, optional, sample, values } = type
  const draw = (inner: ConnectType, at: string) => drawJsonValue(drawing, inner, at)
  if (optional === true && drawing.isOneIn(5)) return null
  if (fields) return Object.fromEntries(fields.map((one) => [one.field, draw(one, drawing.enter(path, one.field))]))
  if (items) return drawing.list(0, 2, () => draw(items, path))
  if (keys && values) {
    if (keys.type !== "string") return [[draw(keys, path), draw(values, path)]]
    return Object.fromEntries(drawing.entries(path, 0, (at) => draw(values, at)))
  }
  const value = sample?.(drawing, path)
  if (!Buffer.isBuffer(value)) return value
  return type.sample === BYTES.sample ? drawing.plant(path, value.toString("base64")) : value.toString("base64")
}
