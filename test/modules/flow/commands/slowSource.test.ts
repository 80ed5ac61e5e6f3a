/** A running process confirms commands while its tasks wait for the source. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { makeLifecycleWorld } from "../../commands/lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

itVirtual("promotes by force while the config sync waits for the source", () =>
  Effect.gen(function*() {
    const world = yield* makeLifecycleWorld({
      "group.protocol": "consumer",
      "sync.topic.configs.interval.seconds": 1
    })
    yield* world.run
    yield* world.until("the records", () => world.values("orders").length === 3)
    const logged = world.lines.length
    let attempts = 0
    world.east.faults(({ apiName }) => apiName === "DescribeConfigs" && ++attempts > 0 ? { kind: "refuse" } : null)
    yield* world.until("the config sync to retry", () => attempts > 4)
    const { ok, text } = yield* world.promote({ force: true })
    assert.isTrue(ok, text)
    // A pass that had given up on the source would have been logged.
    assert.notMatch(world.lines.slice(logged).join("\n"), /^Warn .*connection/m)
  }))
