import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { makeUnitWithoutOutput } from "../../../src/mirror/copy/copyUnit.ts"
import type { Delivery, OffsetAck } from "../../../src/mirror/sources/delivery.ts"
import { groupByDelivery, LaneTransaction } from "../../../src/mirror/laneTransaction.ts"

const [one, other] = [{ partition: 0 }, { partition: 1 }] as [Delivery, Delivery]
const part = (delivery: Delivery, ack: OffsetAck) => ({ delivery, acks: [ack], unit: null })
const accept = (first: number, last: number): OffsetAck => ({ first, last, type: "accept" })

const offsetsOf = (acks: ReadonlyArray<OffsetAck>) =>
  acks.flatMap(({ first, last, type }) => Array.from({ length: last - first + 1 }, (_, n) => `${first + n} ${type}`))

describe("a transaction's acknowledgements", () => {
  it("merge adjacent ranges of a delivery, and keep the deliveries in order", () => {
    const finished = [part(other, accept(5, 9)), part(one, accept(10, 11)), part(other, accept(0, 4))]
    assert.deepStrictEqual(groupByDelivery(finished), [[other, [accept(0, 9)]], [one, [accept(10, 11)]]])
  })

  it("have one range for a compacted topic's records and the offsets between them", () => {
    const txn = new LaneTransaction({} as never, { isExactlyOnce: true, onTopicMissing: () => {}, startedAtMs: 0 })
    const gaps = [{ first: 1, last: 3 }, { first: 5, last: 7 }]
    txn.complete(one, { ...makeUnitWithoutOutput([accept(0, 0), accept(4, 4), accept(8, 8)]), gaps })
    assert.deepStrictEqual(txn.completed.map(({ acks }) => acks), [[accept(0, 8)]])
  })

  it("keep each offset's type, and keep duplicates", async () => {
    const ack = fc.tuple(fc.nat(15), fc.nat(3), fc.constantFrom("accept", "reject"))
      .map(([first, more, type]): OffsetAck => ({ first, last: first + more, type }))
    await fc.assert(fc.property(fc.array(ack), (given) => {
      const found = groupByDelivery(given.map((said) => part(one, said))).flatMap(([, acks]) => acks)
      assert.deepStrictEqual(offsetsOf(found).sort(), offsetsOf(given).sort())
    }))
  })
})
