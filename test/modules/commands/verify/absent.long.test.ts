import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { renderVerify } from "../../../../src/cli/verifyCommand.ts"
import * as library from "../../../../src/index.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { errorReply } from "../../../kit/registry.ts"
import { withLookup } from "../../mirror/transforms/world.ts"
import { framed, makeWorld } from "../../sync/schemas/world.ts"

const EMAIL = "ada@example.com"
const MASK = {
  transforms: "mask",
  "transforms.mask.type": "Mask",
  "transforms.mask.key": "keep",
  "transforms.mask.keep": "id"
}
const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))
const ORDER = { value: json({ id: 1, email: EMAIL, ill: true, debt: 0, note: `write to ${EMAIL}` }) }

type Records = Parameters<Effect.Success<ReturnType<typeof makeWorld>>["write"]>[1]

const mirror = Effect.fnUntraced(function*(flow: Plain, records: Records) {
  const world = yield* makeWorld({ "group.protocol": "consumer", "schemas.mode": "off", ...flow }, { kip848: true })
  const fields = ["id", "email"].map((name) => ({ name, type: "string" }))
  world.from.add("orders-value", { schema: JSON.stringify({ type: "record", name: "Order", fields }) })
  world.write("orders", records)
  yield* world.runAs({}, { untilCaughtUp: true })
  const prove = Effect.fnUntraced(function*(absent: ReadonlyArray<string>, changes: Plain = {}) {
    const report = yield* library.verify(yield* world.config(changes), { absent })
    const text = renderVerify(report)
    assert.notInclude(text + JSON.stringify(report), EMAIL)
    return { equal: report.equal, text }
  })
  return { ...world, prove }
})

describe("verify --absent", () => {
  it.live("proves a masked copy, also where a value was blank already, and fails for a path that matches nothing", () =>
    Effect.gen(function*() {
      const { prove } = yield* mirror(MASK, [ORDER, {}])
      const proven = yield* prove(["email", "ill", "debt"])
      assert.isTrue(proven.equal, proven.text)
      assert.include(proven.text, "Absent: email, ill, debt. Equal. 2 records")
      const mistyped = yield* prove(["email", "emial"])
      assert.isFalse(mistyped.equal)
      assert.match(mistyped.text, /no copied record has a value at emial[^]*NOT proven absent: email, emial\. Equal/)
    }))

  it.live.each<readonly [string, Plain, Records[number], string, string]>([
    ["a flow without a mask", {}, ORDER, "email", "value"],
    ["a kept note", { ...MASK, "transforms.mask.keep": "id, note" }, ORDER, "email", "value"],
    [
      "a kept note with escapes",
      { ...MASK, "transforms.mask.keep": "id, note" },
      { value: Buffer.from(String.raw`{"id":1,"name":"Jos\u00e9 Mart\u00ed","note":"call Jos\u00e9 Mart\u00ed"}`) },
      "name",
      "value"
    ],
    [
      "a kept map's key",
      { ...MASK, "transforms.mask.keep": "id, seen.*" },
      { value: json({ id: 1, debts: { cus_Nq3xYz: 0 }, seen: { cus_Nq3xYz: true } }) },
      "debts",
      "value"
    ],
    ["a kept boolean", { ...MASK, "transforms.mask.keep": "id, ill" }, ORDER, "ill", "value"],
    ["a kept key", MASK, { ...ORDER, key: Buffer.from(EMAIL) }, "email", "key"],
    [
      "a kept header",
      { ...MASK, "transforms.mask.headers": "user" },
      { ...ORDER, headers: [{ key: Buffer.from("user"), value: Buffer.from(EMAIL) }] },
      "email",
      "headers"
    ],
    [
      "an Avro field, with translated ids",
      { ...MASK, "schemas.mode": "translate-ids" },
      { value: framed(1, `\x1e${EMAIL}`.repeat(2)) },
      "email",
      "value"
    ]
  ])("finds the leak through %s", ([, flow, record, path, part]) =>
    Effect.gen(function*() {
      const { equal, text } = yield* (yield* mirror(flow, [{ value: json({ id: 0 }) }, record])).prove([path])
      assert.isFalse(equal)
      assert.include(text, `${path} of orders-0 offset 1 is in the ${part} of its copy`)
      assert.include(text, `NOT absent: ${path}. Equal.`)
    }))

  it.live("says that it has not searched the dead-letter topic", () =>
    Effect.gen(function*() {
      const { prove } = yield* mirror({ ...MASK, "errors.deadletterqueue.topic.name": "dead" }, [ORDER])
      const { equal, text } = yield* prove(["email"])
      assert.isTrue(equal, text)
      assert.include(text, "Absent: email. Dead-letter topics were not searched: dead. Equal.")
    }))

  it.live("proves nothing about copies from before the mask", () =>
    Effect.gen(function*() {
      const { equal, text } = yield* (yield* mirror({}, [ORDER])).prove(["email"], MASK)
      assert.isFalse(equal)
      assert.include(text, "NOT proven absent: email, because that needs an equal copy. NOT equal.")
    }))

  it.live("proves nothing about a record that it cannot read", () =>
    Effect.gen(function*() {
      const { from, prove } = yield* mirror({}, [{ value: framed(1, "\x027\x00") }, { value: Buffer.from(EMAIL) }])
      assert.match(
        (yield* prove(["email"])).text,
        /offset 1 could not be searched: the value is not valid JSON[^]*NOT proven/
      )
      from.intercept = () => errorReply(40301, "no")
      assert.match(
        (yield* prove(["email"])).text,
        /offset 0 could not be searched: schema id 1 cannot be read[^]*NOT proven/
      )
    }))

  it.live("proves nothing about a transform that it does not call", () =>
    Effect.gen(function*() {
      const flow = {
        transforms: "lookup",
        "transforms.lookup.type": "provided",
        "transforms.lookup.deterministic": false
      }
      const { equal, text } = yield* (yield* mirror(flow, [ORDER])).prove(["email"])
      assert.isFalse(equal)
      assert.include(text, "because a transform is not deterministic")
    }).pipe(withLookup((record) => record)))
})
