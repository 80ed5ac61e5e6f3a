/** Which of a flow and its reverse flow has a topic, and the topics that appear later. */
import { assert, describe, it } from "vitest"
import {
  countOwnOffsets,
  findOpenings,
  hasSelection,
  isAdopted,
  isSelectionUnopened,
  listUnopened,
  makeDirectionFilter,
  planClosing,
  planSelectionMove
} from "../../../../src/flow/state/directions.ts"
import { planIdentity } from "../../../../src/flow/state/identities.ts"
import { between } from "../../../../src/util/offsetRanges.ts"
import { COPY, direction, NEW_COPY, NEW_ORDERS, ORDERS, store } from "./records.ts"

const FORTH = {}
const BACK = { reverses: "flow" }
const CLOSED = planClosing("orders", direction({ isOpen: false }))

const listMirrored = (flow: object, records: ReturnType<typeof store>) =>
  ["orders", "clicks", "new"].filter(makeDirectionFilter(flow, records))

it("before any reversal, the file's direction has every topic and the selection", () => {
  assert.deepStrictEqual([listMirrored(FORTH, store()), listMirrored(BACK, store())], [["orders", "clicks", "new"], []])
  assert.deepStrictEqual([hasSelection(FORTH, store()), hasSelection(BACK, store())], [true, false])
})

it("the reversal of one topic moves only that topic", () => {
  assert.deepStrictEqual(listMirrored(FORTH, store(CLOSED)), ["clicks", "new"])
  assert.deepStrictEqual(listMirrored(BACK, store(planClosing("orders", direction()))), ["orders"])
})

it("once the selection has moved, a direction mirrors a new topic only after it has stored it", () => {
  const clicks = planIdentity({ source: "clicks", sourceId: "clicks-1" }, "", "west")
  const records = store(planSelectionMove(1, true), planClosing("orders", direction()), clicks)
  assert.isTrue(hasSelection(BACK, records))
  assert.deepStrictEqual(listMirrored(BACK, records), ["orders", "clicks"])
  assert.deepStrictEqual([isAdopted(records, "orders"), isAdopted(records, "clicks")], [false, true])
})

describe("an interrupted reversal", () => {
  it("has a topic to open until the opposite direction has reached its turn", () => {
    const records = store(planClosing("orders", direction({ isOpen: false, turn: 3 })))
    const list = (turn: number) => [
      ...listUnopened({ records, oppositeRecords: store(planClosing("orders", direction({ turn }))) }).keys()
    ]
    assert.deepStrictEqual([list(2), list(3), list(4)], [["orders"], [], []])
  })

  it("has none to open for a topic that a cluster has deleted", () => {
    const records = store(planClosing("orders", direction({ isOpen: false, isDropped: true })))
    assert.isEmpty(listUnopened({ records, oppositeRecords: store() }))
  })

  it("has the selection to open until the opposite direction has it", () => {
    const records = store(planSelectionMove(1, false))
    assert.isTrue(isSelectionUnopened({ records, oppositeRecords: store() }))
    assert.isFalse(isSelectionUnopened({ records, oppositeRecords: store(planSelectionMove(1, true)) }))
  })
})

it("openings apply only to an open direction, and to the pair of topics that was reversed", () => {
  const records = store(planClosing("orders", direction()))
  assert.deepStrictEqual(findOpenings(records, ORDERS, COPY.id), direction().partitions)
  assert.isNull(findOpenings(records, NEW_ORDERS, COPY.id))
  assert.isNull(findOpenings(records, ORDERS, NEW_COPY.id))
  assert.isNull(findOpenings(store(CLOSED), ORDERS))
  assert.isNull(findOpenings(store(planClosing("orders", direction({ partitions: [] }))), ORDERS))
})

it("the other direction's copies and markers do not count as the clients' offsets", () => {
  const opening = { done: between(0, 10), targetOffset: 20 }
  assert.strictEqual(countOwnOffsets(undefined, 15), 15)
  assert.strictEqual(countOwnOffsets(opening, 15), 5)
  assert.strictEqual(countOwnOffsets({ ...opening, backlog: { from: 11, to: 13 } }, 15), 4)
})
