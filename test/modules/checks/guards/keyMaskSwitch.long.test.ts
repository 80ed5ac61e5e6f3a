/** A key has one image in a copy, whatever happens to the file. */
import { assert, describe } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { planKeyFingerprints } from "../../../../src/flow/state/keyFingerprints.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import {
  COPY,
  findPrinted,
  hash,
  hashKeys,
  makeMaskedWorld,
  maskWith,
  nameUsers,
  OTHER_SECRET,
  SECRET
} from "../../sync/keys/maskedWorld.ts"

const RUN = "run --until-caught-up"
const ROTATED = hashKeys({ "hash.secret": OTHER_SECRET })
const UUID = "8f14e45f-ceea-467f-a0e6-1d5a1c3b9f00"
const OBJECT = `{"id":"user-1"}`

const byFields = (keep: string, hashed: string, secret = SECRET): Plain =>
  maskWith({ key: "fields", keep, "hash.fields": hashed, "hash.secret": secret })

const toImages = (keys: ReadonlyArray<string>, secret: string) => keys.map((key) => hash(key, secret)).toSorted()

/** The copy has one key, and the source has a later record of it. */
const makeWrittenWorld = Effect.fnUntraced(function*(before: Plain, key: string) {
  const world = yield* makeMaskedWorld()
  world.putUsers([key])
  yield* world.command(RUN, before)
  world.putUsers([key])
  const assertContinues = Effect.fnUntraced(function*(after: Plain) {
    yield* world.command("check", after)
    yield* world.command(RUN, after)
    assert.deepStrictEqual([world.readRecords().length, world.listLiveKeys().length], [2, 1])
  })
  const assertRefuses = Effect.fnUntraced(function*(after: Plain, message: string) {
    const checked = yield* world.command("check", after, 1)
    assert.include(checked, "[key-mask-changed]")
    assert.include(yield* world.command(RUN, after, 1), message)
    assert.lengthOf(world.readRecords(), 1)
  })
  return { ...world, assertContinues, assertRefuses }
})

describe("a changed mask of the key", () => {
  for (
    const [name, key, before, after, message] of [
      ["another secret", "user-1", hashKeys(), ROTATED, "written with another hash.secret"],
      ["a first mask", "user-1", {}, hashKeys(), "written with no mask of the key"],
      ["no mask", "user-1", hashKeys(), {}, "restore key: hash"],
      ["another format", UUID, hashKeys(), hashKeys({ "key.format": "uuid" }), "set key.format: bytes"],
      ["a key's field that is now hashed", OBJECT, byFields("id", "email"), byFields("tenant", "id"), "id in keep"],
      [
        "another secret for a key's field",
        OBJECT,
        byFields("tenant", "id"),
        byFields("tenant", "id", OTHER_SECRET),
        "hash.secret"
      ]
    ] as const
  ) {
    itVirtual(`is refused with ${name}, and the earlier file continues`, () =>
      Effect.gen(function*() {
        const world = yield* makeWrittenWorld(before, key)
        yield* world.assertRefuses(after, message)
        yield* world.assertContinues(before)
      }))
  }

  const TABLE = maskWith({ "hash.secret": SECRET, topics: { users: { keep: ["tenant"], key: "hash" } } })
  for (
    const [name, key, before, after] of [
      ["the same parameters in a table", "user-1", hashKeys(), TABLE],
      ["other kept and hashed fields", "user-1", hashKeys(), hashKeys({ keep: "country", "hash.fields": "email" })],
      ["a format that gives the same keys", "user-1", hashKeys(), hashKeys({ "key.format": "string" })],
      ["a first mask that keeps the keys", "user-1", {}, maskWith({ keep: "tenant", key: "keep" })],
      ["paths that the key lacks", OBJECT, byFields("tenant", "id"), byFields("country", "id, email")],
      ["another secret for the value alone", OBJECT, byFields("id", "email"), byFields("id", "email", OTHER_SECRET)]
    ] as const
  ) {
    itVirtual(
      `is no obstacle with ${name}`,
      () => Effect.flatMap(makeWrittenWorld(before, key), (world) => world.assertContinues(after))
    )
  }

  itVirtual("has one remedy for all topics, which ends with the new keys alone", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld({ topics: ["users", "shops"] })
      world.createTopic("shops")
      world.west.createTopic("east-users")
      for (const topic of ["users", "shops"]) world.putUsers(nameUsers(0, 20), "acme", topic)
      yield* world.command(RUN, hashKeys())
      for (const key of nameUsers(0, 10)) world.put(key, null)
      const checked = yield* world.command("check", ROTATED, 1)
      assert.lengthOf(checked.match(/kafka-topics\.sh/g)!, 1, checked)
      assert.notInclude(checked, SECRET)
      yield* world.follow([...findPrinted(checked, "kafka-topics.sh"), ...findPrinted(checked, "onceover run")])
      assert.deepStrictEqual(world.listLiveKeys(), toImages(nameUsers(10, 20), OTHER_SECRET))
      assert.deepStrictEqual(world.listLiveKeys("east.shops"), toImages(nameUsers(0, 20), OTHER_SECRET))
      assert.isTrue(world.west.state.topics.has("east-users"))
      yield* world.command("verify --absent email", ROTATED)
      yield* world.command("check", hashKeys(), 1)
    }))
})

describe("a rotation of the secret", () => {
  itVirtual(
    "also replaces the copies that have hashes only in their values, and no other",
    () =>
      Effect.gen(function*() {
        const topics = {
          users: { keep: ["tenant"], key: "hash" },
          orders: { "hash.fields": ["user"], key: "keep" },
          shops: "public"
        }
        const withSecret = (secret: string) => maskWith({ topics, "hash.secret": secret })
        const world = yield* makeMaskedWorld({ topics: Object.keys(topics) })
        for (const topic of ["orders", "shops"]) world.createTopic(topic)
        world.putUsers(["user-1"])
        world.put("order-1", { user: "user-1" }, "orders")
        world.put("shop-1", {}, "shops")
        yield* world.command(RUN, withSecret(SECRET))
        const refused = yield* world.command(RUN, withSecret(OTHER_SECRET), 1)
        assert.notInclude(refused, "east[.]shops")
        yield* world.follow(findPrinted(refused, "kafka-topics.sh"))
        const users = world.readRecords("east.orders").map(({ value }) => JSON.parse(String(value)).user)
        assert.deepStrictEqual([users, world.listLiveKeys()], [[hash("user-1", OTHER_SECRET)], users])
      })
  )
})

describe("replay --dead-letters", () => {
  const REPLAY = "replay --topic events --dead-letters --yes"
  const makeFailedWorld = Effect.fnUntraced(function*(keys: ReadonlyArray<string>, code: number) {
    const world = yield* makeMaskedWorld({
      ...hashKeys(),
      topics: ["events"],
      "errors.deadletterqueue.topic.name": "dead"
    })
    world.east.createTopic("events")
    world.east.append("events", 0, keys.map((key) => ({ key, value: "{}" })))
    yield* world.command(RUN, hashKeys(), code)
    return world
  })

  itVirtual("writes nothing with another secret", () =>
    Effect.gen(function*() {
      const world = yield* makeFailedWorld(["user-1", OBJECT], 0)
      const refused = yield* world.command(REPLAY, { ...ROTATED, "transforms.mask.key.format": "bytes" }, 1)
      assert.include(refused, "written with another hash.secret")
      assert.lengthOf(world.readRecords("east.events"), 1)
    }))

  itVirtual(
    "may write a copy's first records with a corrected format, with which the flow continues",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFailedWorld([OBJECT], 1)
        const corrected = hashKeys({ "key.format": "json" })
        yield* world.command(REPLAY, corrected)
        world.east.append("events", 0, [{ key: OBJECT, value: "{}" }])
        yield* world.command(RUN, corrected)
        assert.deepStrictEqual(
          [world.readRecords("east.events").length, world.listLiveKeys("east.events").length],
          [2, 1]
        )
      })
  )
})

describe("a copy without a fingerprint", () => {
  const BYTES = hashKeys({ "key.format": "bytes" })

  itVirtual("adopts the first one, and refuses the next", () =>
    Effect.gen(function*() {
      const world = yield* makeWrittenWorld(hashKeys(), "user-1")
      world.forget("key-fingerprints")
      yield* world.assertContinues(hashKeys())
      yield* world.command("check", ROTATED, 1)
    }))

  itVirtual(
    "continues with key.format: bytes after its records have failed without it, but not with json",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWrittenWorld(BYTES, OBJECT)
        world.forget("key-fingerprints")
        yield* world.assertRefuses(hashKeys({ "key.format": "json" }), "set key.format: bytes")
        assert.include(yield* world.command(RUN, hashKeys(), 1), "key.format: bytes")
        yield* world.assertContinues(BYTES)
      })
  )
})

describe("two processes with different masks", () => {
  for (const mode of ["share", "consumer"]) {
    itVirtual(`write one image of each key in a rolling restart, in ${mode} mode`, () =>
      Effect.gen(function*() {
        const world = yield* makeMaskedWorld({ "group.protocol": mode, topics: ["users", "other"] })
        world.createTopic("other")
        const first = yield* Scope.fork(yield* Effect.scope)
        world.putUsers(nameUsers(0, 10))
        yield* Scope.provide(world.runAs(hashKeys()), first)
        yield* world.until("the first copies", () => world.readRecords().length === 10)
        yield* world.runAs(ROTATED)
        yield* world.until(
          "the refusals",
          () => world.lines.some((line) => line.includes("may still write east.other"))
        )
        for (const topic of ["users", "other"]) world.putUsers(nameUsers(0, 20), "acme", topic)
        yield* world.until(
          "all copies",
          () => world.readRecords().length + world.readRecords("east.other").length === 50
        )
        yield* Scope.close(first, Exit.void)
        for (const topic of ["users", "other"]) world.putUsers(nameUsers(0, 20), "acme", topic)
        yield* Effect.sleep("30 seconds")
        for (const copy of [COPY, "east.other"]) {
          assert.deepStrictEqual(world.listLiveKeys(copy), toImages(nameUsers(0, 20), SECRET))
        }
      }))
  }

  itVirtual("both write if their masks give the same keys", () =>
    Effect.gen(function*() {
      const world = yield* makeWrittenWorld(hashKeys(), "user-1")
      yield* world.runAs(hashKeys())
      yield* world.runAs(hashKeys({ "key.format": "string" }))
      yield* Effect.sleep("30 seconds")
      world.putUsers(nameUsers(0, 20))
      yield* world.until("all copies", () => world.readRecords().length === 22)
      assert.isEmpty(world.lines.filter((line) => /not mirrored|other settings than/.test(line)))
    }))

  itVirtual("leave an empty copy to the one that remains", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld()
      yield* world.command(RUN, hashKeys())
      world.putUsers(["user-1"])
      assert.notInclude(yield* world.command(RUN, ROTATED), "not mirrored")
      assert.deepStrictEqual(world.listLiveKeys(), [hash("user-1", OTHER_SECRET)])
    }))

  itVirtual(
    "do not both write if one stores its fingerprint between the other's topic refreshes",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMaskedWorld({ "refresh.topics.interval.seconds": 3_600 })
        world.putUsers(["user-1"])
        yield* world.runAs(hashKeys())
        yield* world.until("the first copy", () => world.readRecords().length === 1)
        const [key, value] = planKeyFingerprints({ source: "users", target: COPY }, [[]])
        world.west.append(controlTopicName("flow"), 0, [{ key, value }])
        yield* Effect.sleep("1 second")
        world.putUsers(["user-2"])
        yield* world.until("the block", () => world.lines.some((line) => line.includes("masked with other settings")))
        assert.lengthOf(world.readRecords(), 1)
      })
  )
})
