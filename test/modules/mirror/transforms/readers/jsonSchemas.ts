/** Draws JSON Schemas with limits, branches and conditions, and with the types that Confluent's JsonSchemaConverter writes. */
import { PREFIX } from "../fields/formats.ts"
import { type ConnectType, drawJsonValue, findLabel, KNOWN_TYPES } from "./connectTypes.ts"
import type { Drawing, DrawnSchema, Shape } from "./drawing.ts"

type Keywords = Readonly<Record<string, unknown>>
type JsonShape = Shape<Keywords>
type ObjectShape = Shape<Keywords, Keywords>

const convert = ({ fields, name, optional, parameters, type }: ConnectType): Keywords => {
  const named = { title: name, "connect.parameters": parameters }
  const properties = Object.fromEntries((fields ?? []).map((one) => [one.field, convert(one)]))
  const jsonType = type.startsWith("int") ? "integer" : type === "double" ? "number" : "string"
  const schema = fields ? { ...named, type: "object", properties } : { ...named, type: jsonType, "connect.type": type }
  return optional === true ? { oneOf: [{ type: "null" }, schema] } : schema
}

const drawString = (drawing: Drawing): JsonShape => {
  const text = (keywords: Keywords, write = (digits: string) => `secret-${digits}`): JsonShape => ({
    schema: { type: "string", ...keywords },
    draw: (path) => drawing.plant(path, write(drawing.nextDigits()))
  })
  const uuid = (digits: string) => `6f1e0c1a-52b3-4c57-9d1e-0a5b8f7c${digits}`
  return drawing.pick([
    text({}),
    text({}),
    text({ maxLength: drawing.pick([20, 32, 36, 50, 255]) }),
    text({ minLength: 80 }, (digits) => `secret-${digits}`.padEnd(90, "!")),
    text({ format: "uuid", minLength: 36, maxLength: 36 }, uuid),
    text({ pattern: "^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$" }, uuid),
    text({ format: "email", maxLength: 60 }, (digits) => `secret-${digits}@example.com`),
    text({ format: "date-time", maxLength: 30 }, (digits) => `1987-06-05T04:03:02.12${digits}Z`),
    text({ pattern: "^[a-z0-9-]+$", minLength: 8 }),
    text({ pattern: "^\\+?\\d+$" }, (digits) => `+47411141114111${digits}`),
    text({ not: { const: "AAAA" } }),
    // No hash fits these.
    drawing.pick([text({ pattern: "^(secret|public)-\\d{4}$" }), text({ pattern: "[a-z]-" }), text({ maxLength: 11 })])
  ])
}

const drawNumber = (drawing: Drawing): JsonShape => {
  const [keywords, value] = drawing.pick<readonly [Keywords, number]>([
    [{ type: "integer" }, 4_111],
    [{ type: "integer", "connect.type": "int32" }, -4_111],
    [{ type: "number" }, 2.25],
    [{ type: "integer", minimum: 18, maximum: 120 }, 41],
    [{ type: "integer", maximum: -1 }, -41],
    [{ type: "number", exclusiveMinimum: 0, exclusiveMaximum: 1 }, 0.25],
    [{ type: "integer", minimum: 1, multipleOf: 5 }, 45],
    [{ type: "number", exclusiveMinimum: 0, maximum: 100, multipleOf: 0.25 }, 2.75],
    [{ type: "integer", oneOf: [{ maximum: -10 }, { minimum: 10 }] }, 41],
    [{ type: "integer", enum: [3, 5] }, 5]
  ])
  return { schema: keywords, draw: () => value }
}

const drawOther = (drawing: Drawing): JsonShape => {
  const type = drawing.pick(KNOWN_TYPES)
  const named = {
    schema: convert(type),
    label: findLabel(type),
    draw: (path: string) => drawJsonValue(drawing, type, path)
  }
  const symbols = { enum: ["WELL", "ILL", "GONE"] }
  return drawing.pick<JsonShape>([
    named,
    named,
    named,
    { schema: { type: "boolean" }, draw: () => true },
    { schema: { const: true }, draw: () => true },
    { schema: symbols, draw: () => "ILL" },
    {
      schema: { type: "array", items: symbols, uniqueItems: true, minItems: drawing.below(3) },
      draw: () => ["ILL", "GONE"]
    }
  ])
}

class SchemaDrawer {
  readonly definitions: Record<string, Keywords> = {}
  readonly #drawing: Drawing

  constructor(drawing: Drawing) {
    this.#drawing = drawing
  }

  drawObject(
    depth: number,
    given: Readonly<Record<string, JsonShape>> = {},
    isClosed = this.#drawing.isOneIn(3)
  ): ObjectShape {
    const drawing = this.#drawing
    const drawn = drawing.list(1, 4, () => this.#drawAny(depth)).map((one) =>
      [drawing.nextName(one.label), one] as const
    )
    const members = [...Object.entries(given), ...drawn]
    const required = members.map(([name]) => name).filter((name) => name in given || !drawing.isOneIn(3))
    const properties = Object.fromEntries(members.map(([name, { schema }]) => [name, schema]))
    return {
      schema: { type: "object", properties, required, ...isClosed && { additionalProperties: false } },
      draw: (path) =>
        Object.fromEntries([
          ...members.filter(([name]) => required.includes(name) || !drawing.isOneIn(4))
            .map(([name, { draw }]) => [name, draw(drawing.enter(path, name))] as const),
          ...isClosed || !drawing.isOneIn(4) ? [] : drawing.entries(path, 1, (at) => drawing.plant(at))
        ])
    }
  }

  /** Branches that a constant tells apart, and that have one member in common under different limits. */
  #drawBranches(depth: number): JsonShape {
    const drawing = this.#drawing
    const branches = drawing.list(2, 3, (n) =>
      this.drawObject(depth, {
        kind: { schema: { const: `kind${n}` }, draw: () => `kind${n}` },
        shared: drawing.pick([drawString, drawNumber])(drawing)
      }))
    return this.#makeChoice(drawing.pick(["oneOf", "anyOf"]), branches)
  }

  #makeChoice(keyword: string, options: ReadonlyArray<JsonShape>): JsonShape {
    return {
      schema: { [keyword]: options.map(({ schema }) => schema) },
      label: options.find(({ label }) => label !== undefined)?.label,
      draw: (path) => this.#drawing.pick(options).draw(path)
    }
  }

  #drawCondition(depth: number): JsonShape {
    const drawing = this.#drawing
    const base = this.drawObject(depth, {}, false)
    const outcomes = [drawString(drawing), drawString(drawing)] as const
    const [then, otherwise] = outcomes.map(({ schema }) => ({ properties: { code: schema }, required: ["code"] }))
    const condition = { properties: { country: { const: "secret-country" } }, required: ["country"] }
    const keywords = [["if", condition], ["then", then], ["else", otherwise]] as const
    return {
      schema: {
        allOf: [base.schema, { properties: { country: { type: "string" } } }],
        ...Object.fromEntries(keywords)
      },
      draw: (path) => {
        const isMet = drawing.isOneIn(2)
        const country = drawing.plant(drawing.enter(path, "country"), isMet ? "secret-country" : undefined)
        return { ...base.draw(path), country, code: outcomes[isMet ? 0 : 1].draw(drawing.enter(path, "code")) }
      }
    }
  }

  #drawCollection(depth: number): JsonShape {
    const drawing = this.#drawing
    const { draw, label, schema } = this.#drawAny(depth)
    const minItems = drawing.pick([0, 0, 1, 2])
    const string = drawString(drawing)
    const number = drawNumber(drawing)
    return drawing.pick<JsonShape>([
      {
        schema: { type: "array", items: schema, minItems },
        label,
        draw: (path) => drawing.list(minItems, 3, () => draw(path))
      },
      {
        schema: { type: "object", additionalProperties: schema },
        label,
        draw: (path) => Object.fromEntries(drawing.entries(path, 0, draw))
      },
      {
        schema: { type: "array", items: string.schema, minItems, uniqueItems: true },
        draw: (path) => drawing.list(minItems, 3, () => string.draw(path))
      },
      {
        schema: { type: "array", items: [string.schema, number.schema], minItems: 2, additionalItems: false },
        draw: (path) => [string.draw(path), number.draw(path)]
      }
    ])
  }

  #drawAny(depth: number): JsonShape {
    const drawing = this.#drawing
    const shape = depth === 0 || drawing.isOneIn(2)
      ? drawing.pick([drawString, drawString, drawNumber, drawOther])(drawing)
      : drawing.pick([
        () => this.drawObject(depth - 1),
        () => this.#drawCollection(depth - 1),
        () => this.#drawCollection(depth - 1),
        () => this.#drawBranches(depth - 1),
        () => this.#drawCondition(depth - 1),
        () => this.#makeChoice("oneOf", [drawString(drawing), drawNumber(drawing), this.drawObject(depth - 1)]),
        () => this.#makeChoice("anyOf", [drawString(drawing), drawString(drawing)])
      ])()
    if (drawing.isOneIn(6)) return this.#makeChoice("anyOf", [{ schema: { type: "null" }, draw: () => null }, shape])
    if (!drawing.isOneIn(6)) return shape
    const name = drawing.nextName()
    this.definitions[name] = shape.schema
    return { ...shape, schema: { $ref: `#/definitions/${name}` } }
  }
}

export const drawJsonSchema = (drawing: Drawing): DrawnSchema => {
  const drawer = new SchemaDrawer(drawing)
  const { draw, schema } = drawer.drawObject(2)
  const whole = { $schema: "http://json-schema.org/draft-07/schema#", ...schema, definitions: drawer.definitions }
  return {
    schema: { schemaType: "JSON", schema: JSON.stringify(whole), references: [] },
    drawRecord: () => Buffer.concat([PREFIX, Buffer.from(JSON.stringify(draw("")))])
  }
}
