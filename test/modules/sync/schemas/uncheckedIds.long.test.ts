/** Ids outside a topic's own subjects, and formats that onceover cannot handle: translated, or named. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { Plain } from "../../../kit/configFile.ts"
import { framed, long, makeWorld, schema } from "./world.ts"

const FLOW = { "replication.policy": "identity", "group.protocol": "consumer" }
const JOB = { untilCaughtUp: true }
/** A value of `schema`. */
const TEXT = "\x0ahello"
const header = (key: string, value: Buffer) => [{ key: Buffer.from(key), value }]

const setUp = Effect.fnUntraced(function*(flow: Plain = {}) {
  const world = yield* makeWorld({ ...FLOW, ...flow })
  const checkWarnings = (more: Plain = {}) => Effect.map(world.check(more), ({ flows }) => flows[0]?.warnings.join())
  return { ...world, checkWarnings }
})

describe.concurrent("a topic without a subject", () => {
  it.live(
    "gets the target's id where the payload fits the source's schema, and keeps other bytes",
    () =>
      Effect.gen(function*() {
        const world = yield* setUp()
        const [order, unused] = ["Order", "Unused"].map((name) => world.from.add(`${name}-value`, schema(name)).id)
        const binary = [framed(order!, "\x7fnot Avro"), framed(unused!, "\x7fnot Avro"), framed(900, TEXT)]
        world.write("retry", [framed(order!, TEXT), ...binary].map((value) => ({ key: value, value })))
        world.write("retry", [{ value: Buffer.from(TEXT), headers: header("__value_schema_id", framed(order!, "")) }])
        yield* world.runAs({}, JOB)
        const [first, ...others] = world.records("retry")
        assert.deepStrictEqual([first?.key, first?.value, others.pop()?.headers[0]?.value].map(world.nameOf), [
          "Order",
          "Order",
          "Order"
        ])
        assert.deepStrictEqual(others.map(({ value }) => value), binary)
        assert.notProperty(world.to.ids, "Unused-value")
        const { equal, notes, warnings } = yield* world.verify()
        assert.isTrue(equal)
        assert.include(warnings.join(), "do not fit that schema")
        assert.include(notes.join(), "apart from the exceptions")
      })
  )

  it.live("fails verify with preserve-ids until the subject of its ids is selected", () =>
    Effect.gen(function*() {
      const world = yield* setUp({ "schemas.mode": "preserve-ids" })
      world.write("retry", [{ value: framed(world.from.add("orders-value", schema("Order"), { id: 40 }).id, TEXT) }])
      yield* world.runAs({}, JOB)
      assert.match((yield* world.verify()).problem ?? "", /id 40 \(values of retry\).*schemas.subjects/)
      yield* world.runAs({ "schemas.subjects": ["orders-value"] }, JOB)
      assert.isTrue((yield* world.verify({ "schemas.subjects": ["orders-value"] })).equal)
    }))

  it.live("does not copy an excluded subject, and verify reports its ids", () =>
    Effect.gen(function*() {
      const world = yield* setUp({ "schemas.subjects.exclude": ["private-.*"] })
      world.write("retry", [{ value: framed(world.from.add("private-value", schema("Private")).id, TEXT) }])
      yield* world.runAs({}, JOB)
      assert.isEmpty(world.to.writes)
      assert.include((yield* world.verify()).warnings.join(), "keep the source's schema id 1")
    }))

  it.live("lets the file decide about 8 bytes that may be a long", () =>
    Effect.gen(function*() {
      const world = yield* setUp({ "schemas.ids.always": ["typed-key"] })
      const key = framed(world.from.add("users-key", schema("User")).id, "\x04ab")
      for (const topic of ["typed", "unclear"]) world.write(topic, [{ key }])
      world.write("counted", [{ key }, { key: long(2 ** 24 + 1) }])
      assert.include(yield* world.checkWarnings(), "add unclear-key to schemas.ids.never")
      yield* world.runAs({}, JOB)
      assert.strictEqual(world.nameOf(world.records("typed")[0]?.key), "User")
      assert.deepStrictEqual(["unclear", "counted"].map((topic) => world.records(topic)[0]?.key), [key, key])
      assert.include(world.lines.join(), "the keys of unclear have 8 bytes")
      assert.match((yield* world.verify()).problem ?? "", /^the keys of unclear have 8 bytes[^;]*;[^;]*$/)
      const decided = yield* world.verify({ "schemas.ids.never": ["unclear-key"] })
      assert.isTrue(decided.equal)
      assert.include(decided.notes.join(), "the keys of unclear were not checked")
    }))

  it.live(
    "waits if its subject is in another context, until the file says to keep the ids",
    () =>
      Effect.gen(function*() {
        const world = yield* setUp()
        const value = framed(world.from.add("other-value", schema("Other")).id, TEXT)
        world.from.add(":.team:orders-value", schema("Order"), { id: 1 })
        world.write("orders", [{ value }])
        assert.include(yield* world.checkWarnings(), "use subject :.team:orders-value")
        yield* Effect.scoped(
          Effect.andThen(world.run, world.untilLogged(/orders-0 .*add orders-value to schemas.ids.never/))
        )
        assert.isEmpty(world.records("orders"))
        yield* world.runAs({ "schemas.ids.never": ["orders-value"] }, JOB)
        assert.deepStrictEqual(world.records("orders").map((one) => one.value), [value])
        assert.include((yield* world.verify()).problem, "only the default context is mirrored")
        assert.isTrue((yield* world.verify({ "schemas.ids.never": ["orders-value"] })).equal)
      })
  )
})

it.live("check and verify name the formats that are not handled, and their bytes stay", () =>
  Effect.gen(function*() {
    const world = yield* setUp()
    const buffer = "app-limit-store-changelog"
    const { id } = world.from.add("wide-value", schema("Wide"))
    const timestamp = long(1_750_000_000_000)
    world.from.add(`${buffer}-value`, schema("Buffered"), { id: timestamp.readInt32BE(1) })
    const ruleSet = { domainRules: [{ name: "pii", kind: "TRANSFORM", type: "ENCRYPT" }] }
    const secret = world.from.add("people-value", { ...schema("Person"), ruleSet })
    const cases = {
      wide: ["8-byte ids", { value: Buffer.concat([Buffer.of(0), long(id), Buffer.from(TEXT)]) }],
      tagged: ["ids in headers", { value: Buffer.from(TEXT), headers: header("apicurio.value.globalId", long(id)) }],
      aws: ["Glue", { value: Buffer.from("0300" + "5f0c7a1e9b3d4c2e8a6f1d0b7e3c9a42" + "0261", "hex") }],
      [buffer]: ["Kafka Streams", { value: Buffer.concat([timestamp, framed(id)]), headers: header("v", Buffer.of(3)) }]
    } as const
    for (const [topic, [, content]] of Object.entries(cases)) world.write(topic, [content])
    world.write("people", [{ value: framed(secret.id) }])
    world.write("windowed", [{ key: Buffer.concat([long(7), timestamp]) }])
    const warnings = yield* world.checkWarnings()
    yield* world.runAs({}, JOB)
    const { problem } = yield* world.verify()
    for (const [topic, [name, { value }]] of Object.entries(cases)) {
      for (const text of [warnings, problem]) {
        assert.match(text ?? "", new RegExp(`values of ${topic} carry [^,]*${name}`))
      }
      assert.deepStrictEqual(world.records(topic)[0]?.value, value)
    }
    assert.include(warnings, "subject people-value has an encryption rule")
    const accepted = yield* world.verify({
      "schemas.ids.never": Object.keys(cases).map((topic) => `${topic}-value`)
    })
    assert.isTrue(accepted.equal, JSON.stringify(accepted))
    assert.include(accepted.warnings.join(), "a schema in people has an encryption rule")
  }))
