import descriptors from "protobufjs/ext/descriptor.js"
import { assert, describe, it } from "vitest"
import { PREFIX } from "./formats.ts"
import { hashText, openFilter, openMask, toSchemas } from "./steps.ts"

const toProtobuf = (schema: string, references: ReadonlyArray<string> = []) =>
  toSchemas([{
    schemaType: "PROTOBUF",
    schema,
    references: references.map((text, n) => ({ name: `r${n}.proto`, schema: text }))
  }])

const toValue = (hex: string, indexes = "00"): Buffer => Buffer.concat([PREFIX, Buffer.from(indexes + hex, "hex")])

const open = (schema: string, params: Readonly<Record<string, string>>, references?: ReadonlyArray<string>) => {
  const mask = openMask(params, toProtobuf(schema, references))
  const maskHex = (hex: string, indexes = "00") =>
    mask.maskValue(toValue(hex, indexes)).toString("hex", PREFIX.length + indexes.length / 2)
  return { ...mask, maskHex }
}

const proto3 = (body: string): string => `syntax = "proto3"; package shop; ${body}`
const NOTHING = { keep: "missing" }

describe("Mask, on Protobuf", () => {
  it("gives true and false the same bytes, and keeps only the presence that a reader can see", () => {
    const schema = proto3(
      "message M { bool ill = 1; optional bool vip = 2; oneof paid { string card = 3; int32 cash = 4; } }"
    )
    for (const params of [NOTHING, { "hash.fields": "ill, vip" }]) {
      assert.strictEqual(open(schema, params).maskHex("0801" + "1001" + "1a0141"), "1000" + "1a00")
    }
  })

  it("drops unknown fields and those with another wire type, also in a message that passes whole", () => {
    const { maskHex } = open(proto3("message M { int32 id = 1; M inner = 2; }"), { keep: "id, inner.*" })
    const unknown = "1a0141" + "0a0141" + "23080724"
    assert.strictEqual(maskHex(`0807${unknown}120c${unknown}0808`), "0807" + "12020808")
  })

  it("keeps the required fields and the groups of proto2 valid", () => {
    const schema = `enum E { B = 5; A = 1; }
      message M { required E e = 1; optional string s = 2; optional group G = 3 { required int32 id = 4; required int32 pin = 5; } }`
    assert.strictEqual(
      open(schema, { keep: "g.id" }).maskHex("0801" + "120141" + "1b200728091c"),
      "0805" + "1200" + "1b200728001c"
    )
  })

  it("follows the presence of an edition", () => {
    const schema = `edition = "2023"; message M { int32 a = 1; int32 b = 2 [features.field_presence = IMPLICIT]; }`
    assert.strictEqual(open(schema, NOTHING).maskHex("08071007"), "0800")
  })

  it("reads the message that the indexes choose, and finds types by Protobuf's scopes", () => {
    const reference = `syntax = "proto3"; package bank; message Total { string iban = 1; int32 cents = 2; }`
    const schema = proto3(`import "r0.proto"; enum E { A = 0; } message Total { int32 pin = 2; }
      message B { enum F { X = 0; } message C { bank.Total a = 1; Total b = 2; } }`)
    const { maskHex } = open(schema, { keep: "a.cents, b.cents" }, [reference])
    assert.strictEqual(maskHex("0a050a01411007" + "12021007", "040200"), "0a021007" + "1200")
    assert.throws(() => maskHex("", "040202"), /indexes name no message/)
  })

  it("treats Debezium's wrappers, timestamps and decimals as plain values", () => {
    const schema = proto3(`import "google/protobuf/wrappers.proto"; import "google/protobuf/timestamp.proto";
      import "confluent/meta.proto"; import "confluent/type/decimal.proto"; import "google/type/date.proto";
      message M {
        google.protobuf.StringValue name = 1;
        google.protobuf.Timestamp at = 2;
        confluent.type.Decimal total = 3 [(confluent.field_meta) = {
          params: [{ value: "2", key: "scale" }, { key: "precision", value: "9" }]
        }];
        google.type.Date born = 4;
      }`)
    const value = "0a030a0141" + "12020807" + "1a050a01071802" + "22020807"
    const all = "name, at, total, born"
    // The decimal has its declared scale, and the date's year is 1970.
    const blanks = "1200" + "1a050a01001802" + "220308b20f"
    assert.strictEqual(open(schema, { keep: all }).maskHex(value), value)
    assert.strictEqual(open(schema, NOTHING).maskHex(value), `0a00${blanks}`)
    assert.strictEqual(
      open(schema, { "hash.fields": all }).maskHex(value),
      `0a420a40${Buffer.from(hashText("A")).toString("hex")}${blanks}`
    )
    const drops = openFilter("FieldMatches", { field: "name", pattern: "A" }, toProtobuf(schema))
    assert.isTrue(drops({ value: toValue(value) }))
  })

  it("passes a message of an undefined type only with .*, and an enum of one without", () => {
    const schema = proto3(`import "built/in.proto"; message M { built.Address address = 1; built.Day day = 2; }`)
    const [address, day] = ["0a03220141", "1003"]
    const mask = (params: Record<string, string>) => open(schema, params).maskHex(address + day)
    assert.strictEqual(mask({ keep: "address, day" }), day)
    assert.strictEqual(mask({ keep: "address.*" }), address)
    assert.strictEqual(mask({ keep: "address.*", "hash.fields": "address.postal_code" }), "")
  })

  it("leads into Google's types, which need no reference, by the names that their files have", () => {
    const schema = proto3(`import "google/type/money.proto"; import "google/protobuf/struct.proto";
      message M { google.type.Money price = 1; google.protobuf.Struct tags = 2; }`)
    const tags = "120a" + "0a080a016b12031a0141"
    const { maskHex } = open(schema, { keep: "price.units, tags.fields.k.string_value" })
    assert.strictEqual(maskHex(`0a070a034e4f4b1007${tags}`), `0a021007${tags}`)
  })

  it("finds a decimal's declared scale in a descriptor", () => {
    const nest = (tag: string, hex: string): string => tag + Buffer.of(hex.length / 2).toString("hex") + hex
    const text = (tag: string, value: string): string => nest(tag, Buffer.from(value).toString("hex"))
    const options = nest("42", nest("8244", nest("12", text("0a", "scale") + text("12", "3"))))
    const field = `${text("0a", "total")}18012001280b${text("32", ".confluent.type.Decimal")}${options}`
    const file = nest("22", text("0a", "M") + nest("12", field)) + text("62", "proto3")
    const { maskHex } = open(Buffer.from(file, "hex").toString("base64"), NOTHING)
    assert.strictEqual(maskHex("0a050a01071803"), "0a050a01001803")
  })

  it("takes a repeated entry for the map that it stands for", () => {
    const schema = proto3(
      "message M { repeated E a = 1; message E { option map_entry = true; string key = 1; int32 value = 2; } }"
    )
    assert.strictEqual(open(schema, { keep: "a.A" }).maskHex("0a050a01411007" + "0a050a01421008"), "0a050a01411007")
  })

  it("reads a schema that is a descriptor in base64, and imports another", () => {
    const { FileDescriptorProto } = descriptors
    const field = [
      { name: "is_ill", number: 1, label: "LABEL_OPTIONAL", type: "TYPE_BOOL" },
      { name: "the_total", number: 2, label: "LABEL_OPTIONAL", type: "TYPE_MESSAGE", typeName: ".shop.Total" }
    ]
    const file = FileDescriptorProto.fromObject({ syntax: "proto3", messageType: [{ name: "M", field }] })
    const schema = Buffer.from(FileDescriptorProto.encode(file).finish()).toString("base64")
    const { maskHex } = open(schema, { keep: "the_total.cents" }, [
      proto3("message Total { int32 cents = 1; int32 pin = 2; }")
    ])
    assert.strictEqual(maskHex("0801" + "120408071007"), "12020807")
  })

  it("counts a field with its default as present", () => {
    const { maskHex, readCounts } = open(proto3("message M { int32 id = 1; M before = 2; }"), {
      keep: "id, before.id, before.di"
    })
    for (const hex of ["", "1200"]) assert.strictEqual(maskHex(hex), hex)
    assert.deepStrictEqual(readCounts(), { id: "2/0", "before.id": "1/0", "before.di": "0/1" })
  })

  it.each([
    ["a truncated value", "0a0441", /ends too early/],
    ["a length of 2 GB", "0affffffff0741", /ends too early/],
    ["a field that leaves its message", "12020a03414141", /ends after its message/],
    ["the field number 0", "0000", /number is invalid/],
    ["the end of a group that has not begun", "0c", /wire type is invalid/],
    ["groups in each other", "1b".repeat(100_000), /deeper than the limit of 500 levels/]
  ])("fails on %s, whether it is kept or not", (_, hex, message) => {
    for (const params of [NOTHING, { keep: "a, m.*" }]) {
      assert.throws(() => open(proto3("message M { string a = 1; M m = 2; }"), params).maskHex(hex), message)
    }
  })

  it("fails on a schema that cannot be parsed", () =>
    assert.throws(() => open("message {", NOTHING).maskHex(""), /schema id 1, whose schema cannot be parsed/))
})
