import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { findUncheckedLogs, UncheckedLogs } from "../../../../src/sync/groups/uncheckedLogs.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const TOPICS = ["orders", "refunds", "idle"].map((name) => ({
  source: name,
  sourceId: "",
  target: name,
  partitions: 1
}))

const commit = (topic: string, leaderEpoch: number) =>
  new Map([[`${topic}-0`, { topic, partition: 0, offset: 1, metadata: "", leaderEpoch }]])

const OFFSETS = new Map([["a", commit("orders", 2)], ["b", commit("orders", 1)], ["c", commit("refunds", 0)]])

itVirtual(
  "group sync waits for a quick check of each log that has an offset, up to the latest committed epoch",
  () =>
    Effect.gen(function*() {
      const logs = new UncheckedLogs()
      const requested = new Set<string>()
      logs.checkWith(({ committedEpoch: epoch, topic }) => {
        const wasRequested = requested.has(`${topic.source} ${epoch}`)
        requested.add(`${topic.source} ${epoch}`)
        return wasRequested
      })
      assert.isEmpty(yield* findUncheckedLogs(logs.findIntact, TOPICS, OFFSETS))
      assert.deepStrictEqual([...requested], ["orders 2", "refunds 0"])
    })
)

itVirtual(
  "a check that does not end delays only one pass, and leaves only its own log unchecked",
  () =>
    Effect.gen(function*() {
      const logs = new UncheckedLogs()
      logs.checkWith(({ topic }) => topic.source !== "orders")
      assert.deepStrictEqual(
        [...yield* Effect.timeout(findUncheckedLogs(logs.findIntact, TOPICS, OFFSETS), "5 seconds")],
        ["orders-0"]
      )
      assert.deepStrictEqual(
        [...yield* Effect.timeout(findUncheckedLogs(logs.findIntact, TOPICS, OFFSETS), 10)],
        ["orders-0"]
      )
      logs.checkWith(() => true)
      assert.isEmpty(yield* findUncheckedLogs(logs.findIntact, TOPICS, OFFSETS))
    })
)
