/** Every new record of a restored source arrives, in each mode, whether the flow was running, stopped or killed. */
import "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { listCodes, watchVerdict, type World } from "../../commands/recoveryWorld.ts"
import { backUp, forgetProgress, inWorld, listReports, readCopy } from "./truncationWorld.ts"

describe.each([
  ["share", "exactly-once"],
  ["share", "at-least-once"],
  ["consumer", "exactly-once"],
  ["consumer", "at-least-once"]
])("a restored source (%s, %s)", (protocol, guarantee) => {
  const settings = { "group.protocol": protocol, "delivery.guarantee": guarantee }
  // Without the ledger, a share group keeps no order, and its replay begins at a start offset that may be stale.
  const isLoose = protocol === "share" && guarantee === "at-least-once"
  const assertCopy = (world: World, expected: string) =>
    isLoose
      ? assert.sameMembers([...new Set(readCopy(world))], [...expected])
      : assert.strictEqual(readCopy(world), expected, world.log.join("\n"))

  it.each(["UV", "UVWX", "UVWXY"])(
    "that has %s before the running flow reconnects",
    (grown) =>
      inWorld(
        settings,
        Effect.fnUntraced(function*(world) {
          if (isLoose) yield* world.east.consumeThrough("app", "orders", "f")
          const awaitVerdict = yield* watchVerdict(world)
          const restore = yield* backUp(world, true)
          if (isLoose) {
            // That replay repeats records after the lost ones, so group sync would hold a group that has not read those.
            yield* world.east.consumeThrough("app", "orders", "j")
            yield* world.until(() => world.west.unread("app", "orders") === "")
          }
          restore(grown)
          yield* world.until(() => world.log.some((line) => line.includes("truncated from offset 10 to 6")))
          world.east.write("orders", "Z")
          yield* world.until(() => readCopy(world).includes("Z"))
          assertCopy(world, `abcdefghij${grown}Z`)
          yield* awaitVerdict(true, (flow) => listCodes(flow.failover).includes("source-gap-passed"))
          assert.notMatch(world.log.join("\n"), /replay 2/)
        })
      )
  )

  it.each([["stopped", "UV"], ["stopped", "UVWXY"], ["killed", "UV"], ["killed", "UVWXY"]])(
    "after the flow was %s, that has %s",
    (how, grown) =>
      inWorld(
        settings,
        Effect.fnUntraced(function*(world) {
          const restore = yield* backUp(world, false)
          if (how === "killed") yield* forgetProgress(world)
          restore(grown)
          yield* world.catchUp
          assertCopy(world, `abcdefghij${grown}`)
          assert.match(world.log.join("\n"), /truncated from offset 10 to 6/)
        })
      )
  )

  it("is not reported if its brokers only restart", () =>
    inWorld(
      settings,
      Effect.fnUntraced(function*(world) {
        yield* world.start
        yield* backUp(world, true)
        assert.isEmpty(listReports(world))
      })
    ))
})
