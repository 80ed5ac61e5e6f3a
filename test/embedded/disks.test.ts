/** What a restore and a reassignment do to the logs of the embedded cluster. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { readEpochEnds } from "../../src/kafka/admin/epochEnds.ts"
import { makeEmbedded } from "../kit/embedded/embedded.ts"
import { groupOf } from "../kit/embedded/model/group.ts"
import { commitOffset } from "../kit/embedded/model/groupOffsets.ts"

it.live("a restore takes logs, epochs, offsets and topics back together, and keeps the ids", () =>
  Effect.gen(function*() {
    const east = yield* makeEmbedded({ brokers: 2 })
    const { id } = east.createTopic("orders")
    const write = (value: string) => {
      const offset = east.append("orders", 0, [{ value }])
      commitOffset(groupOf(east.state, "app"), { topic: "orders", partition: 0, offset, leaderEpoch: -1, metadata: "" })
      return [offset, east.log("orders", 0).batches.at(-1)?.view.partitionLeaderEpoch]
    }
    write("kept")
    const backup = east.backUp()
    const lost = write("lost")
    east.moveLeader("orders", 0)
    east.createTopic("invoices")
    east.restore(backup)
    assert.deepStrictEqual([...east.state.topicsById.keys()], [id])
    assert.strictEqual(east.state.groups.get("app")?.offsets.get("orders:0")?.offset, 0)
    assert.deepStrictEqual(write("new"), lost)
  }))

it.live("a new replica does not know an epoch that compaction has emptied", () =>
  Effect.gen(function*() {
    const east = yield* makeEmbedded({ brokers: 2 })
    east.createTopic("prices")
    for (const key of "abb") {
      east.append("prices", 0, [{ key, value: "" }])
      east.moveLeader("prices", 0)
    }
    const readEnd = Effect.flatMap(
      east.cluster("test"),
      (cluster) => readEpochEnds(cluster, [{ topic: "prices", partition: 0, epoch: 1 }])
    )
    east.compact("prices", 0)
    assert.deepStrictEqual([...(yield* readEnd).values()], [{ epoch: 1, end: 2 }])
    east.reassign("prices", 0)
    assert.deepStrictEqual([...(yield* readEnd).values()], [{ epoch: 0, end: 2 }])
  }))
