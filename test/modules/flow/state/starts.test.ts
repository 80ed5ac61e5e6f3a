/** The first offset that a flow must mirror. */
import { assert, it } from "vitest"
import { findReplay, planReplayRequest, planReplayStart } from "../../../../src/flow/state/replays.ts"
import {
  findLowestStart,
  firstOffsetToMirror,
  listLedgerGroups,
  planFirstLedgerGroup,
  planLedgerGroup,
  planTopicStart
} from "../../../../src/flow/state/starts.ts"
import { ORDERS_0, request, store } from "./records.ts"

it.each(
  [
    ["earliest, and nothing is stored", null, "earliest", [0, 0, 0]],
    ["latest, and nothing is stored", null, "latest", [null, null, null]],
    ["latest, but it was earliest at the first start", "earliest", "latest", [0, 0, 0]],
    ["earliest, but offsets are stored for two partitions", [7, null], "earliest", [7, null, 0]]
  ] as const
)("the first offsets if auto.offset.reset is %s", (_, start, reset, expected) => {
  const records = store(start === null ? [] : planTopicStart("orders-1", start))
  assert.deepStrictEqual(
    [0, 1, 2].map((partition) => firstOffsetToMirror(records, reset, { ...ORDERS_0, partition })),
    expected
  )
})

it("a replay replaces the first offset once it has started", () => {
  const steps = [planTopicStart("orders-1", [7]), planReplayRequest(ORDERS_0, request(), null)]
  const started = planReplayStart(findReplay(store(...steps), ORDERS_0)!, { targetId: "copy-1", targetOffset: 3 })
  assert.strictEqual(firstOffsetToMirror(store(...steps), "latest", ORDERS_0), 7)
  assert.strictEqual(firstOffsetToMirror(store(...steps, started), "latest", ORDERS_0), 4)
})

it("the lowest start covers every replay, and is 0 if the start of one is unknown", () => {
  const findWith = (fields: object) =>
    findLowestStart(
      store(planTopicStart("orders-1", [7]), planReplayRequest(ORDERS_0, request(fields), null)),
      ORDERS_0
    )
  assert.strictEqual(findWith({ from: 9 }), 7)
  assert.strictEqual(findWith({ generation: 2, earlier: [{ generation: 1, from: 2 }] }), 2)
  assert.strictEqual(findWith({ generation: 2 }), 0)
})

it("a new ledger forgets the groups of the deleted one", () => {
  const records = store(planLedgerGroup("old"), (before) => planFirstLedgerGroup(before, "new"))
  assert.deepStrictEqual(listLedgerGroups(records), ["new"])
})
