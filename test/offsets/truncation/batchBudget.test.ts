import { assert, it } from "vitest"
import { BatchBudget, STORE_INTERVAL_MS } from "../../../src/offsets/truncation/batchBudget.ts"

const makePartitions = (count: number) =>
  Array.from({ length: count }, () => ({ watch: { hasRecentBatch: true, batchStoredAtMs: 0 } }))

it("5,000 busy partitions store a burst of batches, and then take turns with one every half minute", () => {
  const [budget, partitions] = [new BatchBudget(), makePartitions(5_000)]
  const stored = partitions.slice(0, 0)
  for (let round = 1; round <= 124; round++) stored.push(...budget.select(partitions, round * STORE_INTERVAL_MS))
  assert.lengthOf(stored, 250 + 20)
  assert.strictEqual(new Set(stored).size, stored.length)
})

it("a batch stays recent while the budget is spent, and no longer once another one is stored", () => {
  const [budget, partitions] = [new BatchBudget(), makePartitions(2)]
  const countRecent = () => partitions.filter(({ watch }) => watch.hasRecentBatch).length
  budget.select(makePartitions(250), 0)
  assert.isEmpty(budget.select(partitions, 20_000))
  assert.strictEqual(countRecent(), 2)
  assert.lengthOf(budget.select(partitions, 40_000), 1)
  assert.strictEqual(countRecent(), 0)
})
