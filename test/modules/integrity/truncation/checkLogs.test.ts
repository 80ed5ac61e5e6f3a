/** Where a source log diverges from the one that a flow knows. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { offsetForLeaderEpoch } from "../../../../src/kafka/wire/messages/offsetForLeaderEpoch.ts"
import { deliveredBatches } from "../../../../src/mirror/sources/delivery.ts"
import { fingerprintLastBatch } from "../../../../src/offsets/batchFingerprint.ts"
import { type CheckedFlow, checkLogs } from "../../../../src/integrity/truncation/checkLogs.ts"
import type { KnownLog } from "../../../../src/integrity/truncation/knownLogs.ts"
import { makeTransactionalProducer } from "../../../../src/txn/producer/transactionalProducer.ts"
import { encodeBatch } from "../../../kit/batches.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"

/** The log has offsets 0 to 4 in epoch 0, none in epoch 1, and 5 to 9 in epoch 2. */
const makeWorld = Effect.gen(function*() {
  const east = yield* makeEmbedded({ brokers: 2 })
  const { id } = east.createTopic("orders")
  const append = () => east.append("orders", 0, [..."abcde"].map((value) => ({ value })))
  append()
  for (let n = 0; n < 2; n++) east.moveLeader("orders", 0)
  append()
  const source = yield* east.cluster("test")
  const flow = {
    flow: { isolationLevel: "read_committed" },
    clusters: { source },
    recordsAtStart: new Map(),
    readMap: Effect.succeed(null)
  } as CheckedFlow
  const check = Effect.fnUntraced(function*(log: Partial<KnownLog>, { sourceId = id, wasShort = false } = {}) {
    const topic = { source: "orders", sourceId, target: "orders", partitions: 1 }
    const known = { generation: 0, epoch: 0, end: 0, earlier: null, ...log }
    const verdict = (yield* checkLogs(flow, [{
      topic,
      partition: 0,
      known,
      processed: 0,
      wasShort,
      wasInterrupted: false,
      needsMap: false,
      reported: null
    }])).get("orders-0")
    return verdict?.kind === "truncated" ? verdict.truncation.from : verdict?.kind
  })
  return { east, check, source }
})

it.live.each(
  [
    ["that ends where the known epoch did is intact", { epoch: 0, end: 5 }, "intact"],
    ["whose known epoch had no records is intact", { epoch: 1, end: 5, earlier: { epoch: 0, end: 5 } }, "intact"],
    ["that has grown back diverges where the known epoch ends", { epoch: 0, end: 7 }, 5],
    ["that lacks the known epoch diverges where that began", { epoch: 1, end: 4, earlier: { epoch: 0, end: 3 } }, 3],
    ["that has shrunk within its epoch may diverge anywhere", { epoch: 2, end: 12 }, "doubtful"]
  ] as const
)("a log %s", ([, known, expected]) =>
  Effect.gen(function*() {
    assert.strictEqual(yield* (yield* makeWorld).check(known), expected)
  }))

it.live("a recreated topic is not taken for a truncated one", () =>
  Effect.gen(function*() {
    assert.isUndefined(yield* (yield* makeWorld).check({ end: 7 }, { sourceId: "AAAAAAAAAAAAAAAAAAAAAQ" }))
  }))

it.live("without the end of an epoch, only a high watermark that is too low twice shows a truncation", () =>
  Effect.gen(function*() {
    const { check, east } = yield* makeWorld
    editResponses(east, offsetForLeaderEpoch, ({ topics }) => ({
      topics: topics.map((topic) => ({
        ...topic,
        partitions: topic.partitions.map((one) => ({ ...one, endOffset: -1 }))
      }))
    }))
    assert.strictEqual(yield* check({ end: 10 }), "intact")
    assert.strictEqual(yield* check({ end: 12 }), "short")
    assert.strictEqual(yield* check({ end: 12 }, { wasShort: true }), "doubtful")
  }))

it.live("an open transaction at the lost offsets does not refute a doubt", () =>
  Effect.gen(function*() {
    const { check, east, source } = yield* makeWorld
    const lastBatch = fingerprintLastBatch(deliveredBatches(east.log("orders", 0).batches.map(({ view }) => view)))!
    const producer = yield* makeTransactionalProducer({ cluster: source, transactionalId: "loader", purpose: "app" })
    const bytes = encodeBatch([{ offset: 0, timestamp: 5n, key: null, value: null, headers: [] }], { codec: "none" })
    yield* producer.begin
    yield* producer.produce([{ topic: "orders", partition: 0, bytes }])
    assert.strictEqual(east.log("orders", 0).endOffset, 11)
    const doubt = { from: 10, to: 11, isTruncated: true }
    assert.strictEqual(yield* check({ epoch: 2, end: 10, lastBatch, doubt }), "doubtful")
  }))
