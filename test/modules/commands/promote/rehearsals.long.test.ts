/** The rehearsals of docs/guides/standby.md, and the ways back from careless ones. Each ends with a real failover. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "../recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

describe("a real failover", () => {
  it(
    "is exact after a test has read under another group id, and after a switch and return",
    () =>
      inVirtualTime(Effect.gen(function*() {
        const { east, run, start, until, west } = yield* makeRecoveryWorld()
        east.write("orders", "de")
        yield* start
        yield* until(() => west.unread("app", "orders") === "de")
        yield* run("offsets translate --group app --as app-rehearsal --commit")
        assert.strictEqual(west.unread("app-rehearsal", "orders"), "de")
        yield* west.consumeThrough("app-rehearsal", "orders", "e")

        yield* run("promote --to west")
        assert.strictEqual(west.unread("app", "orders"), "de")
        yield* run("reverse")
        west.write("orders", "fg")
        yield* west.consumeThrough("app", "orders", "f")
        yield* run("promote --to east")
        assert.strictEqual(east.unread("app", "orders"), "g")
        yield* run("reverse")

        east.write("orders", "hi")
        yield* east.consumeThrough("app", "orders", "h")
        yield* until(() => west.unread("app", "orders") === "i")
        yield* run("promote --to west --force")
        assert.deepStrictEqual([east.read("orders"), west.read("orders")], ["abcdefghi", "abcdefghi"])
      }))
  )

  it("can be reversed although a test once wrote to the standby", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      west.write("orders", "123")
      east.write("orders", "d")
      yield* catchUp
      yield* run("promote --force")
      west.write("orders", "e")
      const { allow, records } = (yield* run("reverse", 1)).find("target-only-records", "orders")
      assert.strictEqual(records, 3)
      yield* run(`reverse --allow ${allow}`)
      yield* west.consumeThrough("app", "orders", "d")
      yield* run("promote --to east")
      assert.deepStrictEqual([east.read("orders"), east.unread("app", "orders")], ["abcde", "e"])
    })))

  it.each([true, false])(
    "leaves test records that were passed over on the standby (promoted: %s)",
    (wasPromoted) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, east, run, west } = yield* makeRecoveryWorld(["quiet"])
        yield* catchUp
        if (wasPromoted) yield* run("promote --force")
        for (const topic of ["orders", "quiet"]) west.write(topic, "123")
        if (wasPromoted) yield* run("resume", 1)
        east.write("orders", "de")
        yield* east.consumeThrough("app", "orders", "d")
        yield* run("resume --pass-over")
        yield* run("promote")
        assert.strictEqual(west.unread("app", "orders"), "e")
        for (const topic of ["orders", "quiet"]) west.write(topic, "f")
        yield* run("reverse")
        yield* run("promote --to east")
        assert.deepStrictEqual(
          [east.read("orders"), east.read("quiet"), east.unread("app", "orders")],
          ["abcdef", "abcf", "ef"]
        )
      }))
  )
})
