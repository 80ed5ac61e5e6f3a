/** The module alone, with a stand-in for the registry. test/integration/schemas/translateIds.test.ts runs it against Apicurio. */
import avro from "avsc"
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { assert, describe, it, onTestFinished } from "vitest"
import { createTransform } from "../../../../examples/avro/maskAvro.mts"

const line = {
  type: "record",
  name: "Line",
  fields: [{ name: "sku", type: "string" }, { name: "note", type: "string" }]
}
const FIELDS = {
  id: ["long", 7, 7],
  card: ["string", "4111", ""],
  phone: [["null", "long", "string"], { long: 4111 }, { long: 0 }],
  ratio: [["null", "float", "double"], { double: 0.1 }, { double: 0.1 }],
  unset: [["null", "string"], null, null],
  amount: [{ type: "bytes", logicalType: "decimal", precision: 9 }, Buffer.of(41, 11), Buffer.of(0)],
  health: [{ type: "enum", name: "Health", symbols: ["UNKNOWN", "ILL"] }, "ILL", "UNKNOWN"],
  pin: [{ type: "fixed", name: "Pin", size: 2 }, Buffer.of(41, 11), Buffer.of(0, 0)],
  contacts: [{ type: "map", values: "int" }, { bob: 1 }, {}],
  friends: [{ type: "array", items: "string" }, ["bob"], []],
  lines: [{ type: "array", items: line }, [{ sku: "a", note: "bob" }], [{ sku: "a", note: "" }]],
  first: ["Line", { sku: "a", note: "bob" }, { sku: "", note: "" }]
} as const
const SCHEMA = {
  type: "record",
  name: "Order",
  fields: Object.entries(FIELDS).map(([name, [type]]) => ({ name, type }))
}

const encode = (column: 1 | 2): Buffer =>
  Buffer.concat([
    Buffer.of(0, 0, 0, 0, 1),
    avro.Type.forSchema(SCHEMA as never, { wrapUnions: true })
      .toBuffer(Object.fromEntries(Object.entries(FIELDS).map(([name, row]) => [name, row[column]])))
  ])

const openMask = async (responses: Array<readonly [status: number, body: object] | "reset">) => {
  const server = createServer((request, response) => {
    const next = responses.shift() ?? "reset"
    if (next === "reset") request.socket.destroy()
    else response.writeHead(next[0]).end(JSON.stringify(next[1]))
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close())
  const registry = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const { transform } = await createTransform({ registry, keep: "id, ratio, contacts, lines.sku, first" })
  const record = { topic: "t", partition: 0, offset: 0, timestamp: 0, key: null, headers: [] }
  return (value: Buffer) =>
    Promise.resolve(transform({ ...record, value }, { params: {}, signal: new AbortController().signal }))
      .catch((error: Error) => "retriable" in error ? "retry" : error.constructor.name)
}

describe("the Avro example", () => {
  it("blanks every type of field that is not kept, and reads each schema once", async () => {
    const mask = await openMask([[200, { schema: JSON.stringify(SCHEMA) }]])
    for (let n = 0; n < 2; n++) assert.deepStrictEqual(await mask(encode(1)), { value: encode(2) })
    assert.strictEqual(await mask(Buffer.from(`{"card":4111}`)), "NoSchemaId")
  })

  it("requests a retry until the registry itself says that it lacks the schema", async () => {
    const mask = await openMask([
      "reset",
      [503, {}],
      [401, { error_code: 401 }],
      [404, {}],
      [404, {
        error_code: 40403
      }]
    ])
    for (const expected of ["retry", "retry", "retry", "retry", "UnknownSchema"]) {
      assert.strictEqual(await mask(encode(1)), expected)
    }
  })
})
