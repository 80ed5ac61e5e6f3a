import { assert, describe, it } from "vitest"
import { BUDGET_BYTES, MemoryBudget, Slots } from "../../../src/util/memoryBudget.ts"

const FULL_FETCH = BUDGET_BYTES / 80

const openTen = () => {
  const budget = new MemoryBudget()
  const shares = Array.from({ length: 10 }, () => budget.open())
  return { shares, listDivisors: () => shares.slice(0, 3).map(({ bytes }) => Math.round(BUDGET_BYTES / bytes())) }
}

describe("the memory budget", () => {
  it("goes to the busy holders, and leaves each other one the share that it would have if all were busy", () => {
    const { listDivisors, shares } = openTen()
    assert.deepStrictEqual(listDivisors(), [10, 10, 10])
    shares[0]?.fetched(FULL_FETCH, false, 0)
    shares[1]?.fetched(1_000, false, 0)
    assert.deepStrictEqual(listDivisors(), [1, 10, 10])
    shares[1]?.fetched(FULL_FETCH, false, 0)
    assert.deepStrictEqual(listDivisors(), [2, 2, 10])
    shares[1]?.close()
    assert.strictEqual(listDivisors()[0], 1)
  })

  it("counts a holder as busy until it has fetched little for a while, and holds nothing", () => {
    const { listDivisors, shares: [first, second] } = openTen()
    for (const share of [first, second]) share?.fetched(FULL_FETCH, false, 0)
    second?.fetched(0, false, 100)
    second?.fetched(0, true, 60_000)
    assert.deepStrictEqual(listDivisors(), [2, 2, 10])
    second?.fetched(0, false, 60_000)
    assert.deepStrictEqual(listDivisors(), [1, 10, 10])
  })

  it("grows for a holder whose settings need more", () => {
    assert.strictEqual(new MemoryBudget().open(4 * BUDGET_BYTES).bytes(), 4 * BUDGET_BYTES)
  })
})

it("slots are taken at once up to their number, and then in order", async () => {
  const slots = new Slots(2)
  assert.deepStrictEqual([slots.take(), slots.take()], [undefined, undefined])
  const begun: Array<number> = []
  const [third, fourth] = [3, 4].map((n) => slots.take()?.then(() => begun.push(n)))
  slots.release()
  await third
  assert.deepStrictEqual(begun, [3])
  slots.release()
  await fourth
  slots.release()
  assert.isUndefined(slots.take())
})
