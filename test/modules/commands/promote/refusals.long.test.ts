/** `promote` changes nothing while a check of one of its flows fails. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { hasRead, onTarget } from "../../service/worldGroups.ts"
import { makeLifecycleWorld, SECOND_FLOW } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

describe("promote", () => {
  itVirtual.each(["start", "deletion"])(
    "names a group whose unread records the target lacks: %s",
    (cause) =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld(cause === "start" ? { "auto.offset.reset": "latest" } : {})
        yield* hasRead(world, "slow", "orders", 1)
        yield* world.catchUp
        if (cause === "deletion") world.west.deleteRecords("orders", 0, 2)
        world.append("orders", 0, "d")
        const allow = [cause === "deletion" ? "copies-deleted" : "differences"]
        const refused = yield* world.promote({ allow })
        assert.deepInclude(refused.flows[0], { promoted: false, paused: false })
        assert.match(refused.flows[0]!.problems.join(), /^group slow has unread records.*--allow unread-records$/)
        assert.isTrue((yield* world.promote({ allow: [...allow, "unread-records"] })).ok)
      })
  )

  itVirtual("changes no flow if another fails its checks", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld({ topics: ["orders"], "sync.group.offsets.enabled": false }, [
        SECOND_FLOW
      ])
      world.east.createTopic("clicks")
      yield* world.catchUp
      world.west.append("east.clicks", 0, [{ value: "foreign" }])
      const refused = yield* world.promote()
      assert.deepStrictEqual(refused.flows.map(({ paused, problems }) => [problems.length, paused]), [
        [0, false],
        [1, false]
      ])
      assert.include(refused.flows[1]!.problems[0], "--allow differences")
      assert.isNull(onTarget(world, "app", "orders"))
      assert.notInclude(refused.text, "--force")
      assert.isTrue((yield* world.promote({ allow: ["differences"] })).ok)
    }))
})
