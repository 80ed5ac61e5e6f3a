/** The partition counts by which keys were placed in a target topic. */
import { assert, it } from "vitest"
import {
  findLastPartitionCount,
  findPartitioning,
  listPartitionCounts,
  planPartitionCount,
  planPartitioning
} from "../../../../src/flow/state/placement.ts"
import { COPY, NEW_COPY, store } from "./records.ts"

type Records = ReturnType<typeof store>

const placeBy = (count: number, target = COPY) => (records: Records) =>
  planPartitionCount(records, target, "key", count)

it("a topic without a record has its records at their source partition's number", () => {
  assert.strictEqual(findPartitioning(store(), "orders"), "source")
  assert.isEmpty(planPartitioning(store(), "orders", "source"))
  assert.isEmpty(store(placeBy(3), (records) => planPartitioning(records, "orders", "source")))
})

it("each count is stored once, and outlasts a change of the hash function", () => {
  const records = store(placeBy(3), placeBy(6), placeBy(3), (before) => planPartitioning(before, "orders", "key-crc32"))
  assert.deepStrictEqual(
    [findPartitioning(records, "orders"), listPartitionCounts(records, COPY)],
    ["key-crc32", [3, 6]]
  )
})

it("a recreated topic begins without counts, but the last one is still known", () => {
  const records = store(placeBy(3), placeBy(6))
  assert.deepStrictEqual([listPartitionCounts(records, NEW_COPY), findLastPartitionCount(records, "orders")], [[], 6])
  assert.deepStrictEqual(listPartitionCounts(store(placeBy(3), placeBy(2, NEW_COPY)), NEW_COPY), [2])
})
