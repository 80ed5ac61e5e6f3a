/** A key has one image in a copy, whatever happens to the file. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { checkService } from "../../../../src/commands/check/check.ts"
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
import { framed, makeWorld, schema } from "../../sync/schemas/world.ts"

const RUN = "run --until-caught-up"
const ROTATED = hashKeys({ "hash.secret": OTHER_SECRET })
const UUID = "8f14e45f-ceea-467f-a0e6-1d5a1c3b9f00"
const OBJECT = `{"id":"user-1"}`

const byFields = (keep: string, hashed: string, secret = SECRET): Plain =>
  maskWith({ key: "fields", keep, "hash.fields": hashed, "hash.secret": secret })

const KEEPING = maskWith({ keep: "tenant", key: "keep" })

const hashEmail = (secret = SECRET): Plain => maskWith({ key: "keep", "hash.fields": "email", "hash.secret": secret })

const hashJson = (secret: string): Plain =>
  maskWith({ type: "MaskJson", fields: "email", "replace.with": "hash", "hash.secret": secret })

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
      ],
      [
        "another secret for the value alone",
        OBJECT,
        byFields("id", "email"),
        byFields("id", "email", OTHER_SECRET),
        "hash.secret"
      ],
      ["another secret and kept keys", "user-1", hashEmail(), hashEmail(OTHER_SECRET), "would not join"],
      ["another secret for MaskJson", "user-1", hashJson(SECRET), hashJson(OTHER_SECRET), "would not join"]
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
      ["a first mask that keeps the keys", "user-1", {}, KEEPING],
      ["paths that the key lacks", OBJECT, byFields("tenant", "id"), byFields("country", "id, email")],
      ["a first hashed field", "user-1", KEEPING, hashEmail()]
    ] as const
  ) {
    itVirtual(
      `is no obstacle with ${name}`,
      () => Effect.flatMap(makeWrittenWorld(before, key), (world) => world.assertContinues(after))
    )
  }

  itVirtual("is refused with another secret, also after a run without hashed fields", () =>
    Effect.gen(function*() {
      const world = yield* makeWrittenWorld(hashEmail(), "user-1")
      yield* world.assertContinues(KEEPING)
      assert.include(yield* world.command("check", hashEmail(OTHER_SECRET), 1), "another hash.secret")
    }))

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

describe("another secret in a table", () => {
  const topics = {
    users: { keep: ["tenant"], key: "hash" },
    "orders|refunds": { "hash.fields": ["user"], key: "keep" },
    shops: "public"
  }
  const withSecret = (secret: string) => maskWith({ topics, "hash.secret": secret })

  /** Each topic has one record to mirror, and refunds is new. */
  const makeJoinedWorld = Effect.fnUntraced(function*(hasFingerprints: boolean) {
    const world = yield* makeMaskedWorld({ topics: ["users|orders|refunds|shops"] })
    for (const topic of ["orders", "shops"]) world.createTopic(topic)
    const putAll = () => {
      world.putUsers(["user-1"])
      world.put("order-1", { user: "user-1" }, "orders")
      world.put("shop-1", {}, "shops")
    }
    putAll()
    yield* world.command(RUN, withSecret(SECRET))
    if (!hasFingerprints) world.forget("key-fingerprints")
    putAll()
    world.createTopic("refunds")
    world.put("refund-1", { user: "user-1" }, "refunds")
    const refused = yield* world.command(RUN, withSecret(OTHER_SECRET), 1)
    const copies = ["users", "orders", "refunds", "shops"].map((topic) => world.readRecords(`east.${topic}`).length)
    assert.deepStrictEqual(copies, [1, 1, 0, 2])
    const assertJoins = (secret: string) => {
      const hashed = ["east.orders", "east.refunds"].flatMap((copy) => world.readRecords(copy))
      const users = hashed.map(({ value }) => JSON.parse(String(value)).user)
      assert.deepStrictEqual([users, world.listLiveKeys()], [Array(3).fill(hash("user-1", secret)), [users[0]]])
    }
    return { ...world, assertJoins, refused }
  })

  for (const [copies, hasFingerprints] of [["with fingerprints", true], ["of an earlier release", false]] as const) {
    itVirtual(`writes no hash to copies ${copies}, which continue with the right secret`, () =>
      Effect.gen(function*() {
        const world = yield* makeJoinedWorld(hasFingerprints)
        yield* world.command(RUN, withSecret(SECRET))
        world.assertJoins(SECRET)
      }))

    itVirtual(`replaces those copies ${copies} that have hashes, and no other`, () =>
      Effect.gen(function*() {
        const world = yield* makeJoinedWorld(hasFingerprints)
        assert.notInclude(world.refused, "east[.]shops")
        yield* world.follow(findPrinted(world.refused, "kafka-topics.sh"))
        world.assertJoins(OTHER_SECRET)
      }))
  }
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
    yield* world.command(RUN, hashKeys({ "key.format": "uuid" }), code)
    return world
  })

  itVirtual("writes nothing with another secret", () =>
    Effect.gen(function*() {
      const world = yield* makeFailedWorld([UUID, OBJECT], 0)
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

  for (const mode of ["share", "consumer"]) {
    itVirtual(`refuses a secret that does not give its keys, in ${mode} mode`, () =>
      Effect.gen(function*() {
        const world = yield* makeMaskedWorld({ "group.protocol": mode })
        world.putUsers(nameUsers(0, 20))
        yield* world.command(RUN, hashKeys())
        world.forget("key-fingerprints")
        world.forget("tombstones")
        world.putUsers(nameUsers(0, 5))
        assert.include(yield* world.command("check", ROTATED, 1), "[key-mask-changed]")
        assert.notInclude(yield* world.command(RUN, ROTATED, 1), "onceover keys")
        yield* world.command("keys --delete", ROTATED, 1)
        assert.lengthOf(world.readRecords(), 20)
        yield* world.command("check", hashKeys())
        yield* world.command(RUN, hashKeys())
        assert.deepStrictEqual(world.listLiveKeys(), toImages(nameUsers(0, 20), SECRET))
      }))
  }

  itVirtual("refuses another secret also if the file still lacks key.format", () =>
    Effect.gen(function*() {
      const world = yield* makeWrittenWorld(BYTES, OBJECT)
      world.forget("key-fingerprints")
      yield* world.assertRefuses(ROTATED, "have other keys than this file gives them")
      yield* world.assertContinues(BYTES)
    }))

  const FILTERED = {
    ...hashKeys(),
    transforms: ["tenant", "mask"],
    predicates: ["isOther"],
    "transforms.tenant.type": "Filter",
    "transforms.tenant.predicate": "isOther",
    "predicates.isOther.type": "FieldMatches",
    "predicates.isOther.field": "tenant",
    "predicates.isOther.pattern": "other",
    "errors.tolerance": "all"
  }
  const toRecord = (key: string, value = "{}", timestamp = 1_000n) => ({ key, value, timestamp })
  // The first record is the only one in the copy, and the source has compacted it away.
  for (
    const [name, processed, waiting] of [
      ["were filtered", [toRecord("b", `{"tenant":"other"}`)], []],
      ["have failed", [toRecord("b", "not JSON")], []],
      ["are still to be mirrored", [], [toRecord("b")]]
    ] as const
  ) {
    itVirtual(`is adopted if the source's remaining records of the same time ${name}`, () =>
      Effect.gen(function*() {
        const world = yield* makeMaskedWorld()
        for (const record of [toRecord("a"), ...processed]) world.east.append("users", 0, [record])
        yield* world.command(RUN, FILTERED)
        world.forget("key-fingerprints")
        for (const record of [...waiting, toRecord("a", "{}", 2_000n)]) world.east.append("users", 0, [record])
        world.east.punchHole("users", 0, 0, 0)
        yield* world.command(RUN, FILTERED)
        assert.lengthOf(world.readRecords(), 2 + waiting.length)
      }))
  }

  itVirtual("is adopted if it no longer has the copies of the source's records", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld()
      for (const record of [toRecord("a"), toRecord("b", "{}", 2_000n)]) world.east.append("users", 0, [record])
      yield* world.command(RUN, hashKeys())
      world.forget("key-fingerprints")
      const { offset, partition } = world.readRecords().find(({ key }) => String(key) === hash("a"))!
      world.west.punchHole(COPY, partition, offset, offset)
      world.east.append("users", 0, [toRecord("b", "{}", 3_000n)])
      world.east.punchHole("users", 0, 1, 1)
      assert.notInclude(yield* world.command("check", hashKeys()), "key-mask-changed")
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

it.live("a copy with translated schema ids in its keys adopts only its own secret", () =>
  Effect.gen(function*() {
    const flow = { ...hashKeys({ keep: "text" }), "group.protocol": "consumer", partitioning: "key" }
    const world = yield* makeWorld(flow, { kip848: true })
    world.from.add("users-key", schema("Key"))
    world.from.add("users-value", schema("User"))
    world.east.createTopic("users")
    const write = () => world.write("users", [{ key: framed(1, "\x06ada"), value: framed(2, "\x04NZ") }])
    write()
    yield* world.runAs({}, { untilCaughtUp: true })
    assert.notStrictEqual(world.records(COPY)[0]!.key!.readInt32BE(1), 1)
    const [key] = planKeyFingerprints({ source: "users", target: COPY }, [])
    world.west.append(controlTopicName("flow"), 0, [{ key, value: null }])
    const rotated = yield* world.config({ "transforms.mask.hash.secret": OTHER_SECRET })
    assert.include(JSON.stringify(yield* checkService(rotated)), "have other keys than this file gives them")
    write()
    yield* world.runAs({}, { untilCaughtUp: true })
    assert.lengthOf(world.records(COPY), 2)
  }))
