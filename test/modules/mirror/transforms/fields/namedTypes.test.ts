/** What the oracle in ../readers cannot see: that results stay the same, join across formats, and are reported. */
import avro from "avsc"
import { assert, describe, it } from "vitest"
import { makeBuiltin } from "../../../../../src/mirror/transforms/builtin.ts"
import { findDocument, readDocument } from "../../../../../src/mirror/transforms/fields/documents.ts"
import { makeHash, makePermutation, toUuid, nameKind } from "../../../../../src/mirror/transforms/fields/hashes.ts"
import { parsePath } from "../../../../../src/mirror/transforms/fields/paths.ts"
import { FieldRules } from "../../../../../src/mirror/transforms/fields/rules.ts"
import type { SchemaText } from "../../../../../src/mirror/transforms/fields/schemaText.ts"
import type { MirrorRecord } from "../../../../../src/mirror/transforms/transform.ts"
import { PREFIX, PROTOBUF_PREFIX } from "./formats.ts"
import { hashText, openMask, SECRET, toRecord, toSchemas } from "./steps.ts"

type Members = Readonly<Record<string, unknown>>

interface Sample {
  readonly schema: SchemaText | null
  readonly value: Buffer
  readonly decode: (bytes: Buffer) => unknown
}

const toEnvelope = (fields: Readonly<Record<string, Members>>, payload: Members): Sample => {
  const schema = { type: "struct", fields: Object.entries(fields).map(([field, type]) => ({ ...type, field })) }
  const decode = (bytes: Buffer): unknown => JSON.parse(String(bytes)).payload
  return { schema: null, value: Buffer.from(JSON.stringify({ schema, payload })), decode }
}

const toAvro = (fields: ReadonlyArray<Members>, value: Members): Sample => {
  const schema = JSON.stringify({ type: "record", name: "Row", fields })
  const type = avro.Type.forSchema(JSON.parse(schema) as avro.Schema)
  return {
    schema: { schemaType: "AVRO", schema, references: [] },
    value: Buffer.concat([PREFIX, type.toBuffer(value)]),
    decode: (bytes) => JSON.parse(JSON.stringify(type.fromBuffer(bytes.subarray(PREFIX.length))))
  }
}

const toJsonSchema = (schema: Members, value: Members): Sample => ({
  schema: { schemaType: "JSON", schema: JSON.stringify(schema), references: [] },
  value: Buffer.concat([PREFIX, Buffer.from(JSON.stringify(value))]),
  decode: (bytes) => JSON.parse(bytes.toString("utf8", PREFIX.length))
})

/** The paths are those of the row, also in an envelope. */
const mask = ({ decode, schema, value }: Sample, hashed?: string): unknown => {
  const params = { keep: "schema.*", ...hashed !== undefined && { "hash.fields": `${hashed}, payload.${hashed}` } }
  return decode(openMask(params, toSchemas([schema])).maskValue(value))
}

const listReports = ({ schema, value }: Sample, hashed: ReadonlyArray<string>): ReadonlyArray<string> => {
  const reports: Array<string> = []
  const rules = new FieldRules({
    paths: hashed.map((path, n) => parsePath(path, n, "hash")),
    unlisted: "blank",
    hidesUndeclared: true,
    hash: makeHash(SECRET),
    permute: makePermutation(SECRET),
    onHashed: (path, kind) => void reports.push(`${path}: ${nameKind(kind)}`),
    onUnknownType: (path, name) => void reports.push(`${path} is ${name}`)
  })
  readDocument(rules, findDocument(toRecord({ value }), "value", value, toSchemas([schema])))
  return reports
}

const ID = "6f1e0c1a-52b3-4c57-9d1e-0a5b8f7c3d21"
const UUID = "io.debezium.data.Uuid"
const IBAN = "com.example.Iban"

describe("a named type", () => {
  it("has one blank and one hash in every format", () => {
    const samples = [
      toEnvelope({ id: { type: "string", name: UUID } }, { id: ID }),
      toAvro([{ name: "id", type: { type: "string", "connect.name": UUID } }], { id: ID }),
      toAvro([{ name: "id", type: { type: "string", logicalType: "uuid" } }], { id: ID }),
      toJsonSchema({ properties: { id: { type: "string", title: UUID } } }, { id: ID })
    ]
    for (const sample of samples) {
      assert.deepStrictEqual(mask(sample), { id: "00000000-0000-0000-0000-000000000000" })
      assert.deepStrictEqual(mask(sample, "id"), { id: toUuid(hashText(ID)) })
    }
  })

  it("gets its blank from MaskJson too", () => {
    const { decode, value } = toEnvelope(
      { at: { type: "string", name: "io.debezium.time.ZonedTime" } },
      { at: "04:03Z" }
    )
    const params = new Map(Object.entries({ fields: "payload.at", "replace.with": "blank" }))
    const copy = makeBuiltin({ name: "m", type: "MaskJson", params }).apply(toRecord({ value })) as MirrorRecord
    assert.deepStrictEqual(decode(copy.value as Buffer), { at: "00:00:00Z" })
  })

  it("lets a key of Oracle's NUMBER be hashed, unless its scale tells keys apart", () => {
    const fields = [{ name: "scale", type: "int" }, { name: "value", type: "bytes" }]
    const type = { type: "record", name: "io.debezium.data.VariableScaleDecimal", fields }
    const hashKey = (scale: number) => {
      const { schema, value } = toAvro([{ name: "id", type }], { id: { scale, value: Buffer.of(1, 5) } })
      return openMask({ keep: "none", key: "hash" }, toSchemas([schema])).mask({ key: value }).key
    }
    assert.strictEqual(hashKey(0)?.toString("hex", PREFIX.length), `0040${hashText(Buffer.of(1, 5))}`)
    assert.throws(() => hashKey(1), /cannot be hashed/)
  })

  it("that the table lacks becomes null or its default, keeps its hash, and is reported", () => {
    const row = { a: "NO93", b: "NO93", c: "NO93" }
    const named = { type: "string", name: IBAN }
    const inAvro = { type: "string", "connect.name": IBAN }
    const envelope = toEnvelope({ a: { ...named, optional: true }, b: { ...named, default: "XX" }, c: named }, row)
    const record = toAvro(
      [{ name: "a", type: [inAvro, "null"] }, { name: "b", type: inAvro, default: "XX" }, { name: "c", type: inAvro }],
      row
    )
    assert.deepStrictEqual(mask(envelope), { a: null, b: "XX", c: "AAAA" })
    assert.deepStrictEqual(mask(record), { a: null, b: "XX", c: "" })
    assert.deepStrictEqual(mask(record, "a"), { a: hashText("NO93"), b: "XX", c: "" })
    assert.deepStrictEqual(listReports(record, []), [`a is ${IBAN}`, `b is ${IBAN}`, `c is ${IBAN}`])
    assert.deepStrictEqual(listReports(envelope, []), ["a", "b", "c"].map((name) => `payload.${name} is ${IBAN}`))
  })
})

it("reports the path and the kind of each hash, and no map's key", () => {
  const row = { id: 7, refs: [ID], byName: { ada: 7 } }
  const expected = ["id: 32-bit", "refs: uuid", "byName.*: 64-bit"]
  const record = toAvro([
    { name: "id", type: "int" },
    { name: "refs", type: { type: "array", items: { type: "string", logicalType: "uuid" } } },
    { name: "byName", type: { type: "map", values: "long" } }
  ], row)
  assert.deepStrictEqual(listReports(record, Object.keys(row)), expected)
  const envelope = toEnvelope({
    id: { type: "int32" },
    refs: { type: "array", items: { type: "string", name: UUID } },
    byName: { type: "map", values: { type: "int64" } }
  }, row)
  assert.deepStrictEqual(listReports(envelope, ["payload"]), expected.map((line) => `payload.${line}`))
  const schema =
    `syntax = "proto3"; message M { int32 id = 1; google.protobuf.StringValue name = 2; built.In other = 3; }`
  const message: Sample = {
    schema: { schemaType: "PROTOBUF", schema, references: [] },
    value: Buffer.concat([PROTOBUF_PREFIX, Buffer.from("0807" + "12030a0141" + "1a00", "hex")]),
    decode: String
  }
  assert.deepStrictEqual(listReports(message, ["id", "name"]), ["id: 32-bit", "name: string", "other is built.In"])
})

describe("under a JSON Schema", () => {
  const toField = (keywords: Members, value: unknown) =>
    toJsonSchema({ properties: { user: { properties: { id: keywords } } } }, { user: { id: value } })

  it.each([
    [{ format: "uuid" }, hashText(ID)],
    [{ maxLength: 64 }, hashText(ID)],
    [{ maxLength: 36 }, toUuid(hashText(ID))],
    [{ maxLength: 20 }, hashText(ID).slice(0, 20)]
  ])("a string with %j has the hash %s", (keywords, id) => {
    const sample = toField(keywords, ID)
    assert.deepStrictEqual(mask(sample, "user.id"), { user: { id } })
  })

  it("a hash that cannot fit fails with its path, and a blank follows the pattern", () => {
    const sample = toField({ type: "string", pattern: "^\\p{Lu}{2}-\\d{3}$" }, "NO-123")
    assert.throws(() => mask(sample, "user.id"), /fits its JSON Schema at user\.id, because of the keyword pattern/)
    assert.deepStrictEqual(mask(sample), { user: { id: "AA-000" } })
  })

  it("a record that does not fit its own schema is masked all the same", () =>
    assert.deepStrictEqual(mask(toField({ type: "integer", minimum: 5 }, "five")), { user: { id: "AAAA" } }))

  it("a condition is tested on the masked value, also under a map's hashed key", () => {
    const [then, otherwise] = [{ minLength: 70 }, { maxLength: 20 }].map((code) => ({ properties: { code } }))
    const keywords = [["if", { properties: { country: { const: "NO" } } }], ["then", then], ["else", otherwise]]
    const entry = { properties: { country: {} }, ...Object.fromEntries(keywords) }
    const code = "1".repeat(70)
    const sample = toJsonSchema(
      { properties: { by: { additionalProperties: entry } } },
      { by: { ada: { country: "NO", code } } }
    )
    assert.deepStrictEqual(mask(sample, "by"), {
      by: { [hashText("ada")]: { country: hashText("NO"), code: hashText(code).slice(0, 20) } }
    })
  })

  it("a branch shows only if the copy fits no other", () => {
    const toBranch = (kind: string, required: ReadonlyArray<string>) => ({
      properties: { kind: { const: kind } },
      required
    })
    const maskKind = (required: ReadonlyArray<string>) =>
      mask(toJsonSchema({ oneOf: [toBranch("well", required), toBranch("ill", [])] }, { kind: "ill" }))
    assert.deepStrictEqual([maskKind([]), maskKind(["since"])], [{ kind: "well" }, { kind: "ill" }])
  })
})

describe("an envelope", () => {
  const { value } = toEnvelope({ id: { type: "int32" }, name: { type: "string" } }, { id: 7, name: "Ada" })
  const { payload, schema } = JSON.parse(String(value)) as Members
  const maskText = (text: string): unknown =>
    JSON.parse(String(openMask({ keep: "schema.*", "hash.fields": "payload.id" }).maskValue(Buffer.from(text))).trim())

  it.each([
    ["spaces", JSON.stringify({ schema, payload }, null, 2)],
    ["its payload first", JSON.stringify({ payload, schema })],
    ["a byte order mark", `\ufeff${value}`]
  ])(
    "with %s is masked as the compact one is",
    (_, text) => assert.deepStrictEqual(maskText(text), maskText(String(value)))
  )

  it("without a schema keeps both of its members", () =>
    assert.deepStrictEqual(
      openMask({ keep: "none" }).maskValue(Buffer.from(`{"schema":null,"payload":7}`)).toString(),
      `{"schema":null,"payload":0}`
    ))
})

it.each([
  [`0300${"ab".repeat(16)}02`, [], /AWS Glue/],
  ["00000000000000002a02", [], /Apicurio/],
  ["0241", [{ key: Buffer.from("apicurio.value.globalId"), value: Buffer.alloc(8) }], /Apicurio/],
  [`c301${"ab".repeat(8)}02`, [], /single-object encoding/]
])(
  "a failure names the format of %s",
  (hex, headers, format) =>
    assert.throws(() => openMask({ keep: "id" }).mask({ value: Buffer.from(hex, "hex"), headers }), format)
)
