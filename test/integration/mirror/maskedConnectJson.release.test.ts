/** Kafka's own JsonConverter writes a record in Debezium's shape, and reads its masked versions. */
import { rmSync } from "node:fs"
import { assert, describe, it, onTestFinished } from "vitest"
import { makeBuiltin } from "../../../src/mirror/transforms/builtin.ts"
import type { MirrorRecord } from "../../../src/mirror/transforms/transform.ts"
import { buildJsonConverter } from "../../kit/applications.ts"
import { makeWorkFolder } from "../../kit/paths.ts"

const BLANK = { "replace.with": "blank" }
const HASH = { "replace.with": "hash", "hash.secret": "sixteen-or-more-characters" }

describe("a masked record with Connect's schema", () => {
  it("stays readable with replace.with", async () => {
    const folder = makeWorkFolder("json-converter")
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const convert = await buildJsonConverter(folder)
    const written = Buffer.from((await convert([])).written)
    const mask = (params: Readonly<Record<string, string>>, value = written): string => {
      const { apply } = makeBuiltin({ name: "mask", type: "MaskJson", params: new Map(Object.entries(params)) })
      const record = { topic: "t", partition: 0, offset: 0, timestamp: 0n, key: null, value, headers: [] }
      return String((apply(record) as MirrorRecord).value)
    }
    const { read: [kept, blanked, hashed, replaced] } = await convert([
      mask({ keep: "schema.*, payload.op, payload.before.id, payload.after.id", ...BLANK }),
      mask({ fields: "payload.before, payload.after.salary, payload.after.phone", ...BLANK }),
      mask({ fields: "payload.after.id, payload.after.email, payload.after.phone", ...HASH }),
      mask({ fields: "payload.after.salary", replacement: "****" })
    ])
    assert.strictEqual(
      kept,
      "Struct{after=Struct{id=9007199254740993,email=AAAA,age=0,salary=0.00,born=Thu Jan 01 00:00:00 UTC 1970,vip=false,tags=[]}," +
        "source=Struct{table=AAAA},op=c}"
    )
    assert.match(blanked ?? "", /^Struct{after=Struct{id=9007199254740993,email=bob@example.com,age=41,salary=0.00,/)
    assert.match(
      hashed ?? "",
      /^Struct{after=Struct{id=(?!9007199254740993)\d{9,16},email=[0-9a-f]{64},age=41,salary=4111.50,/
    )
    assert.include(replaced, "DataException")

    const logical = (type: string, name: string) => ({
      type,
      name: `org.apache.kafka.connect.data.${name}`,
      version: 1
    })
    const date = logical("int32", "Date")
    const price = { ...logical("bytes", "Decimal"), parameters: { scale: "2", "connect.decimal.precision": "6" } }
    const fields = [
      ["day", date, 19_000, /\w{3} \w{3} \d\d 00:00:00 UTC \d{4}/],
      ["time", logical("int32", "Time"), 1_000, /Thu Jan 01 [\d:]{8} UTC 1970/],
      ["at", logical("int64", "Timestamp"), 411_100_000_000, /[\w :]+ UTC \d{4}/],
      ["base64", price, "BkYO", /\d{1,4}\.\d\d/],
      ["numeric", price, 41.5, /\d{1,4}\.\d\d/],
      ["days", { type: "array", items: date }, [1], /\[[\w :]+ UTC \d{4}\]/],
      ["byName", { type: "map", keys: { type: "string" }, values: date }, { a: 1 }, /\{a=[\w :]+ UTC \d{4}\}/],
      ["byDay", { type: "map", keys: date, values: price }, [[1, 2.5]], /\{[\w :]+ UTC \d{4}=\d{1,4}\.\d\d\}/]
    ] as const
    const envelope = Buffer.from(JSON.stringify({
      // A producer may write the payload first.
      payload: Object.fromEntries(fields.map(([field, , original]) => [field, original])),
      schema: { type: "struct", fields: fields.map(([field, schema]) => ({ ...schema, field })) }
    }))
    const { read } = await convert([
      mask({ keep: "schema.*", ...HASH }, envelope),
      mask({ fields: fields.map(([field]) => `payload.${field}`).join(), ...HASH }, envelope)
    ])
    const expected = new RegExp(`^Struct\\{${fields.map(([field, , , { source }]) => `${field}=${source}`).join()}\\}$`)
    assert.deepStrictEqual(read.map((line) => expected.test(line) || line), [true, true])
  })
})
