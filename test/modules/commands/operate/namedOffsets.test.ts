/** `skip` and `replay` name an offset, which has a meaning only in one cluster and one generation. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { operate } from "../operate.ts"
import { makeLifecycleWorld, SECOND_FLOW } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

describe("a command that names an offset", () => {
  itVirtual("asks for --flow if both clusters have the topic", () =>
    Effect.gen(function*() {
      const back = {
        ...SECOND_FLOW,
        source: "west",
        target: "east",
        topics: ["orders"],
        "replication.policy": "identity"
      }
      const world = yield* makeLifecycleWorld({}, [back])
      world.west.createTopic("orders")
      const skip = operate(world.loaded, { command: "skip", flow: null, topic: "orders", partition: 0, offset: 0 })
      assert.include((yield* Effect.flip(skip)).message, "Add --flow with one of: flow, second")
    }))

  itVirtual("is the only one of two simultaneous replays that succeeds", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      yield* world.catchUp
      const results = yield* Effect.forEach(["earliest", { offset: 2 }] as const, (from) =>
        Effect.result(
          operate(world.loaded, {
            command: "replay",
            flow: null,
            topic: "orders",
            partition: null,
            from,
            generation: 1,
            yes: true
          })
        ), { concurrency: 2 })
      assert.sameMembers(
        results.map(({ _tag }) => _tag),
        ["Success", "Failure"]
      )
      yield* world.catchUp
      assert.lengthOf(world.values("orders"), results[0]!._tag === "Success" ? 6 : 4)
    }))
})
