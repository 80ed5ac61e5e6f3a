import * as fc from "fast-check"
import { createHmac } from "node:crypto"
import { assert, describe, it } from "vitest"
import { buildChain } from "../../../../src/mirror/transforms/build.ts"
import { makeBuiltin } from "../../../../src/mirror/transforms/builtin.ts"
import { predictTargetTopic } from "../../../../src/mirror/transforms/routed.ts"
import type { MirrorRecord } from "../../../../src/mirror/transforms/transform.ts"

type Params = Readonly<Record<string, string>>

const spec = (type: string, params: Params) => ({
  name: "t",
  type,
  params: new Map(Object.entries(params)),
  predicate: null,
  negate: false
})

const maskBytes = (value: Buffer, params: Params): Buffer | null => {
  const record = { topic: "t", partition: 0, offset: 0, timestamp: 0n, key: null, value, headers: [] }
  return (makeBuiltin(spec("MaskJson", params)).apply(record) as MirrorRecord).value
}

const maskWith = (text: string, params: Params): string => String(maskBytes(Buffer.from(text), params))

const mask = (text: string, fields: string, replacement?: string) =>
  maskWith(text, { fields, ...replacement !== undefined && { replacement } })

const SECRET = "sixteen-or-more-characters"
const BLANK = { "replace.with": "blank" }
const HASH = { "replace.with": "hash", "hash.secret": SECRET }

describe("MaskJson", () => {
  it("leaves every other byte as it was", () => {
    const around = (card: string) =>
      String.raw` { "id":1234567890123456789, "2":1.0e400,"1":[-0,{"x":"]}\"\\"}], "card" : ${card} ,"é":"\u00e9" } `
    assert.strictEqual(mask(around("4111"), "card", "\"$&"), around(String.raw`"\"$&"`))
  })

  it.each([
    ["a nested field", `{"a":{"b":{"c":1},"c":2},"b":3}`, "a.b", `{"a":{"b":"*","c":2},"b":3}`],
    ["each element of an array", `[{"a":[{"b":1},[{"b":2}],3,[ ]]}]`, "a.b", `[{"a":[{"b":"*"},[{"b":"*"}],3,[ ]]}]`],
    ["an element by its index", `{"a":[1,2]}`, "a.1", `{"a":[1,"*"]}`],
    ["a repeated key", `{"a":1,"a":null}`, "a", `{"a":"*","a":"*"}`],
    ["an escaped key", String.raw`{"\u0061":1}`, "a", String.raw`{"\u0061":"*"}`],
    ["a key with a dot", `{"a.b":1,"a":{"b":2}}`, "a.b", `{"a.b":"*","a":{"b":"*"}}`],
    ["nothing if the field is missing", `{"a":null,"b":{ }}`, "a.x,b.x,c", `{"a":null,"b":{ }}`]
  ])("replaces %s", (_, text, fields, expected) => assert.strictEqual(mask(text, fields, "*"), expected))

  it("removes the fields if there is no replacement", () => {
    assert.deepStrictEqual(
      ["a", "b", "c", "a,c", "a,b,c"].map((fields) => mask(`{"a":1,"b":[2],"c":3}`, fields)),
      [`{"b":[2],"c":3}`, `{"a":1,"c":3}`, `{"a":1,"b":[2]}`, `{"b":[2]}`, "{}"]
    )
  })

  it("fails on any other value, without quoting it", () => {
    for (
      const text of ["", "secret", `{"a":"secret"`, `{}{"a":1}`, `{"b":"\xff"}`, JSON.stringify(`{"a":1}`), "4111"]
    ) {
      assert.throws(
        () => maskBytes(Buffer.from(text, "latin1"), { fields: "a" }),
        /^the value is not (valid JSON|a JSON object or array)$/
      )
    }
  })

  it.each([
    ["a new field", `{"id":1,"mail":"x"}`, "id", `{"id":1}`],
    ["a value that became an object", `{"id":{"mail":"x"},"n":[{"mail":"x"}]}`, "id,n", "{}"],
    ["an object that became a string", `{"a":"{\\"mail\\":1}","b":null}`, "a.id,b.id", `{"b":null}`],
    [
      "the rest of each element",
      `{"a":[{"id":1,"mail":"x"},"x"],"n":[1,null]}`,
      "a.id,n",
      `{"a":[{"id":1}],"n":[1,null]}`
    ],
    ["nothing of a whole object", `{"a":{"b":[{"c":1}]},"d":1}`, "a.*", `{"a":{"b":[{"c":1}]}}`]
  ])("with keep, masks %s", (_, text, keep, expected) => assert.strictEqual(maskWith(text, { keep }), expected))

  it("can keep each value's type, and null", () =>
    assert.strictEqual(
      maskWith(`{"s":"x","n":-1.5,"b":true,"z":null,"l":[1],"o":{"n":7}}`, { keep: "id", ...BLANK }),
      `{"s":"AAAA","n":0,"b":false,"z":null,"l":[],"o":{"n":0}}`
    ))

  it("reduces a hash to the integer type that a Connect schema declares, and only then", () => {
    const hashAs = (schema: unknown): number =>
      JSON.parse(maskWith(JSON.stringify({ schema, payload: 41 }), { fields: "payload", ...HASH })).payload
    const whole = hashAs(null)
    assert.isAbove(whole, 2 ** 32)
    assert.deepStrictEqual(
      ["int8", "int16", "int32", "int64"].map((type) => hashAs({ type })),
      [Int8Array.of(whole)[0], Int16Array.of(whole)[0], Int32Array.of(whole)[0], whole]
    )
    for (const schema of ["int8", [], { type: ["int8"] }, { type: "struct", fields: 1 }]) {
      assert.strictEqual(hashAs(schema), whole)
    }
  })

  it("hashes equal values equally, however they are written or listed, and large numbers exactly", () => {
    const text = String.raw`{"a":"é","b":{"c":["\u00e9"]},"m":9007199254740992,"n":9007199254740993}`
    const hashed = JSON.parse(maskWith(text, { fields: "a,b,b.c,m,n", ...HASH }))
    assert.deepStrictEqual(hashed.b.c, [hashed.a])
    assert.notStrictEqual(hashed.m, hashed.n)
    assert.notInclude(maskWith(text, { fields: "a", ...HASH, "hash.secret": `${SECRET}!` }), hashed.a)
  })

  it("masks JSON after a schema id only with the setting", () => {
    const withId = (text: string) => Buffer.concat([Buffer.of(0, 0, 0, 1, 0xff), Buffer.from(text)])
    const params = { keep: "id", "schema.id.prefix": "true" }
    assert.deepStrictEqual(maskBytes(withId(`{"id":1,"a":2}`), params), withId(`{"id":1}`))
    assert.strictEqual(maskWith(`{"id":1,"a":2}`, params), `{"id":1}`)
    assert.throws(() => maskBytes(withId("{}"), { keep: "id" }), /set schema.id.prefix: true/)
    for (const value of [withId("\u0004avro"), Buffer.of(0)]) assert.throws(() => maskBytes(value, params), /not valid/)
  })

  it("keeps the target topic predictable", async () => {
    const specs = [spec("MaskJson", { fields: "a" }), spec("RegexRouter", { regex: ".*", replacement: "all" })]
    assert.strictEqual(predictTargetTopic(buildChain(specs), "orders"), "all")
  })
})

const REMOVED = Symbol("removed")
type Replace = (value: unknown) => unknown

const isObject = (value: unknown): value is object => typeof value === "object" && value !== null

const mapChildren = (value: object, change: (child: unknown, name: string | null) => unknown): unknown =>
  Array.isArray(value)
    ? value.map((child) => change(child, null)).filter((child) => child !== REMOVED)
    : Object.fromEntries(
      Object.entries(value).map(([name, child]) => [name, change(child, name)]).filter(([, child]) => child !== REMOVED)
    )

const blank: Replace = (value) => {
  if (isObject(value)) return Array.isArray(value) ? [] : mapChildren(value, blank)
  return value === null ? null : { string: "AAAA", number: 0 }[typeof value as string] ?? false
}

const hash: Replace = (value) => {
  if (isObject(value)) return mapChildren(value, hash)
  const hex = createHmac("sha256", SECRET).update(String(value)).digest("hex")
  return typeof value === "string" ? hex : typeof value === "number" ? Number(`0x${hex.slice(0, 13)}`) : blank(value)
}

/** The documented rules, on parsed values and their whole paths. */
const applyModel = (document: object, keeps: boolean, paths: ReadonlyArray<string>, replace: Replace): unknown => {
  const visit = (value: object, prefix: string): unknown =>
    mapChildren(value, (child, name) => {
      const path = name === null ? null : prefix + name
      const below = path === null ? prefix : `${path}.`
      const isListed = path !== null && paths.includes(path)
      if (!keeps) return isListed ? replace(child) : isObject(child) ? visit(child, below) : child
      const isPlain = Array.isArray(child) ? !child.some(isObject) : !isObject(child)
      if ((isListed && isPlain) || paths.includes(`${path}.*`)) return child
      if (!paths.some((one) => one.startsWith(below))) return replace(child)
      return isObject(child) ? visit(child, below) : child === null ? null : replace(child)
    })
  return visit(document, "")
}

describe("MaskJson, on random documents", () => {
  const PLANTED = "planted-4111"
  const name = fc.constantFrom("a", "b", "ab", "a.b", "é\"")
  const leaf = fc.oneof(fc.string({ unit: "grapheme" }), fc.integer(), fc.constantFrom(null, true, 1.5e300, "]}\\\""))
  const arbitraryDocument = (key: fc.Arbitrary<string>) =>
    fc.letrec<{ value: unknown; container: object }>((tie) => ({
      value: fc.oneof({ maxDepth: 4, depthSize: "large" }, leaf, tie("container")),
      container: fc.oneof(fc.dictionary(key, tie("value"), { maxKeys: 4 }), fc.array(tie("value"), { maxLength: 3 }))
    })).container
  const path = fc.array(name, { minLength: 1, maxLength: 2 }).map((names) => names.join("."))
  const keptPath = fc.oneof(path, path.map((one) => `${one}.*`))
  const method = fc.constantFrom<readonly [Params, Replace]>(
    [{}, () => REMOVED],
    [{ replacement: "*" }, () => "*"],
    [BLANK, blank],
    [HASH, hash]
  )
  const RUNS = { seed: 20, numRuns: 1_000 }

  it.each([["fields", path], ["keep", keptPath]])(
    "with %s, agrees with a model that parses them",
    async (setting, onePath) => {
      const paths = fc.array(onePath, { minLength: 1, maxLength: 4 })
      await fc.assert(
        fc.property(
          arbitraryDocument(name),
          paths,
          method,
          fc.nat(2),
          (document, listed, [params, replace], indent) => {
            const text = JSON.stringify(document, null, indent)
            assert.deepStrictEqual(
              JSON.parse(maskWith(text, { [setting]: listed.join(), ...params })),
              applyModel(JSON.parse(text), setting === "keep", listed, replace)
            )
          }
        ),
        RUNS
      )
    }
  )

  it("with keep, never passes a field that is added anywhere", async () => {
    const paths = fc.array(path, { minLength: 1, maxLength: 6 })
    await fc.assert(
      fc.property(
        arbitraryDocument(fc.oneof(name, fc.constant("added"))),
        paths,
        method,
        (document, listed, [params]) => {
          const text = JSON.stringify(document, (key, value) => key === "added" ? PLANTED : value)
          assert.notInclude(maskWith(text, { keep: listed.join(), ...params }), PLANTED)
        }
      ),
      RUNS
    )
  })
})
