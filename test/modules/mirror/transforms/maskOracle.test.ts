import * as fc from "fast-check"
import { assert, it } from "vitest"
import { MaskCounts } from "../../../../src/metrics/maskCounts.ts"
import { makeMaskJson } from "../../../../src/mirror/transforms/maskJson.ts"
import { readParameters } from "../../../../src/mirror/transforms/parameters.ts"
import type { MirrorRecord } from "../../../../src/mirror/transforms/transform.ts"
import { makeTextMask } from "./textMask/maskJson.ts"

const NAMES = ["a", "b", "ab", "0", "1", "é", "payload"]
const ODD_NAMES = ["", "a.b", "b.0", "\\u0061", "a\\u002eb", "\\u00e9", "A", "schema", "a\\\"", "\\\\"]
const PLAIN = String
  .raw`null true false 0 -0 7 -1.50 1e400 2E-3 12345678901234567890 "" "x" "é€😀" "]}\"\\" "\ud800\n\/"`
const SCHEMA = JSON.stringify({
  type: "struct",
  fields: [
    { field: "a", type: "int8" },
    { field: "b", name: "org.apache.kafka.connect.data.Decimal", parameters: { scale: "2" } },
    { field: "ab", type: "array", items: { type: "int16" } },
    { field: "é", type: "map", keys: { type: "int8" }, values: { type: "int32" } }
  ]
})

const space = fc.constantFrom("", "", "", "", " ", "\n\t", "\r ")
const padded = (part: fc.Arbitrary<string>) => fc.tuple(space, part, space).map((parts) => parts.join(""))
const enclosed = (brackets: string, member: fc.Arbitrary<string>) =>
  fc.tuple(fc.array(member, { maxLength: 4 }), space)
    .map(([members, empty]) => `${brackets[0]}${members.join(",") || empty}${brackets[1]}`)
const name = padded(fc.constantFrom(...NAMES, ...NAMES, ...ODD_NAMES).map((text) => `"${text}"`))
const plain = padded(fc.constantFrom(...PLAIN.split(" "), `"${"long ".repeat(20)}"`))

const drawContainer = (depth: number): fc.Arbitrary<string> => {
  const value = depth === 0 ? plain : fc.oneof(plain, drawContainer(depth - 1))
  const object = enclosed("{}", fc.tuple(name, value).map((parts) => parts.join(":")))
  return padded(fc.oneof(object, object, enclosed("[]", value)))
}

const container = drawContainer(3)
const envelope = fc.tuple(container, fc.constantFrom("schema", "sch\\u0065ma", "\\u0073chema"), fc.boolean()).map(
  ([payload, key, isFirst]) => {
    const members = [`"${key}":${SCHEMA}`, `"payload":${payload}`]
    return `{${(isFirst ? members : members.reverse()).join(",")}}`
  }
)
const valid = fc.oneof(container, container, container, envelope, plain).map((text) => Buffer.from(text))
const insertion = fc.constantFrom(..."\"\\,:{}[]0-+.eEnu \n\0\x1f\x7f\xa0\xc3\xff", "", "NaN", "\xef\xbb\xbf", "\\u12")
const damaged = fc.tuple(valid, fc.nat(), fc.constantFrom(0, 1, 1, 2, 1_000), insertion).map(
  ([bytes, position, removed, inserted]) => {
    const at = position % (bytes.length + 1)
    return Buffer.concat([bytes.subarray(0, at), Buffer.from(inserted, "latin1"), bytes.subarray(at + removed)])
  }
)
const prefix = fc.constantFrom("", "", "", "", "", "\0\0\0\xff{").map((text) => Buffer.from(text, "latin1"))
const value = fc.tuple(prefix, fc.oneof(valid, damaged)).map((parts) => Buffer.concat(parts))

const path = fc.array(fc.constantFrom(...NAMES), { minLength: 1, maxLength: 3 }).map((names) => names.join("."))
const listOf = (one: fc.Arbitrary<string>) => fc.array(one, { minLength: 1, maxLength: 5 }).map(String)
const settings = fc.tuple(
  fc.oneof(
    fc.record({ fields: listOf(path) }),
    fc.record({ keep: listOf(fc.oneof(path, path.map((text) => `${text}.*`))) })
  ),
  fc.constantFrom<Record<string, string>>(
    {},
    { replacement: "é\"*" },
    { "replace.with": "blank" },
    { "replace.with": "hash", "hash.secret": "sixteen-or-more-characters" }
  ),
  fc.record({ "schema.id.prefix": fc.constantFrom("true", "false") })
).map((parts) => new Map(parts.flatMap((part) => Object.entries<string>(part))))

const maskAll = (make: typeof makeMaskJson, params: Map<string, string>, values: ReadonlyArray<Buffer>) => {
  const counts = new MaskCounts()
  const apply = make(readParameters({ name: "m", type: "MaskJson", params }), "m", counts)
  const record = { topic: "t", partition: 0, offset: 0, timestamp: 0n, key: null, headers: [] }
  const results = values.map((bytes) => {
    try {
      return (apply({ ...record, value: bytes }) as MirrorRecord).value
    } catch (error) {
      return String(error)
    }
  })
  return { results: results.map((result) => result?.toString("latin1")), counts: counts.list() }
}

it("MaskJson gives the bytes, errors and match counts of a mask that parses the text", async () => {
  const seen = new Set<string>()
  const property = fc.property(settings, fc.array(value, { minLength: 10, maxLength: 10 }), (params, values) => {
    const expected = maskAll(makeTextMask, params, values)
    assert.deepStrictEqual(maskAll(makeMaskJson, params, values), expected)
    for (const result of expected.results) seen.add(result?.startsWith("InvalidJson") === true ? result : "masked")
  })
  await fc.assert(property, { seed: 31, numRuns: 1_000 })
  assert.strictEqual(seen.size, 4)
})
