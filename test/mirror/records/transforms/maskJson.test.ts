import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { buildChain } from "../../../../src/mirror/records/transforms/build.ts"
import { makeBuiltin } from "../../../../src/mirror/records/transforms/builtin.ts"
import { maskJson } from "../../../../src/mirror/records/transforms/maskJson.ts"
import { predictTargetTopic } from "../../../../src/mirror/records/transforms/routed.ts"

const mask = (text: string, fields: string, replacement?: string) =>
  maskJson(Buffer.from(text), fields.split(","), replacement).toString()

const spec = (type: string, params: Readonly<Record<string, string>>) => ({
  name: "t",
  type,
  params: new Map(Object.entries(params)),
  predicate: null,
  negate: false
})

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
        () => maskJson(Buffer.from(text, "latin1"), ["a"], "*"),
        /^the value is not (valid JSON|a JSON object or array)$/
      )
    }
  })

  it("rejects a path in a syntax that would match nothing", () => {
    for (const fields of [",", "$.a", "a[0].b", "a.*", "a..b"]) {
      assert.throws(() => makeBuiltin(spec("MaskJson", { fields })), /transforms\.t\.fields: is .*allowed: dotted/)
    }
  })

  it("keeps the target topic predictable", async () => {
    const specs = [spec("MaskJson", { fields: "a" }), spec("RegexRouter", { regex: ".*", replacement: "all" })]
    assert.strictEqual(predictTargetTopic(await Effect.runPromise(buildChain(specs)), "orders"), "all")
  })
})
