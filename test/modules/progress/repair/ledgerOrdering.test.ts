/** What a lane that keeps partition order takes from the ledger, and which flows keep it. */
import { assert, it } from "vitest"
import { keepsOrder } from "../../../../src/mirror/ordering.ts"
import { ledgerOrdering } from "../../../../src/progress/repair/ledgerOrdering.ts"
import { LedgerState } from "../../../../src/txn/ledger/ledgerState.ts"
import { slotOf } from "../../../../src/txn/ledger/rules.ts"
import { between, type RangeSet } from "../../../../src/util/offsetRanges.ts"

const AT = { topic: "orders", topicId: "AAAAAAAAAAAAAAAAAAAAAQ", partition: 0 }

const open = (firstOffset: number | null, done: RangeSet) => {
  const state = new LedgerState(0)
  const feed = (entry: object) => {
    const offset = state.next
    const entries = [{ offset, size: 1, entry }]
    state.feed({ kind: "data", baseOffset: offset, lastOffset: offset, transactional: false, entries })
  }
  feed({ kind: "snapshot", decidedBelow: 0, slots: [{ slot: slotOf("c", AT), done }] })
  const ledger = { sourceClusterId: "c", reader: { state: () => state } }
  const progress = ledgerOrdering({ firstOffset: () => firstOffset }, ledger, 1_000).progressOf(AT)
  return { feed, progress, state }
}

it.each([
  [null, [], null],
  [3, [], 3],
  [3, between(5, 9), 3],
  [7, between(5, 9), 5],
  [null, between(5, 9), 5]
])(
  "with the start offset %s and %j mirrored, a lane waits for the records from offset %s on",
  (firstOffset, done, expected) => assert.strictEqual(open(firstOffset, done).progress.start(), expected)
)

it("a lane sees the mirrored offsets, whether the ledger is read, and whether a process bypasses it", () => {
  const { feed, progress, state } = open(0, between(5, 9))
  assert.deepStrictEqual([progress.doneWithin(between(0, 7)), progress.doneEnd()], [between(5, 7), 9])
  assert.deepStrictEqual([progress.isReady(), progress.isBypassed()], [false, false])
  state.setReadyOffset(1)
  feed({ kind: "away", binding: "at-least-once", slots: [] })
  assert.deepStrictEqual([progress.isReady(), progress.isBypassed()], [true, true])
})

it.each([
  ["consumer", "none", "at-least-once", true],
  ["share", "partition", "ledger", true],
  ["share", "none", "ledger", false],
  ["share", "partition", "at-least-once", false],
  ["share", "partition", "kip-1289", false]
])(
  "whether a flow in %s mode with ordering: %s keeps order under the binding %s is %s",
  (value, ordering, binding, expected) =>
    assert.strictEqual(keepsOrder({ groupProtocol: { value }, ordering }, binding), expected)
)
