/** `promote --group` moves groups while their topics go on being mirrored. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { hasRead, onSource, onTarget } from "../../service/worldGroups.ts"
import { assertNotStopped, assertStoppedBy, runLine, runRemedy } from "../commandLine.ts"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const STRICT = { "failover.strict": true }

describe("promote --group", () => {
  itVirtual("moves a group exactly, and neither sync nor a later promote changes it", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(STRICT)
      yield* world.catchUp
      world.append("orders", 0, "d", "e")
      yield* hasRead(world, "app", "orders", 4)
      const moved = yield* runLine(world, "promote --group app")
      assert.match(moved.text, /1 group moved to "west": app[^]*still mirrored[^]*must move with it/)
      assert.deepStrictEqual(world.unread("app"), ["e"])

      yield* world.commitOnTarget("app", 1)
      world.append("orders", 0, "f")
      yield* world.catchUp
      assert.include((yield* runLine(world, "promote --groups a.*")).text, "1 group already on \"west\": app")
      const promoted = yield* runLine(world, "promote --topics ord.*")
      assert.deepInclude(promoted.flows[0], { promoted: true, alreadyMoved: ["app"], problems: [] })
      assert.deepStrictEqual(world.unread("app"), ["b", "c", "d", "e", "f"])
    }))

  itVirtual(
    "moves a group back with what it has read or reset, and sync follows it again",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld(STRICT)
        yield* hasRead(world, "audit", "orders", 0)
        yield* world.catchUp
        assertNotStopped(yield* runLine(world, "promote --group app --group audit --wait 2m"))
        yield* world.commitOnTarget("app", 1)
        yield* world.commitOnTarget("audit", 2)
        const back = yield* runLine(world, "promote --groups .* --to east")
        assert.match(back.text, /2 groups moved back to "east"[^]*consumers on "east"/)
        assert.deepStrictEqual(["app", "audit"].map((group) => onSource(world, group, "orders")), [1, 2])
        yield* hasRead(world, "app", "orders", 2)
        yield* world.catchUp
        assert.deepStrictEqual(world.unread("app"), ["c"])
      })
  )

  itVirtual("reports a moved group that commits on the source again", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(STRICT)
      yield* hasRead(world, "app", "orders", 1)
      yield* world.catchUp
      yield* runLine(world, "promote --group app")
      yield* hasRead(world, "app", "orders", 2)
      const [finding] = assertStoppedBy(yield* world.promote(), "group-on-both-sides app")
      assertNotStopped(yield* runRemedy(world, finding))
      assertNotStopped(yield* world.promote())
      assert.deepStrictEqual(world.unread("app"), ["c"])
    }))

  itVirtual("names a topic of the group whose flow leaves the group out", () =>
    Effect.gen(function*() {
      const second = { name: "second", source: "east", target: "west", topics: ["clicks"], groups: ["web"] }
      const world = yield* makeLifecycleWorld({ ...STRICT, topics: ["orders"] }, [second])
      world.east.createTopic("clicks")
      yield* hasRead(world, "app", "clicks", 0)
      yield* world.runAs({}, { untilCaughtUp: true })
      const [finding] = assertStoppedBy(yield* runLine(world, "promote --group app"), "group-split app")
      assert.match(finding.message, /clicks.*flow second mirrors it, but leaves the group out/)
    }))

  itVirtual("ends the move of a group that has expired on the target", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      yield* hasRead(world, "app", "orders", 1)
      yield* world.catchUp
      yield* runLine(world, "promote --group app")
      world.west.state.groups.delete("app")
      assertStoppedBy(yield* runLine(world, "promote --group app --to east"), "not-checked app")
      const back = yield* runLine(world, "promote --group app --to east --allow not-checked")
      assertNotStopped(back)
      assert.include(back.text, "no longer lists it")
      yield* world.catchUp
      assert.deepStrictEqual(world.unread("app"), ["b", "c"])
    }))

  itVirtual(
    "sends no group back that has moved with a promoted topic, until that is reversed",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld({ "failover.strict": false })
        world.east.createTopic("clicks")
        yield* hasRead(world, "app", "clicks", 0)
        yield* world.catchUp
        assertNotStopped(yield* runLine(world, "promote --topic orders"))
        const [finding] = assertStoppedBy(yield* runLine(world, "promote --group app --to east"), "step-failed flow")
        assert.match(finding.remedies[0].command.join(" "), /reverse .*--flow flow --topic orders$/)
        assertNotStopped(yield* runLine(world, "reverse --flow flow --topic orders"))
        assertNotStopped(yield* runLine(world, "promote --group app --to east"))
      })
  )

  itVirtual("reports a moved group whose offsets on the target have expired", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(STRICT)
      yield* hasRead(world, "app", "orders", 1)
      yield* world.catchUp
      yield* runLine(world, "promote --group app")
      world.west.state.groups.delete("app")
      const [finding] = assertStoppedBy(yield* world.promote(), "moved-offsets-gone app")
      yield* runRemedy(world, finding)
      assertNotStopped(yield* world.promote())
      assert.deepStrictEqual(world.unread("app"), ["b", "c"])
    }))

  itVirtual("moves a Streams application only with its internal topics", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(STRICT)
      for (const topic of ["app-sums-changelog", "app-eu-sums-changelog"]) world.east.createTopic(topic)
      yield* hasRead(world, "app-eu", "orders", 1)
      yield* world.catchUp
      const [finding] = assertStoppedBy(yield* runLine(world, "promote --group app"), "streams-state-left app")
      const moved = yield* runRemedy(world, finding)
      assert.deepInclude(moved.flows[0], { promoted: true, topics: ["app-sums-changelog"], problems: [] })
    }))

  itVirtual(
    "refuses a group that has read past a paused mirror, and names that match nothing",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld({ "sync.group.offsets.enabled": false })
        yield* world.catchUp
        for (const option of ["--group apps", "--groups ap", "--topics ord"]) {
          assert.include((yield* Effect.flip(runLine(world, `promote ${option}`))).message, "nothing was changed")
        }
        yield* world.command("pause")
        world.append("orders", 0, "d", "e")
        yield* hasRead(world, "app", "orders", 4)
        const [finding] = assertStoppedBy(
          yield* runLine(world, "promote --group app"),
          "backlog orders",
          "group-ahead-of-mirror app"
        )
        assert.isNull(onTarget(world, "app", "orders"))
        yield* runRemedy(world, finding)
        assertNotStopped(yield* runLine(world, "promote --group app"))
        assert.deepStrictEqual(world.unread("app"), ["e"])
      })
  )
})
