import { inspect } from "node:util"
import { assert, describe, it } from "vitest"
import { decodeDocument } from "../../../../../src/mirror/transforms/fields/decode.ts"
import { findDocument } from "../../../../../src/mirror/transforms/fields/documents.ts"
import { drawMask } from "./drawnMasks.ts"
import type { DrawnType, DrawnValue } from "./drawnRecords.ts"
import { type FormatName, FORMATS, fromObjects, toObjects } from "./formats.ts"
import { fuzzReader } from "./fuzz.ts"
import { openFilter, toRecord } from "./steps.ts"

const SEEDS = 120
const show = (value: unknown): string => inspect(value, { depth: null, maxStringLength: null, maxArrayLength: null })

/** Each drawn string and byte string starts with a word of its own. */
const listSecrets = (value: DrawnValue): ReadonlyArray<string> => {
  if (typeof value === "string" || Buffer.isBuffer(value)) return value.toString().match(/^secret-\d+-/) ?? []
  if (typeof value !== "object" || value === null) return []
  return (value instanceof Map ? [...value.values()] : Object.values(value)).flatMap(listSecrets)
}

/** The texts of the plain values at a path. */
const listTexts = (type: DrawnType, value: DrawnValue, path: ReadonlyArray<string>): ReadonlyArray<string> => {
  if (value === null || value === undefined) return []
  const [name, ...rest] = path
  switch (type.kind) {
    case "optional":
      return listTexts(type.inner, value, path)
    case "array":
      return (value as ReadonlyArray<DrawnValue>).flatMap((item) => listTexts(type.inner, item, path))
    case "map":
      return name === undefined ? [] : listTexts(type.inner, (value as Map<string, DrawnValue>).get(name), rest)
    case "record":
      return name === undefined ? [] : listTexts(type.fields.get(name)!, (value as Record<string, unknown>)[name], rest)
    default:
      return [Buffer.isBuffer(value) ? value.toString("base64") : String(value)]
  }
}

describe.each(Object.keys(FORMATS) as Array<FormatName>)("with drawn schemas, records and paths in %s", (format) => {
  it("a masked record decodes, has the kept and hashed fields, and has no other field's bytes", () => {
    let [kept, hidden] = [0, 0]
    for (let seed = 0; seed < SEEDS; seed++) {
      const { codec, draw, expect, maskValue, params, type } = drawMask(format, seed)
      for (let n = 0; n < 4; n++) {
        const value = draw.value(type)
        const [copy, expected] = [maskValue(codec.encode(value)), expect(value)]
        const message = `seed ${seed}: ${show(params)}`
        if (format === "JSON") assert.strictEqual(String(copy), JSON.stringify(toObjects(expected)), message)
        else assert.strictEqual(show(codec.decode(copy)), show(expected), message)
        const passing = listSecrets(expected)
        assert.sameMembers(listSecrets(value).filter((secret) => copy.includes(secret)), [...passing], `seed ${seed}`)
        kept += passing.length
        hidden += listSecrets(value).length - passing.length
      }
    }
    assert.isAbove(Math.min(kept, hidden), 100)
  })

  it("FieldMatches is true just for the texts at its path", () => {
    let matches = 0
    for (let seed = 0; seed < SEEDS; seed++) {
      const { codec, draw, schemas, type } = drawMask(format, seed)
      const path = draw.path(type)
      const values = [draw.value(type), draw.value(type)]
      for (const text of [...values.flatMap((value) => listTexts(type, value, path)), "secret"]) {
        const drops = openFilter("FieldMatches", { field: path.join("."), pattern: RegExp.escape(text) }, schemas)
        for (const value of values) {
          const expected = listTexts(type, value, path).includes(text)
          assert.strictEqual(drops({ value: codec.encode(value) }), expected, `seed ${seed}: ${text} at ${path}`)
          matches += Number(expected)
        }
      }
    }
    assert.isAbove(matches, 100)
  })

  it("a record is shown as the JSON of its value", () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const { codec, draw, schemas, type } = drawMask(format, seed)
      const value = draw.value(type)
      const json = decodeDocument(findDocument(toRecord({}), "value", codec.encode(value), schemas))
      assert.strictEqual(show(fromObjects(type, JSON.parse(json))), show(value), `seed ${seed}`)
    }
  })

  it("a damaged record is masked or fails, and no error quotes it", () => {
    const results = Array.from({ length: 30 }, (_, seed) => fuzzReader(format, seed, 100))
    assert.isAbove(results.reduce((sum, { masked }) => sum + masked, 0), 30)
    assert.isAbove(results.reduce((sum, { failed }) => sum + failed, 0), 30)
  })
})
