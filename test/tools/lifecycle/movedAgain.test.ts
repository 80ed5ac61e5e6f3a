/** A group's move ends in a topic that fails over and back, and still holds in its other topics. */
import { assert, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "./recoveryWorld.ts"
import { inVirtualTime } from "./virtualTime.ts"

it("promote --group moves the group again in that topic, and keeps its progress in the others", () =>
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
