/** `promote --wait` and the consumers that assign their own partitions, which show only by their commits that they run. */
import { assert } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeRecoveryWorld } from "../recoveryWorld.ts"

/** Group "batch" has read a, of a to f. */
const makeWorld = Effect.gen(function*() {
  const world = yield* makeRecoveryWorld()
  world.east.write("orders", "def")
  yield* world.east.consumeThrough("batch", "orders", "a")
  yield* world.catchUp
  return world
})

itVirtual.each(["promote --group batch --to west", "promote"])(
  "%s waits for a consumer that commits once a minute",
  (line) =>
    Effect.gen(function*() {
      const { east, run, west } = yield* makeWorld
      const command = yield* Effect.forkChild(run(`${line} --wait 10m`))
      for (const letter of "bcd") yield* Effect.delay(east.consumeThrough("batch", "orders", letter), "1 minute")
      yield* Fiber.join(command)
      assert.strictEqual(west.unread("batch", "orders"), "ef")
    })
)

itVirtual("waits for such a consumer on its way back too", () =>
  Effect.gen(function*() {
    const { east, run, west } = yield* makeWorld
    yield* run("promote --group batch --to west")
    const command = yield* Effect.forkChild(run("promote --group batch --to east --wait 10m"))
    for (const letter of "bc") yield* Effect.delay(west.consumeThrough("batch", "orders", letter), "1 minute")
    yield* Fiber.join(command)
    assert.strictEqual(east.unread("batch", "orders"), "def")
  }))

itVirtual("checks an abandoned group before the clients have to stop", () =>
  Effect.gen(function*() {
    const { progress } = yield* (yield* makeWorld).run("promote --wait 10m")
    assert.match(progress, /whether groups without members still commit: app, batch[^]*waiting for the clients/)
  }))

itVirtual(
  "refuses if the wait is too short to show it, unless the group has read everything",
  () =>
    Effect.gen(function*() {
      const { east, run } = yield* makeWorld
      const { remedies } = (yield* run("promote --group batch --to west --wait 20s", 1)).find(
        "consumers-active",
        "batch"
      )
      assert.include(remedies.at(-1)!.text, "without --wait")
      yield* east.consumeThrough("batch", "orders", "f")
      yield* run("promote --group batch --to west --wait 20s")
    })
)

itVirtual(
  "refuses a wait that is too short without sitting it out, and the advised wait succeeds",
  () =>
    Effect.gen(function*() {
      const { run, west } = yield* makeWorld
      const deadlineMs = (yield* Clock.currentTimeMillis) + 60_000
      const { message, remedies } = (yield* run("promote --wait 60s", 1)).find("consumers-active", "batch")
      assert.isBelow(yield* Clock.currentTimeMillis, deadlineMs - 45_000)
      assert.include(message, "75 s without a commit")
      yield* run(`promote ${/--wait \w+/.exec(remedies[0]!.text)![0]}`)
      assert.strictEqual(west.unread("batch", "orders"), "bcdef")
    })
)

itVirtual(
  "a short wait is enough for a consumer that commits often and reads to the end",
  () =>
    Effect.gen(function*() {
      const { east, run, west } = yield* makeWorld
      const command = yield* Effect.forkChild(run("promote --group batch --to west --wait 60s"))
      for (const letter of "bcdef") yield* Effect.delay(east.consumeThrough("batch", "orders", letter), "5 seconds")
      yield* Fiber.join(command)
      assert.strictEqual(west.unread("batch", "orders"), "")
    })
)
