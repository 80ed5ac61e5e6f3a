/** `promote --group` for a group whose topics fail over at different times. */
import { assert, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "../recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

it("moves the group again in a topic that has failed over and back, and keeps its progress in the others", () =>
  inVirtualTime(Effect.gen(function*() {
    const { catchUp, east, run, west } = yield* makeRecoveryWorld(["logs"])
    yield* east.consumeThrough("app", "logs", "a")
    yield* catchUp
    yield* run("promote --group app")
    yield* west.consumeThrough("app", "logs", "b")
    for (const side of ["west", "east"]) {
      yield* run(`promote --topic orders --to ${side}`)
      yield* run("reverse --topic orders")
    }
    east.write("orders", "de")
    yield* east.consumeThrough("app", "orders", "d")
    const move = (flags = "") =>
      Effect.map(run(`promote --group app --to west${flags}`), ({ flows }) => flows[0].groupMove)
    assert.deepInclude(yield* move(" --dry-run"), { groups: ["app"], isDone: false })
    assert.deepInclude(yield* move(), { groups: ["app"], isDone: true })
    assert.deepStrictEqual([west.unread("app", "orders"), west.unread("app", "logs")], ["e", "c"])
    assert.deepInclude(yield* move(), { groups: [], earlier: ["app"] })
  })))

it.each([false, true])(
  "names a promoted topic that the group has read on the source (moved earlier: %s)",
  (wasMoved) =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld(["logs"])
      yield* catchUp
      if (wasMoved) yield* run("promote --group app")
      yield* run("promote --topic logs")
      west.write("logs", "d")
      yield* east.consumeThrough("app", "logs", "b")
      yield* follow((yield* run("promote --group app", 1)).find("group-rereads", "app"))
      yield* run("promote --group app")
      assert.deepStrictEqual([west.unread("app", "orders"), west.unread("app", "logs")], ["", "cd"])
    }))
)

it("accepts a reset on the target after the move", () =>
  inVirtualTime(Effect.gen(function*() {
    const { catchUp, run, west } = yield* makeRecoveryWorld()
    yield* catchUp
    yield* run("promote --group app")
    yield* run("promote")
    yield* west.consumeThrough("app", "orders", "a")
    yield* run("promote --group app")
    assert.strictEqual(west.unread("app", "orders"), "bc")
  })))

it("accepts a reset on the target in a topic that was promoted before the move", () =>
  inVirtualTime(Effect.gen(function*() {
    const { catchUp, east, run, west } = yield* makeRecoveryWorld(["logs"])
    yield* east.consumeThrough("app", "logs", "c")
    yield* catchUp
    yield* run("promote --topic logs --allow group-split")
    yield* west.consumeThrough("app", "logs", "a")
    yield* run("promote --group app")
    assert.strictEqual(west.unread("app", "logs"), "bc")
  })))
