/** A promoted topic belongs to the target's clients, and `promote` reports only what is true. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { operate } from "../operate.ts"
import { growTopic } from "../../../kit/embedded/model/topics.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { hasRead, onTarget } from "../../service/worldGroups.ts"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const SECOND = {
  name: "second",
  source: "east",
  target: "west",
  topics: ["clicks"],
  "group.id": "second",
  "tasks.max": 1,
  "replication.factor": 1
}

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
      const world = yield* makeLifecycleWorld({ topics: ["orders"], "sync.group.offsets.enabled": false }, [SECOND])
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

describe("a command that names an offset", () => {
  itVirtual("asks for --flow if both clusters have the topic", () =>
    Effect.gen(function*() {
      const back = { ...SECOND, source: "west", target: "east", topics: ["orders"], "replication.policy": "identity" }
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
