/** No group is moved past the records that the target's own producers have written. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { operate } from "../operate.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { hasRead, onTarget } from "../../service/worldGroups.ts"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const MODES = ["share", "consumer"].flatMap((protocol) =>
  ["exactly-once", "at-least-once"].map((guarantee) => ({
    "group.protocol": protocol,
    "delivery.guarantee": guarantee
  }))
)

describe("the source's end", () => {
  itVirtual.each(MODES)("translates to the offset after the flow's last record: %o", (mode) =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(mode)
      yield* world.catchUp
      for (const own of [["x"], ["x", "y", "z"]]) {
        world.produceOnTarget(...own.length === 1 ? own : own.slice(1))
        yield* world.translate("app")
        assert.deepStrictEqual(world.unread("app"), own)
      }
      yield* hasRead(world, "late", "orders", 3)
      yield* world.run
      yield* world.until("group sync", () => onTarget(world, "late", "orders") !== null)
      assert.deepStrictEqual([world.unread("app"), world.unread("late")], [["x", "y", "z"], ["x", "y", "z"]])
    }))
})

describe("after a pause, in which a client has written to the target", () => {
  /** The target has a, b, c, its own x and y, and then d, which "app" has read on the source. */
  const resumed = (mode: Plain) =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(mode)
      yield* world.catchUp
      yield* world.command("pause")
      world.produceOnTarget("x", "y")
      world.append("orders", 0, "d")
      yield* hasRead(world, "app", "orders", 4)
      const { flows: [report] } = yield* world.command("resume")
      assert.match(report!.notes.join("\n"), /records were produced to orders[^]*--pass-over/)
      yield* world.catchUp
      return world
    })

  itVirtual.each(MODES)(
    "a group is held before the target's own records until --pass-over: %o",
    (mode) =>
      Effect.gen(function*() {
        const world = yield* resumed(mode)
        const [row] = yield* world.translate("app")
        assert.include(row!.reason, "--pass-over")
        assert.deepStrictEqual(world.unread("app"), ["x", "y", "d"])
        yield* world.command("resume", { passOver: true })
        yield* world.translate("app")
        assert.deepStrictEqual(world.unread("app"), [])
      })
  )

  itVirtual(
    "a group that has read them moves on, up to the next one, and promote names it",
    () =>
      Effect.gen(function*() {
        const world = yield* resumed({})
        yield* world.commitOnTarget("app", onTarget(world, "app", "orders")! + 2)
        world.produceOnTarget("z")
        world.append("orders", 0, "e")
        yield* hasRead(world, "app", "orders", 5)
        const { ok, text } = yield* world.promote({ allow: ["group-rereads"] })
        assert.isTrue(ok, text)
        assert.deepStrictEqual(world.unread("app"), ["z", "e"])
        assert.match(text, /group app (will|may) read .* of orders-0 again/)
      })
  )
})

describe("a replay of records that the source deletes before it starts", () => {
  itVirtual("moves no group past their earlier copies", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld({ "group.protocol": "consumer", "on.source.gap": "continue" })
      yield* hasRead(world, "slow", "orders", 1)
      yield* world.catchUp
      const request = { flow: null, topic: "orders", partition: null, from: { offset: 1 }, generation: null, yes: true }
      yield* operate(world.loaded, { command: "replay", ...request })
      world.east.deleteRecords("orders", 0, 2)
      yield* world.catchUp
      yield* world.translate("slow")
      assert.deepStrictEqual(world.unread("slow"), ["b", "c", "c"])
    }))
})
