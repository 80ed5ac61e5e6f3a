/** Which gaps count, and from which offset a deletion on the source is one. */
import { assert, describe, it } from "vitest"
import { planClosing } from "../../../../src/flow/state/directions.ts"
import {
  listStoredGaps,
  makeGapRules,
  planAccountedStarts,
  planBaselines,
  planGap,
  readBaseline
} from "../../../../src/flow/state/storedGaps.ts"
import { between } from "../../../../src/util/offsetRanges.ts"
import { command, direction, ORDERS, ORDERS_0, store } from "./records.ts"

const gap = (fields: object = {}) => ({
  ...ORDERS_0,
  kind: "deleted" as const,
  from: 3,
  to: 8,
  records: 5,
  earlierRecords: 0,
  message: "orders-0 has lost offsets 3 to 7",
  isAccepted: false,
  turn: 0,
  foundAtMs: 1,
  ...fields
})

const rulesAfter = (...steps: Parameters<typeof store>) => makeGapRules(() => store(...steps))

it("a partition keeps its latest gap of each kind", () => {
  const gaps = [gap(), gap({ to: 9 }), gap({ kind: "undetermined" })]
  assert.deepStrictEqual(listStoredGaps(store(gaps.map(planGap))), gaps.slice(1))
})

it("a gap from before a reversal no longer counts", () => {
  assert.isEmpty(listStoredGaps(store(planGap(gap()), planClosing("orders", direction()))))
})

it("only an accepted gap accounts for the offsets up to its end", () => {
  assert.isEmpty(rulesAfter(planGap(gap())).listAccounted(ORDERS_0))
  assert.deepStrictEqual(rulesAfter(planGap(gap({ isAccepted: true }))).listAccounted(ORDERS_0), between(0, 8))
})

it("after a reversal, a gap in the backlog is reported but blocks nothing", () => {
  const partitions = [{ done: between(0, 10), targetOffset: 20, backlog: { from: 11, to: 15 } }]
  const rules = rulesAfter(planClosing("orders", direction({ partitions })))
  assert.deepStrictEqual([rules.listAccounted(ORDERS_0), rules.findAcceptedEnd(ORDERS_0)], [between(0, 11), 15])
})

it("a promoted topic is watched only while its stranded records are copied, and the rules follow each change", () => {
  let records = store()
  const rules = makeGapRules(() => records)
  const summarize = () => [rules.isWatched("orders"), rules.findAcceptedEnd(ORDERS_0)]
  assert.deepStrictEqual(summarize(), [true, 0])
  records = store(command("promote"))
  assert.deepStrictEqual(summarize(), [false, 0])
  records = store(command("promote"), command("copy stranded", 2))
  assert.deepStrictEqual(summarize(), [true, Infinity])
})

describe("the baseline", () => {
  const observe = (starts: Record<string, number>) => (records: ReturnType<typeof store>) =>
    planBaselines(records, [{ ...ORDERS, partitions: 2 }], new Map(Object.entries(starts)))
  const read = (...steps: Parameters<typeof store>) =>
    [0, 1, 2].map((partition) => readBaseline(store(...steps), { ...ORDERS_0, partition }))

  it("is unknown until a partition's log start was read, and 0 in a partition that was added later", () => {
    assert.deepStrictEqual(read(), [null, null, null])
    assert.deepStrictEqual(read(observe({ "orders-0": 3 })), [3, null, 0])
  })

  it("does not follow a log start that moves, unless the flow has accounted for that", () => {
    const steps = [observe({ "orders-0": 3 }), observe({ "orders-0": 9, "orders-1": 4 })]
    assert.deepStrictEqual(read(...steps), [3, 4, 0])
    assert.deepStrictEqual(read(...steps, planAccountedStarts(ORDERS, [9, 2])), [9, 4, 0])
  })
})
