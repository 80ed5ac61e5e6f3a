/** Group "app" has committed only in partition 0 of `orders`. Partition 1 is empty, and partition 2 has a record. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { offsetKey } from "../../../kit/embedded/model/groupOffsets.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

const makeWorld = Effect.gen(function*() {
  const world = yield* makeRecoveryWorld()
  const { east, west } = world
  east.grow("orders", 3)
  east.append("orders", 2, [{ value: "old" }])
  east.state.groups.get("app")!.protocolType = "consumer"
  const findOffset = (partition: number, group = "app") =>
    west.state.groups.get(group)?.offsets.get(offsetKey("orders", partition))?.offset
  return { ...world, findOffset }
})

describe("a group without an offset in an empty partition", () => {
  itVirtual(
    "starts there at the first record after a forced failover, which may have arrived since",
    () =>
      Effect.gen(function*() {
        const { east, findOffset, run, start, until, west } = yield* makeWorld
        yield* start
        yield* until(() => findOffset(1) === 0)
        east.append("orders", 1, [{ value: "unread" }])
        yield* until(() => west.state.topics.get("orders")!.partitions[1]!.log.batches.length > 0)
        yield* Effect.sleep("70 seconds")
        assert.notInclude(listCodes(yield* run("promote --dry-run")), "group-only-on-target")
        east.stopBroker(1)
        const { flows: [{ checklist }] } = yield* run("promote --force")
        assert.deepStrictEqual([findOffset(1), findOffset(2)], [0, undefined])
        assert.include(checklist.join(), "app (orders-2)")
      })
  )

  itVirtual("gets that offset from a planned move, without a finding", () =>
    Effect.gen(function*() {
      const { catchUp, configure, findOffset, run } = yield* makeWorld
      yield* configure({ "sync.group.offsets.enabled": false })
      yield* catchUp
      assert.deepStrictEqual(listCodes(yield* run("promote")), [])
      assert.deepStrictEqual([findOffset(1), findOffset(2)], [0, undefined])
    }))

  itVirtual("follows its first commit there", () =>
    Effect.gen(function*() {
      const { east, findOffset, start, until } = yield* makeWorld
      yield* start
      yield* until(() => findOffset(1) === 0)
      east.append("orders", 1, [{ value: "x" }, { value: "y" }])
      const { offsets } = east.state.groups.get("app")!
      offsets.set(offsetKey("orders", 1), { ...offsets.get(offsetKey("orders", 0))!, partition: 1, offset: 1 })
      yield* until(() => findOffset(1) === 1)
    }))

  itVirtual("gets none if its clients assign themselves their partitions", () =>
    Effect.gen(function*() {
      const { catchUp, east, findOffset } = yield* makeWorld
      yield* east.consumeThrough("manual", "orders", "a")
      yield* catchUp
      assert.deepStrictEqual([findOffset(0, "manual"), findOffset(1, "manual")], [1, undefined])
    }))
})
