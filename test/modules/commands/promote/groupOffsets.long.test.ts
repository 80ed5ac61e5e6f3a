/** What a group reads after a failover, if it was reset, tested or replayed before. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { readGroupOffsets } from "../../../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { parseCommandLine } from "../../../../src/cli/commandLine.ts"
import type { ResolvedConfig } from "../../../../src/config/types.ts"
import { offsetsOf } from "../../../../src/commands/offsets.ts"
import { operate } from "../operate.ts"
import { hasRead, onSource, onTarget } from "../../service/worldGroups.ts"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { reverseService } from "../../../kit/reports.ts"

const STRICT = { "failover.strict": true, "group.protocol": "consumer" }

const run = (config: ResolvedConfig, command: string) => {
  const line = parseCommandLine(command.split(" "))
  return "command" in line && line.command === "offsets" ? offsetsOf(config, line.request) : Effect.fail(line as Error)
}

const reverse = (config: ResolvedConfig) =>
  Effect.provide(reverseService(config, { flow: null, topics: null, stranded: null, dryRun: false }), Logger.layer([]))

describe("a group at a failover", () => {
  itVirtual.each(["group sync", "promote"])(
    "is rewound by %s if it was reset on the source",
    (actor) =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld(STRICT)
        const [east, west] = [yield* world.east.cluster("app"), yield* world.west.cluster("app")]
        const setShareGroup = (offset: number) =>
          alterGroupOffsets(east, "queue", "share", [{ topic: "orders", partition: 0, offset, metadata: "" }])
        yield* setShareGroup(3)
        yield* world.catchUp
        yield* hasRead(world, "app", "orders", 1)
        yield* setShareGroup(1)
        assert.strictEqual((yield* world.translate("app"))[0]!.state, "ahead")
        if (actor === "promote") assert.isTrue((yield* world.promote()).ok)
        else yield* world.catchUp
        assert.deepStrictEqual(world.unread("app"), ["b", "c"])
        assert.strictEqual((yield* readGroupOffsets(west, "queue", "share")).get("orders-0")?.offset, 1)
      })
  )

  itVirtual(
    "stops promote if a test has used its id, until the printed command rewinds it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld(STRICT)
        yield* hasRead(world, "app", "orders", 1)
        yield* world.catchUp
        world.append("orders", 0, "d")
        yield* world.catchUp
        yield* world.commitOnTarget("app", world.west.log("orders", 0).endOffset)
        const refused = yield* world.promote()
        assert.isFalse(refused.ok)
        assert.include(refused.text, "would skip 3 records")
        assert.deepStrictEqual(world.unread("app"), [])
        yield* run(world.loaded, /offsets translate .* --rewind/.exec(refused.text)![0])
        const { ok, text } = yield* world.promote()
        assert.isTrue(ok, text)
        assert.deepStrictEqual(world.unread("app"), ["b", "c", "d"])
      })
  )

  itVirtual(
    "is not ahead because it read on, and was synced, while the command read both clusters",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld(STRICT)
        yield* world.catchUp
        const [onEast, onWest] = [world.east, world.west].map(({ state }) => state.groups.get("app")!.offsets)
        const [laterOnEast, laterOnWest] = [new Map(onEast), new Map(onWest)]
        yield* hasRead(world, "app", "orders", 1)
        yield* world.commitOnTarget("app", 1)
        world.west.faults(({ apiName }) => {
          if (apiName !== "OffsetFetch") return null
          for (const [key, offset] of laterOnEast) onEast.set(key, offset)
          for (const [key, offset] of laterOnWest) onWest.set(key, offset)
          return null
        })
        assert.strictEqual((yield* world.translate("app"))[0]!.state, "synced")
      })
  )

  itVirtual(
    "gets its metadata unless that lists offsets, and has a synced offset committed again",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld({ "group.protocol": "consumer" })
        const [east, west] = [yield* world.east.cluster("app"), yield* world.west.cluster("app")]
        for (const [metadata, expected] of [["AgAAAYvP5WgA", "AgAAAYvP5WgA"], ["bgACAAc=", ""]] as const) {
          yield* alterGroupOffsets(east, "app", "consumer", [{ topic: "orders", partition: 0, offset: 1, metadata }])
          yield* world.catchUp
          assert.strictEqual((yield* readGroupOffsets(west, "app", "consumer")).get("orders-0")?.metadata, expected)
        }
        const committed: Array<string> = []
        world.west.faults(({ apiName, request }) => {
          if (apiName === "OffsetCommit") committed.push((request as { groupId: string }).groupId)
          return null
        })
        assert.match((yield* world.promote()).text, /group app has commit metadata.*not copied/)
        assert.include(committed, "app")
      })
  )

  itVirtual("is synced past the copies from before a replay that started during a pause", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(STRICT)
      yield* hasRead(world, "app", "orders", 1)
      yield* world.catchUp
      yield* world.command("pause")
      const request = { flow: null, topic: "orders", partition: null, from: { offset: 0 }, generation: null, yes: true }
      yield* operate(world.loaded, { command: "replay", ...request })
      const hasStarted = () => world.lines.some((line) => line.includes("replay 1 starts"))
      yield* Effect.scoped(Effect.andThen(world.run, world.until("the replay", hasStarted)))
      assert.notInclude((yield* world.command("resume")).flows[0]!.notes.join(), "--pass-over")
      yield* hasRead(world, "app", "orders", 2)
      yield* world.catchUp
      assert.deepStrictEqual(world.unread("app"), ["c"])
      const { ok, text } = yield* world.promote()
      assert.isTrue(ok, text)
      assert.deepStrictEqual((yield* reverse(world.loaded)).flows[0]!.problems, [])
    }))

  itVirtual(
    "fails back past unread records from before the flow's start only if that is accepted",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld({ ...STRICT, "auto.offset.reset": "latest" })
        yield* hasRead(world, "app", "orders", 1)
        yield* world.catchUp
        world.append("orders", 0, "d")
        yield* world.catchUp
        assert.include((yield* world.promote({ dryRun: true })).text, "(2 in orders-0")
        yield* world.promote({ force: true })
        assert.deepStrictEqual((yield* reverse(world.loaded)).flows[0]!.problems, [])
        yield* world.catchUp
        const refused = yield* world.promote({ to: "east" })
        assert.include(refused.text, "skip 2 unread records")
        assert.deepStrictEqual([refused.ok, onSource(world, "app", "orders")], [false, 1])
        const { ok, text } = yield* world.promote({ to: "east", allow: ["unread-before-start"] })
        assert.isTrue(ok, text)
        assert.strictEqual(onSource(world, "app", "orders"), 3)
      })
  )

  itVirtual(
    "can be rehearsed repeatedly under another id, but not under an application's",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld({ ...STRICT, "sync.group.offsets.enabled": false })
        yield* hasRead(world, "slow", "orders", 1)
        yield* world.catchUp
        const rehearse = (options: string) =>
          run(world.loaded, `offsets translate file --group slow --commit ${options}`)
        assert.strictEqual((yield* rehearse("--as test"))[0]!.group, "test")
        assert.deepStrictEqual(world.unread("test"), ["b", "c"])
        yield* world.commitOnTarget("test", 3)
        assert.strictEqual((yield* rehearse("--as test"))[0]!.state, "ahead")
        yield* rehearse("--as test --rewind")
        assert.deepStrictEqual(world.unread("test"), ["b", "c"])
        assert.include((yield* Effect.flip(rehearse("--as app"))).message, "is in use")
        assert.include((yield* Effect.flip(rehearse("--as test --reverse"))).message, "cannot be combined")
        assert.deepStrictEqual([onTarget(world, "slow", "orders"), onTarget(world, "app", "orders")], [null, null])
      })
  )
})
