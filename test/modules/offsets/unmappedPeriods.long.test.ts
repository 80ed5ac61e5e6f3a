/** A flow that runs without its offset map for a while, between two in-memory clusters. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { TestClock } from "effect/testing"
import { offsetsOk } from "../../../src/cli/offsetsCommand.ts"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import type { ControlLog } from "../../../src/flow/control/controlLog.ts"
import { offsetsOf } from "../../../src/commands/offsets.ts"
import { alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import { beginUnmappedPeriod, endUnmappedPeriod } from "../../../src/offsets/unmappedPeriods.ts"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { fetch } from "../../../src/kafka/wire/messages/fetch.ts"
import { passing } from "../../kit/passing.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"
import { hasRead, onTarget } from "../service/worldGroups.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { readPeriods } from "../../../src/flow/state/periods.ts"

/** The offset of a record in partition 0 of the target. */
const placeOf = (world: FlowWorld, wanted: string): number => {
  const records = world.west.log("east.orders", 0).batches.flatMap(({ view }) =>
    view.isControl ? [] : decodeRecords(view)
  )
  return records.find(({ value }) => value?.toString() === wanted)?.offset ?? -1
}

describe("a group whose offset is among records mirrored without the offset map", () => {
  // Share mode under at-least-once refuses to run without the map.
  for (
    const [mode, guarantee] of [
      ["share", "exactly-once"],
      ["consumer", "exactly-once"],
      ["consumer", "at-least-once"]
    ] as const
  ) {
    itVirtual(
      `skips none of them on the target (${mode}, ${guarantee})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode, "delivery.guarantee": guarantee })
          const mirrored = (map: boolean, ...values: ReadonlyArray<string>) => {
            world.append("orders", 0, ...values)
            return world.runAs({ "offset.map.enabled": map }, { untilCaughtUp: true })
          }
          world.east.createTopic("orders")
          yield* mirrored(true, "a", "b", "c")
          yield* mirrored(false, "d", "e", "f")
          yield* hasRead(world, "app", "orders", 4)
          yield* mirrored(true, "g", "h", "i")
          assert.isAtMost(onTarget(world, "app", "east.orders") ?? Infinity, placeOf(world, "e"))
          const rows = yield* offsetsOf(yield* world.config({}), {
            flow: null,
            question: { kind: "group", group: "app", reverse: false, commit: false }
          })
          assert.deepStrictEqual(rows.map(({ exact }) => exact), [false])
        })
    )
  }

  itVirtual(
    "skips none of them after the flow has switched from share mode to consumer mode",
    () =>
      Effect.gen(function*() {
        const share = { "group.protocol": "share", ordering: "none" }
        const world = yield* makeFlowWorld(share)
        world.east.createTopic("orders")
        world.append("orders", 0, "a", "b", "c")
        yield* world.runAs(share, { untilCaughtUp: true })
        // The share group delivers "g" to "i" first, and the records that it skipped cannot be fetched.
        world.append("orders", 0, "d", "e", "f", "g", "h", "i")
        const east = yield* Effect.orDie(world.east.cluster("admin"))
        const at = { topic: "orders", partition: 0, offset: 6, metadata: "" }
        yield* Effect.orDie(alterGroupOffsets(east, "flow", "share", [at]))
        world.east.faults(({ apiKey, purpose }) =>
          apiKey === fetch.key && !purpose.startsWith("truncation") ? { kind: "loseRequest", then: "close" } : null
        )
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.runAs({ ...share, "offset.map.enabled": false })
          yield* world.until("the last three", () => world.values("east.orders").length === 6)
        }))
        world.east.faults(() => null)
        yield* hasRead(world, "app", "orders", 6)
        yield* world.runAs({ "group.protocol": "consumer", "group.id": "consuming" }, { untilCaughtUp: true })
        assert.deepStrictEqual(world.values("east.orders"), [..."abcdefghi"])
        assert.isAtMost(onTarget(world, "app", "east.orders") ?? Infinity, placeOf(world, "g"))
      })
  )

  itVirtual(
    "is not synced in share mode until the last process without the map has stopped",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({
          "group.protocol": "share",
          "refresh.groups.interval.seconds": 1,
          "sync.group.offsets.interval.seconds": 1
        })
        const isLogged = (text: string) => () => world.lines.some((line) => line.includes(text))
        world.east.createTopic("orders")
        world.append("orders", 0, "a", "b", "c")
        yield* world.run
        yield* world.until("the first process leads", () => world.values("east.orders").length === 3)
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.runAs({ "offset.map.enabled": false })
          yield* world.until("the warning about the second process", isLogged("offset.map.enabled is \"false\" there"))
          yield* hasRead(world, "app", "orders", 3)
          yield* world.until(
            "the message about the group",
            isLogged("group app has no translated offset: records were mirrored without")
          )
          assert.isNull(onTarget(world, "app", "east.orders"))
        }))
        yield* world.until("the group is set", () => onTarget(world, "app", "east.orders") !== null)
      })
  )
})

describe("an unmapped period", () => {
  it.effect("ends a few minutes after the last process without the map was killed", () =>
    Effect.gen(function*() {
      const kept = new Map<string, string>()
      const controlLog: ControlLog = {
        cached: () => kept,
        read: Effect.sync(() => kept),
        write: (entries) =>
          Effect.sync(() => {
            for (const [key, value] of entries) {
              if (value === null) kept.delete(key)
              else kept.set(key, value)
            }
          }),
        problem: () => null
      }
      const east = yield* makeEmbedded()
      east.createTopic("orders")
      east.append("orders", 0, [{ value: "a" }])
      const topics = [{ source: "orders", sourceId: "", target: "orders", partitions: 1 }]
      const end = endUnmappedPeriod(controlLog, yield* east.cluster("flow"), () => topics)
      const below = () => readPeriods(kept, { source: "orders", sourceId: "" })(0).unmapped
      const killed = yield* Scope.make()
      yield* Scope.provide(beginUnmappedPeriod(controlLog, "share"), killed)
      for (let minutes = 0; minutes < 10; minutes++) {
        yield* passing(end)
        yield* TestClock.adjust("1 minute")
      }
      assert.strictEqual(below(), Infinity, "it lives")
      const said = [...kept]
      yield* Scope.close(killed, Exit.void)
      yield* controlLog.write(said)
      yield* passing(end)
      assert.strictEqual(below(), Infinity, "it may live")
      yield* TestClock.adjust("4 minutes")
      yield* passing(end)
      assert.strictEqual(below(), 1)
    }))
})

describe("a group whose target offset is only approximate", () => {
  for (const mode of ["share", "consumer"] as const) {
    itVirtual(
      `is set to an early offset, because without one it might start at the end (${mode})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode })
          world.east.createTopic("orders")
          world.append("orders", 0, "a", "b", "c")
          yield* world.runAs({ "offset.map.enabled": false }, { untilCaughtUp: true })
          yield* hasRead(world, "app", "orders", 2)
          world.append("orders", 0, "d")
          yield* world.runAs({}, { untilCaughtUp: true })
          assert.strictEqual(onTarget(world, "app", "east.orders"), 0)
          const rows = yield* offsetsOf(yield* world.config({}), {
            flow: null,
            question: { kind: "group", group: "app", reverse: false, commit: true }
          })
          assert.deepStrictEqual(rows.map(({ exact, state }) => [exact, state]), [[false, "synced"]])
          assert.isTrue(offsetsOk(rows, true))
        })
    )
  }
})
