/** Whether a log still has the batch that the flow has read at offsets 0 to 2. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { crc32c } from "../../../../src/kafka/wire/batch/crc32c.ts"
import { at, splitBatches } from "../../../../src/kafka/wire/batch/recordBatch.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import { deliveredBatches } from "../../../../src/mirror/sources/delivery.ts"
import { fingerprintLastBatch } from "../../../../src/offsets/batchFingerprint.ts"
import {
  fetchAndCompare,
  findByHeader,
  findByTimestamp
} from "../../../../src/integrity/truncation/compareFingerprints.ts"
import { makeLogSampler } from "../../../../src/integrity/truncation/logSampler.ts"
import { makeTransactionalProducer } from "../../../../src/txn/producer/transactionalProducer.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { encodeBatch } from "../../../kit/batches.ts"

const toBatch = (value: string, ...times: ReadonlyArray<number>) =>
  times.map((timestampMs) => ({ key: `${timestampMs}`, value, timestampMs }))
const READ = toBatch("old", 10, 30, 20)

const makeWorld = Effect.fnUntraced(function*(read = READ) {
  const east = yield* makeEmbedded()
  east.createTopic("before")
  east.append("before", 0, read)
  const fingerprint = fingerprintLastBatch(deliveredBatches(east.log("before", 0).batches.map(({ view }) => view)))!
  const topic = { source: "orders", sourceId: east.createTopic("orders").id, target: "", partitions: 1 }
  const cluster = yield* east.cluster("test")
  const batch = { topic, partition: 0, fingerprint }
  const compare = Effect.gen(function*() {
    if ((yield* findByTimestamp(cluster, [batch], new Map())).length > 0) return "found without a fetch"
    return yield* fetchAndCompare(makeLogSampler(cluster, false), batch, east.log("orders", 0).startOffset)
  })
  return { east, batch, cluster, compare }
})

it.live.each(
  [
    ["the batch", READ, [READ], "found without a fetch"],
    ["the batch, without timestamps", toBatch("old", -1, -1), [toBatch("old", -1, -1)], "present"],
    ["another batch, without timestamps", toBatch("old", -1, -1), [toBatch("new", -1, -1)], "replaced"],
    ["newer records", READ, [toBatch("new", 40), toBatch("new", 41, 42, 43)], "replaced"],
    ["older records", READ, [toBatch("new", 1), toBatch("new", 2, 3, 4)], "replaced"]
  ] as const
)("a log that has %s", ([, read, batches, expected]) =>
  Effect.gen(function*() {
    const { compare, east } = yield* makeWorld(read)
    for (const batch of batches) east.append("orders", 0, batch)
    assert.strictEqual(yield* compare, expected)
  }))

it.live("neither compaction nor a purge replaces a batch", () =>
  Effect.gen(function*() {
    const { compare, east } = yield* makeWorld()
    east.append("orders", 0, READ)
    east.append("orders", 0, [{ key: "30", value: "later", timestampMs: 50 }])
    east.punchHole("orders", 0, 0, 2)
    assert.strictEqual(yield* compare, "unknown")
    east.deleteRecords("orders", 0, 3)
    assert.strictEqual(yield* compare, "unknown")
  }))

it.live("a batch from which compaction has removed a record is not replaced, and gets no fingerprint", () =>
  Effect.gen(function*() {
    const { batch } = yield* makeWorld()
    const kept = [0, 2].map((offset) => ({ offset, timestamp: 10n, key: null, value: null, headers: [] }))
    const bytes = encodeBatch(kept, { codec: "none" })
    bytes.writeInt32BE(2, at.lastOffsetDelta)
    bytes.writeUInt32BE(crc32c(bytes, at.attributes, bytes.length), at.crc)
    const batches = splitBatches(bytes)
    const read = () => Effect.succeed({ batches, next: 3, firstMarker: Infinity })
    assert.strictEqual(yield* fetchAndCompare(read, batch, 0), "unknown")
    assert.isUndefined(fingerprintLastBatch(deliveredBatches(batches)))
  }))

it.live("a marker at one of the batch's offsets has replaced it", () =>
  Effect.gen(function*() {
    const { cluster, compare, east } = yield* makeWorld()
    const producer = yield* makeTransactionalProducer({ cluster, transactionalId: "loader", purpose: "app" })
    const bytes = encodeBatch([{ offset: 0, timestamp: 5n, key: null, value: null, headers: [] }], { codec: "none" })
    yield* producer.begin
    yield* producer.produce([{ topic: "orders", partition: 0, bytes }])
    yield* producer.commit
    yield* Effect.repeat(Effect.sleep(1), { until: () => east.log("orders", 0).endOffset === 2 })
    east.append("orders", 0, toBatch("new", 6))
    assert.strictEqual(yield* compare, "replaced")
  }))

it.live.each([["the batch", "x", 1], ["another batch with its offsets and timestamps", "y", 0]] as const)(
  "a Fetch of a few bytes tells whether a log has %s, if a newer and tiny one precedes it",
  ([, letter, found]) =>
    Effect.gen(function*() {
      const east = yield* makeEmbedded()
      const write = (topic: string, value: string) => {
        const { id } = east.createTopic(topic)
        east.append(topic, 0, toBatch("", 99))
        east.append(topic, 0, toBatch(value.repeat(100_000), 10, 20))
        return id
      }
      write("before", "x")
      const fingerprint = fingerprintLastBatch(deliveredBatches(east.log("before", 0).batches.map(({ view }) => view)))!
      const topic = { source: "orders", sourceId: write("orders", letter), target: "", partitions: 1 }
      const batches = [{ topic, partition: 0, fingerprint }]
      let fetchedBytes = 0
      editResponses(east, fetch, (response) => {
        fetchedBytes += response.responses[0].partitions[0].records.length
        return response
      })
      const cluster = yield* east.cluster("test")
      assert.isEmpty(yield* findByTimestamp(cluster, batches, new Map()))
      assert.lengthOf(yield* findByHeader(cluster, batches), found)
      assert.isBelow(fetchedBytes, 1_000)
    })
)
