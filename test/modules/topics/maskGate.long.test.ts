/** A mask that would hide nothing in a topic, in `check` and in a running flow. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { replayDeadLetters } from "../../../src/index.ts"
import { startService } from "../../../src/service/service.ts"
import type { Plain } from "../../kit/configFile.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { DEAD_LETTERS, mirror, withLookup } from "../mirror/transforms/world.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"

const MASK = { transforms: "mask", "transforms.mask.type": "MaskJson", "transforms.mask.fields": "card" }
const [PAID, MASKED, FREE] = [`{"id":1,"card":"4111"}`, `{"id":1}`, `{"id":2}`]
const NESTED = `{"payment":${PAID}}`

const repeat = (value: string, count: number): Array<string> => Array.from({ length: count }, () => value)

const makeWorld = Effect.fnUntraced(
  function*(topics: Readonly<Record<string, ReadonlyArray<string>>>, flow: Plain = {}) {
    const world = yield* makeFlowWorld({ ...MASK, ...flow })
    for (const [topic, values] of Object.entries(topics)) {
      world.east.createTopic(topic, { partitions: 2 })
      if (values.length > 0) world.append(topic, 0, ...values)
    }
    return world
  }
)

/** The refusals of `check`, each of which a run must end with too. */
const listRefusals = Effect.fnUntraced(function*(world: FlowWorld, flow: Plain = {}) {
  const { flows: [checked], ok } = yield* world.check(flow)
  const refusals = checked?.runFindings.filter(({ code }) => code === "mask-hides-nothing") ?? []
  assert.strictEqual(ok, refusals.length === 0, checked?.problems.join())
  const before = world.lines.length
  yield* mirror(world, flow)
  const failure = world.lines.slice(before).find((line) => line.startsWith("failed: ")) ?? ""
  assert.strictEqual(failure === "", ok, failure)
  if (!ok) assert.isTrue(refusals.some(({ message }) => failure.includes(message)), failure)
  return refusals
})

/** The settings that a remedy names after "set". */
const follow = (remedy: { readonly text: string } | undefined): Plain => {
  const [, predicates] = /add (\S+) to predicates/.exec(remedy?.text ?? "") ?? []
  const [, settings = ""] = /\bset (.*)/.exec(remedy?.text ?? "") ?? []
  return { ...predicates && { predicates }, ...Object.fromEntries(settings.split(", ").map((one) => one.split(": "))) }
}

const readMaskTask = Effect.fnUntraced(
  function*(world: FlowWorld, flow: Plain = {}) {
    const service = yield* startService({ ...yield* world.config(flow), http: null }, { untilCaughtUp: false })
    yield* Effect.sleep("20 seconds")
    return (yield* service.status).flows[0]?.control.find(({ task }) => task === "masks")
  },
  Effect.provide(Logger.layer([])),
  Effect.scoped
)

describe("a mask whose fields do not occur in a topic", () => {
  itVirtual.each(
    [
      ["corrected", () => ({ "transforms.mask.fields": "card, payment.card" }), `{"payment":${MASKED}}`],
      ["changed to keep", () => ({ "transforms.mask.fields": undefined, "transforms.mask.keep": "id" }), "{}"],
      ["told to pass it", (remedies: ReadonlyArray<{ readonly text: string }>) => follow(remedies.at(-1)), NESTED]
    ] as const
  )("holds that topic until it is %s", ([, remedy, copy]) =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ orders: [PAID], refunds: repeat(NESTED, 3) })
      const [refusal, ...others] = yield* listRefusals(world)
      assert.isEmpty(others)
      assert.include(refusal?.message, "would hide nothing in refunds: no field is at card in the 3 records tried")
      assert.deepStrictEqual([world.values("east.orders"), world.values("east.refunds")], [[MASKED], []])
      assert.isEmpty(yield* listRefusals(world, remedy(refusal!.remedies)))
      assert.deepStrictEqual(world.values("east.refunds"), repeat(copy, 3))
    }))

  itVirtual.each([
    {},
    { "group.protocol": "consumer" },
    { ordering: "none" },
    DEAD_LETTERS
  ])(
    "holds a topic that was empty at the start, with %j",
    (flow) =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ orders: [] }, flow)
        assert.isEmpty(yield* listRefusals(world))
        yield* world.run
        yield* Effect.sleep("10 seconds")
        for (let round = 0; round < 4; round++) {
          world.append("orders", round % 2, ...repeat(NESTED, 50))
          yield* Effect.sleep("20 seconds")
        }
        assert.isEmpty([...world.values("east.orders"), ...world.values("dead")])
        assert.match(world.lines.join("\n"), /^Warn .*would hide nothing in orders/m)
      })
  )

  itVirtual("is tried on what a user's transform returns", () =>
    Effect.gen(function*() {
      const flow = { transforms: "lookup, mask", "transforms.lookup.type": "provided" }
      const world = yield* makeWorld({ orders: [PAID] }, flow)
      yield* mirror(world).pipe(withLookup(({ value }) => ({ value: `{"payment":${String(value)}}` })))
      assert.match(world.lines.at(-1)!, /^failed: .*would hide nothing in orders/s)
      yield* mirror(world).pipe(withLookup(async (record) => record))
      assert.deepStrictEqual(world.values("east.orders"), [MASKED])
    }))

  itVirtual("keeps dead-lettered records from being replayed", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ orders: [`\0\0\0\0\x01${NESTED}`] }, DEAD_LETTERS)
      yield* mirror(world)
      const replay = (fields: string) =>
        world.config({ "transforms.mask.schema.id.prefix": true, "transforms.mask.fields": fields }).pipe(
          Effect.flatMap((config) => replayDeadLetters(config, { topic: "orders", yes: true })),
          Effect.match({ onSuccess: JSON.stringify, onFailure: ({ message }) => message })
        )
      assert.include(yield* replay("card"), "would hide nothing in orders")
      assert.isEmpty(world.values("east.orders"))
      yield* replay("payment.card")
      assert.deepStrictEqual(world.values("east.orders"), [`\0\0\0\0\x01{"payment":${MASKED}}`])
    }))

  itVirtual("does not hold tombstones, or records that fail", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ orders: ["not JSON"] }, DEAD_LETTERS)
      world.east.append("orders", 1, [{ key: "k", value: null }])
      yield* mirror(world)
      assert.notInclude(world.lines.join(), "would hide nothing")
      assert.match(world.lines.at(-1) ?? "", /^failed: .*"mask" has failed on orders, and has never succeeded there/)
      assert.deepStrictEqual([world.values("east.orders"), world.values("dead")], [["null"], [""]])
    }))
})

describe("a mask whose field is optional", () => {
  itVirtual("lets the topic continue by itself once any partition has the field", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ orders: [FREE] })
      yield* world.run
      yield* world.until("the refusal", () => world.lines.join().includes("would hide nothing"))
      world.append("orders", 1, PAID)
      yield* world.until("both records", () => world.values("east.orders").length === 2)
      assert.deepStrictEqual(world.values("east.orders"), [MASKED, FREE])
    }))

  itVirtual(
    "raises no alarm, also after a restart when the source no longer has the record that matched",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ orders: [...repeat(FREE, 500), PAID, ...repeat(FREE, 200)] })
        assert.isEmpty(yield* listRefusals(world))
        world.east.deleteRecords("orders", 0, 701)
        world.append("orders", 0, ...repeat(FREE, 300))
        assert.strictEqual((yield* readMaskTask(world))?.state, "ok")
        assert.lengthOf(world.values("east.orders"), 1_001)
        assert.isEmpty(yield* listRefusals(world))
        assert.notInclude(world.lines.join(), `transform "mask"`)

        // The stored match says nothing about another path.
        world.append("orders", 0, PAID)
        assert.lengthOf(yield* listRefusals(world, { "transforms.mask.fields": "Card" }), 1)
        assert.lengthOf(world.values("east.orders"), 1_001)
      })
  )
})
