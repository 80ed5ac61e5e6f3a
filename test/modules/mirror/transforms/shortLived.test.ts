import { assert, it } from "vitest"
import { copyShortLived, encodeShortLived, leaveSlabs } from "../../../../src/mirror/transforms/shortLived.ts"

it("later copies leave earlier ones intact, across slabs and above their size", () => {
  const texts = [0, 1, 700, 2_047, 2_048, 2_049, 3, 9_000, 1_500, 1_500, 1_500].map((length, n) =>
    String.fromCharCode(0xe0 + n).repeat(length)
  )
  const copies = texts.map((text) => [copyShortLived(Buffer.from(text)), encodeShortLived(text)])
  assert.deepStrictEqual(copies.map((pair) => pair.map(String)), texts.map((text) => [text, text]))
})

it("a lone surrogate is encoded as a Buffer would encode it", () => {
  assert.deepStrictEqual(encodeShortLived("a\ud800"), Buffer.from("a\ud800"))
})

it("a record that has to wait keeps no slab alive", () => {
  const [key, value, header] = ["k", "v", "h"].map(encodeShortLived)
  const headers = [{ key: Buffer.from("name"), value: header }]
  const record = { topic: "t", partition: 0, offset: 0, timestamp: 1n, key, value, headers }
  const kept = leaveSlabs(record)
  assert.deepStrictEqual(kept, record)
  for (const bytes of [kept.key, kept.value, kept.headers[0].value]) {
    assert.notInclude([key.buffer, value.buffer, header.buffer], bytes.buffer)
  }
})
