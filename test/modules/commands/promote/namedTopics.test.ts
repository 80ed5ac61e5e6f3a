/** `promote` changes only the topics that it names. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

describe("promote", () => {
  itVirtual.each([false, true])(
    "leaves the topic of another file with the same flow name mirroring (force: %s)",
    (force) =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld({ topics: ["orders"] })
        const mirrorClicks = world.runAs({ topics: ["clicks"] }, { untilCaughtUp: true })
        world.east.createTopic("clicks")
        world.append("clicks", 0, "x")
        yield* world.catchUp
        yield* mirrorClicks
        assert.deepInclude((yield* world.promote({ force })).flows[0], { promoted: true, topics: ["orders"] })
        world.append("clicks", 0, "y")
        yield* mirrorClicks
        assert.deepStrictEqual(world.values("clicks"), ["x", "y"])
      })
  )
})
