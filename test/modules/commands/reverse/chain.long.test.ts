/** A chain from east through west to north, with the file that `init` writes for each hop. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { composeFirstFile } from "../../../../src/commands/init/init.ts"
import { loadConfig } from "../../../../src/config/load.ts"
import { startService } from "../../../../src/service/service.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeRecoveryWorld, runProgram, startCluster } from "../recoveryWorld.ts"

type Hop = "first" | "second"

/** All three clusters have a, b and c, and group "app" has read a. */
const makeChain = Effect.gen(function*() {
  const world = yield* makeRecoveryWorld()
  const { east, until, west } = world
  const north = yield* startCluster("north", 3, 1)
  yield* east.consumeThrough("app", "orders", "a")
  yield* world.catchUp
  const out = join(dirname(world.config().path), "second.yaml")
  const source = { address: west.bootstrap, alias: "west", properties: null }
  const target = { address: north.bootstrap, alias: "north", properties: null }
  const { yaml } = yield* composeFirstFile({ purpose: "recovery", out, source, target, topics: null }, {})
  writeFileSync(out, `${yaml}http: { listen: false }\n`)
  yield* world.start
  yield* Effect.provide(startService(yield* loadConfig(out, {})), Logger.layer([]))
  yield* until(() => north.read("orders") === "abc" && north.unread("app", "orders") === "bc")
  const run = (hop: Hop, line: string, code = 0) =>
    hop === "first" ? world.run(line, code) : runProgram([...line.split(" "), out], code)
  const untilAllHave = (letters: string) =>
    until(() => [east, west, north].every((cluster) => cluster.read("orders") === letters))
  return { ...world, north, run, untilAllHave }
})

describe("a chain", () => {
  itVirtual.each([["first", "second"], ["second", "first"]] as const)(
    "fails over and back if the %s hop is reversed before the %s",
    (hops) =>
      Effect.gen(function*() {
        const { east, north, run, until, untilAllHave } = yield* makeChain
        for (const hop of ["first", "second"] as const) yield* run(hop, "promote")
        north.write("orders", "d")
        for (const hop of hops) yield* run(hop, "reverse")
        north.write("orders", "e")
        yield* north.consumeThrough("app", "orders", "d")
        north.write("refunds", "r")
        yield* untilAllHave("abcde")
        yield* until(() => east.read("refunds") === "r")

        yield* run("second", "promote --to west")
        yield* run("first", "promote --to east")
        assert.strictEqual(east.unread("app", "orders"), "e")
        east.write("orders", "f")
        for (const hop of hops) yield* run(hop, "reverse")
        east.write("orders", "g")
        yield* east.consumeThrough("app", "orders", "f")
        east.write("refunds", "s")
        east.write("carts", "t")
        yield* untilAllHave("abcdefg")
        yield* until(() => north.read("refunds") === "rs" && north.read("carts") === "t")
        yield* until(() => north.unread("app", "orders") === "g")
      })
  )

  itVirtual(
    "does not copy stranded records to the middle cluster once that is a standby",
    () =>
      Effect.gen(function*() {
        const { east, follow, north, run, until, west } = yield* makeChain
        yield* run("first", "promote --force")
        yield* run("second", "promote")
        east.write("orders", "X")
        north.write("orders", "d")
        yield* run("second", "reverse")
        yield* until(() => west.read("orders") === "abcd")
        yield* follow((yield* run("first", "reverse --stranded mirror", 1)).find("stranded-records", "orders"))
        yield* until(() => east.read("orders") === "abcXd")
        assert.strictEqual(west.read("orders"), "abcd")
      })
  )

  itVirtual("is not reversed while the first hop still mirrors, not even with --allow", () =>
    Effect.gen(function*() {
      const { north, run, until, west } = yield* makeChain
      yield* run("second", "promote")
      for (const line of ["reverse", "reverse --dry-run", "reverse --topic orders"]) {
        const refused = yield* run("second", `${line} --allow topic-irreversible`, 1)
        const { allow, message, remedies } = refused.find("topic-irreversible", "orders")
        assert.isNull(allow)
        assert.include(message, "--allow has no effect")
        assert.isTrue(remedies.some(({ text }) => text.includes("run onceover promote with its file")))
      }
      yield* run("first", "promote")
      yield* run("second", "reverse --allow topic-irreversible")
      north.write("orders", "d")
      yield* until(() => west.read("orders") === "abcd")
    }))
})

describe("reverse --allow", () => {
  itVirtual("succeeds only if it reverses another topic, or has done so before", () =>
    Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld(["carts"])
      yield* catchUp
      yield* run("promote")
      east.remove("carts")
      east.write("carts", "XY")
      yield* run("reverse --topic carts --allow topic-recreated", 1)
      const both = "reverse --topic carts --topic orders --allow topic-recreated"
      assert.isFalse((yield* run(both)).flows[0].repeated)
      assert.isTrue((yield* run(both)).flows[0].repeated)
    }))
})
