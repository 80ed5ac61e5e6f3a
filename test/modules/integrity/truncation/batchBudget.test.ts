import { assert, it } from "vitest"
import { BatchBudget, STORE_INTERVAL_MS } from "../../../../src/integrity/truncation/batchBudget.ts"

const makePartitions = (count: number) => Array.from({ length: count }, () => ({}))

it("5,000 busy partitions store a burst of batches, and then take turns with one every half minute", () => {
  const budget = new BatchBudget()
  const partitions = makePartitions(5_000)
  const stored: Array<object> = []
  for (let round = 1; round <= 124; round++) {
    for (const partition of partitions) budget.add(partition)
    stored.push(...budget.select(round * STORE_INTERVAL_MS))
  }
  assert.lengthOf(stored, 250 + 20)
  assert.strictEqual(new Set(stored).size, stored.length)
})

it("a batch stays recent while the budget is spent, and no longer once another one is stored", () => {
  const budget = new BatchBudget()
  for (const partition of makePartitions(250)) budget.add(partition)
  budget.select(0)
  for (const partition of makePartitions(2)) budget.add(partition)
  assert.deepStrictEqual([20_000, 40_000, 80_000].map((nowMs) => budget.select(nowMs).length), [0, 1, 0])
})
