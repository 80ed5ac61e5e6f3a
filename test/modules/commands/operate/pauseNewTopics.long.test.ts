/** After a failback by name, the topics are mirrored from east, but new topics still from west. */
import { assert, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "../recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

const failBackByName = Effect.gen(function*() {
  const world = yield* makeRecoveryWorld()
  yield* world.catchUp
  for (const line of ["promote", "reverse", "promote --topic orders --to east", "reverse --topic orders"]) {
    yield* world.run(line)
  }
  return world
})

it("pause and resume cover the new topics", () =>
  inVirtualTime(Effect.gen(function*() {
    const { east, log, run, start, until, west } = yield* failBackByName
    yield* run("pause")
    west.write("logs", "x")
    yield* start
    yield* until(() => log.includes("paused until onceover resume: logs"))
    assert.strictEqual(east.read("logs"), "")
    yield* run("resume")
    yield* until(() => east.read("logs") === "x")
  })))

it("pause works while east is down, and says what it does not cover", () =>
  inVirtualTime(Effect.gen(function*() {
    const { east, run } = yield* failBackByName
    east.stopBroker(1)
    const [{ notes, pausedTopics }] = (yield* run("pause")).flows
    assert.deepStrictEqual(pausedTopics, ["orders"])
    assert.include(notes.join(), `does not cover new topics on "west"`)
  })))
