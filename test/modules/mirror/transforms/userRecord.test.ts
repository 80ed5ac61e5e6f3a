import { assert, it } from "vitest"
import { copyResult, fromUser, toUser } from "../../../../src/mirror/transforms/userRecord.ts"

const RECORD = {
  topic: "t",
  sourceTopic: "s",
  partition: 0,
  offset: 0,
  timestamp: 1n,
  key: null,
  value: Buffer.from("v"),
  headers: []
}

it.each([Buffer.of(1), Uint8Array.of(1)])("a transform may reuse the buffer that it has returned (%#)", (bytes) => {
  const result = fromUser({ key: bytes, value: bytes, headers: [{ key: "h", value: bytes }] }, RECORD, toUser(RECORD))
  bytes.fill(2)
  assert.deepStrictEqual([result?.key?.[0], result?.value?.[0], result?.headers[0]?.value?.[0]], [1, 1, 1])
})

it("a transform may change the record that it was given after it has returned it", () => {
  const record = { ...RECORD, key: Buffer.from("k"), headers: [{ key: Buffer.from("h"), value: Buffer.from("x") }] }
  const given = toUser(record)
  const result = fromUser(given, record, given)
  new Uint8Array(given.value!.buffer).fill(0)
  assert.deepStrictEqual(result, record)
})

it("the memory of a record's buffers holds nothing else", () => {
  const headers = [{ key: Buffer.from("h"), value: Buffer.from("x") }]
  const { headers: [header], key, value } = toUser({ ...RECORD, key: Buffer.from("k"), headers })
  for (const part of [key, value, header?.value]) assert.strictEqual(String(Buffer.from(part!.buffer)), "kvx")
})

it.each<[unknown, RegExp]>([
  [undefined, /nothing/],
  ["text", /a string/],
  [[], /a list/],
  [Buffer.of(1), /bytes/],
  [{}, /no record field/],
  [{ timestamp: 1, card: "4111" }, /unknown fields/],
  [{ topic: "" }, /topic/],
  [{ topic: 1 }, /topic/],
  [{ key: 1 }, /a number .*key/],
  [{ value: {} }, /an object .*value/],
  [{ value: Promise.resolve() }, /promise/],
  [{ timestamp: "1" }, /timestamp/],
  [{ timestamp: -(2 ** 63) }, /timestamp/],
  [{ headers: {} }, /returned headers/],
  [{ headers: [null] }, /a header/],
  [{ headers: ["h"] }, /a header/],
  [{ headers: [{ key: 1 }] }, /a header/],
  [{ headers: [{ key: "h", value: 1 }] }, /header's value/],
  [{ value: undefined }, /undefined as the value/],
  [{ key: undefined }, /undefined as the key/],
  [{ topic: undefined }, /topic/],
  [{ timestamp: undefined }, /timestamp/],
  [{ headers: undefined }, /returned headers/],
  [{ headers: Object.assign([], { length: 1 }) }, /undefined as a header/],
  [{ headers: [{ key: "h" }] }, /undefined as a header's value/],
  [{ headers: [{ key: "h", value: undefined }] }, /undefined as a header's value/]
])("the result %j is rejected, naming %s", (result, named) => {
  assert.throws(() => fromUser(result, RECORD, toUser(RECORD)), TypeError, named)
  assert.throws(() => fromUser(copyResult(result), RECORD, toUser(RECORD)), TypeError, named)
})

it.each([
  [{ value: "é", extra: 1 }, { value: Buffer.from("é") }],
  [{ value: null }, { value: null }],
  [{ timestamp: 2.9 }, { timestamp: 2n }],
  [{ partition: 5, offset: 5 }, {}],
  [{ headers: [{ key: "h", value: null }] }, { headers: [{ key: Buffer.from("h"), value: null }] }]
])("the result %j is accepted", (result, changes) => {
  assert.deepStrictEqual<unknown>(fromUser(result, RECORD, toUser(RECORD)), { ...RECORD, ...changes })
})

it("a 64-bit timestamp and a header key that is not UTF-8 are kept, unless the transform changes them", () => {
  const record = { ...RECORD, timestamp: 2n ** 62n + 1n, headers: [{ key: Buffer.of(0xff), value: null }] }
  const given = toUser(record)
  assert.deepStrictEqual(fromUser(given, record, given), record)
  const renamed = fromUser({ headers: [{ ...given.headers[0], key: "h" }] }, record, given)
  assert.strictEqual(String(renamed?.headers[0]?.key), "h")
})
