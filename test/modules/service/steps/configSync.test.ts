/** The plan of the config sync selects the topics that its task does. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { settingOf } from "../../../kit/embedded/model/settings.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeLifecycleWorld } from "../../commands/lifecycleWorld.ts"

itVirtual("check announces a paused topic's config only once the flow would set it", () =>
  Effect.gen(function*() {
    const world = yield* makeLifecycleWorld()
    const listChanges = Effect.map(Effect.suspend(() => world.check({})), ({ flows }) => flows[0]!.changes.join())
    yield* world.catchUp
    yield* world.command("pause")
    world.east.configure("topic", "orders", { "retention.ms": "1209600000" })
    assert.notInclude(yield* listChanges, "retention.ms")

    yield* world.command("resume")
    assert.match(yield* listChanges, /topic orders: retention\.ms would be set from \d+ to 1209600000/)
    yield* world.run
    yield* world.until(
      "the sync",
      () => settingOf(world.west.state, "topic", "orders", "retention.ms") === "1209600000"
    )
  }))
