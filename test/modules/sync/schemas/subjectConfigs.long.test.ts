/** A producer finds and registers schemas on the target as it did on the source. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import type { Definition, RegistryDouble } from "../../../kit/registry.ts"
import { avro, openPair, openProcess, twoRegistries } from "./registries.ts"

const TRANSLATE = { "schemas.mode": "translate-ids" }
const MODES = ["preserve-ids", "translate-ids"]
const COPY = "east.orders-value"
/** The double's normalization changes this text. */
const ORDER = avro("Order")

const register = (registry: RegistryDouble, subject: string, definition: Definition): number =>
  (registry.respond("POST", `/subjects/${subject}/versions`, definition).body as { id: number }).id

/** What a serializer with `auto.register.schemas=false` requests. */
const lookUp = (registry: RegistryDouble, subject: string, definition: Definition): number | undefined =>
  (registry.respond("POST", `/subjects/${subject}`, definition).body as { id?: number }).id

describe.concurrent.each(MODES)("with %s", (mode) => {
  const flow = { "schemas.mode": mode }

  it.live.each(["both", "east"])(
    "a producer finds its schema if the global config of %s normalizes",
    (side) =>
      Effect.gen(function*() {
        const { east, west } = yield* twoRegistries
        for (const registry of side === "both" ? [east, west] : [east]) registry.configs.set("", { normalize: true })
        east.levels.set("", "FULL")
        register(east, "orders-value", ORDER)
        assert.isEmpty(yield* (yield* openProcess({ east, west }, flow)).pass())
        assert.isNumber(lookUp(west, COPY, ORDER))
        assert.deepStrictEqual(west.effectiveConfig(COPY), east.effectiveConfig("orders-value"))
      })
  )

  it.live("a subject's fields are copied and removed, and the target's other settings stay in effect", () =>
    Effect.gen(function*() {
      const { east, west } = yield* twoRegistries
      east.add("orders-value", ORDER)
      east.configs.set("orders-value", { compatibilityGroup: "major", validateFields: true })
      west.configs.set("", { validateRules: true })
      const { pass } = yield* openProcess({ east, west }, flow)
      assert.isEmpty(yield* pass())
      assert.deepStrictEqual(west.configs.get(COPY), {
        compatibilityGroup: "major",
        validateFields: true,
        validateRules: true
      })
      east.configs.delete("orders-value")
      assert.isEmpty(yield* pass())
      assert.deepStrictEqual(west.configs.get(COPY), { validateFields: false, validateRules: true })
    }))

  it.live("an alias points to the copy of its subject, until it becomes a subject itself", () =>
    Effect.gen(function*() {
      const { east, west } = yield* twoRegistries
      east.add("purchases-value", ORDER)
      east.configs.set("orders-value", { alias: "purchases-value" })
      const { pass } = yield* openProcess({ east, west }, flow)
      assert.isEmpty(yield* pass())
      east.add("purchases-value", avro("Newer"))
      assert.isEmpty(yield* pass())
      assert.strictEqual(west.effectiveConfig(COPY)["alias"], "east.purchases-value")
      assert.isNumber(lookUp(west, COPY, avro("Newer")))

      east.configs.delete("orders-value")
      east.add("orders-value", avro("Own"))
      assert.isEmpty(yield* pass())
      assert.deepStrictEqual(west.live(COPY), [avro("Own").schema])
      assert.lengthOf(west.live("east.purchases-value"), 2)
    }))
})

describe.concurrent("translate-ids", () => {
  /** A new process, such as `verify`, must find the id that the records were given, and must write nothing. */
  const assertStable = Effect.fnUntraced(function*(both: Effect.Success<typeof twoRegistries>, id: number) {
    const { copier, pass } = yield* openProcess(both, TRANSLATE)
    const copy = yield* copier.copyId(id, "orders")
    assert.isEmpty(yield* pass())
    const { length } = both.west.writes
    const later = yield* openProcess(both, TRANSLATE)
    assert.isEmpty(yield* later.pass(true))
    assert.deepStrictEqual(yield* later.copier.findId(id, "orders"), copy)
    assert.isTrue(yield* later.copier.isEquivalent(id, copy?.id ?? 0))
    assert.lengthOf(both.west.writes, length)
    return copy?.id
  })

  it.live.each([{}, { normalize: false }])(
    "keeps a schema findable if only the target normalizes, and the source has %j",
    (config) =>
      Effect.gen(function*() {
        const { east, west } = yield* twoRegistries
        west.configs.set("", { normalize: true })
        west.incompatible = () => true
        east.levels.set("orders-value", "FULL")
        east.configs.set("orders-value", config)
        east.add("orders-value", avro("Incompatible"))
        const copy = yield* assertStable({ east, west }, east.add("orders-value", ORDER).id)
        assert.strictEqual(lookUp(west, COPY, ORDER), copy)
        assert.deepStrictEqual(west.effectiveConfig(COPY), { compatibilityLevel: "FULL", normalize: true, ...config })
      })
  )

  it.live("does not copy a version again that is older than the source's normalization", () =>
    Effect.gen(function*() {
      const both = yield* twoRegistries
      const { id } = both.east.add("orders-value", ORDER)
      both.east.configs.set("", { normalize: true })
      yield* assertStable(both, id)
      assert.deepStrictEqual(both.west.live(COPY), [ORDER.schema])
    }))

  it.live("restores the global settings that a level alone has hidden", () =>
    Effect.gen(function*() {
      const { east, west } = yield* twoRegistries
      west.configs.set("", { normalize: true })
      const { id } = east.add("orders-value", ORDER)
      const copy = register(west, COPY, ORDER)
      west.levels.set(COPY, "BACKWARD")
      assert.isEmpty(yield* (yield* openProcess({ east, west }, TRANSLATE)).pass())
      assert.strictEqual(yield* assertStable({ east, west }, id), copy)
      assert.strictEqual(lookUp(west, COPY, ORDER), copy)
      assert.lengthOf(west.live(COPY), 1)
    }))

  it.live.each(["karapace", "redpanda"] as const)(
    "gives %s the level, and logs once what it lacks",
    (kind) =>
      Effect.gen(function*() {
        const { east, west } = yield* openPair("confluent", kind)
        east.levels.set("", "FULL")
        east.configs.set("", { normalize: true })
        for (const subject of ["orders-key", "orders-value"]) east.add(subject, ORDER)
        const lines: Array<string> = []
        const logger = Logger.layer([Logger.make(({ message }) => void lines.push(String(message)))])
        assert.isEmpty(yield* Effect.provide((yield* openProcess({ east, west }, TRANSLATE)).pass(), logger))
        assert.strictEqual(west.levels.get(COPY), "FULL")
        assert.lengthOf(lines.filter((line) => line.includes("does not accept normalize")), 1)
      })
  )
})
