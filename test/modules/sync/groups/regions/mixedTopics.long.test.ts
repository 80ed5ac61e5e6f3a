/** An application reads a topic that is mirrored both ways, and one that is mirrored only from east. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { alterGroupOffsets } from "../../../../../src/kafka/admin/groups.ts"
import { offsetKey } from "../../../../kit/embedded/model/groupOffsets.ts"
import { itVirtual } from "../../../../kit/virtualTime.ts"
import { makeRegionWorld, type RegionWorld, TOPIC } from "./regionWorld.ts"

const RATES = "rates"

const commitRates = Effect.fnUntraced(function*({ embedded }: RegionWorld["east"], offset: number) {
  const move = { topic: RATES, partition: 0, offset, metadata: "" }
  yield* alterGroupOffsets(yield* embedded.cluster("application"), "ledger", "consumer", [move])
})

itVirtual(
  "it moves there and back with two files, and raises no alarm while it runs in one region",
  () =>
    Effect.gen(function*() {
      const from = { east: { topics: [TOPIC, RATES] }, west: { "failover.accept": ["group-split:ledger"] } }
      const world = yield* makeRegionWorld({ files: 2, from })
      const { east, west } = world
      east.embedded.createTopic(RATES)
      east.embedded.append(RATES, 0, [{ value: "a" }, { value: "b" }, { value: "c" }])
      const status = yield* world.start
      const listCauses = Effect.map(status, (flows) => flows.flatMap(({ summary }) => summary?.causes ?? []))
      const work = Effect.fnUntraced(function*(region: RegionWorld["east"], rates: number) {
        east.produce(2)
        yield* world.settle
        yield* region.consume("ledger")
        yield* commitRates(region, rates)
        yield* Effect.sleep("70 seconds")
        assert.deepStrictEqual(yield* listCauses, [])
      })

      yield* work(east, 1)
      yield* world.move("ledger", "west")
      yield* work(west, 2)
      yield* world.move("ledger", "east")
      yield* world.run("east", "promote --group ledger --to east")
      assert.strictEqual(east.embedded.state.groups.get("ledger")?.offsets.get(offsetKey(RATES, 0))?.offset, 2)
      assert.deepStrictEqual(east.unread("ledger"), [])
      yield* work(east, 3)
    })
)
