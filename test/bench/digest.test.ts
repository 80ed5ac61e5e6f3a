/** A run counts only if the target has the records that were sent. */
import { assert, describe, it } from "vitest"
import { addRecord, assertSameRecords, type Digest } from "../../bench/digest.ts"

const records = Array.from({ length: 40 }, (_, n) => ({
  partition: n % 4,
  key: `k${n}`,
  value: `value ${n}`,
  timestamp: 1_750_000_000_000 + n
}))
type TestRecord = typeof records[number]

const digestsOf = (all: ReadonlyArray<TestRecord>) => {
  const digests = Array.from({ length: 4 }, (): Digest => ({ count: 0, sum: 0 }))
  for (const { key, partition, timestamp, value } of all) {
    addRecord(digests[partition]!, key, Buffer.from(value), timestamp)
  }
  return digests
}

describe("verification of a run", () => {
  it("accepts the same records in another order", () => {
    assert.doesNotThrow(() => assertSameRecords(digestsOf(records), digestsOf(records.toReversed())))
  })

  const record = records[17]!
  it.each<[string, ReadonlyArray<TestRecord>, RegExp]>([
    ["a lost record", records.toSpliced(17, 1), /partition 1 has 10 records on the source and 9/],
    ["a duplicate", [...records, record], /and 11 on the target/],
    ["a duplicate that hides a loss", records.with(21, record), /different records/],
    ["a changed value", records.with(17, { ...record, value: "value 71" }), /different records/],
    ["a changed key", records.with(17, { ...record, key: "k71" }), /different records/],
    ["a changed timestamp", records.with(17, { ...record, timestamp: record.timestamp + 1 }), /different records/],
    ["a record in the wrong partition", records.with(17, { ...record, partition: 3 }), /and 9 on the target/],
    ["an empty target", [], /and 0 on the target/]
  ])("rejects %s", (_, found, message) => {
    assert.throws(() => assertSameRecords(digestsOf(records), digestsOf(found)), message)
  })

  it("rejects an empty source", () => {
    assert.throws(() => assertSameRecords(digestsOf([]), digestsOf([])), /no records/)
  })
})
