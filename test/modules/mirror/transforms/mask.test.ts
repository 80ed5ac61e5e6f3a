import { Ajv } from "ajv"
import avsc from "avsc"
import { assert, describe, it } from "vitest"
import { makeBuiltin } from "../../../../src/mirror/transforms/builtin.ts"
import type { MirrorRecord } from "../../../../src/mirror/transforms/transform.ts"
import { PREFIX } from "./fields/formats.ts"
import { hashInt32, hashNumber, hashText, openMask, SECRET, toRecord, toSchemas } from "./fields/steps.ts"

const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))
const header = (key: string, value: Buffer | string) => ({ key: Buffer.from(key), value: Buffer.from(value) })
const toAvro = (schema: unknown) => ({ schemaType: "AVRO", schema: JSON.stringify(schema), references: [] })
const framed = (body: Buffer | string): Buffer => Buffer.concat([PREFIX, Buffer.from(body)])

const maskJson = (value: unknown, params: Readonly<Record<string, string>>): unknown =>
  JSON.parse(String(openMask(params).maskValue(json(value))))

describe("Mask, on JSON", () => {
  it("lets a longer path override a shorter one, and a hash an equal path", () => {
    const value = { a: { email: "e", city: "c" }, b: { id: "i", name: "n" }, c: "x" }
    assert.deepStrictEqual(maskJson(value, { keep: "a.*, b.id, c", "hash.fields": "a.email, b, c" }), {
      a: { email: hashText("e"), city: "c" },
      b: { id: "i", [hashText("name")]: hashText("n") },
      c: hashText("x")
    })
  })

  it("passes no member's name that neither a path nor a schema has, because it may be data", () => {
    const names = ["ada", "cus_Nq3xYz", "DE89370400440532013000", "f47ac10b-58cc-4372-a567-0e02b2c3d479", "a@b.example"]
    const map = Object.fromEntries(names.map((name) => [name, 1]))
    const value = { ...map, named: map, entered: { ...map, sum: 5 }, hashed: { ada: "x" }, other: map, "my id": 7 }
    assert.deepStrictEqual(maskJson(value, { keep: "named, entered.sum, my id", "hash.fields": "hashed" }), {
      named: {},
      entered: { sum: 5 },
      hashed: { [hashText("ada")]: hashText("x") },
      "my id": 7
    })
  })

  it("knows the maps and the integer types of Connect's envelope, and hashes as MaskJson does", () => {
    const fields = [{ field: "id", type: "int16" }, { field: "friends", type: "map", values: { type: "int8" } }]
    const value = { schema: { type: "struct", fields }, payload: { id: 7, friends: { bob: 1 } } }
    const params = new Map(Object.entries({ fields: "payload.id", "replace.with": "hash", "hash.secret": SECRET }))
    const hashed = makeBuiltin({ name: "m", type: "MaskJson", params }).apply(
      toRecord({ value: json(value) })
    ) as MirrorRecord
    const { id } = JSON.parse(String(hashed.value)).payload
    assert.isBelow(Math.abs(id), 2 ** 15)
    for (let n = 0; n < 2; n++) {
      assert.deepStrictEqual(maskJson(value, { keep: "schema.*", "hash.fields": "payload.id" }), {
        ...value,
        payload: { id, friends: {} }
      })
    }
  })

  it("fits a JSON Schema's bounds, and removes what it does not declare", () => {
    const properties = {
      age: { type: "integer", minimum: 18, maximum: 120 },
      share: { type: "number", exclusiveMinimum: 0, exclusiveMaximum: 1 },
      country: { type: "string", minLength: 2, maxLength: 2 },
      kind: { const: "person" },
      at: { type: "string", format: "date" },
      point: { type: "array", minItems: 2, items: { type: "number", minimum: 1 } },
      next: { $ref: "#" }
    }
    const schema = { type: "object", properties }
    const value = {
      age: 36,
      share: 0.25,
      country: "UK",
      kind: "person",
      at: "1815-12-10",
      point: [5, 6, 7],
      bob: 1,
      next: { age: 40 }
    }
    const schemas = toSchemas([{ schemaType: "JSON", schema: JSON.stringify(schema), references: [] }])
    const mask = (params: Record<string, string>): unknown =>
      JSON.parse(openMask(params, schemas).maskValue(framed(json(value))).toString("utf8", PREFIX.length))
    const blank = {
      age: 18,
      share: 0.5,
      country: "AA",
      kind: "person",
      at: "1970-01-01",
      point: [1, 1],
      next: { age: 18 }
    }
    assert.deepStrictEqual(mask({ keep: "missing" }), blank)
    assert.isTrue(
      new Ajv({ validateFormats: false }).validate(schema, mask({ "hash.fields": "age, share, kind, point, next" }))
    )
  })

  it.each([
    ["text", "card 4111", /^the value is not valid JSON$/],
    ["a JSON string", `"4111"`, /^the value is not a JSON object or array$/],
    ["no bytes", "", /^the value is not valid JSON$/],
    ["an unknown id", "\0\0\0\0\x07{}", /^the value has schema id 7, which the source's schema registry does not know/],
    ["bytes that only start like an id", "\x004111", /^the value starts like a schema id, which/]
  ])(
    "fails on %s",
    (_, value, message) =>
      assert.throws(() => openMask({ keep: "id" }, toSchemas([])).maskValue(Buffer.from(value)), message)
  )

  it("names the setting that a schema id needs", () =>
    assert.throws(() => openMask({ keep: "id" }).maskValue(framed("{}")), /has no schema.registry.url/))
})

describe("Mask's key", () => {
  const maskKey = (key: Buffer, params: Record<string, string>, schemas = toSchemas([])) =>
    openMask({ keep: "id", ...params }, schemas).mask({ key }).key
  const HASH = { key: "hash" }
  const withFormat = (format: string) => ({ ...HASH, "key.format": format })

  it("has a string's hash as text, as JSON and as Avro, also in a tombstone", () => {
    const digest = hashText("ada")
    assert.deepStrictEqual(maskKey(Buffer.from("ada"), HASH), Buffer.from(digest))
    assert.deepStrictEqual(maskKey(json("ada"), HASH), json(digest))
    assert.deepStrictEqual(
      maskKey(framed("\x06ada"), HASH, toSchemas([toAvro("string")])),
      framed(Buffer.from(`\x80\x01${digest}`, "latin1"))
    )
    assert.isNull(openMask({ keep: "id", ...HASH }).mask({ value: json({}) }).key)
  })

  it("is hashed whole as bytes if it only starts like a schema id", () => {
    const schema = toAvro("string")
    const [long, misfit] = [framed("\x04ab"), framed("not a string")]
    for (const key of [long, misfit]) {
      assert.throws(() => maskKey(key, HASH, toSchemas([schema])), /^the key is not text.*key.format/)
      assert.deepStrictEqual(maskKey(key, withFormat("bytes"), toSchemas([schema])), Buffer.from(hashText(key)))
    }
    assert.strictEqual(maskKey(long, HASH, toSchemas([schema], [1]))?.indexOf(PREFIX), 0)
  })

  const toKeyRecord = (type: unknown) => toAvro({ type: "record", name: "K", fields: [{ name: "id", type }] })
  const toProtobuf = (type: string) => ({
    schemaType: "PROTOBUF",
    schema: `syntax = "proto3"; message K { ${type} id = 1; }`,
    references: []
  })
  const toJsonSchema = (id: unknown) => ({
    schemaType: "JSON",
    schema: JSON.stringify({ properties: { id } }),
    references: []
  })

  it.each([
    ["an Avro enum", toKeyRecord({ type: "enum", name: "E", symbols: ["A", "B"] }), "\x02"],
    ["an Avro boolean", toKeyRecord("boolean"), "\x01"],
    ["a Protobuf boolean", toProtobuf("bool"), "\0\x08\x01"],
    ["a Protobuf timestamp", toProtobuf("google.protobuf.Timestamp"), "\0\x0a\x02\x08\x07"],
    ["an undefined Protobuf type", toProtobuf("google.type.DayOfWeek"), "\0\x08\x01"],
    ["a JSON boolean", toJsonSchema({ type: "boolean" }), `{"id":true}`],
    ["a JSON enum", toJsonSchema({ enum: ["A", "B"] }), `{"id":"B"}`]
  ])("fails if a hash would blank %s, and passes once that is kept", (_, schema, body) => {
    const [key, schemas] = [framed(body), toSchemas([schema], [1])]
    for (const params of [HASH, { key: "fields", "hash.fields": "id" }]) {
      assert.throws(
        () => maskKey(key, params, schemas),
        /^the key has a field that cannot be hashed.*key: fields.*keep/
      )
    }
    assert.deepStrictEqual(maskKey(key, { key: "fields" }, schemas), key)
  })

  it.each([
    [toKeyRecord({ type: "int", logicalType: "date" }), "\x02"],
    [toKeyRecord({ type: "bytes", logicalType: "decimal", precision: 9 }), "\x02\x07"],
    [toJsonSchema({ type: "integer", "connect.type": "int16" }), `{"id":7}`],
    [toJsonSchema({ type: "integer", minimum: 1, maximum: 99_999 }), `{"id":7}`]
  ])(
    "fails if its type is so narrow that hashes would merge, unless it is kept or hashed as bytes: %j",
    (schema, body) => {
      const [key, schemas] = [framed(body), toSchemas([schema], [1])]
      for (const params of [HASH, { key: "fields", "hash.fields": "id" }]) {
        assert.throws(() => maskKey(key, params, schemas), /^the key has the field id, with a type of so few values/)
      }
      assert.deepStrictEqual(maskKey(key, { key: "fields" }, schemas), key)
      const hashed = openMask({ "hash.fields": "id" }, schemas).maskValue(key)
      assert.deepStrictEqual(maskKey(key, withFormat("bytes"), schemas), hashed)
    }
  )

  it("stays distinct with 32 bits, where a hash would collide, and joins with the same field of a value", () => {
    const schemas = toSchemas([toJsonSchema({ type: "integer", "connect.type": "int32" })])
    const { mask } = openMask({ "hash.fields": "id", ...HASH }, schemas)
    assert.strictEqual(hashNumber(61222) | 0, hashNumber(85630) | 0)
    // The results are fixed, because copies from different releases must join.
    for (const [id, expected] of [[61222, 983729767], [85630, 854555552]]) {
      const { key, value } = mask({ key: framed(json({ id })), value: framed(json({ id })) })
      for (const part of [key, value]) assert.deepStrictEqual(part, framed(json({ id: expected })))
    }
    const count = 300_000
    assert.strictEqual(new Set(Array.from({ length: count }, (_, n) => hashInt32(n - count / 2))).size, count)
  })

  it("is hashed if it has a null field, also after a key that failed", () => {
    const { mask } = openMask({ keep: "id", ...HASH }, toSchemas([toJsonSchema({})]))
    assert.throws(() => mask({ key: framed(`{"id":true}`) }), /cannot be hashed/)
    assert.deepStrictEqual(mask({ key: framed(`{"id":null}`) }).key, framed(`{"id":null}`))
  })

  it("is masked by the same paths with fields, and fails if that would blank any of its fields", () => {
    const params = { key: "fields", "hash.fields": "email" }
    assert.deepStrictEqual(maskKey(json({ id: 7, email: "e" }), params), json({ id: 7, email: hashText("e") }))
    for (const key of [{ name: "n" }, { id: 7, region: "eu" }, { id: { shard: 1 } }]) {
      assert.throws(() => maskKey(json(key), params), /^the key has a field that neither keep nor hash.fields names/)
    }
    assert.throws(() => maskKey(Buffer.from("ada"), params), /^the key is not valid JSON$/)
  })

  const toEnvelope = (id: number) => ({
    schema: { type: "struct", name: "shop.Key", fields: [{ field: "id", type: "int32" }] },
    payload: { id }
  })

  it("fails in an envelope of which only the schema is named", () => {
    // Its id is what a blank would be.
    const key = json(toEnvelope(0))
    assert.throws(() => maskKey(key, { key: "fields", keep: "schema.*" }), /neither keep nor hash.fields names/)
    assert.deepStrictEqual(maskKey(key, { key: "fields", keep: "schema.*, payload.id" }), key)
  })

  const toBytes = (value: bigint, length: number) =>
    Buffer.from(BigInt.asUintN(8 * length, value).toString(16).padStart(2 * length, "0"), "hex")
  const UUID = "f47ac10b-58cc-4372-a567-0e02b2c3d479"

  it.each(
    [
      ["long", toBytes(42n, 8), "long", 42, (id: number) => toBytes(BigInt(id), 8)],
      ["long", toBytes(-5n, 8), "long", -5, (id: number) => toBytes(BigInt(id), 8)],
      ["int", toBytes(-42n, 4), "int", -42, (id: number) => toBytes(BigInt(id), 4)],
      ["uuid", Buffer.from(UUID), { type: "string", logicalType: "uuid" }, UUID, (id: string) => Buffer.from(id)],
      ["uuid", json(UUID), { type: "string", logicalType: "uuid" }, UUID, json],
      ["string", Buffer.from("[eu]\x01ada"), "string", "[eu]\x01ada", (id: string) => Buffer.from(id)],
      ["json", json({ id: 42 }), "long", 42, (id: number) => json({ id })],
      ["json", json(["ada"]), "string", "ada", (id: string) => json([id])],
      ["json", json(toEnvelope(42)), "int", 42, (id: number) => json(toEnvelope(id))]
    ] as const
  )("keeps the format %s, and joins with an Avro field of that type: %s", (format, key, type, id, encode) => {
    const { schema } = toKeyRecord(type)
    const avro = avsc.Type.forSchema(JSON.parse(schema))
    const { mask } = openMask({ "hash.fields": "id", ...withFormat(format) }, toSchemas([toKeyRecord(type)]))
    const copy = mask({ key, value: framed(avro.toBuffer({ id })) })
    const hashed = avro.fromBuffer(copy.value!.subarray(PREFIX.length)).id
    assert.notStrictEqual(hashed, id)
    assert.deepStrictEqual(copy.key, encode(hashed as never))
    assert.deepStrictEqual(mask({ key }).key, copy.key)
  })

  it.each([
    [toBytes(42n, 8), /^the key is not text.*key.format to long or int/],
    [Buffer.of(0xc3, 0x28), /^the key is not text/],
    [json({ id: 7 }), /^the key is a JSON object or array. Set key.format: json/],
    [Buffer.from(" [7]"), /^the key is a JSON object or array/]
  ])("needs a format for %s, where bytes gives the hash of the whole key", (key, message) => {
    assert.throws(() => maskKey(key, HASH), message)
    assert.deepStrictEqual(maskKey(key, withFormat("bytes")), Buffer.from(hashText(key)))
  })

  it.each(["", "42", "[eu] ada", "{user}:7", "Zoë\tZ"])(
    "needs no format for the text %j",
    (text) => assert.deepStrictEqual(maskKey(Buffer.from(text), HASH), Buffer.from(hashText(text)))
  )

  it.each(["long", "int", "uuid", "string", "json"])(
    "fails if it does not have the format %s",
    (format) =>
      assert.throws(
        () => maskKey(framed("\x0asecret"), withFormat(format)),
        new RegExp(`^the key is not .*key.format: ${format} `)
      )
  )

  it("keeps the schema member of a JSON key that is no envelope secret", () =>
    assert.deepStrictEqual(maskKey(json({ schema: "ada" }), withFormat("json")), json({ schema: hashText("ada") })))
})

describe("Mask's headers", () => {
  const { mask } = openMask({ keep: "id", headers: "trace-id" }, toSchemas([toAvro("string")]))
  const [trace, user, id] = [header("trace-id", "t"), header("user", "ada"), header("__value_schema_id", PREFIX)]

  it("are those that it lists, also in a tombstone", () => {
    for (const value of [json({}), null]) {
      assert.deepStrictEqual(mask({ value, headers: [user, trace, user] }).headers, [trace])
    }
  })

  it("include the one with the schema id, but nothing else under that name", () => {
    const value = Buffer.from("\x06ada")
    const masked = mask({ value, headers: [header("__value_schema_id", "ada"), user, id] })
    assert.deepStrictEqual([masked.headers, masked.value], [[id], Buffer.of(0)])
    assert.throws(
      () => mask({ value, headers: [header("__value_schema_id", framed("ada"))] }),
      /other bytes after the schema id/
    )
  })
})
