/** Whole flows with `Mask`, between in-memory clusters and registry doubles. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { checkService } from "../../../../src/index.ts"
import { errorReply } from "../../../kit/registry.ts"
import { framed, makeWorld } from "../../sync/schemas/world.ts"
import { DEAD_LETTERS, withLookup } from "./world.ts"

const record = (name: string, ...fields: ReadonlyArray<string>) => ({
  schema: JSON.stringify({ type: "record", name, fields: fields.map((field) => ({ name: field, type: "string" })) })
})

const MASK = {
  "group.protocol": "consumer",
  transforms: "mask",
  "transforms.mask.type": "Mask",
  "transforms.mask.keep": "id",
  "transforms.mask.key": "keep"
}

const makeMaskedWorld = (flow: Parameters<typeof makeWorld>[0]) =>
  Effect.map(makeWorld({ ...MASK, ...flow }, { kip848: true }), (world) => {
    const { id } = world.from.add("orders-value", record("Order", "id", "card"))
    // With translate-ids, the orders get this id on the target. Read with this schema, their cards would pass.
    world.from.add("other-value", record("Other", "card", "id"))
    const readBodies = () => world.records("east.orders").map(({ value }) => value?.toString("latin1", 5))
    return { ...world, order: { value: framed(id, "\x027\x084111") }, readBodies }
  })

const MASKED = "\x027\0"

describe("a flow with Mask", () => {
  it.live.each(["off", "translate-ids"])(
    "reads the source's schema once, with schemas.mode: %s",
    (mode) =>
      Effect.gen(function*() {
        const world = yield* makeMaskedWorld({ "schemas.mode": mode })
        world.write("orders", [world.order, {}, world.order])
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(world.readBodies(), [MASKED, undefined, MASKED])
        assert.deepStrictEqual(world.lines.filter((line) => /retry/.test(line)), [])
        if (mode === "off") {
          assert.deepStrictEqual(world.from.requests.map(({ path }) => path), ["/schemas/ids/1?subject=orders-value"])
        }
        assert.isTrue((yield* world.verify()).equal)
      })
  )

  it.live("reads each topic with the schemas of its own context, which may have the ids and the subjects of another", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld({ "schemas.mode": "off", topics: ["orders", "people"] })
      world.from.add("person", record("Person", "id", "card"))
      world.from.add(":.crm:person", record("Person", "card", "id"), { id: 7 })
      const references = [{ name: "Person", subject: "person", version: 1 }]
      // In the default context, this is the id of the orders.
      world.from.add(":.crm:people-value", { schema: `"Person"`, references }, { id: 1 })
      world.write("orders", [world.order])
      world.write("people", [{ value: framed(1, "\x084111\x027") }])
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.deepStrictEqual(world.readBodies(), [MASKED])
      assert.deepStrictEqual(world.records("east.people").map(({ value }) => value?.toString("latin1", 5)), ["\0\x027"])
    }))

  it.live("finds the source's schema after a module has seen the translated id", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld({ transforms: "lookup, mask", "transforms.lookup.type": "provided" })
      world.write("orders", [world.order, world.order])
      yield* world.runAs({}, { untilCaughtUp: true }).pipe(withLookup((one) => one))
      assert.deepStrictEqual(world.readBodies(), [MASKED, MASKED])
    }))

  it.live.each(
    [
      ["is down", errorReply(50001, "down"), /schema id 1 cannot be read: .*unavailable/],
      ["denies access", errorReply(40301, "no"), /schema id 1 cannot be read: .*grant the permission/]
    ] as const
  )(
    "holds a record while the registry %s, and fails one with an unknown id",
    ([, reply, message]) =>
      Effect.gen(function*() {
        const world = yield* makeMaskedWorld({ "schemas.mode": "off", ...DEAD_LETTERS })
        world.from.intercept = () => reply
        world.write("orders", [world.order, { value: framed(99, "4111") }, world.order])
        yield* Effect.forkScoped(world.runAs({}, { untilCaughtUp: false }))
        yield* world.untilLogged(message)
        assert.deepStrictEqual([world.readBodies(), world.records("dead")], [[], []])
        assert.isFalse((yield* world.verify()).equal)
        world.from.intercept = () => undefined
        yield* Effect.all([world.untilCount("east.orders", 2), world.untilCount("dead", 1)])
        assert.deepStrictEqual(world.readBodies(), [MASKED, MASKED])
        assert.deepStrictEqual(world.records("dead").map(({ key, value }) => `${key} ${value}`), ["orders-0@1 "])
      })
  )

  it.live("mirrors other topics while the registry does not respond", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld({ "schemas.mode": "off", topics: ["orders", "events"] })
      world.from.intercept = () => "hang"
      world.write("orders", [world.order])
      world.write("events", [{ value: Buffer.from(`{"id":1,"card":4111}`) }])
      yield* Effect.forkScoped(world.runAs({}, { untilCaughtUp: false }))
      yield* world.untilCount("east.events", 1)
      world.from.intercept = () => undefined
      yield* world.untilCount("east.orders", 1)
      assert.deepStrictEqual(world.readBodies(), [MASKED])
    }))
})

it.live("check and the flow warn of a filter whose field is in no record", () =>
  Effect.gen(function*() {
    const world = yield* makeMaskedWorld({
      transforms: "only, mask",
      "transforms.only.type": "Filter",
      "transforms.only.predicate": "ours",
      "transforms.only.negate": true,
      predicates: "ours",
      "predicates.ours.type": "FieldMatches",
      "predicates.ours.field": "di",
      "predicates.ours.pattern": "7"
    })
    world.write("orders", Array.from({ length: 10 }, () => world.order))
    const check = (flow = {}) =>
      Effect.map(
        Effect.flatMap(world.config(flow), (config) => checkService(config)),
        (report) => JSON.stringify(report)
      )
    const warning = /predicates.ours is false for all of east.orders: no plain value was at di in 10/
    assert.match(yield* check(), warning)
    assert.notInclude(yield* check({ "predicates.ours.field": "id" }), "mask-path-unmatched")
    yield* world.runAs({}, { untilCaughtUp: true })
    assert.match(world.lines.join("\n"), warning)
  }))
