/** A tombstone that a transform fails on leaves no live key unnoticed. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { findPrinted, hash, hashKeys, makeMaskedWorld, maskWith, nameUsers } from "./maskedWorld.ts"

const RUN = "run --until-caught-up"
const KEEPING = maskWith({ keep: "tenant", key: "keep" })
const DEAD_LETTERS = { ...KEEPING, "errors.deadletterqueue.topic.name": "dead" }
const BYTES = hashKeys({ "key.format": "bytes" })

/** What LongSerializer writes for a small number. */
const toLong = (n: number): string => String.fromCharCode(0, 0, 0, 0, 0, 0, 0, n)

const toImages = (keys: ReadonlyArray<string>) => keys.map((key) => hash(key)).toSorted()

describe("a key that the file does not cover", () => {
  for (
    const [name, handling] of [
      ["dead-lettered", DEAD_LETTERS],
      ["skipped", { "errors.tolerance": "all", "group.protocol": "share" }]
    ] as const
  ) {
    itVirtual(`is not ${name}, so its tombstone arrives once the file has key.format`, () =>
      Effect.gen(function*() {
        const keys = Array.from({ length: 20 }, (_, n) => toLong(n))
        const world = yield* makeMaskedWorld(handling)
        world.putUsers(keys)
        yield* world.command(RUN, BYTES)
        world.forget("key-fingerprints")
        for (const key of keys.slice(0, 5)) world.put(key, null)
        assert.include(yield* world.command("check", hashKeys(), 1), "[transform-fails]")
        const failed = yield* world.command(RUN, hashKeys(), 1)
        assert.include(failed, "set key.format: bytes")
        assert.notInclude(failed, "--dead-letters")
        assert.isEmpty(world.readRecords("dead"))
        yield* world.command(RUN, BYTES)
        assert.deepStrictEqual(world.listLiveKeys(), toImages(keys.slice(5)))
      }))
  }

  itVirtual("fails check and verify among keys that it does cover", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld(DEAD_LETTERS)
      world.east.append("users", 0, ["user-1", `{"id":2}`].map((key) => ({ key, value: "{}" })))
      assert.include(yield* world.command("check", hashKeys(), 1), "[transform-fails]")
      yield* world.command(RUN, BYTES)
      assert.include(yield* world.command("verify", hashKeys(), 1), "cannot be compared")
    }))
})

describe("a tombstone that the flow has left out", () => {
  const WRONG = hashKeys({ "key.format": "uuid" })

  for (const mode of ["share", "consumer"]) {
    itVirtual(
      `is found and written by keys, unlike one that still waits, in ${mode} mode`,
      () =>
        Effect.gen(function*() {
          const sparing = {
            ...KEEPING,
            "transforms.mask.predicate": "hasKind",
            predicates: ["hasKind"],
            "predicates.hasKind.type": "HasHeaderKey",
            "predicates.hasKind.name": "kind"
          }
          const world = yield* makeMaskedWorld({ ...DEAD_LETTERS, "group.protocol": mode })
          world.putUsers(nameUsers(0, 9))
          yield* world.command(RUN, KEEPING)
          for (const key of nameUsers(0, 3)) world.put(key, null)
          yield* world.command(RUN, sparing, 1)
          assert.lengthOf(world.readRecords("dead"), 3)
          world.put("user-3", null)
          assert.include(yield* world.command("keys", KEEPING, 1), "users has 3 keys")
          yield* world.command("keys --delete", KEEPING)
          yield* world.command(RUN, KEEPING)
          assert.deepStrictEqual(world.listLiveKeys(), nameUsers(4, 9))
          yield* world.command("keys", KEEPING)
        })
    )
  }

  itVirtual("is found in a plain copy after skip", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld({ partitioning: undefined })
      world.east.append("users", 1, [{ key: "ada", value: "{}" }])
      yield* world.command(RUN, {})
      world.east.append("users", 1, [{ key: "ada", value: null }])
      yield* world.command("keys", {})
      yield* world.command("skip --topic users --partition 1 --offset 1", {})
      yield* world.command(RUN, {})
      assert.include(yield* world.command("keys --delete", {}), `Wrote 1 tombstone to "east"`)
      yield* world.command(RUN, {})
      assert.isEmpty(world.listLiveKeys())
    }))

  for (const printer of [RUN, "check"]) {
    itVirtual(`is mirrored by the replay that ${printer} prints for a compacted topic`, () =>
      Effect.gen(function*() {
        const world = yield* makeMaskedWorld(DEAD_LETTERS)
        world.putUsers(nameUsers(0, 9))
        world.put("user-0", null)
        const failed = yield* world.command(RUN, WRONG, 1)
        const checked = yield* world.command("check", hashKeys())
        yield* world.follow(findPrinted(printer === RUN ? failed : checked, "onceover replay"))
        yield* world.command(RUN, hashKeys())
        assert.deepStrictEqual(world.listLiveKeys(), toImages(nameUsers(1, 9)))
      }))
  }
})
