import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { hasRead } from "../../service/worldGroups.ts"

it.live(
  "a share-mode flow with MirrorMaker 1's group gets advice that duplicates nothing",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({
        "group.protocol": "share",
        "group.id": "mm1",
        "replication.policy": "identity"
      })
      // A copy has its original's timestamp.
      const timestampMs = Date.now()
      for (const cluster of [world.east, world.west]) {
        cluster.createTopic("orders")
        cluster.append("orders", 0, [{ value: "a", timestampMs }, { value: "b", timestampMs }])
      }
      yield* hasRead(world, "mm1", "orders", 2)
      world.append("orders", 0, "c")
      yield* world.runAs({}, { untilCaughtUp: true })
      const [, key = "", value = ""] = /^failed.*? set ([\w.]+): (\w+)/s.exec(world.lines.at(-1) ?? "") ?? []
      assert.strictEqual(key, "group.protocol", world.lines.at(-1))
      yield* world.runAs({ [key]: value }, { untilCaughtUp: true })
      assert.deepStrictEqual(world.values("orders"), ["a", "b", "c"])
    })
)
