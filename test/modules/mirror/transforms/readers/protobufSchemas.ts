/** Draws Protobuf schemas that import the types of Google and Confluent without a reference, and encodes their records. */
import protobuf from "protobufjs"
import { PROTOBUF_PREFIX } from "../fields/formats.ts"
import type { Drawing, DrawnSchema, Shape } from "./drawing.ts"

/** Writes a field with this number. */
type Write = (writer: protobuf.Writer, number: number) => void

interface FieldShape extends Shape<string, Write> {
  /** The file to import. */
  readonly file?: string
  readonly options?: string
}

type Fields = Readonly<Record<string, FieldShape | null>>

const scalar = (schema: string, wireType: number, write: (writer: protobuf.Writer) => unknown): FieldShape => ({
  schema,
  draw: () => (writer, number) => void write(writer.uint32(number << 3 | wireType))
})

const int32 = (value: number) => scalar("int32", 0, (writer) => writer.int32(value))
const int64 = (value: number) => scalar("int64", 0, (writer) => writer.int64(value))
const double = (value: number) => scalar("double", 1, (writer) => writer.double(value))
const text = (value: string) => scalar("string", 2, (writer) => writer.string(value))
const bytes = (...values: ReadonlyArray<number>) => scalar("bytes", 2, (writer) => writer.bytes(Buffer.from(values)))

const nest = (parts: ReadonlyArray<readonly [number, Write]>): Write => (writer, number) => {
  writer.uint32(number << 3 | 2).fork()
  for (const [inner, write] of parts) write(writer, inner)
  writer.ldelim()
}

const repeat = (writes: ReadonlyArray<Write>): Write => (writer, number) => {
  for (const write of writes) write(writer, number)
}

const listTypes = (drawing: Drawing) => {
  const secret = (schema = "string"): FieldShape => ({ schema, draw: (path) => text(drawing.plant(path)).draw(path) })
  /** The fields are numbered from 1. Null stands for one that is not set. */
  const message = (schema: string, file: string, fields: Fields, hasPaths = true): FieldShape => ({
    schema,
    file,
    label: schema.split(".").at(-1),
    draw: (path) =>
      nest(
        Object.entries(fields).flatMap(([name, field], n) => {
          const inner = hasPaths ? drawing.enter(path, name) : path
          return field === null ? [] : [[n + 1, field.draw(inner)] as const]
        })
      )
  })
  const known = (name: string, file: string, fields: Fields, hasPaths = true) =>
    message(`google.protobuf.${name}`, `google/protobuf/${file}.proto`, fields, hasPaths)
  const common = (name: string, file: string, fields: Fields) =>
    message(`google.type.${name}`, `google/type/${file}.proto`, fields)
  const date = { year: int32(1987), month: int32(6), day: int32(5) }
  const time = { hours: int32(4), minutes: int32(3), seconds: int32(2), nanos: int32(1_000) }
  const wrapped = known("StringValue", "wrappers", { value: secret() })
  const packed = known("StringValue", "wrappers", { value: secret() }, false)
  const value = known("Value", "struct", { null_value: null, number_value: null, string_value: secret() })
  const entries: FieldShape = {
    schema: "",
    draw: (path) => nest([[1, text("k").draw(path)], [2, value.draw(drawing.enter(path, "k"))]])
  }
  const scalars = [
    secret(),
    secret(),
    secret("bytes"),
    int32(-7),
    int64(2 ** 40),
    double(2.5),
    scalar("uint32", 0, (writer) => writer.uint32(7)),
    scalar("sint64", 0, (writer) => writer.sint64(-7)),
    scalar("fixed32", 5, (writer) => writer.fixed32(7)),
    scalar("float", 5, (writer) => writer.float(1.5)),
    scalar("bool", 0, (writer) => writer.bool(true)),
    scalar("Health", 0, (writer) => writer.int32(1)),
    { ...scalar("google.type.DayOfWeek", 0, (writer) => writer.int32(3)), file: "google/type/dayofweek.proto" }
  ]
  const decimal = { value: bytes(6, 70, 14), precision: int32(6), scale: int32(2) }
  const messages = [
    wrapped,
    value,
    known("Int32Value", "wrappers", { value: int32(7) }),
    known("BytesValue", "wrappers", { value: secret("bytes") }),
    known("Timestamp", "timestamp", { seconds: int64(411_100_000), nanos: int32(5_000) }),
    known("Duration", "duration", { seconds: int64(-5), nanos: int32(-5_000) }),
    known("FieldMask", "field_mask", { paths: text("a.b_c") }),
    known("Struct", "struct", { fields: entries }),
    known("ListValue", "struct", { values: value }),
    // Its value cannot be read without its type, so no path names only one of them.
    known("Any", "any", { type_url: text("type.googleapis.com/google.protobuf.StringValue"), value: packed }, false),
    common("Date", "date", date),
    common("TimeOfDay", "timeofday", time),
    common("DateTime", "datetime", {
      ...date,
      ...time,
      utc_offset: null,
      time_zone: common("TimeZone", "datetime", { id: text("Europe/Oslo") })
    }),
    common("Money", "money", { currency_code: text("NOK"), units: int64(4_111), nanos: int32(500_000_000) }),
    common("LatLng", "latlng", { latitude: double(59.9), longitude: double(10.7) }),
    common("Fraction", "fraction", { numerator: int64(2), denominator: int64(3) }),
    common("PostalAddress", "postal_address", { revision: null, region_code: text("NO"), language_code: secret() }),
    {
      ...message("confluent.type.Decimal", "confluent/type/decimal.proto", decimal),
      options:
        ` [(confluent.field_meta) = { params: [{ key: "precision", value: "9" }, { key: "scale", value: "2" }] }]`
    }
  ]
  return { messages, scalars }
}

export const drawProtobufSchema = (drawing: Drawing): DrawnSchema => {
  const { messages, scalars } = listTypes(drawing)
  const isProto2 = drawing.isOneIn(4)
  const files = new Set(["confluent/meta.proto"])
  const definitions: Array<string> = []

  const drawField = (depth: number, number: number, isInOneof: boolean) => {
    const type = depth > 0 && drawing.isOneIn(4)
      ? drawMessage(depth - 1)
      : drawing.pick(drawing.pick([scalars, messages]))
    if (type.file !== undefined) files.add(type.file)
    const name = drawing.nextName(type.label)
    const labels = [isProto2 ? "required" : "", isProto2 ? "optional" : "", "optional", "repeated", "map"]
    // The entries of a map have no options of their own.
    const label = isInOneof ? "" : drawing.pick(type.options === undefined ? labels : labels.slice(0, -1))
    const declared = label === "map" ? `map<string, ${type.schema}>` : `${label} ${type.schema}`
    const draw = (outer: string): readonly [number, Write] => {
      const path = drawing.enter(outer, name)
      if (label === "repeated") return [number, repeat(drawing.list(0, 2, () => type.draw(path)))]
      if (label !== "map") return [number, repeat(label === "optional" && drawing.isOneIn(5) ? [] : [type.draw(path)])]
      const entries = drawing.entries(path, 0, type.draw)
      return [number, repeat(entries.map(([key, value]) => nest([[1, text(key).draw(path)], [2, value]])))]
    }
    return { line: `${declared} ${name} = ${number}${type.options ?? ""};`, draw }
  }

  const drawMessage = (depth: number): FieldShape => {
    const schema = drawing.nextName().toUpperCase()
    const fields = drawing.list(1, 5, (n) => drawField(depth, 1 + 4 * n, false))
    const options = drawing.isOneIn(2) ? [] : drawing.list(2, 3, (n) => drawField(depth, 100 + n, true))
    const toLines = (all: typeof fields): string => all.map(({ line }) => line).join("\n")
    const oneof = options.length === 0 ? "" : `oneof choice {\n${toLines(options)}\n}`
    // The outermost message ends last, and must come first.
    definitions.unshift(`message ${schema} {\n${toLines(fields)}\n${oneof}\n}`)
    return {
      schema,
      draw: (path) =>
        nest([...fields, ...options.length === 0 ? [] : [drawing.pick(options)]].map(({ draw }) => draw(path)))
    }
  }

  const root = drawMessage(2)
  const schema = [
    `syntax = "${isProto2 ? "proto2" : "proto3"}";`,
    "package drawn;",
    ...Array.from(files, (file) => `import "${file}";`),
    ...definitions,
    "enum Health { WELL = 0; ILL = 1; }"
  ].join("\n")
  const drawRecord = (): Buffer => {
    const writer = protobuf.Writer.create()
    root.draw("")(writer, 1)
    const reader = protobuf.Reader.create(writer.finish())
    reader.uint32()
    return Buffer.concat([PROTOBUF_PREFIX, reader.bytes()])
  }
  return { schema: { schemaType: "PROTOBUF", schema, references: [] }, drawRecord }
}
