import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { PREDICATE_TYPES, TRANSFORM_TYPES } from "../../../src/config/transforms.ts"
import { builtinTypes } from "../../../src/mirror/transforms/builtin.ts"
import { predicateTypes } from "../../../src/mirror/transforms/predicates.ts"
import { flowOf, load, loadFlow, loadText, type Plain } from "../../kit/configFile.ts"

const INSERT = { "transforms.a.type": "InsertHeader", "transforms.a.header": "h", "transforms.a.value.literal": "v" }

describe("transforms", () => {
  it.effect("come in the order of the list, with their parameters as text and their predicates", () =>
    Effect.gen(function*() {
      const flow = flowOf(
        yield* loadFlow({
          transforms: "b, a",
          "transforms.a.type": "org.apache.kafka.connect.transforms.InsertHeader",
          "transforms.a.header": "h",
          "transforms.a.value.literal": 7,
          "transforms.a.predicate": "p",
          "transforms.a.negate": "true",
          "transforms.b.type": "DropHeaders",
          "transforms.b.headers": ["x", "y"],
          predicates: ["p"],
          "predicates.p.type": "org.apache.kafka.connect.transforms.predicates.TopicNameMatches",
          "predicates.p.pattern": "(?i)orders"
        })
      )
      assert.deepStrictEqual(flow.transforms, [
        { name: "b", type: "DropHeaders", params: new Map([["headers", "x,y"]]), predicate: null, negate: false },
        {
          name: "a",
          type: "InsertHeader",
          params: new Map([["header", "h"], ["value.literal", "7"]]),
          predicate: { name: "p", type: "TopicNameMatches", params: new Map([["pattern", "(?i:orders)"]]) },
          negate: true
        }
      ])
    }))

  it.effect.each<readonly [Plain, string]>([
    [INSERT, "record"],
    [{ "transforms.a.type": "DropHeaders", "transforms.a.headers": "h" }, "record"],
    [{ "transforms.a.type": "MaskJson", "transforms.a.fields": "card" }, "position"],
    [{ "transforms.a.type": "MaskJson", "transforms.a.keep": "id" }, "position"],
    [{ "transforms.a.type": "provided" }, "position"],
    [{ "transforms.a.type": "provided", "errors.deadletterqueue.content": "record" }, "record"]
  ])("decide what a dead-letter record and the log may hold (%#)", ([settings, content]) =>
    Effect.gen(function*() {
      const flow = flowOf(yield* loadFlow({ transforms: "a", "errors.deadletterqueue.topic.name": "d", ...settings }))
      assert.deepStrictEqual([flow.deadLetter?.content, flow.mayLogRecords], [content, content === "record"])
    }))

  it.effect.each<Plain>([
    { "transforms.a.type": "DropHeaders", "transforms.a.headers": "h" },
    {
      "transforms.a.type": "Filter",
      "transforms.a.predicate": "p",
      predicates: "p",
      "predicates.p.type": "RecordIsTombstone"
    }
  ])(
    "keep what they drop out of the dead letters of a failed id translation (%#)",
    (settings) =>
      Effect.gen(function*() {
        const cluster = (name: string) => ({
          "bootstrap.servers": `${name}:9092`,
          "schema.registry.url": `http://${name}:8081`
        })
        const loaded = yield* load({
          clusters: { east: cluster("east"), west: cluster("west") },
          flows: [{
            source: "east",
            target: "west",
            "schemas.mode": "translate-ids",
            "errors.deadletterqueue.topic.name": "d",
            transforms: "a",
            ...settings
          }]
        })
        assert.strictEqual(flowOf(loaded).deadLetter?.content, "position")
      })
  )

  it.effect("of a module get an absolute path", () =>
    Effect.gen(function*() {
      const flow = flowOf(
        yield* loadFlow({ transforms: ["m"], "transforms.m.type": "module", "transforms.m.path": "./mine.js" })
      )
      assert.match(flow.transforms[0]?.params.get("path") ?? "", /^\/.*\/mine\.js$/)
    }))

  it("have the same types in the config reader and in the pipeline", () => {
    assert.sameMembers(Object.keys(TRANSFORM_TYPES), [...builtinTypes, "module", "provided"])
    assert.sameMembers(Object.keys(PREDICATE_TYPES), [...predicateTypes])
  })

  const wrong: ReadonlyArray<readonly [what: string, flow: Plain, line: string]> = [
    [
      "with a concurrency of 0",
      { transforms: ["a"], "transforms.a.type": "provided", "transforms.a.concurrency": 0 },
      "flows[0].transforms.a.concurrency is 0; allowed: the number of calls in progress per lane, from 1 to 10000 (default: 1)"
    ],
    [
      "without a type",
      { transforms: ["a"] },
      "flows[0].transforms.a.type is missing; allowed: InsertHeader, DropHeaders, RenameHeader, RegexRouter, Filter, Mask, MaskJson, module, provided"
    ],
    [
      "of a Java class that does not exist here",
      { transforms: ["a"], "transforms.a.type": "com.example.Encrypt" },
      "flows[0].transforms.a.type is \"com.example.Encrypt\"; Java classes cannot run here; allowed: InsertHeader, DropHeaders, RenameHeader, RegexRouter, Filter, Mask, MaskJson, module, provided"
    ],
    [
      "with a missing parameter",
      { transforms: ["a"], "transforms.a.type": "InsertHeader", "transforms.a.header": "h" },
      "flows[0].transforms.a.value.literal is missing; allowed: the header's value"
    ],
    [
      "with an empty parameter",
      { transforms: ["a"], ...INSERT, "transforms.a.header": "" },
      "flows[0].transforms.a.header is \"\"; allowed: a header key"
    ],
    [
      "with a map as parameter",
      { transforms: ["a"], ...INSERT, "transforms.a.header": { x: 1 } },
      "flows[0].transforms.a.header is a map; allowed: a header key"
    ],
    [
      "with a broken pattern",
      {
        transforms: ["a"],
        "transforms.a.type": "RegexRouter",
        "transforms.a.regex": "(",
        "transforms.a.replacement": "x"
      },
      "flows[0].transforms.a.regex \"(\" is not a regular expression (Unterminated group); allowed: a regular expression"
    ],
    [
      "that the list does not name",
      { transforms: ["a"], ...INSERT, "transforms.b.type": "Filter" },
      "flows[0].transforms.b.type does not belong to any entry of transforms; allowed: a; did you mean \"a\"?"
    ],
    ["without a list", INSERT, "flows[0].transforms.a.type does not belong to any entry of transforms"],
    ["named twice", { transforms: ["a", "a"], ...INSERT }, "flows[0].transforms lists \"a\" twice"],
    [
      "as nested maps",
      { transforms: { a: { type: "Filter" } } },
      "flows[0].transforms is a map; write a list of names and each parameter as one dotted key: transforms.NAME.type"
    ],
    [
      "as a number",
      { transforms: 3 },
      "flows[0].transforms is 3; allowed: a list of names; each has its transforms.NAME.type"
    ],
    ["with a predicate that does not exist", {
      transforms: ["a"],
      ...INSERT,
      "transforms.a.predicate": "tomb",
      predicates: ["tombs"],
      "predicates.tombs.type": "RecordIsTombstone"
    }, "flows[0].transforms.a.predicate is \"tomb\"; allowed: tombs; did you mean \"tombs\"?"],
    [
      "with negate and no predicate",
      { transforms: ["a"], ...INSERT, "transforms.a.negate": true },
      "flows[0].transforms.a.negate has no predicate to negate"
    ],
    ["with a negate that is no boolean", {
      transforms: ["a"],
      ...INSERT,
      "transforms.a.predicate": "p",
      "transforms.a.negate": "maybe",
      predicates: "p",
      "predicates.p.type": "RecordIsTombstone"
    }, "flows[0].transforms.a.negate is \"maybe\"; allowed: true, false"],
    [
      "Filter without a predicate, which would drop everything",
      { transforms: ["a"], "transforms.a.type": "Filter" },
      "flows[0].transforms.a.predicate is missing: a Filter without one drops every record"
    ],
    [
      "RenameHeader with half a pair",
      { transforms: ["a"], "transforms.a.type": "RenameHeader", "transforms.a.from": "x" },
      "flows[0].transforms.a.renames is missing; allowed: old:new pairs, separated by commas (or the parameters from and to)"
    ]
  ]
  for (const [what, flow, line] of wrong) {
    it.effect(`${what} are rejected`, () =>
      Effect.gen(function*() {
        const { lines } = yield* loadFlow(flow)
        assert.include(lines, line)
      }))
  }
})

describe("a parameter that could not work is rejected when the file is loaded", () => {
  const assertRejected = (type: string, params: Plain, line: RegExp) => {
    const keys = Object.entries({ type, ...params }).map(([key, value]) => [`transforms.t.${key}`, value])
    return Effect.map(
      loadFlow({ transforms: "t", ...Object.fromEntries(keys) }),
      ({ lines }) => assert.deepStrictEqual(lines.map((one) => line.test(one)), [true], lines.join())
    )
  }

  it.effect.each([",", "$.a", "a[0].b", "a.*", "a..b"])(
    "the masked path %s",
    (fields) => assertRejected("MaskJson", { fields }, /t\.fields is .*allowed: .*without wildcards/)
  )

  it.effect.each([",", "*", ".*", "a.*.b", "a*", "a.**", "a[0].*"])(
    "the kept path %s",
    (keep) => assertRejected("Mask", { keep, key: "keep" }, /t\.keep is .*allowed: the dotted paths/)
  )

  it.effect.each(["x-$2", "x-$${origin}", "x-$", "$&", "x\\"])(
    "the replacement %s",
    (replacement) =>
      assertRejected(
        "RegexRouter",
        { regex: "(.*)", replacement },
        /t\.replacement is .*only groups that regex defines/
      )
  )

  it.effect.each(["a", "a:", "a:b:c"])(
    "the renaming %s",
    (renames) => assertRejected("RenameHeader", { renames }, /t\.renames is .*allowed: old:new pairs/)
  )

  it.effect("no header to drop", () => assertRejected("DropHeaders", { headers: "," }, /t\.headers is ","/))

  it.effect.each(["a.*", "a, b"])("the tested field %s", (field) =>
    Effect.map(
      loadFlow({
        predicates: "p",
        "predicates.p.type": "FieldMatches",
        "predicates.p.field": field,
        "predicates.p.pattern": "x"
      }),
      ({ lines }) => assert.match(lines.join(), /p\.field is .*allowed: one dotted path/)
    ))
})

describe("Mask and the predicates on content", () => {
  const MASK = { transforms: "m", "transforms.m.type": "Mask", "transforms.m.keep": "id", "transforms.m.key": "keep" }
  const SECRET = { "transforms.m.hash.secret": "x".repeat(16) }
  const FILTER = { transforms: "f", "transforms.f.type": "Filter", "transforms.f.predicate": "p", predicates: "p" }
  const DEAD_LETTERS = { "errors.deadletterqueue.topic.name": "d" }

  it.effect.each<readonly [string, Plain, RegExp]>([
    [
      "no rule for the key",
      { transforms: "m", "transforms.m.type": "Mask", "transforms.m.keep": "id" },
      /m.key is missing; allowed: keep, hash/
    ],
    ["no paths", { transforms: "m", "transforms.m.type": "Mask", "transforms.m.key": "keep" }, /m.keep is missing/],
    ["hashed fields without a secret", { ...MASK, "transforms.m.hash.fields": "email" }, /m.hash.secret is missing/],
    ["an unused secret", { ...MASK, ...SECRET }, /m.hash.secret has no effect/],
    [
      "changed keys that nothing places",
      { ...MASK, ...SECRET, "transforms.m.key": "hash" },
      /m.key is "hash".*partitioning is not set/
    ],
    [
      "whole dead letters",
      { ...MASK, ...DEAD_LETTERS, "errors.deadletterqueue.content": "record" },
      /content is "record".*position/
    ],
    [
      "a percentage above 100",
      { ...FILTER, "predicates.p.type": "KeySample", "predicates.p.percent": 101 },
      /percent is 101.*0 to 100/
    ]
  ])(
    "reject %s",
    ([, settings, expected]) => Effect.map(loadFlow(settings), ({ lines }) => assert.match(lines.join("\n"), expected))
  )

  it.effect("keep a record that a filter by a field cannot read out of the dead-letter topic", () =>
    Effect.gen(function*() {
      const field = {
        "predicates.p.type": "FieldMatches",
        "predicates.p.field": "tenant",
        "predicates.p.pattern": "acme"
      }
      assert.strictEqual(
        flowOf(yield* loadFlow({ ...FILTER, ...field, ...DEAD_LETTERS })).deadLetter?.content,
        "position"
      )
    }))
})

describe("MaskJson", () => {
  const MASK = { transforms: "m", "transforms.m.type": "MaskJson" }
  const KEEP = { ...MASK, "transforms.m.keep": "id" }
  const HASH = { ...KEEP, "transforms.m.replace.with": "hash" }

  it.effect.each<readonly [string, Plain, RegExp]>([
    ["no paths", MASK, /m.keep is missing/],
    ["both lists", { ...KEEP, "transforms.m.fields": "card" }, /m.fields cannot be combined with keep/],
    [
      "two replacements",
      { ...KEEP, "transforms.m.replacement": "*", "transforms.m.replace.with": "blank" },
      /combined/
    ],
    ["a hash without a secret", HASH, /m.hash.secret is missing/],
    [
      "a short secret",
      { ...HASH, "transforms.m.hash.secret": "hunter2" },
      /m.hash.secret is <redacted>.*16 characters/
    ],
    ["an unused secret", { ...KEEP, "transforms.m.hash.secret": "x".repeat(16) }, /m.hash.secret has no effect/],
    [
      "keep and whole dead letters",
      { ...KEEP, "errors.deadletterqueue.topic.name": "d", "errors.deadletterqueue.content": "record" },
      /content is "record".*position/
    ]
  ])(
    "is refused with %s",
    ([, flow, line]) =>
      Effect.map(
        loadFlow(flow),
        ({ lines }) => assert.deepStrictEqual(lines.map((one) => line.test(one)), [true], lines.join())
      )
  )

  const FILE = `clusters = east, west
east.bootstrap.servers = 127.0.0.1:1
west.bootstrap.servers = 127.0.0.1:2
east->west.enabled = true
east->west.transforms = m
east->west.transforms.m.type = MaskJson
east->west.transforms.m.fields = `

  it.effect.each<readonly [string, RegExp]>([
    [`"card, customer.email"`, /fields has the path "\\"card".*quotes/],
    ["card; customer.email", /fields has the path "card; customer.email".*commas/],
    ["card \\\n  customer.email", /fields has the path "card customer.email".*commas/],
    ["card,\n  customer.email", /fields ends with a comma/],
    ["card\n  customer.email", /customer.email.*no such setting/],
    ["card # the card's number", /fields has the path "card # the card's number".*comment/],
    ["card, \\\n  customer.email", /^$/]
  ])(
    "names a list that is written as %j",
    ([fields, warning]) =>
      Effect.map(loadText(FILE + fields, { name: "mm2.properties" }), ({ config }) => {
        assert.isNotNull(config)
        assert.match(config.warnings.filter((one) => /fields|customer/.test(one)).join("\n"), warning)
      })
  )
})
