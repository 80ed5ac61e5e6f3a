import { assert, it } from "vitest"
import { KnownLogs } from "../../../src/offsets/truncation/knownLogs.ts"

const TOPIC = { source: "orders", sourceId: "id", target: "orders", partitions: 2 }
const inEpoch = (epoch: number) => ({ generation: 0, epoch, end: 10, earlier: null })

it("processes that store the epochs of different partitions at the same time keep each other's", () => {
  const before = new Map(new KnownLogs(() => new Map()).planRecords(TOPIC, [inEpoch(5), inEpoch(5)]))
  const [first, second] = [new KnownLogs(() => before), new KnownLogs(() => before)]
  const after = new Map([
    ...before,
    ...first.planRecords(TOPIC, [inEpoch(6), inEpoch(5)]),
    ...second.planRecords(TOPIC, [inEpoch(5), inEpoch(6)])
  ])
  assert.deepStrictEqual(new KnownLogs(() => after).readStored(TOPIC), [inEpoch(6), inEpoch(6)])
})

it("a log keeps the bytes of its last batch, its restores and its doubt", () => {
  const log = {
    ...inEpoch(5),
    lastBatch: { lastOffset: 9, maxTimestamp: 1700, crc: 42 },
    restores: 1,
    doubt: { from: 7, to: 10, isTruncated: true }
  }
  const records = new KnownLogs(() => new Map()).planRecords(TOPIC, [log])
  assert.deepStrictEqual(records, [[
    `["source-epoch","orders","id","0"]`,
    `{"turn":0,"log":[0,5,10,null],"lastBatch":{"lastOffset":9,"maxTimestamp":1700,"crc":42},"restores":1,"doubt":{"from":7,"to":10,"isTruncated":true}}`
  ]])
  assert.deepStrictEqual(new KnownLogs(() => new Map(records)).readStored(TOPIC), [log, undefined])
})

it("a process that stops does not overwrite another one's doubt", () => {
  const doubtful = { ...inEpoch(5), doubt: { from: 7, to: 10, isTruncated: true } }
  const records = new Map(new KnownLogs(() => new Map()).planRecords(TOPIC, [doubtful]))
  assert.isEmpty(new KnownLogs(() => records).planRecords(TOPIC, [{ ...inEpoch(6), end: 20 }], true))
})

it("a process that stores a higher end offset keeps the later batch that another one has stored", () => {
  const withBatch = (lastOffset: number) => ({ ...inEpoch(5), lastBatch: { lastOffset, maxTimestamp: 1700, crc: 42 } })
  const before = new Map(new KnownLogs(() => new Map()).planRecords(TOPIC, [withBatch(9)]))
  const after = new Map(new KnownLogs(() => before).planRecords(TOPIC, [{ ...withBatch(3), end: 20 }], true))
  assert.deepStrictEqual(new KnownLogs(() => after).readStored(TOPIC)[0], { ...withBatch(9), end: 20 })
})
