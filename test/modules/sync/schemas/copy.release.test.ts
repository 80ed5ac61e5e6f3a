/** Copying schemas between two registry doubles, without Kafka. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { canonicalForm } from "../../../../src/sync/schemas/equivalence.ts"
import { errorReply } from "../../../kit/registry.ts"
import { REGISTRY_KINDS } from "../../../kit/registryProfiles.ts"
import { avro, openPair, openProcess, referTo, SETUPS, twoRegistries } from "./registries.ts"

const PRESERVE = { "schemas.mode": "preserve-ids" }
const TRANSLATE = { "schemas.mode": "translate-ids" }
const MODES = ["preserve-ids", "translate-ids"]

describe.concurrent("in both modes", () => {
  it.live.each(SETUPS)(
    "$mode from $source names subjects after the target topic, for all three strategies",
    ({ mode, source, target }) =>
      Effect.gen(function*() {
        const both = yield* openPair(source, target)
        const names = ["orders-key", "orders-eu-value", "orders-com.acme.A", "orders-eu-com.acme.A", "com.acme.A"]
        for (const name of [...names, "orders-us-value", "orders-us-com.acme.A", "orders-value"]) {
          both.east.add(name, avro(name))
        }
        const topics = { "orders": "east.orders", "orders-eu": "europe" }
        const flow = { "schemas.mode": mode, "schemas.subjects.exclude": ["orders-value"] }
        assert.isEmpty(yield* (yield* openProcess(both, flow, topics)).pass())
        const expected = ["east.orders-key", "europe-value", "east.orders-com.acme.A", "europe-com.acme.A"]
        assert.sameMembers([...both.west.subjects.keys()], expected)
        const { copier, pass } = yield* openProcess(
          both,
          { ...flow, "schemas.subjects": ["com\\..*", ".*-key"] },
          topics
        )
        assert.isEmpty(yield* pass())
        assert.sameMembers([...both.west.subjects.keys()], [...expected, "com.acme.A"])
        assert.deepStrictEqual(
          (yield* copier.readTopicSubjects("orders")).map(({ role, subject }) => [subject, role]),
          [["orders-key", "key"], ["com.acme.A", "either"]]
        )
      })
  )

  it.live.each(SETUPS)(
    "$mode from $source copies references, history, deleted versions and levels, from three processes",
    ({ mode, source, target }) =>
      Effect.gen(function*() {
        const { east, west } = yield* openPair(source, target)
        const extras = source === "confluent"
          ? { metadata: { properties: { owner: "a" } }, ruleSet: { domainRules: [{ name: "r" }] } }
          : {}
        east.add("common-types.proto", { schema: "message T {}", schemaType: "PROTOBUF" })
        east.add("users-value", avro("User1"))
        east.add("users-value", avro("User2", referTo("common-types.proto")))
        east.add("orders-value", avro("Order1")).deleted = true
        east.add("orders-value", avro("Order2", { ...referTo("users-value", 2), ...extras }))
        east.levels.set("orders-value", "FULL").set("common-types.proto", "FORWARD")
        west.incompatible = () => true
        const processes = yield* Effect.forEach([1, 2, 3], () => openProcess({ east, west }, { "schemas.mode": mode }))
        yield* Effect.forEach(processes, ({ pass }) => pass(), { concurrency: 3 })
        for (const { pass } of processes) assert.isEmpty(yield* pass(true))
        const stored = (subject: string) => west.subjects.get(subject) ?? []
        assert.deepStrictEqual(stored("east.orders-value").map(({ schema }) => schema), [
          avro("Order1").schema,
          avro("Order2").schema
        ])
        assert.deepInclude(stored("east.orders-value")[1], { ...referTo("east.users-value", 2), ...extras })
        assert.deepInclude(stored("east.users-value")[1], referTo("common-types.proto"))
        assert.strictEqual(stored("common-types.proto")[0]?.schemaType, "PROTOBUF")
        assert.deepInclude(Object.fromEntries(west.levels), {
          "east.orders-value": "FULL",
          "common-types.proto": "FORWARD"
        })
        assert.notInclude([...west.levels.values()], "NONE")
        const writes = west.writes.length
        assert.isEmpty(yield* (yield* openProcess({ east, west }, { "schemas.mode": mode })).pass())
        assert.lengthOf(west.writes, writes)
      })
  )

  it.live.each(MODES.flatMap((mode) => [[mode, "default"], [mode, "identity"]]))(
    "%s sends nothing back in a two-way setup with the %s policy",
    ([mode, policy]) =>
      Effect.gen(function*() {
        const both = yield* twoRegistries
        both.west.nextId = 100
        for (const name of ["orders-value", "orders-com.acme.A", "com.acme.B"]) both.east.add(name, avro(name))
        both.west.add("users-value", avro("User"))
        const flow = { "schemas.mode": mode, "schemas.subjects": [".*"], "replication.policy": policy }
        const prefix = (alias: string) => policy === "identity" ? "" : `${alias}.`
        const out = yield* openProcess(both, flow, { orders: `${prefix("east")}orders` })
        const back = yield* openProcess(
          both,
          { ...flow, source: "west", target: "east" },
          { users: `${prefix("west")}users` }
        )
        for (const { pass } of [out, back, out, back]) assert.isEmpty(yield* pass())
        assert.deepStrictEqual([both.east, both.west].map(({ ids }) => Object.values(ids).flat().length), [4, 4])
      })
  )

  it.live.each(MODES)(
    "%s does not take a subject in another context of the target for its copy",
    (mode) =>
      Effect.gen(function*() {
        const { east, west } = yield* twoRegistries
        const { id } = east.add("orders-value", avro("Order"), { id: 7 })
        west.add(":.linked:east.orders-value", avro("Order"), { id })
        const { copier, pass } = yield* openProcess({ east, west }, { "schemas.mode": mode })
        assert.isEmpty(yield* pass())
        const expected = mode === "preserve-ids" ? id : 1
        assert.strictEqual((yield* copier.copyId(id, "orders"))?.id, expected)
        assert.deepStrictEqual(west.ids["east.orders-value"], [`1:${expected}`])
      })
  )

  it.live(
    "finds a new version among many subjects with few requests, and refills an emptied target",
    () =>
      Effect.gen(function*() {
        const { east, west } = yield* twoRegistries
        const topics = Object.fromEntries(Array.from({ length: 150 }, (_, n) => [`t${n}`, `east.t${n}`]))
        for (const topic of Object.keys(topics)) east.add(`${topic}-value`, avro(topic))
        const { pass } = yield* openProcess({ east, west }, PRESERVE, topics)
        assert.isEmpty(yield* pass())
        const before = east.requests.length + west.requests.length
        const { id } = east.add("t140-value", avro("New"))
        west.subjects.delete("east.t99-value")
        assert.isEmpty(yield* pass())
        assert.deepStrictEqual([west.ids["east.t140-value"]?.[1], west.ids["east.t99-value"]], [`2:${id}`, ["1:100"]])
        assert.isBelow(east.requests.length + west.requests.length - before, 70)
      })
  )
})

describe.concurrent.each(SETUPS)("soft-deleted versions with $mode from $source", ({ mode, source, target }) => {
  const texts = (...names: ReadonlyArray<string>) => names.map((name) => avro(name).schema)
  const setUp = Effect.gen(function*() {
    const both = yield* openPair(source, target)
    const add = (name: string) => both.east.add("orders-value", avro(name))
    const start = openProcess(both, { "schemas.mode": mode })
    return { ...both, add, start, live: () => both.west.live("east.orders-value") }
  })

  it.live("stay deleted, whether before or after their copy, and their ids stay readable", () =>
    Effect.gen(function*() {
      const { add, live, start, west } = yield* setUp
      const [a, , c, d] = [add("A"), add("B"), add("C"), add("D")]
      a.deleted = d.deleted = true
      const { copier, pass } = yield* start
      assert.isEmpty(yield* pass())
      assert.deepStrictEqual(live(), texts("B", "C"))
      c.deleted = true
      assert.isEmpty(yield* pass())
      assert.deepStrictEqual(live(), texts("B"))
      assert.isTrue(yield* copier.isEquivalent(d.id, (yield* copier.findId(d.id, "orders"))?.id ?? 0))
      const { length } = west.writes
      assert.isEmpty(yield* (yield* start).pass())
      assert.lengthOf(west.writes, length)
      add("D")
      assert.isEmpty(yield* pass())
      assert.deepStrictEqual(live(), texts("B", "D"))
    }))

  it.live.each(["before", "after"])(
    "become the latest if they are registered again %s the first copy",
    (when) =>
      Effect.gen(function*() {
        const { add, live, start, west } = yield* setUp
        const [a] = [add("A"), add("B")]
        const { copier, pass } = yield* start
        const early = when === "after" ? yield* Effect.andThen(pass(), copier.copyId(a.id, "orders")) : null
        a.deleted = true
        const again = add("A")
        assert.isEmpty(yield* pass())
        assert.deepStrictEqual(live().slice(-2), texts("B", "A"))
        const { length } = west.writes
        const restarted = yield* start
        assert.isEmpty(yield* restarted.pass(true))
        assert.lengthOf(west.writes, length)
        if (early !== null) assert.strictEqual((yield* restarted.copier.findId(a.id, "orders"))?.id, early.id)
        again.deleted = true
        assert.isEmpty(yield* restarted.pass(true))
        assert.strictEqual(live().at(-1), avro("B").schema)
      })
  )

  it.live("are not deleted in a subject that the source has dropped, or that has versions of its own", () =>
    Effect.gen(function*() {
      const { add, live, start, west } = yield* setUp
      const [a, b] = [add("A"), add("B")]
      const { pass } = yield* start
      yield* pass()
      a.deleted = b.deleted = true
      assert.isEmpty(yield* pass())
      a.deleted = false
      west.add("east.orders-value", avro("Own"))
      assert.isEmpty(yield* pass())
      assert.deepStrictEqual(live(), texts("A", "B", "Own"))
    }))

  it.live("are reported, and block nothing, until the target lets onceover delete them", () =>
    Effect.gen(function*() {
      const { add, live, start, west } = yield* setUp
      add("A")
      add("B").deleted = true
      west.intercept = ({ method }) => method === "DELETE" ? errorReply(40301, "no") : undefined
      const { pass, sync } = yield* start
      assert.include((yield* pass()).join(), "denied DELETE")
      assert.isNull(sync.failureOf("orders"))
      west.intercept = () => undefined
      assert.isEmpty(yield* pass())
      assert.deepStrictEqual(live(), texts("A"))
    }))
})

it.live("writes and deletes nothing for a topic that is promoted during a pass", () =>
  Effect.gen(function*() {
    const both = yield* twoRegistries
    const [, withdrawn] = ["A", "B"].map((name) => both.east.add("orders-value", avro(name)))
    let isMirroring = true
    const { pass } = yield* openProcess(both, PRESERVE, undefined, () => isMirroring)
    yield* pass()
    const { length } = both.west.writes
    withdrawn!.deleted = true
    both.east.add("orders-value", avro("Late")).deleted = true
    both.east.intercept = ({ path }) => void (isMirroring &&= !path.includes("/versions?"))
    yield* pass()
    assert.deepStrictEqual([isMirroring, both.west.writes.length], [false, length])
  }))

it.live("deletes nothing in a registry that may have no soft deletes", () =>
  Effect.gen(function*() {
    const { east, west } = yield* twoRegistries
    east.add("orders-value", avro("Withdrawn")).deleted = true
    west.intercept = ({ path }) => path.startsWith("/mode") ? errorReply(404, "Not found") : undefined
    assert.include((yield* (yield* openProcess({ east, west }, TRANSLATE)).pass()).join(), "keeps version 1")
    assert.lengthOf(west.live("east.orders-value"), 1)
  }))

describe.concurrent("polling 30 subjects among 1,500", () => {
  const setUp = Effect.gen(function*() {
    const both = yield* twoRegistries
    for (let n = 0; n < 1_500; n++) both.east.add(`t${n}-value`, avro(`T${n}`, { metadata: "x".repeat(1_000) }))
    const topics = Object.fromEntries(Array.from({ length: 30 }, (_, n) => [`t${n * 49}`, `t${n * 49}`]))
    const { pass } = yield* openProcess(both, PRESERVE, topics)
    for (const _ of [1, 2]) assert.isEmpty(yield* pass())
    return { ...both, pass }
  })

  it.live("reads no other subject's schema, and finds a new schema in the next pass", () =>
    Effect.gen(function*() {
      const { east, pass, west } = yield* setUp
      const { bytesSent } = east
      east.add("t1421-value", avro("New"))
      assert.isEmpty(yield* pass())
      assert.lengthOf(west.live("t1421-value"), 2)
      assert.isBelow(east.bytesSent - bytesSent, 50_000)
    }))

  it.live("finds a version that reuses an id when its subject's turn comes", () =>
    Effect.gen(function*() {
      const { east, pass, west } = yield* setUp
      east.add("t1421-value", avro("T1", { metadata: "x".repeat(1_000) }))
      for (let n = 0; n < 8; n++) yield* pass()
      assert.deepStrictEqual(west.ids["t1421-value"], ["1:1422", "2:2"])
    }))
})

describe.concurrent("preserve-ids", () => {
  it.live("keeps ids and version numbers", () =>
    Effect.gen(function*() {
      const both = yield* twoRegistries
      both.east.add("orders-value", avro("A"), { id: 700, version: 3 })
      both.east.add("orders-value", avro("B"), { id: 41, version: 7 })
      assert.isEmpty(yield* (yield* openProcess(both, PRESERVE)).pass())
      assert.deepStrictEqual(both.west.ids, { "east.orders-value": ["3:700", "7:41"] })
    }))

  it.live.each<[string, string, number, string]>([
    ["a taken id", "local-value", 1, "id 1 (version 1 of orders-value) means another schema"],
    ["a taken version", "east.orders-value", 9, "has id 9"]
  ])("stops only the topic with %s, and overwrites nothing", ([, subject, id, expected]) =>
    Effect.gen(function*() {
      const { east, west } = yield* twoRegistries
      east.add("orders-value", avro("Order"))
      east.add("users-value", avro("User"))
      west.add(subject, avro("Local"), { id })
      const { pass, sync } = yield* openProcess({ east, west }, PRESERVE, {
        orders: "east.orders",
        users: "east.users"
      })
      assert.lengthOf(yield* pass(), 1)
      assert.include(sync.failureOf("orders")?.message, expected)
      assert.include(sync.failureOf("orders")?.message, "translate-ids")
      assert.isNull(sync.failureOf("users"))
      assert.deepStrictEqual(west.ids, { [subject]: [`1:${id}`], "east.users-value": ["1:2"] })
    }))

  it.live("stops a subject at a conflict, so that its versions are in order after a switch to translate-ids", () =>
    Effect.gen(function*() {
      const both = yield* twoRegistries
      const originals = ["A", "B", "C"].map((name) => both.east.add("orders-value", avro(name)).schema)
      both.west.add("local", avro("Local"), { id: 2 })
      assert.match((yield* (yield* openProcess(both, PRESERVE)).pass()).join(), /id 2 .*then run verify/)
      assert.isEmpty(yield* (yield* openProcess(both, TRANSLATE)).pass())
      assert.deepStrictEqual(both.west.subjects.get("east.orders-value")?.map(({ schema }) => schema), originals)
    }))

  it.live("detects a registry that assigns its own id, also on later passes", () =>
    Effect.gen(function*() {
      const both = yield* twoRegistries
      both.east.add("orders-value", avro("Order"), { id: 777 })
      both.west.ignoresChosenIds = true
      const { pass } = yield* openProcess(both, PRESERVE)
      assert.match((yield* pass()).join(), /assigned id 1 .* instead of id 777; set schemas.mode: translate-ids/)
      assert.match((yield* pass()).join(), /has id 1 .*translate-ids/)
    }))

  it.live.each(["karapace", "redpanda"] as const)(
    "names translate-ids if the target is %s",
    (kind) =>
      Effect.gen(function*() {
        const both = yield* openPair("confluent", kind)
        both.east.add("orders-value", avro("Order"))
        assert.match(
          (yield* (yield* openProcess(both, PRESERVE)).pass()).join(),
          /not allow IMPORT mode.*translate-ids/
        )
        assert.isEmpty(both.west.ids)
      })
  )

  it.live("detects a source subject that was recreated with other schemas", () =>
    Effect.gen(function*() {
      const both = yield* twoRegistries
      both.east.add("orders-value", avro("Old"))
      const { pass } = yield* openProcess(both, PRESERVE)
      assert.isEmpty(yield* pass())
      both.east.add("orders-value", avro("New"), { version: 1 })
      assert.include((yield* pass()).join(), "but id 2 on the source")
      assert.deepStrictEqual(both.west.ids, { "east.orders-value": ["1:1"] })
    }))

  it.live("writes nothing to a registry that is read-only or has no modes", () =>
    Effect.gen(function*() {
      const { east, west } = yield* twoRegistries
      east.add("orders-value", avro("Order"))
      west.modes.set("", "READONLY")
      const { pass } = yield* openProcess({ east, west }, PRESERVE)
      assert.include((yield* pass()).join(), "is in READONLY mode")
      west.intercept = ({ path }) => path.startsWith("/mode") ? errorReply(404, "Not found") : undefined
      assert.include((yield* pass()).join(), "does not allow IMPORT mode")
      assert.isEmpty(west.writes)
    }))
})

describe.concurrent("translate-ids", () => {
  it.live.each(REGISTRY_KINDS)(
    "copies an id on demand, and rewrites the version of its reference: %s",
    (kind) =>
      Effect.gen(function*() {
        const { east, west } = yield* openPair(kind)
        west.add("com.acme.Part", avro("LocalPart"))
        if (kind === "confluent") west.modes.set("east.orders-value", "IMPORT")
        east.add("com.acme.Part", avro("Part"))
        const { id } = east.add("orders-value", avro("Order", referTo("com.acme.Part")))
        const { copier } = yield* openProcess({ east, west }, TRANSLATE)
        assert.isNull(yield* copier.findId(id, "orders"))
        assert.isEmpty(west.writes)
        const copy = yield* copier.copyId(id, "orders")
        const stored = west.subjects.get("east.orders-value")?.[0]
        assert.deepInclude(stored, { id: 3, ...copy, ...referTo("com.acme.Part", 2) })
        assert.deepStrictEqual(yield* copier.findId(id, "orders"), copy)
        assert.deepStrictEqual([yield* copier.isEquivalent(id, 3), yield* copier.isEquivalent(id, 2)], [true, false])
        assert.isNull(yield* copier.copyId(99, "orders"))
      })
  )

  it.live("registers a schema with confluent:version once, although its version differs on the target", () =>
    Effect.gen(function*() {
      const both = yield* twoRegistries
      const metadata = { properties: { "confluent:version": "5", owner: "a" } }
      const { id } = both.east.add("orders-value", avro("Order", { metadata }), { version: 5 })
      for (const _ of [1, 2]) assert.isEmpty(yield* (yield* openProcess(both, TRANSLATE)).pass())
      const stored = both.west.subjects.get("east.orders-value")
      assert.deepStrictEqual(stored?.map((one) => one.metadata), [{ properties: { owner: "a" } }])
      assert.strictEqual(
        (yield* (yield* openProcess(both, TRANSLATE)).copier.findId(id, "orders"))?.id,
        stored?.[0]?.id
      )
    }))

  it.live("restores a level that a lane's copy has left at NONE", () =>
    Effect.gen(function*() {
      const { east, west } = yield* twoRegistries
      east.add("orders-value", avro("Old"))
      const { copier, pass } = yield* openProcess({ east, west }, TRANSLATE)
      assert.isEmpty(yield* pass())
      west.incompatible = () => true
      west.intercept = ({ method }) =>
        method === "PUT" && west.levels.has("east.orders-value") ? errorReply(50001, "store down") : undefined
      yield* copier.copyId(east.add("orders-value", avro("New")).id, "orders")
      assert.strictEqual(west.levels.get("east.orders-value"), "NONE")
      west.intercept = () => undefined
      assert.isEmpty(yield* pass())
      assert.strictEqual(west.levels.get("east.orders-value"), "BACKWARD")
    }))

  it.live("registers the latest version again after a failure has left it deleted", () =>
    Effect.gen(function*() {
      const { east, west } = yield* twoRegistries
      const [a, b] = [east.add("orders-value", avro("A")), east.add("orders-value", avro("B"))]
      yield* (yield* openProcess({ east, west }, TRANSLATE)).pass()
      a.deleted = true
      east.add("orders-value", avro("A"))
      west.intercept = ({ path }) => path.endsWith("/versions") ? errorReply(40301, "no") : undefined
      assert.include((yield* (yield* openProcess({ east, west }, TRANSLATE)).pass()).join(), "denied POST")
      west.intercept = () => undefined
      assert.isEmpty(yield* (yield* openProcess({ east, west }, TRANSLATE)).pass())
      assert.deepStrictEqual(west.live("east.orders-value"), [b.schema, a.schema])
    }))

  it.live("distinguishes equal texts whose references differ", () =>
    Effect.gen(function*() {
      const both = yield* twoRegistries
      for (const [name, registry] of Object.entries(both)) {
        registry.add("part", avro(name))
        registry.add("orders-value", avro("Order", referTo("part")))
      }
      assert.isFalse(yield* (yield* openProcess(both, TRANSLATE)).copier.isEquivalent(2, 2))
    }))
})

it.each<[string, string, string, boolean]>([
  [
    "AVRO",
    `{"type":"record","name":"A","namespace":"n","doc":"x","fields":[{"name":"f","type":[{"type":"null"},"A"]}]}`,
    `{"fields":[{"type":["null","n.A"],"name":"f"}],"name":"n.A","type":"record"}`,
    true
  ],
  ["AVRO", `{"type":"long","logicalType":"timestamp-millis"}`, `"long"`, false],
  ["JSON", `{"type":"object","title":"a"}`, `{ "title": "a", "type": "object" }`, true],
  ["PROTOBUF", "message A { // c\n string a=1; }", "message A {\n  string a = 1;\n}\n", true],
  ["PROTOBUF", `option a = "x//y";`, `option a = "x//z";`, false]
])("compares %s schemas by content: %s", (schemaType, a, b, expected) => {
  assert.strictEqual(canonicalForm({ schemaType, schema: a }) === canonicalForm({ schemaType, schema: b }), expected)
})
