/** Failback of groups when the flow mirrored only part of the source, between two in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import { offsetsOf } from "../../../src/commands/offsets.ts"
import { makeControlLog } from "../../../src/flow/control/controlLog.ts"
import { fetch } from "../../../src/kafka/wire/messages/fetch.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"
import { transaction } from "../mirror/transaction.ts"
import { hasRead, onSource } from "../service/worldGroups.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { CheckedOffsetsRecord } from "../../../src/flow/state/repair.ts"

/** The group has consumed everything on the target and fails back. */
const home = (world: FlowWorld) =>
  Effect.gen(function*() {
    const west = yield* Effect.orDie(world.west.cluster("app"))
    const offset = world.west.log("east.orders", 0).endOffset
    yield* Effect.orDie(alterGroupOffsets(west, "app", "consumer", [
      { topic: "east.orders", partition: 0, offset, metadata: "" }
    ]))
    const question = { kind: "group", group: "app", reverse: true, commit: true } as const
    const rows = yield* offsetsOf(yield* world.config({}), { flow: null, question })
    assert.deepStrictEqual(rows.map(({ state }) => state), ["synced"])
    return onSource(world, "app", "orders")
  })

describe("a group that has consumed everything on the target fails back to the end offset", () => {
  for (const mode of ["consumer", "share"] as const) {
    itVirtual(
      `of a topic that the flow started at latest, unless it left older records unread (${mode})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode, "auto.offset.reset": "latest" })
          world.east.createTopic("orders")
          world.append("orders", 0, "a", "b", "c")
          yield* Effect.scoped(Effect.gen(function*() {
            yield* world.run
            yield* world.until("the flow has begun", () => {
              world.append("orders", 0, "new")
              return world.values("east.orders").length > 0
            })
          }))
          yield* world.runAs({}, { untilCaughtUp: true })
          assert.notInclude(world.values("east.orders"), "a")
          assert.strictEqual(yield* home(world), world.east.log("orders", 0).endOffset)
          world.east.state.groups.delete("app")
          yield* hasRead(world, "app", "orders", 1)
          assert.strictEqual(yield* home(world), 1)
        })
    )
  }

  itVirtual(
    "past the records of a transaction that was aborted on the source",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": "share", "delivery.guarantee": "at-least-once" })
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        yield* Effect.orDie(transaction(world.east, "orders", "b", false))
        world.append("orders", 0, "c")
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(world.values("east.orders"), ["a", "c"])
        assert.strictEqual(yield* home(world), world.east.log("orders", 0).endOffset)
      })
  )
})

describe("a group that has consumed everything on the target fails back to the flow's start", () => {
  itVirtual(
    "if the flow's share group archived the first records, so the target lacks them",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({
          "group.protocol": "share",
          "delivery.guarantee": "at-least-once",
          "auto.offset.reset": "latest"
        })
        world.east.createTopic("orders")
        world.append("orders", 0, "old", "older")
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.run
          yield* world.until("the flow has met the topic", () => world.west.state.topics.has("east.orders"))
        }))
        world.append("orders", 0, "given up", "given up", "c")
        const east = yield* Effect.orDie(world.east.cluster("admin"))
        yield* Effect.orDie(alterGroupOffsets(east, "flow", "share", [
          { topic: "orders", partition: 0, offset: 4, metadata: "" }
        ]))
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(world.values("east.orders"), ["c"])
        assert.strictEqual(yield* home(world), 2)
      })
  )
})

describe("translating an offset back to the source", () => {
  itVirtual(
    "does not fetch the aborted transactions of other partitions",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": "share", "delivery.guarantee": "at-least-once" })
        const mirrored = (topic: string) =>
          Effect.gen(function*() {
            const { id } = world.east.createTopic(topic)
            world.append(topic, 0, "a")
            yield* Effect.orDie(transaction(world.east, topic, "b", false))
            world.append(topic, 0, "c")
            // As in the map of an earlier release, no repair covers the aborted offsets.
            const control = yield* makeControlLog({
              target: yield* world.west.cluster("test"),
              flow: "flow",
              log: () => {}
            })
            yield* control.write([CheckedOffsetsRecord.make(["flow", id], { offsets: [4], generations: [0] })])
            yield* world.runAs({}, { untilCaughtUp: true })
          })
        const looks = Effect.gen(function*() {
          let fetches = 0
          world.east.faults(({ apiKey }) => {
            if (apiKey === fetch.key) fetches++
            return null
          })
          const question = { kind: "position", topic: "east.orders", partition: 0, offset: 2, reverse: true } as const
          const rows = yield* offsetsOf(yield* world.config({}), { flow: null, question })
          assert.deepStrictEqual(rows.map(({ sourceOffset }) => sourceOffset), [4])
          world.east.faults(() => null)
          return fetches
        })
        yield* mirrored("orders")
        const alone = yield* looks
        assert.isAbove(alone, 0)
        yield* mirrored("payments")
        assert.strictEqual(yield* looks, alone)
      })
  )
})
