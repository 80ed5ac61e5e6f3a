/** Ids that a registry hides, or that one of its routes omits. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { findHiddenId } from "../../../../src/sync/schemas/hiddenIds.ts"
import { REGISTRY_KINDS } from "../../../kit/registryProfiles.ts"
import { framed, long, makeWorld, schema } from "./world.ts"
import { promoteService } from "../../../kit/reports.ts"

const FLOW = { "group.protocol": "consumer" }
const JOB = { untilCaughtUp: true }
/** A value of `schema`. */
const TEXT = "\x0ahello"

const makeKarapaceWorld = Effect.fnUntraced(function*(readable: RegExp) {
  const world = yield* makeWorld({ ...FLOW, "errors.tolerance": "all" }, {}, "karapace")
  const { id } = world.from.add("a-value", schema("Hidden"))
  world.from.add("open-value", schema("Open"))
  world.from.readable = readable
  return { ...world, id }
})

describe.concurrent("a subject that ACLs hide", () => {
  it.live.each([/^open-/, /^$/])(
    "blocks its topic until the grant, if the mirror may read %s",
    (readable) =>
      Effect.gen(function*() {
        const world = yield* makeKarapaceWorld(readable)
        world.write("a", [{ value: framed(world.id, TEXT) }])
        world.write("tagged", [{
          value: Buffer.from(TEXT),
          headers: [{ key: Buffer.from("__value_schema_id"), value: framed(world.id, "") }]
        }])
        assert.include((yield* world.check({})).flows[0]?.warnings.join(), "hides from the mirror")
        yield* world.run
        yield* world.untilLogged(/a-0 .*grant the mirror read access .*add a-value to schemas.ids.never/)
        yield* world.untilLogged(/tagged-0 .*hides from the mirror/)
        assert.isEmpty([...world.records("east.a"), ...world.records("east.tagged")])
        world.from.readable = /./
        yield* world.untilCount("east.a", 1)
        assert.deepStrictEqual(world.decoded("east.a"), [`Hidden:${TEXT}`])
      })
  )

  it.live("does not block other data that starts with a zero byte, and blocks a schema's records after it", () =>
    Effect.gen(function*() {
      const world = yield* makeKarapaceWorld(/^open-/)
      const counted = Array.from({ length: 50 }, (_, n) => framed(n + 1, "\x7fbinary"))
      const withLength = Buffer.concat([Buffer.of(0, 0, 0, 7), Buffer.from("payload")])
      const values = [...counted, withLength]
      world.write("a", counted.map((value, n) => ({ key: long(world.id * 2 ** 24 + n), value })))
      yield* world.run
      yield* world.untilCount("east.a", counted.length)
      world.write("a", [{ key: Buffer.of(0, 0, 0, 1), value: withLength }])
      yield* world.untilCount("east.a", values.length)
      world.write("a", [{ value: framed(world.id, TEXT) }])
      yield* world.untilLogged(/a-0 .*hides from the mirror/)
      assert.deepStrictEqual(world.records("east.a").map(({ value }) => value), values)
    }))

  it.live("does not block binary keys of one length that start like an issued id, and blocks a schema's after text", () =>
    Effect.gen(function*() {
      const world = yield* makeKarapaceWorld(/^$/)
      const value = Buffer.from("v")
      const windowed = Buffer.concat([Buffer.of(0, 0, 0, 1), long(1_800_000_000_000)])
      const uuids = [0x9c, 0x41, 0xe7].map((byte) => Buffer.alloc(16, byte))
      const likeId = framed(70_000, "elevenbytes")
      const texts = ["first value", "other value", "a longer value"].map((text) => ({ value: Buffer.from(text) }))
      world.write("windows", [{ key: windowed, value }])
      world.write("uuids", uuids.map((key) => ({ key, value })))
      world.write("a", texts)
      yield* world.run
      yield* world.untilCount("east.windows", 1)
      yield* world.untilCount("east.uuids", uuids.length)
      yield* world.untilCount("east.a", texts.length)
      world.write("uuids", [{ key: likeId, value }])
      world.write("a", [{ value: framed(world.id, TEXT) }])
      yield* world.untilCount("east.uuids", uuids.length + 1)
      yield* world.untilLogged(/a-0 .*hides from the mirror/)
      assert.deepStrictEqual(world.records("east.windows").map(({ key }) => key), [windowed])
      assert.deepStrictEqual(world.records("east.uuids").map(({ key }) => key), [...uuids, likeId])
      assert.lengthOf(world.records("east.a"), texts.length)
    }))

  it.live("has its ids translated in keys of 8 bytes too, once the grant has let a value pass", () =>
    Effect.gen(function*() {
      const world = yield* makeKarapaceWorld(/^open-/)
      const key = framed(world.from.add("a-key", schema("Key")).id, "\x04ab")
      world.write("a", [{ key }])
      yield* world.run
      yield* world.untilCount("east.a", 1)
      world.from.readable = /./
      world.write("a", [{ key, value: framed(world.id, TEXT) }])
      yield* world.untilCount("east.a", 2)
      const copy = world.records("east.a")[1]
      assert.deepStrictEqual([world.nameOf(copy?.key), world.nameOf(copy?.value)], ["Key", "Hidden"])
    }))

  it.live("fails verify and promote if its ids were copied unchanged, also after the grant", () =>
    Effect.gen(function*() {
      const world = yield* makeKarapaceWorld(/^open-/)
      world.write("a", [{ value: framed(world.id, TEXT) }])
      yield* world.runAs({ "schemas.ids.never": ["a-value"] }, JOB)
      assert.deepStrictEqual(world.decoded("east.a"), [`Local:${TEXT}`])
      const hidden = yield* world.verify()
      assert.isFalse(hidden.equal)
      assert.include(hidden.problem, "hides from the mirror")
      const options = { flow: null, topics: null, force: false, dryRun: true }
      const promoted = yield* Effect.provide(promoteService(yield* world.config({}), options), Logger.layer([]))
      assert.include(JSON.stringify(promoted), "hides from the mirror")

      world.from.readable = /./
      yield* world.runAs({}, JOB)
      const { equal, partitions } = yield* world.verify()
      assert.deepStrictEqual([equal, partitions[0]?.altered], [false, 1])
    }))

  it.effect.each<[string, ReadonlyArray<number>, number | undefined]>([
    ["one that was issued", [7], 7],
    ["one that was issued, beside a corrupt record", [90_000, 7], 7],
    ["mostly ones that were never issued", [90_000, 80_000, 7], undefined],
    ["too many", Array.from({ length: 33 }, (_, n) => n + 1), undefined]
  ])(
    "is suspected by the unknown ids: %s",
    ([, unknown, expected]) =>
      Effect.map(findHiddenId(unknown, Effect.succeed({ first: 1, last: 500 })), (found) => {
        assert.strictEqual(found, expected)
      })
  )
})

describe.concurrent.each(REGISTRY_KINDS)("a valid record is mirrored between two of %s", (kind) => {
  it.live("if its version is soft-deleted, in the topic's own subject or in another", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(FLOW, {}, kind)
      const versions = [
        world.from.add("a-value", schema("Own")),
        world.from.add("a-value", schema("Twice")),
        world.from.add("shop.Shared", schema("Shared"))
      ]
      for (const version of versions) version.deleted = true
      world.from.add("private-value", schema("Twice"))
      world.from.add("a-value", schema("Latest"))
      world.write("a", versions.map(({ id }) => ({ value: framed(id) })))
      yield* world.runAs({}, JOB)
      assert.deepStrictEqual(world.decoded("east.a"), ["Own:body", "Twice:body", "Shared:body"])
      assert.sameMembers(Object.keys(world.to.ids), ["local", "east.a-value", "shop.Shared"])
      const verified = yield* world.verify()
      assert.isTrue(verified.equal, JSON.stringify(verified))
    }))

  it.live("if its schema has a second id", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(FLOW, {}, kind)
      const ids = [world.from.add("a-value", schema("Own")).id, world.from.add("shop.Shared", schema("Shared")).id]
      world.from.add("imported-value", schema("Own"), { id: 70 })
      world.from.add("imported.Shared", schema("Shared"), { id: 71 })
      world.write("a", ids.map((id) => ({ value: framed(id) })))
      yield* world.runAs({}, JOB)
      assert.deepStrictEqual(world.decoded("east.a"), ["Own:body", "Shared:body"])
      assert.notProperty(world.to.ids, "east.imported-value")
      const verified = yield* world.verify()
      assert.isTrue(verified.equal, JSON.stringify(verified))
    }))
})
