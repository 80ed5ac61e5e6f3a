/** A flow that restarts on its ledger with another group, on two in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

describe("a ledger with a changed group.id", () => {
  itVirtual(
    "accepts a new group without duplicates, and refuses a group that made progress without the ledger",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld()
        world.east.createTopic("orders")
        world.append("orders", 0, "a", "b")
        yield* world.runAs({}, { untilCaughtUp: true })
        world.append("orders", 0, "c")
        yield* world.runAs({ "group.id": "fresh" }, { untilCaughtUp: true })
        assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c"])

        world.append("orders", 0, "d")
        const elsewhere = {
          name: "other",
          "group.id": "other",
          "delivery.guarantee": "at-least-once",
          "topic.mapping": { orders: "elsewhere" }
        }
        yield* world.runAs(elsewhere, { untilCaughtUp: true })
        assert.deepStrictEqual(world.values("elsewhere"), ["a", "b", "c", "d"])
        const before = world.lines.length
        yield* world.runAs({ "group.id": "other" }, { untilCaughtUp: true })
        const said = world.lines.slice(before).find((line) => line.startsWith("failed:")) ?? ""
        assert.match(said, /group.id is other now. That group has processed 1 offset that the ledger does not contain/)
        assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c"])

        yield* world.runAs({}, { untilCaughtUp: true })
        yield* world.runAs({ "group.id": "fresh" }, { untilCaughtUp: true })
        assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c", "d"])
      })
  )
})
