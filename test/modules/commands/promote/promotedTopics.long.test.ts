/** A promoted topic belongs to the target's clients. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { operate } from "../operate.ts"
import { growTopic } from "../../../kit/embedded/model/topics.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { hasRead, onTarget } from "../../service/worldGroups.ts"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

describe("a promoted topic", () => {
  itVirtual(
    "keeps an offset reset and its partitions while the flow runs, and a late group can be moved",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld()
        world.east.createTopic("clicks")
        yield* world.run
        yield* world.until("group sync", () => onTarget(world, "app", "orders") !== null)
        assert.isTrue((yield* world.promote({ topics: ["orders"] })).ok)
        yield* world.commitOnTarget("app", 1)
        yield* hasRead(world, "late", "orders", 2)
        growTopic(world.east.state, world.east.state.topics.get("orders")!, 2)
        world.east.createTopic("views")
        yield* hasRead(world, "late", "views", 0)
        yield* world.until("a later refresh and group sync", () => onTarget(world, "late", "views") !== null)
        assert.deepStrictEqual([world.unread("app"), onTarget(world, "late", "orders")], [["b", "c"], null])
        assert.lengthOf(world.west.state.topics.get("orders")!.partitions, 1)
        yield* world.translate("late")
        assert.deepStrictEqual(world.unread("late"), ["c"])
      })
  )

  itVirtual("is not deleted with its source, also after pause and resume", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld({ "sync.topic.deletes": true })
      for (const topic of ["clicks", "views"]) world.east.createTopic(topic)
      yield* world.catchUp
      yield* world.promote({ topics: ["orders"] })
      for (const topic of ["orders", "clicks"]) yield* removeTopic(world.east, topic)
      assert.deepStrictEqual((yield* world.command("pause")).flows[0]!.promotedTopics, ["orders"])
      yield* world.command("resume")
      yield* world.run
      yield* world.until(
        "the decision",
        () => world.lines.some((line) => line.includes("orders is kept because clients"))
      )
      assert.deepStrictEqual([world.values("orders"), world.west.state.topics.has("clicks")], [["a", "b", "c"], false])
    }))

  itVirtual("is reported as promoted by a second promote, which moves no group", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      yield* world.catchUp
      yield* world.promote()
      world.produceOnTarget("x")
      yield* world.commitOnTarget("app", 2)
      const again = yield* world.promote()
      assert.isTrue(again.ok, again.text)
      assert.include(again.text, "promoted earlier, so no group was moved: orders")
      assert.deepStrictEqual(world.unread("app"), ["c", "x"])
      world.append("orders", 0, "stranded")
      assert.match((yield* world.promote()).text, /is promoted, with problems[^]*orders-0 from offset 3/)
      assert.isTrue((yield* world.promote({ force: true })).ok)
    }))

  itVirtual("starts a replay only at resume", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      yield* world.run
      yield* world.until("the records", () => world.values("orders").length === 3)
      yield* world.promote()
      const request = {
        flow: null,
        topic: "orders",
        partition: null,
        from: "earliest",
        generation: null,
        yes: true
      } as const
      const report = yield* operate(world.loaded, { command: "replay", ...request })
      assert.deepNestedInclude(report, { "flows[0].started": false })
      assert.lengthOf(world.values("orders"), 3)
      yield* world.command("resume")
      yield* world.until("the replay", () => world.values("orders").length === 6)
    }))
})
