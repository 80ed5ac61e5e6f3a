import { assert } from "@effect/vitest"
import { Effect } from "effect"
import type { Cluster } from "../../src/kafka/wire/cluster.ts"
import { UncheckedLogs } from "../../src/sync/uncheckedLogs.ts"
import { itVirtual } from "../kit/virtualTime.ts"

const TOPICS = ["orders", "idle"].map((name) => ({ source: name, sourceId: "", target: name, partitions: 1 }))

const commit = (offset: number, leaderEpoch: number) =>
  new Map([["app", new Map([["orders-0", { topic: "orders", partition: 0, offset, metadata: "", leaderEpoch }]])]])

itVirtual(
  "group sync has a log checked only after a start, an election or a lost connection",
  () =>
    Effect.gen(function*() {
      let interruption = 0
      const logs = new UncheckedLogs({ findInterruption: () => interruption } as unknown as Cluster)
      const checked: Array<string> = []
      logs.checkWith((due) => Effect.sync(() => void checked.push(...due.map(({ topic }) => topic.source))))
      const listChecked = (offset: number, epoch: number) =>
        Effect.map(logs.check(TOPICS, commit(offset, epoch)), () => checked.splice(0))
      assert.deepStrictEqual(yield* listChecked(1, 0), ["orders"])
      assert.isEmpty(yield* listChecked(2, 0))
      assert.deepStrictEqual(yield* listChecked(3, 1), ["orders"])
      interruption = 1
      assert.deepStrictEqual(yield* listChecked(4, 1), ["orders"])
      assert.isEmpty(yield* listChecked(5, 1))
    })
)

itVirtual("a check that does not end holds group sync only briefly", () =>
  Effect.gen(function*() {
    const logs = new UncheckedLogs({ findInterruption: () => 0 } as unknown as Cluster)
    logs.checkWith(() => Effect.never)
    assert.isTrue(yield* Effect.isSuccess(Effect.timeout(logs.check(TOPICS, commit(1, 0)), "5 seconds")))
  }))
