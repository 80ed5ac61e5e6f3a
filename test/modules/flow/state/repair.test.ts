/** The offsets for which repair needs no evidence any more. */
import { assert, it } from "vitest"
import {
  isChecking,
  listCheckingGroups,
  planCheckedOffsets,
  planEndOfCheck,
  planEndOfRedeliveries,
  planStartOfCheck,
  readChecked,
  toRedeliveredRecords
} from "../../../../src/flow/state/repair.ts"
import { between } from "../../../../src/util/offsetRanges.ts"
import { ORDERS_0, store } from "./records.ts"

const checkUpTo = (offset: number, generation = 0) =>
  planCheckedOffsets("flow", "orders-1", { offsets: [offset], generations: [generation] })

it("the check begins at the given offsets, and knows nothing of other partitions or groups", () => {
  const records = store(planStartOfCheck(store(), "flow", [{ ...ORDERS_0, partition: 1, offset: 6 }]))
  assert.deepStrictEqual([0, 1, 2].map((partition) => readChecked(records, "flow")({ ...ORDERS_0, partition }, 0)), [
    [],
    between(0, 6),
    []
  ])
  assert.isEmpty(readChecked(records, "other")({ ...ORDERS_0, partition: 1 }, 0))
  assert.deepStrictEqual(listCheckingGroups(records), ["flow"])
  assert.isFalse(isChecking(store([...records], planEndOfCheck(records, "flow")), "flow"))
})

it("checked offsets cover all of an earlier generation, and nothing of a later one", () => {
  const listChecked = readChecked(store(checkUpTo(6, 1)), "flow")
  assert.deepStrictEqual([0, 1, 2].map((generation) => listChecked(ORDERS_0, generation)), [
    between(0, Infinity),
    between(0, 6),
    []
  ])
})

it("a redelivered range is not checked until all of it has been mirrored", () => {
  const listChecked = (doneEnd: number) => {
    const records = store(
      checkUpTo(6),
      toRedeliveredRecords(ORDERS_0, between(2, 4)),
      (before) => planEndOfRedeliveries(before, () => between(0, doneEnd))
    )
    return readChecked(records, "flow")(ORDERS_0, 0)
  }
  assert.deepStrictEqual(listChecked(3), [...between(0, 2), ...between(4, 6)])
  assert.deepStrictEqual(listChecked(4), between(0, 6))
})
