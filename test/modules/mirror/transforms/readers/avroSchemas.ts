/** Draws Avro schemas: those of Confluent's AvroConverter, with Avro's own logical types and unions among their fields. */
import avro from "avsc"
import { PREFIX } from "../fields/formats.ts"
import { type ConnectType, drawStruct } from "./connectTypes.ts"
import type { Drawing, DrawnSchema, Shape } from "./drawing.ts"

/** A union's value is wrapped in an object with the name of its branch. */
type AvroShape = Shape<Readonly<Record<string, unknown>> | ReadonlyArray<unknown>>

const PRIMITIVES: Readonly<Record<string, string>> = { int8: "int", int16: "int", int32: "int", int64: "long" }
const LOGICAL_TYPES: Readonly<Record<string, object>> = {
  "org.apache.kafka.connect.data.Date": { logicalType: "date" },
  "org.apache.kafka.connect.data.Time": { logicalType: "time-millis" },
  "org.apache.kafka.connect.data.Timestamp": { logicalType: "timestamp-millis" },
  "org.apache.kafka.connect.data.Decimal": { logicalType: "decimal", precision: 9, scale: 2 }
}

const NULL: AvroShape = { schema: { type: "null" }, draw: () => null }

export const parseAvro = (schema: string): avro.Type =>
  avro.Type.forSchema(JSON.parse(schema) as avro.Schema, { wrapUnions: true })

const nameBranch = ({ schema }: AvroShape): string => "type" in schema ? String(schema["name"] ?? schema["type"]) : ""

const makeUnion = (drawing: Drawing, branches: ReadonlyArray<AvroShape>): AvroShape => ({
  schema: branches.map(({ schema }) => schema),
  draw: (path) => {
    const branch = drawing.pick([...branches, ...branches.filter((one) => one !== NULL)])
    return branch === NULL ? null : { [nameBranch(branch)]: branch.draw(path) }
  }
})

const drawOwnType = (drawing: Drawing): AvroShape => {
  const name = drawing.nextName()
  const plain = (schema: AvroShape["schema"], value: unknown): AvroShape => ({ schema, draw: () => value })
  return drawing.pick<AvroShape>([
    plain({ type: "enum", name, symbols: ["WELL", "ILL"] }, "ILL"),
    { schema: { type: "fixed", name, size: 11 }, draw: (path) => Buffer.from(drawing.plant(path)) },
    plain({ type: "fixed", name, size: 2, logicalType: "decimal", precision: 4, scale: 1 }, Buffer.of(4, 1)),
    plain({ type: "fixed", name, size: 12, logicalType: "duration" }, Buffer.alloc(12, 1)),
    plain({ type: "bytes", logicalType: "decimal", precision: 30, scale: 20 }, Buffer.of(4, 1)),
    plain({ type: "string", logicalType: "uuid" }, "6f1e0c1a-52b3-4c57-9d1e-0a5b8f7c3d21"),
    { schema: { type: "string", logicalType: "varchar" }, draw: (path) => drawing.plant(path) },
    ...["time-micros", "timestamp-micros", "timestamp-nanos", "local-timestamp-millis", "local-timestamp-micros"]
      .map((logicalType) => plain({ type: "long", logicalType }, 5_000))
  ])
}

const drawOwnUnion = (drawing: Drawing): AvroShape => {
  const branches = [...drawing.list(1, 3, () => drawOwnType(drawing)), convert(drawing, drawStruct(drawing, 0), false)]
  if (drawing.isOneIn(2)) branches.splice(drawing.below(branches.length), 0, NULL)
  return makeUnion(drawing, [...new Map(branches.map((branch) => [nameBranch(branch), branch])).values()])
}

const makeRecord = (drawing: Drawing, type: ConnectType, attributes: object, hasOwnTypes: boolean): AvroShape => {
  const fields = (type.fields ?? []).map((one) => ({
    name: one.field,
    shape: convert(drawing, one, hasOwnTypes),
    usual: one.optional === true ? undefined : one.default
  }))
  if (hasOwnTypes && type.name === undefined) {
    const shapes = drawing.list(0, 2, () => drawing.pick([drawOwnType, drawOwnUnion])(drawing))
    fields.push(...shapes.map((shape) => ({ name: drawing.nextName(), shape, usual: undefined })))
  }
  return {
    schema: {
      ...attributes,
      type: "record",
      name: drawing.nextName(),
      fields: fields.map(({ name, shape, usual }) => ({ name, type: shape.schema, default: usual }))
    },
    draw: (path) => Object.fromEntries(fields.map(({ name, shape }) => [name, shape.draw(drawing.enter(path, name))]))
  }
}

export const convert = (drawing: Drawing, type: ConnectType, hasOwnTypes: boolean): AvroShape => {
  const { items, name, optional, parameters, sample, values } = type
  if (optional === true) {
    const shape = convert(drawing, { ...type, optional: false }, hasOwnTypes)
    return makeUnion(drawing, drawing.isOneIn(3) ? [shape, NULL] : [NULL, shape])
  }
  const attributes = { "connect.name": name, "connect.parameters": parameters, ...LOGICAL_TYPES[name ?? ""] }
  if (type.fields) return makeRecord(drawing, type, attributes, hasOwnTypes)
  const inner = items ?? values
  if (inner === undefined) {
    const narrow = ["int8", "int16"].includes(type.type) && { "connect.type": type.type }
    return {
      schema: { ...attributes, ...narrow, type: PRIMITIVES[type.type] ?? type.type },
      draw: (path) => sample?.(drawing, path)
    }
  }
  const { draw, schema } = convert(drawing, inner, hasOwnTypes)
  return items
    ? { schema: { ...attributes, type: "array", items: schema }, draw: (path) => drawing.list(0, 2, () => draw(path)) }
    : { schema: { type: "map", values: schema }, draw: (path) => Object.fromEntries(drawing.entries(path, 0, draw)) }
}

export const drawAvroSchema = (drawing: Drawing): DrawnSchema => {
  const shape = convert(drawing, drawStruct(drawing), true)
  const schema = JSON.stringify(shape.schema)
  const type = parseAvro(schema)
  return {
    schema: { schemaType: "AVRO", schema, references: [] },
    drawRecord: () => Buffer.concat([PREFIX, type.toBuffer(shape.draw(""))])
  }
}
