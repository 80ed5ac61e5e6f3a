/** Which records count as stranded, and what they mean for a reversal. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { judgeStranded } from "../../../../src/commands/reverse/strandedFindings.ts"
import { at, bit } from "../../../../src/kafka/wire/batch/recordBatch.ts"
import { encodeBatch } from "../../../../src/kafka/wire/batch/records.ts"
import { toKnown, toUnknown } from "../../../../src/flow/findings/observed.ts"
import { countStranded, findCompacted } from "../../../../src/checks/failover/stranded.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { appendBatch } from "../../../kit/embedded/model/partitionLog.ts"
import { makeSnapshot, summarize } from "./snapshots.ts"

const makeUncommittedBatch = (): Buffer => {
  const batch = encodeBatch([{ offset: 0, timestamp: 1n, key: null, value: null, headers: [] }], { codec: "none" })
  batch.writeInt16BE(bit.transactional, at.attributes)
  return batch.fill(0, at.producerId, at.recordCount)
}

it.live.each([
  { cut: 5, logStart: 0, isOpen: false, expected: [] },
  { cut: 2, logStart: 0, isOpen: false, expected: [{ records: 3, expired: 0 }] },
  { cut: 2, logStart: 4, isOpen: false, expected: [{ records: 1, expired: 2 }] },
  { cut: 5, logStart: 0, isOpen: true, expected: [{ records: 1, expired: 0 }] }
])(
  "stranded records are counted from the cut $cut (log start $logStart, open transaction $isOpen)",
  ({ cut, expected, isOpen, logStart }) =>
    Effect.gen(function*() {
      const east = yield* makeEmbedded()
      const { id } = east.createTopic("orders")
      east.append("orders", 0, [..."abcde"].map((value) => ({ value })))
      east.deleteRecords("orders", 0, logStart)
      if (isOpen) {
        appendBatch(east.log("orders", 0), makeUncommittedBatch(), { leaderEpoch: 0, nowMs: 0, logAppendTime: false })
      }
      const topic = {
        source: "orders",
        sourceId: id,
        target: "orders",
        partitions: 1,
        cut: { topicId: id, sourceOffsets: [cut] }
      }
      const counts = yield* countStranded(yield* east.cluster("test"), [topic], new Map())
      assert.deepStrictEqual(counts.map(({ expired, records }) => ({ expired, records })), expected)
    })
)

it.live("a topic may be compacted if either cluster compacts it, or cannot describe it", () =>
  Effect.gen(function*() {
    const [east, west] = [yield* makeEmbedded(), yield* makeEmbedded()]
    const policies = { plain: "delete", compacted: "compact", both: "compact,delete" }
    for (const [name, policy] of Object.entries(policies)) {
      east.createTopic(name)
      west.createTopic(name, { settings: { "cleanup.policy": policy } })
    }
    const clusters = [yield* east.cluster("test"), yield* west.cluster("test")]
    assert.deepStrictEqual(yield* findCompacted(clusters, [...Object.keys(policies), "unknown"]), [
      "compacted",
      "both",
      "unknown"
    ])
  }))

const COMPACTED = { compacted: ["orders"] }
const READER = { group: "app", topic: "orders" }
const [READ, UNREAD] = ["stranded-read app 1", "stranded-unread app 4"]

it.each([
  [null, {}, ["stranded-records orders 5", READ, UNREAD]],
  ["mirror", {}, [READ]],
  ["leave", {}, [UNREAD]],
  ["leave", COMPACTED, [UNREAD]],
  ["mirror", { ...COMPACTED, readers: [{ ...READER, records: 9 }] }, ["stranded-in-compacted orders 5", UNREAD]],
  ["mirror", { readers: [{ ...READER, records: 9 }] }, ["stranded-reread app 9", READ]],
  ["leave", { oldReaders: toUnknown("denied") }, ["stranded-unread flow"]],
  [null, { counts: [{ topic: "orders", records: 0, expired: 2 }], oldReaders: toKnown([]) }, [
    "stranded-expired orders 2"
  ]]
])("--stranded %s with %j gives %j", (stranded, changes, expected) => {
  const { file, flow } = makeSnapshot()
  const facts = {
    file,
    flow,
    request: { flow: null, topics: null, stranded },
    counts: [2, 3].map((records, partition) => ({ topic: "orders", partition, records, expired: 0 })),
    compacted: [],
    readers: [],
    oldReaders: toKnown([{ ...READER, read: 1, unread: 4 }]),
    ...changes
  }
  assert.deepStrictEqual(summarize(judgeStranded(facts)), expected)
})
