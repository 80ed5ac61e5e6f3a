import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { sharedSettings } from "../../../src/flow/control/sharedSettings.ts"
import { flowOf, loadFlow, loadText, type Plain } from "../../kit/configFile.ts"

const SECRET = "sixteen-or-more-characters"
const MASK = { transforms: "m", "transforms.m.type": "Mask", partitioning: "key" }

const loadMask = (params: Plain, flow: Plain = {}) =>
  loadFlow({
    ...MASK,
    ...Object.fromEntries(Object.entries(params).map(([key, value]) => [`transforms.m.${key}`, value])),
    ...flow
  })

describe("a Mask's table", () => {
  const HASHED = { topics: { a: { key: "hash" } }, "hash.secret": SECRET }
  const TOMBSTONES = { predicates: "p", "predicates.p.type": "RecordIsTombstone" }

  it.effect.each<readonly [Plain, RegExp, Plain?]>([
    [{ topics: "orders" }, /m.topics is "orders".*a map from patterns/],
    [{ topics: {} }, /m.topics is empty/],
    [{ topics: { a: "Public " } }, /m.topics.a is "Public ".*public, or a map/],
    [{ topics: { a: null } }, /m.topics.a is empty/],
    [{ topics: { "*": "public" } }, /m.topics.\* is not a regular expression/],
    [{ topics: { a: { keep: "id" } } }, /m.topics.a.key is missing/],
    [{ topics: { a: { key: "keep", kepe: "id" } } }, /m.topics.a.kepe is not a parameter.*"keep"/],
    [{ topics: { a: { key: "keep", keep: ["items[0]"] } } }, /m.topics.a.keep is /],
    [{ topics: { a: { key: "keep", "key.format": "long" } } }, /m.topics.a.key.format has no effect/],
    [{ ...HASHED, topics: { a: { key: "hash", "key.format": "int64" } } }, /m.topics.a.key.format is "int64"/],
    [{ topics: { a: { key: "hash" } } }, /m.hash.secret is missing: the entry for a/],
    [{ topics: { a: "public" }, keep: "id" }, /m.keep cannot be combined with topics/],
    [HASHED, /m.topics.a.key is "hash", which changes the keys/, { partitioning: undefined }],
    [{ ...HASHED, predicate: "p", negate: true }, /m.predicate exempts some records.*real keys/, TOMBSTONES],
    [
      { keep: "id", key: "hash", "hash.secret": SECRET, predicate: "p", negate: true },
      /m.predicate exempts/,
      TOMBSTONES
    ]
  ])("rejects %j", ([params, message, flow]) =>
    Effect.gen(function*() {
      const { config, lines } = yield* loadMask(params, flow)
      assert.isNull(config)
      assert.lengthOf(lines, 1, lines.join("\n"))
      assert.match(lines[0]!, message)
      assert.notInclude(lines[0], SECRET)
    }))

  it.effect("names the missing brackets of a list", () =>
    Effect.gen(function*() {
      const { lines } = yield* loadText(`
clusters: { east: { bootstrap.servers: "e:1" }, west: { bootstrap.servers: "w:1" } }
flows:
  - source: east
    target: west
    transforms: [m]
    transforms.m.type: Mask
    transforms.m.topics:
      orders: { keep: id, total, key: keep }`)
      assert.match(
        lines.join(),
        /orders.total is not a parameter of a topic's entry; between \{ \}, put a list in brackets/
      )
    }))

  it.effect("is the same for the processes of a flow in any order, and differs by any entry", () =>
    Effect.gen(function*() {
      const describeTable = (topics: Plain) =>
        Effect.map(loadMask({ topics }), (loaded) => sharedSettings(flowOf(loaded), "east")["transforms"])
      const first = yield* describeTable({ a: { keep: "id", key: "keep" }, b: "public" })
      assert.strictEqual(yield* describeTable({ b: "public", a: { key: "keep", keep: ["id"] } }), first)
      assert.notStrictEqual(yield* describeTable({ a: { keep: "name", key: "keep" }, b: "public" }), first)
    }))
})
