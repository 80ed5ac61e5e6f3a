/** A running process learns the brokers' addresses from the cluster. A command or a restarted process has only bootstrap.servers. */
import { inVirtualTime } from "../../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { listCodes, makeRecoveryWorld, watchVerdict } from "../../../commands/recoveryWorld.ts"

it.each(["east", "west"] as const)(
  "a flow is not ready while bootstrap.servers does not lead to %s, although it keeps mirroring",
  (side) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], {}, 2)
      const { east, run, until, west } = world
      const awaitVerdict = yield* watchVerdict(world)
      yield* awaitVerdict(true)
      const listed = world[side].state.brokers.get(1)!
      const { port } = listed
      listed.port = 9101
      yield* run("promote --dry-run", 1)
      const { findings } = yield* awaitVerdict(
        false,
        ({ failover }) => listCodes(failover).includes("bootstrap-unusable")
      )
      assert.include(
        findings.find(({ code }) => code === "bootstrap-unusable")!.message,
        world[side].bootstrap
      )
      east.write("orders", "d")
      yield* until(() => west.read("orders") === "abcd")

      listed.port = port
      yield* awaitVerdict(true)
      yield* run("promote --dry-run")
    }))
)

it("an outage of the whole source is not blamed on bootstrap.servers", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld()
    const awaitVerdict = yield* watchVerdict(world)
    yield* awaitVerdict(true)
    world.east.stopBroker(1)
    for (let checks = 0; checks < 4; checks++) {
      yield* Effect.sleep("30 seconds")
      assert.notInclude(listCodes(yield* awaitVerdict(false)), "bootstrap-unusable")
    }
  })))
