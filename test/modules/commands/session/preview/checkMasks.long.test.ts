/** What `check` learns by giving the masks the records of each topic. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import type { Plain } from "../../../../kit/configFile.ts"
import { checkService } from "../../../../kit/reports.ts"
import { itVirtual } from "../../../../kit/virtualTime.ts"
import { SECRET } from "../../../mirror/transforms/fields/steps.ts"
import { DEAD_LETTERS, mirror } from "../../../mirror/transforms/world.ts"
import { type FlowWorld, makeFlowWorld } from "../../../service/flowWorld.ts"

const ENTRY = { keep: ["id"], key: "keep" }
const ORDER = `{"id":1,"card":"4111"}`

const withTable = (topics: Plain): Plain => ({
  transforms: "mask",
  "transforms.mask.type": "Mask",
  "transforms.mask.topics": topics,
  "transforms.mask.hash.secret": SECRET,
  partitioning: "key"
})

type Content = string | { readonly key: string; readonly value: string | null }

const makeWorld = Effect.fnUntraced(function*(topics: Readonly<Record<string, ReadonlyArray<Content>>>) {
  const world = yield* makeFlowWorld()
  for (const [topic, records] of Object.entries(topics)) {
    world.east.createTopic(topic)
    world.east.append(topic, 0, records.map((one) => typeof one === "string" ? { value: one } : one))
  }
  return world
})

const check = Effect.fnUntraced(function*(world: FlowWorld, flow: Plain, sample?: number) {
  const report = yield* checkService(yield* world.config(flow), { sample })
  const findings = report.flows[0]!.runFindings.filter(({ code }) => /^(mask|transform)-/.test(code))
  return { ok: report.ok, report, findings, codes: findings.map(({ code }) => code) }
})

describe("check, on records that a mask cannot read", () => {
  itVirtual.each(
    [
      ["plain text", "card 4111", /the value is not valid JSON/],
      [
        "Avro without a registry",
        "\0\0\0\0\x07\x084111",
        /has a schema id, but the source cluster has no schema.registry.url/
      ]
    ] as const
  )("fails for a topic of %s, and so does a run that mirrors the others", ([, value, why]) =>
    Effect.gen(function*() {
      for (const handling of [{}, DEAD_LETTERS]) {
        const world = yield* makeWorld({ orders: [ORDER], notes: [value, value, { key: "k", value: null }] })
        const flow = { ...withTable({ ".*": ENTRY }), ...handling }
        const { codes, findings, ok, report } = yield* check(world, flow)
        assert.deepStrictEqual([ok, codes, findings[0]?.subject.name], [false, ["transform-fails"], "notes"])
        assert.match(findings[0]!.message, why)
        assert.notMatch(JSON.stringify(report), /card 4111|\\b4111/)
        yield* mirror(world, flow)
        assert.match(world.lines.at(-1)!, /^failed: .*notes/s)
        assert.deepStrictEqual(world.values("east.orders"), [`{"id":1}`])
        assert.isTrue((yield* check(world, { ...flow, ...withTable({ ".*": ENTRY, notes: "public" }) })).ok)
      }
    }))

  itVirtual("warns of a bad record among good ones, until the flow has passed it", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ orders: [ORDER, "card 4111", ORDER] })
      const flow = { ...withTable({ orders: ENTRY }), ...DEAD_LETTERS }
      const { findings, ok } = yield* check(world, flow)
      assert.isTrue(ok)
      assert.match(findings[0]!.message, /fails on 1 of the 3 records tried in orders. At offset 1 of partition 0/)
      yield* mirror(world, flow)
      assert.isEmpty((yield* check(world, flow)).findings)
    }))
})

describe("check, on a topic without an entry", () => {
  itVirtual("lists the paths of its records only with a sample", () =>
    Effect.gen(function*() {
      const envelope = `{"schema":{"type":"struct","fields":[]},"payload":{"id":1}}`
      const world = yield* makeWorld({
        orders: [ORDER],
        carts: [`{"items":[{"sku":1,"tags":["a"]}],"owner":{"name":"Ada"}}`, `{"note":null}`, "text"],
        rows: [envelope]
      })
      const listMessages = (sample?: number) =>
        Effect.map(
          check(world, withTable({ orders: ENTRY }), sample),
          ({ findings }) => findings.map(({ message }) => message).join("\n")
        )
      assert.notInclude(yield* listMessages(), "owner")
      assert.match(
        yield* listMessages(1),
        /the paths items.sku, items.tags, owner.name, note\n.*the paths schema.\*, payload.id$/
      )
    }))
})

describe("check, on the types of masked fields", () => {
  const UUID = "f47ac10b-58cc-4372-a567-0e02b2c3d479"
  const toEnvelope = (name: string, schema: Plain, value: unknown): string =>
    JSON.stringify({ schema: { type: "struct", fields: [{ field: name, ...schema }] }, payload: { [name]: value } })
  const hashing = (name: string, more: Plain = {}): Plain => ({
    keep: "schema.*",
    "hash.fields": `payload.${name}`,
    key: "keep",
    ...more
  })

  itVirtual(
    "warns if a key does not join with a field that has its value, until key.format is set",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({
          customers: [{ key: UUID, value: `{"id":1}` }],
          orders: [toEnvelope("buyer", { type: "string", name: "io.debezium.data.Uuid" }, UUID)]
        })
        const toFlow = (format: Plain) =>
          withTable({ customers: { ...ENTRY, key: "hash", ...format }, orders: hashing("buyer") })
        const { findings, ok, report } = yield* check(world, toFlow({}))
        assert.isTrue(ok)
        assert.match(
          findings[0]!.message,
          /^payload.buyer in orders \(uuid\) and the key of customers \(string\) seem to hold/
        )
        assert.notInclude(JSON.stringify(report), UUID)
        assert.isEmpty((yield* check(world, toFlow({ "key.format": "uuid" }))).findings)
      })
  )

  itVirtual(
    "warns if an id and a reference to it have different types, but not for the ids of two topics",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({
          "shop.customers": [toEnvelope("id", { type: "int32" }, 7)],
          "shop.invoices": [toEnvelope("id", { type: "int64" }, 7)],
          "shop.orders": [toEnvelope("customer_id", { type: "int64" }, 9)]
        })
        const flow = withTable({ "shop.customers|shop.invoices": hashing("id"), "shop.orders": hashing("customer_id") })
        const { findings } = yield* check(world, flow)
        assert.lengthOf(findings, 1)
        assert.match(
          findings[0]!.message,
          /^payload.customer_id in shop.orders \(64-bit\) and payload.id in shop.customers \(32-bit\)/
        )
      })
  )

  itVirtual("names a blanked field of an unknown type", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({
        rows: [toEnvelope("shape", { type: "string", name: "io.debezium.data.Novel" }, "x")]
      })
      const { findings } = yield* check(world, withTable({ rows: { keep: "schema.*", key: "keep" } }))
      assert.match(findings[0]!.message, /^payload.shape in rows has the type io.debezium.data.Novel/)
    }))
})
