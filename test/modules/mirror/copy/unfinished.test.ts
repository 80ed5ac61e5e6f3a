import { assert, it } from "vitest"
import { copyDelivery } from "../../../../src/mirror/copy/copy.ts"
import { sourceOffset } from "../../../../src/mirror/copy/copyUnit.ts"
import { DeliveryCalls } from "../../../../src/mirror/deliveryCalls.ts"
import { type Delivery, deliveryBelow, deliveryFrom } from "../../../../src/mirror/sources/delivery.ts"
import { makeChain } from "../../../../src/mirror/transforms/chain.ts"
import type { ApplyStep } from "../../../../src/mirror/transforms/transform.ts"
import { rangeSet, size } from "../../../../src/util/offsetRanges.ts"
import { splitBatches } from "../../../../src/kafka/wire/batch/recordBatch.ts"
import { encodeBatch } from "../../../../src/kafka/wire/batch/records.ts"

const FOUR = [0, 1, 2, 3].map((offset) => ({ offset, timestamp: 1n, key: null, value: null, headers: [] }))

/** It starts inside a batch, lacks offset 7, and has gaps between and after its batches. */
const DELIVERY: Delivery = {
  topic: "orders",
  topicId: "id",
  partition: 0,
  acquiredAtMs: 0,
  token: null,
  ranges: [{ first: 1, last: 6, deliveryCount: 1 }, { first: 8, last: 17, deliveryCount: 1 }],
  batches: ([[0, "none"], [6, "none"], [12, "gzip"]] as const).flatMap(([baseOffset, codec]) =>
    splitBatches(encodeBatch(FOUR, { codec })).map((view) => ({ view, baseOffset }))
  )
}
const RECORDS = [1, 2, 3, 6, 8, 9, 12, 13, 14, 15]
const FAILING = 8

it(
  "copies that stop at a record without an outcome cover every offset once, with one call each",
  async () => {
    for (let callsInTime = 1; callsInTime < RECORDS.length; callsInTime++) {
      const called: Array<number> = []
      const written: Array<number> = []
      const apply: ApplyStep = (record) => {
        called.push(record.offset)
        return record.offset === FAILING ? Promise.reject(new Error("bad")) : Promise.resolve(record)
      }
      const rules = { targetTopic: "copy", ordered: true, chain: makeChain([{ name: "t", apply }]) }
      const calls = new DeliveryCalls(DELIVERY, rules)
      const parts: Array<Delivery> = []
      for (let next: Delivery | null = DELIVERY; next !== null;) {
        for (let n = 0; n < callsInTime && calls.canStart(Infinity); n++) {
          const record = calls.start({ bytes: Infinity, findSpareBytes: () => 0 })
          calls.finish(record, await rules.chain.apply(record), 0)
        }
        const copied = await copyDelivery(next, { ...rules, outcomeAt: calls.outcomeAt })
        const delivery = deliveryBelow(next, copied.stoppedAt ?? Infinity)
        const covered = [
          ...copied.units.flatMap(({ accept, gaps }) => [...accept, ...gaps]),
          ...copied.failures.map(({ original: { offset } }) => ({ first: offset, last: offset }))
        ]
        assert.deepStrictEqual(rangeSet(covered), rangeSet(delivery.ranges))
        for (const output of copied.units.flatMap(({ outputs }) => outputs)) {
          for (let n = 0; n < output.recordCount; n++) written.push(sourceOffset(output, n))
        }
        calls.forget(rangeSet(delivery.ranges), 0)
        parts.push(delivery)
        next = copied.stoppedAt === null ? null : deliveryFrom(next, copied.stoppedAt)
      }
      assert.isAbove(parts.length, 1)
      assert.strictEqual(size(parts.flatMap(({ ranges }) => ranges)), size(DELIVERY.ranges))
      assert.deepStrictEqual([called, written], [RECORDS, RECORDS.filter((offset) => offset !== FAILING)])
    }
  }
)
