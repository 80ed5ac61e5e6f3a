/** Nothing leaves a flow that masks unless its file has named it, and `check` says so before `run`. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { parse } from "yaml"
import { renderCheck } from "../../../src/cli/checkCommand.ts"
import type { Plain } from "../../kit/configFile.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { hashText, SECRET } from "../mirror/transforms/fields/steps.ts"
import { DEAD_LETTERS, mirror, readTarget, withLookup } from "../mirror/transforms/world.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"

const [PAID, MASKED, FREE] = [`{"id":1,"card":"4111"}`, `{"id":1}`, `{"id":2}`]
const ENTRY = { keep: ["id"], key: "keep" }

const toMask = (name: string, params: Plain): Plain =>
  Object.fromEntries(
    Object.entries({ type: "Mask", ...params }).map(([key, value]) => [`transforms.${name}.${key}`, value])
  )

const toPredicate = (name: string, params: Plain): Plain =>
  Object.fromEntries(Object.entries(params).map(([key, value]) => [`predicates.${name}.${key}`, value]))

const withTable = (topics: Plain): Plain => ({ transforms: "mask", ...toMask("mask", { topics }) })

const withPredicate = (predicate: Plain, params: Plain = ENTRY): Plain => ({
  transforms: "mask",
  ...toMask("mask", { ...params, predicate: "p" }),
  predicates: "p",
  ...toPredicate("p", predicate)
})

const only = (pattern: string, params?: Plain): Plain => withPredicate({ type: "TopicNameMatches", pattern }, params)

const makeWorld = Effect.fnUntraced(function*(topics: Readonly<Record<string, ReadonlyArray<string>>>) {
  const world = yield* makeFlowWorld()
  for (const [topic, values] of Object.entries(topics)) {
    world.east.createTopic(topic)
    if (values.length > 0) world.append(topic, 0, ...values)
  }
  return world
})

/** The refusals of `check`, with which a run must end too. */
const listRefusals = Effect.fnUntraced(function*(world: FlowWorld, flow: Plain) {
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

type Remedy = { readonly text: string } | undefined

const readEntry = (remedy: Remedy): Plain => parse(/ add (.*) to transforms/.exec(remedy!.text)![1]!)

const readSettings = (remedy: Remedy): Plain =>
  parse(/\bset (.*?) to (mask|let) /i.exec(remedy!.text)![1]!.replace(" and ", "\n"))

describe("a mask with a table", () => {
  itVirtual("masks each topic by its own entry, whose name wins over a pattern", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ orders: [PAID], cards: [PAID], "ref-a": ["any text"], "ref-staff": [PAID] })
      const flow = withTable({ "ref-.*": "public", "orders|ref-staff": ENTRY, cards: { keep: "card", key: "keep" } })
      assert.isEmpty(yield* listRefusals(world, flow))
      assert.deepStrictEqual(
        ["orders", "cards", "ref-a", "ref-staff"].flatMap((topic) => world.values(`east.${topic}`)),
        [MASKED, `{"card":"4111"}`, "any text", MASKED]
      )
      assert.match(
        renderCheck(yield* world.check(flow)),
        /ref-a +east.ref-a +1 +none\n +ref-staff +east.ref-staff +1 +mask/
      )
    }))

  itVirtual.each([[0, "{}"], [1, PAID]] as const)(
    "leaves out a topic without an entry, until remedy %i is pasted",
    ([n, copy]) =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ "shop.orders": [FREE], "shop-orders": [PAID] })
        const table = { "shop.orders": "public" }
        const [refusal, ...others] = yield* listRefusals(world, withTable(table))
        assert.isEmpty(others)
        assert.strictEqual(
          refusal?.message,
          "shop-orders is not mirrored, because transforms.mask.topics has no entry for it"
        )
        assert.deepStrictEqual([world.values("east.shop.orders"), world.values("east.shop-orders")], [[FREE], []])
        assert.isEmpty(yield* listRefusals(world, withTable({ ...table, ...readEntry(refusal?.remedies[n]) })))
        assert.deepStrictEqual(world.values("east.shop-orders"), [copy])
      })
  )

  itVirtual.each(["share", "consumer"])(
    "leaves out a topic that is created while a flow in %s mode runs",
    (protocol) =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ orders: [PAID] })
        yield* world.runAs({ ...withTable({ orders: ENTRY }), "group.protocol": protocol })
        yield* world.until("the first copy", () => world.values("east.orders").length === 1)
        world.east.createTopic("refunds")
        world.append("refunds", 0, PAID)
        yield* world.until("the refusal", () => world.lines.join().includes("has no entry for it"))
        world.append("orders", 0, PAID)
        yield* world.until("the second copy", () => world.values("east.orders").length === 2)
        assert.isEmpty(world.values("east.refunds"))
      })
  )

  itVirtual("leaves out a topic that two patterns match, until it has its own entry", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "ref-staff": [PAID] })
      const table = { "ref-.*": "public", ".*-staff": ENTRY }
      const [refusal] = yield* listRefusals(world, withTable(table))
      assert.include(refusal?.message, "both .*-staff and ref-.* match it")
      assert.isEmpty(yield* listRefusals(world, withTable({ ...table, "ref-staff": ENTRY })))
      assert.deepStrictEqual(world.values("east.ref-staff"), [MASKED])
    }))

  itVirtual(
    "selects by the source's name, whatever topic a router or a user's transform has chosen",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ orders: [PAID], prices: [FREE] })
        const flow = {
          ...withTable({ orders: ENTRY, prices: "public" }),
          transforms: "lookup, mask",
          "transforms.lookup.type": "provided"
        }
        yield* mirror(world, flow).pipe(withLookup(async (record) => ({ ...record, topic: "east.prices" })))
        assert.sameMembers([...world.values("east.prices")], [MASKED, FREE])
      })
  )
})

describe("a mask with a predicate on the topic", () => {
  itVirtual.each([ENTRY, { type: "MaskJson", fields: "card" }])(
    "leaves out each topic that no mask selects, until the file names it: %j",
    (params) =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ orders: [PAID], prices: [FREE], rates: [FREE] })
        const mistaken = only("orders", params)
        const [refusal] = yield* listRefusals(world, mistaken)
        assert.strictEqual(
          refusal?.message,
          "orders is not mirrored, because no mask selects it. The predicates see it as east.orders"
        )
        assert.isEmpty([...world.values("east.orders"), ...world.values("east.prices")])

        const corrected = { ...mistaken, ...readSettings(refusal?.remedies[0]) }
        const others = yield* listRefusals(world, corrected)
        assert.deepStrictEqual(others.map(({ subject }) => subject.name), ["prices", "rates"])
        assert.deepStrictEqual([world.values("east.orders"), world.values("east.prices")], [[MASKED], []])

        assert.include(others[0]?.remedies[1]?.text, "Add named to transforms")
        const named = { ...corrected, transforms: "mask, named", ...readSettings(others[0]?.remedies[1]) }
        world.append("orders", 0, PAID)
        assert.isEmpty(yield* listRefusals(world, named))
        assert.deepStrictEqual([world.values("east.orders"), world.values("east.rates")], [[MASKED, MASKED], [FREE]])
      })
  )

  itVirtual("takes the name that a router has given the topic", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ orders: [PAID] })
      const router = {
        transforms: "merge, mask",
        ...toMask("merge", { type: "RegexRouter", regex: ".*", replacement: "sales" })
      }
      const [refusal] = yield* listRefusals(world, { ...only("east[.]orders"), ...router })
      assert.include(refusal?.message, "see it as sales")
      assert.isEmpty(yield* listRefusals(world, { ...only("sales"), ...router }))
      assert.deepStrictEqual(world.values("sales"), [MASKED])
    }))

  itVirtual("exempts a topic by a negated predicate only if every mask has one", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ orders: [PAID], prices: [FREE] })
      const exempting = only("east[.]prices", { ...ENTRY, negate: true })
      const second = {
        ...exempting,
        transforms: "mask, second",
        ...toMask("second", { ...ENTRY, predicate: "q" }),
        predicates: "p, q",
        ...toPredicate("q", { type: "TopicNameMatches", pattern: "east[.]pirces" })
      }
      assert.deepStrictEqual((yield* listRefusals(world, second)).map(({ subject }) => subject.name), ["prices"])
      assert.isEmpty(yield* listRefusals(world, exempting))
      assert.deepStrictEqual([world.values("east.orders"), world.values("east.prices")], [[MASKED], [FREE]])
    }))
})

describe("a mask with a predicate on the record", () => {
  const HAS_HEADER = { type: "HasHeaderKey", name: "pii" }
  const HASHED = { ...ENTRY, key: "hash", "hash.secret": SECRET }
  const headers = [{ key: Buffer.from("pii"), value: null }]
  const isKind = (pattern: string): Plain => ({ type: "FieldMatches", field: "kind", pattern })
  const readKeys = (world: FlowWorld) => readTarget(world, "east.orders").map(({ key }) => String(key))

  itVirtual(
    "fails a record that it does not select, unless a filter drops that or the file exempts it",
    () =>
      Effect.gen(function*() {
        const filter = { transforms: "mask, drop", ...toMask("drop", { type: "Filter", predicate: "q", negate: true }) }
        const dropping = {
          ...filter,
          predicates: "p, q",
          ...toPredicate("q", { type: "FieldMatches", field: "id", pattern: "1" })
        }
        const exempting = { transforms: "mask, named", ...toMask("named", { topics: { orders: "public" } }) }
        for (
          const [extra, copies, failed] of [
            [{}, [MASKED], 1],
            [dropping, [MASKED], 0],
            [exempting, [MASKED, FREE], 0]
          ] as const
        ) {
          const world = yield* makeWorld({ orders: [] })
          world.east.append("orders", 0, [{ value: PAID, headers }, { value: FREE }])
          yield* mirror(world, { ...withPredicate(HAS_HEADER), ...DEAD_LETTERS, ...extra })
          assert.deepStrictEqual([world.values("east.orders"), world.values("dead").length], [copies, failed])
        }
      })
  )

  const twoKinds = (second: Plain): Plain => ({
    ...withPredicate(isKind("a"), HASHED),
    transforms: "mask, second",
    ...toMask("second", { ...second, predicate: "q" }),
    predicates: "p, q",
    ...toPredicate("q", isKind("b")),
    partitioning: "source",
    ...DEAD_LETTERS
  })

  const makeKinds = Effect.gen(function*() {
    const world = yield* makeWorld({ orders: [] })
    world.east.append("orders", 0, [`{"kind":"a"}`, `{"kind":"b"}`, null].map((value) => ({ key: "ada", value })))
    return world
  })

  itVirtual(
    "gives a key one image, although a tombstone is selected by the mask of every kind",
    () =>
      Effect.gen(function*() {
        const world = yield* makeKinds
        assert.isEmpty(yield* listRefusals(world, twoKinds(HASHED)))
        assert.deepStrictEqual(readKeys(world), Array(3).fill(hashText("ada")))
      })
  )

  itVirtual("blocks a record whose own mask would keep the key that another one hashes", () =>
    Effect.gen(function*() {
      const world = yield* makeKinds
      yield* mirror(world, twoKinds(ENTRY))
      assert.deepStrictEqual([readKeys(world), world.values("dead").length], [[hashText("ada")], 0])
      assert.include(world.lines.at(-1), "the key would stay real")
    }))

  itVirtual("leaves out a topic whose masks would change a key in two ways", () =>
    Effect.gen(function*() {
      const world = yield* makeKinds
      const [refusal] = yield* listRefusals(world, twoKinds({ ...HASHED, "hash.secret": `another-${SECRET}` }))
      assert.include(refusal?.message, "would change one key in two ways")
      assert.notInclude(JSON.stringify(refusal), SECRET)
      assert.isEmpty(world.values("east.orders"))
    }))
})
