/** Deletions reach a copy with masked keys, also if their tombstones expire between two runs. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import type { Plain } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { valuesOf } from "../../service/flowWorld.ts"
import { operate } from "../../commands/operate.ts"
import { framed, makeWorld, schema } from "../schemas/world.ts"
import {
  COPY,
  findPrinted,
  hash,
  hashKeys,
  makeMaskedWorld,
  maskWith,
  nameUsers,
  OTHER_SECRET,
  SECRET,
  TOMBSTONE_MS
} from "./maskedWorld.ts"

const RUN = "run --until-caught-up"

const dropUnless = (name: string, predicate: Plain): Plain => ({
  [`transforms.${name}.type`]: "Filter",
  [`transforms.${name}.predicate`]: name,
  [`transforms.${name}.negate`]: true,
  ...Object.fromEntries(Object.entries(predicate).map(([key, value]) => [`predicates.${name}.${key}`, value]))
})

const ONE_TENANT = {
  ...hashKeys(),
  ...dropUnless("tenant", { type: "FieldMatches", field: "tenant", pattern: "acme" }),
  transforms: ["tenant", "mask"],
  predicates: ["tenant"]
}

const STAGING = {
  ...ONE_TENANT,
  ...dropUnless("sample", { type: "KeySample", percent: 50 }),
  transforms: ["tenant", "sample", "mask"],
  predicates: ["tenant", "sample"]
}

const toImages = (keys: ReadonlyArray<string>) => keys.map((key) => hash(key)).toSorted()

/** Ten of twenty users were deleted, and their tombstones have expired since the last run. */
const makeLateWorld = Effect.fnUntraced(function*(flow: Plain) {
  const world = yield* makeMaskedWorld()
  world.putUsers(nameUsers(0, 20))
  yield* world.command(RUN, flow)
  yield* world.eraseUnseen(nameUsers(0, 10))
  return world
})

describe("a copy with hashed keys whose tombstones have expired", () => {
  itVirtual(
    "fails the run, whose remedy leaves the sample's right keys and writes no real key",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLateWorld(STAGING)
        const drawn = world.listLiveKeys()
        const kept = drawn.filter((key) => toImages(nameUsers(10, 20)).includes(key))
        assert.isTrue(kept.length > 0 && kept.length < drawn.length && drawn.length < 20)
        const sourceBefore = valuesOf(world.east, "users")

        const failed = yield* world.command(RUN, STAGING, 1)
        assert.include(failed, `users has ${drawn.length - kept.length} keys with a value on "west"`)
        assert.include(yield* world.command("check", STAGING), "[deleted-keys]")
        yield* world.follow(findPrinted(failed, "onceover keys"))
        assert.deepStrictEqual(world.listLiveKeys(), kept)
        yield* world.command(RUN, STAGING)
        yield* world.command("verify --absent email --from 0", STAGING)
        assert.notInclude(yield* world.command("check", STAGING), "-keys]")

        assert.deepStrictEqual(valuesOf(world.east, "users"), sourceBefore)
        for (const topic of world.west.state.topics.keys()) {
          for (const { key, value } of world.readRecords(topic)) assert.notMatch(`${key} ${value}`, /user-\d/, topic)
        }
      })
  )

  const ROUTED = {
    ...ONE_TENANT,
    transforms: ["tenant", "mask", "route"],
    "transforms.route.type": "RegexRouter",
    "transforms.route.regex": "east[.](.*)",
    "transforms.route.replacement": "staged-$1"
  }
  for (
    const [name, flow, copy] of [
      ["by key", ONE_TENANT, COPY],
      ["in their source partitions", { ...ONE_TENANT, partitioning: "source", "failover.enabled": false }, COPY],
      ["in a renamed topic", ROUTED, "staged-users"]
    ] as const
  ) {
    itVirtual(
      `is refreshed without a failure if keys --delete comes first, with records placed ${name}`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeLateWorld(flow)
          world.putUsers(nameUsers(20, 25))
          world.put("user-10", null)
          assert.include(yield* world.command("keys", flow, 1), "users has 10 keys")
          assert.include(yield* world.command("keys --delete", flow), `Wrote 10 tombstones to ${copy} on "west"`)
          yield* world.command(RUN, flow)
          assert.deepStrictEqual(world.listLiveKeys(copy), toImages(nameUsers(11, 25)))
          yield* world.command("verify", flow)
          assert.notMatch(yield* world.command("check", flow), /-keys\]|keys-not-compared|records-on-standby/)
        })
    )
  }

  itVirtual(
    "does not fail a late run if no key was deleted, and is not read by a timely one",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMaskedWorld()
        for (let round = 0; round < 3; round++) {
          world.putUsers(nameUsers(round, round + 5))
          assert.notInclude(yield* world.command(RUN, STAGING), "comparing the keys")
          yield* Effect.sleep(TOMBSTONE_MS / 6)
        }
        world.putUsers(nameUsers(0, 5))
        yield* Effect.sleep(2 * TOMBSTONE_MS)
        assert.include(yield* world.command("check", STAGING), "[keys-not-compared]")
        assert.include(yield* world.command(RUN, STAGING), "comparing the keys of users")
      })
  )

  itVirtual("loses a key that has moved to another tenant, as a new copy would", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld()
      world.putUsers(["stays", "moves"])
      yield* world.command(RUN, ONE_TENANT)
      world.putUsers(["moves"], "other")
      for (const partition of [0, 1, 2, 3]) world.east.compact("users", partition)
      yield* world.command("keys --delete", ONE_TENANT)
      yield* world.command(RUN, ONE_TENANT)
      assert.deepStrictEqual(world.listLiveKeys(), [hash("stays")])
      yield* world.command("verify --absent email --from 0", ONE_TENANT)
    }))

  itVirtual("loses no key to a file with another secret", () =>
    Effect.gen(function*() {
      const world = yield* makeLateWorld(hashKeys())
      const refused = yield* world.command("keys --delete", hashKeys({ "hash.secret": OTHER_SECRET }), 1)
      assert.include(refused, "masked with another hash.secret")
      assert.lengthOf(world.listLiveKeys(), 20)
    }))

  itVirtual("gets no tombstone while the flow writes to it", () =>
    Effect.gen(function*() {
      const world = yield* makeLateWorld(ONE_TENANT)
      yield* world.runAs(ONE_TENANT)
      const producer = Effect.forever(Effect.delay(Effect.sync(() => world.putUsers(["user-15"])), 300))
      yield* Effect.forkScoped(producer)
      yield* world.until("new records", () => world.readRecords().length > 20)
      assert.include(yield* world.command("keys --delete", ONE_TENANT, 1), "Stop or pause the flow")
      assert.lengthOf(world.listLiveKeys(), 20)
      yield* world.command("pause --topic users", ONE_TENANT)
      yield* world.command("keys --delete", ONE_TENANT)
      assert.deepStrictEqual(world.listLiveKeys(), toImages(nameUsers(10, 20)))
    }))

  itVirtual(
    "is compared at its first run if a release that stored no check has written it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLateWorld(ONE_TENANT)
        world.forget("tombstones")
        world.forget("key-fingerprints")
        assert.include(yield* world.command("keys --delete", ONE_TENANT, 1), "Run it once")
        yield* world.follow(findPrinted(yield* world.command(RUN, ONE_TENANT, 1), "onceover keys"))
        assert.deepStrictEqual(world.listLiveKeys(), toImages(nameUsers(10, 20)))
      })
  )

  itVirtual("is compared with the other topics of a table, also if their keys are kept", () =>
    Effect.gen(function*() {
      const topics = { users: { keep: ["tenant"], key: "hash" }, shops: { keep: ["tenant"], key: "keep" } }
      const flow = { ...maskWith({ topics, "hash.secret": SECRET }), topics: ["users", "shops"] }
      const world = yield* makeMaskedWorld()
      world.createTopic("shops")
      for (const topic of flow.topics) world.putUsers(["a", "b"], "acme", topic)
      assert.include(yield* world.command("keys --delete", flow), "no compacted topic has a copy")
      yield* world.command(RUN, flow)
      for (const topic of flow.topics) yield* world.eraseUnseen(["a"], topic)
      yield* world.command("keys --delete", flow)
      assert.deepStrictEqual([world.listLiveKeys(), world.listLiveKeys("east.shops")], [[hash("b")], ["b"]])
    }))

  itVirtual("is replaced if groups may move to it", () =>
    Effect.gen(function*() {
      const flow = { ...ONE_TENANT, partitioning: "source", "failover.enabled": true }
      const world = yield* makeLateWorld(flow)
      const failed = yield* world.command(RUN, flow, 1)
      assert.include(yield* world.command("keys --topic users --delete", flow, 1), "takes only mirrored records")
      yield* world.follow(findPrinted(failed, "kafka-topics.sh"))
      assert.deepStrictEqual(world.listLiveKeys(), toImages(nameUsers(10, 20)))
    }))

  itVirtual("gets a warning until it is replaced, if a module may change the keys", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld()
      const path = join(world.folder, "pass.mjs")
      writeFileSync(path, "export const transform = (record) => record")
      const own = { "transforms.own.type": "module", "transforms.own.path": path }
      const flow = { ...ONE_TENANT, ...own, transforms: ["own", "tenant", "mask"] }
      world.putUsers(nameUsers(0, 20))
      yield* world.command(RUN, flow)
      yield* world.eraseUnseen(nameUsers(0, 10))
      const warned = yield* world.command(RUN, flow)
      assert.include(warned, `keys that were deleted on "east" may still have a value on "west"`)
      assert.include(yield* world.command("keys --delete", flow, 1), "cannot be traced")
      yield* world.follow(findPrinted(warned, "kafka-topics.sh"))
      assert.deepStrictEqual(world.listLiveKeys(), toImages(nameUsers(10, 20)))
      assert.notInclude(yield* world.command("check", flow), "keys-not-compared")
    }))
})

describe("a masked copy without a failover whose keys are kept", () => {
  for (const entry of [{ keep: ["tenant"], key: "keep" }, "public"]) {
    itVirtual(
      `fails the run, and gets the tombstones itself, with the entry ${JSON.stringify(entry)}`,
      () =>
        Effect.gen(function*() {
          const flow = { ...maskWith({ topics: { users: entry } }), partitioning: undefined, "failover.enabled": false }
          const world = yield* makeLateWorld(flow)
          const sourceBefore = valuesOf(world.east, "users")
          yield* world.follow(findPrinted(yield* world.command(RUN, flow, 1), "onceover keys"))
          assert.deepStrictEqual(world.listLiveKeys().filter((key) => key.startsWith("user")), nameUsers(10, 20))
          assert.deepStrictEqual(valuesOf(world.east, "users"), sourceBefore)
          yield* world.command(RUN, flow)
          yield* world.command("verify --from 0", flow)
        })
    )
  }
})

itVirtual("says why it cannot compare a copy of two topics, until that is replaced", () =>
  Effect.gen(function*() {
    const flow = {
      ...hashKeys(),
      topics: ["users", "staff"],
      transforms: ["mask", "merge"],
      "transforms.merge.type": "RegexRouter",
      "transforms.merge.regex": ".*",
      "transforms.merge.replacement": "people"
    }
    const world = yield* makeMaskedWorld()
    world.createTopic("staff")
    world.putUsers(["a", "b"])
    world.putUsers(["c"], "acme", "staff")
    yield* world.command(RUN, flow)
    yield* world.eraseUnseen(["a"])
    const refused = yield* world.command("keys --delete", flow, 1)
    assert.include(refused, "because the copy has other source topics or writers too")
    yield* world.follow(findPrinted(refused, "kafka-topics.sh"))
    assert.deepStrictEqual(world.listLiveKeys("people"), toImages(["b", "c", "last-0", "last-1", "last-4", "last-5"]))
    yield* world.command("keys --delete", flow)
    assert.notInclude(yield* world.command("keys --topic users", flow, 1), "kafka-topics.sh")
  }))

it.live("finds a deleted Avro key in a copy with translated schema ids", () =>
  Effect.gen(function*() {
    const flow = { ...hashKeys({ keep: "text" }), "group.protocol": "consumer", partitioning: "key" }
    const world = yield* makeWorld(flow, { kip848: true })
    world.from.add("users-key", schema("Key"))
    world.from.add("users-value", schema("User"))
    world.east.createTopic("users", { settings: { "cleanup.policy": "compact" } })
    for (const name of ["ada", "bob"]) {
      world.write("users", [{ key: framed(1, `\x06${name}`), value: framed(2, "\x04NZ") }])
    }
    yield* world.runAs({}, { untilCaughtUp: true })
    world.east.punchHole("users", 0, 0, 0)
    const request = { command: "keys", flow: null, topic: null, deletes: true } as const
    yield* operate(yield* world.config({}), request)
    const [ada, , ...added] = world.records(COPY)
    assert.strictEqual(world.nameOf(ada!.key), "Key")
    assert.deepStrictEqual(added.map(({ key, value }) => [key, value]), [[ada!.key, null]])
  }))
