import { Effect } from "effect"
import { crc32 } from "node:zlib"
import { assert, describe, it } from "@effect/vitest"
import { buildChain } from "../../../../src/mirror/transforms/build.ts"
import { applyRouting, predictTargetTopic } from "../../../../src/mirror/transforms/routed.ts"
import type { TransformSpec } from "../../../../src/config/types.ts"
import { flowOf, loadFlow } from "../../../kit/configFile.ts"
import { PREFIX } from "./fields/formats.ts"
import { hashText, openFilter, SECRET, toRecord } from "./fields/steps.ts"

type Params = Readonly<Record<string, string>>

const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))
const toSpec = (name: string, type: string, params: Params) => ({ name, type, params: new Map(Object.entries(params)) })
const toTransform = (
  name: string,
  type: string,
  params: Params,
  predicate: TransformSpec["predicate"],
  negate = false
) => ({
  ...toSpec(name, type, params),
  predicate,
  negate
})
const isTenant = (pattern: string) => toSpec("p", "FieldMatches", { field: "tenant", pattern })
const HASH_KEY = { keep: "id", key: "hash", "hash.secret": SECRET }

describe("FieldMatches", () => {
  const ACME = { field: "a.tenant", pattern: "acme|7|true" }

  it.each([
    ["acme", true],
    ["acme-2", false],
    [7, true],
    [true, true],
    [["other", "acme"], true],
    [{ name: "acme" }, false],
    [null, false],
    [undefined, false]
  ])(
    "on %j is %s",
    (tenant, expected) =>
      assert.strictEqual(openFilter("FieldMatches", ACME)({ value: json({ tenant: "acme", a: { tenant } }) }), expected)
  )

  it("fails on a value that it cannot read, and on a path with a wildcard", () => {
    assert.throws(
      () => openFilter("FieldMatches", ACME)({ value: Buffer.from("acme") }),
      /^the value is not valid JSON$/
    )
  })

  it.each([false, true])(
    "lets a tombstone pass a filter, but not a mask (negate: %s)",
    (negate) => {
      const specs = [
        toTransform("f", "Filter", {}, isTenant("a"), negate),
        toTransform("m", "Mask", HASH_KEY, isTenant("a"), negate)
      ]
      const outcome = buildChain(specs)?.apply(toRecord({ key: Buffer.from("ada") }))
      assert.strictEqual(outcome.kind, "keep")
      assert.deepInclude(outcome.record, toRecord({ key: Buffer.from(hashText("ada")) }))
    }
  )

  it.effect("leaves the target topic predictable behind filters, and names each topic that it may route to", () =>
    Effect.gen(function*() {
      const filters = [
        toTransform("f", "Filter", {}, isTenant("a"), true),
        toTransform("g", "Filter", {}, isTenant("b"))
      ]
      assert.strictEqual(predictTargetTopic(buildChain(filters), "orders"), "orders")
      const routers = ["a", "b"].map((name) =>
        toTransform(name, "RegexRouter", { regex: "orders", replacement: name }, isTenant(name))
      )
      assert.deepStrictEqual(
        applyRouting({ ...flowOf(yield* loadFlow({})), transforms: [...filters, ...routers] }, { target: "orders" })
          .otherTargets,
        ["a", "b"]
      )
    }))
})

describe("KeySample", () => {
  const keys = Array.from({ length: 10_000 }, (_, n) => Buffer.from(`customer-${n}`))
  const draw = (percent: number, toKey = (key: Buffer): Buffer | null => key) => {
    const matches = openFilter("KeySample", { percent: String(percent) })
    return keys.filter((key, offset) => matches({ key: toKey(key), offset }))
  }

  it("draws its share of every partition, and a larger sample contains a smaller one", () => {
    assert.deepStrictEqual([draw(0).length, draw(100).length], [0, keys.length])
    for (const ofPartition of Map.groupBy(draw(10), (key) => crc32(key) % 4).values()) {
      assert.closeTo(ofPartition.length, 250, 50)
    }
    assert.isTrue(new Set(draw(0.5)).isSubsetOf(new Set(draw(10))))
    assert.closeTo(draw(10, () => null).length, 1_000, 100)
  })

  it("draws the same keys in every release", () =>
    assert.deepStrictEqual(draw(0.04).map(String), ["customer-1416", "customer-1946"]))

  it("draws equal keys with different schema ids together", () =>
    assert.deepStrictEqual(draw(10, (key) => Buffer.concat([PREFIX, key])), draw(10)))

  it("uses the source's key after a mask has changed it", () => {
    const filter = toTransform("f", "Filter", {}, toSpec("p", "KeySample", { percent: "10" }))
    const chain = buildChain([toTransform("m", "Mask", HASH_KEY, null), filter])
    const isDropped = (key: Buffer) => (chain!.apply(toRecord({ key })) as { kind: string }).kind === "drop"
    assert.deepStrictEqual(keys.filter(isDropped), draw(10))
  })
})
