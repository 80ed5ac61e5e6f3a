import { assert, it } from "vitest"
import {
  findStoredLog,
  type KnownLog,
  planEpochRecord,
  planProgressRecord
} from "../../../../src/integrity/truncation/knownLogs.ts"

const AT = { topic: { source: "orders", sourceId: "id", target: "orders", partitions: 2 }, partition: 0 }
const inEpoch = (epoch: number) => ({ generation: 0, epoch, end: 10, earlier: null })
const store = (log: KnownLog) => new Map(planEpochRecord(new Map(), AT, log))
const lastBatch = { lastOffset: 9, maxTimestamp: 1700, crc: 42 }
const doubt = { from: 7, to: 10, isTruncated: true }

it.each([
  [
    { lastBatch, restores: 1, doubt },
    `{"turn":0,"log":[0,5,10,null],"lastBatch":{"lastOffset":9,"maxTimestamp":1700,"crc":42},"restores":1,"doubt":{"from":7,"to":10,"isTruncated":true}}`
  ],
  [
    { lastBatch: { ...lastBatch, count: 3 }, refuted: 1 },
    `{"turn":0,"log":[0,5,10,null],"lastBatch":{"lastOffset":9,"maxTimestamp":1700,"crc":42,"count":3},"refuted":1}`
  ]
])("a log keeps its bytes (%#)", (fields, value) => {
  const log = { ...inEpoch(5), ...fields }
  assert.deepStrictEqual([...store(log)], [[`["source-epoch","orders","id","0"]`, value]])
  assert.deepStrictEqual(findStoredLog(store(log), AT), log)
  assert.isUndefined(findStoredLog(store(log), { ...AT, partition: 1 }))
})

it("only a process that has refuted a doubt overwrites it", () => {
  const doubtful = { ...inEpoch(5), doubt }
  const refuted = { ...inEpoch(5), refuted: 1 }
  assert.isEmpty(planProgressRecord(store(doubtful), AT, { ...inEpoch(6), end: 20 }))
  assert.isNotEmpty(planEpochRecord(store(doubtful), AT, refuted))
  assert.isEmpty(planProgressRecord(store(refuted), AT, doubtful))
})

it("a process that stores a higher end offset keeps the later batch that another one has stored", () => {
  const withBatch = (lastOffset: number) => ({ ...inEpoch(5), lastBatch: { ...lastBatch, lastOffset } })
  const after = new Map(planProgressRecord(store(withBatch(9)), AT, { ...withBatch(3), end: 20 }))
  assert.deepStrictEqual(findStoredLog(after, AT), { ...withBatch(9), end: 20 })
})
