/** Valid data that is large is read in bounded pieces. Past a limit, the error names the limit. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { setImmediate } from "node:timers/promises"
import { type OnRecords, readRange } from "../../../../../src/kafka/group/fetch/rangeReader.ts"
import {
  BatchTooLarge,
  defaultDecompressionLimit,
  LARGE_BATCH_BYTES
} from "../../../../../src/kafka/wire/batch/compression.ts"
import { BatchView } from "../../../../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords, encodeBatch } from "../../../../../src/kafka/wire/batch/records.ts"
import { FrameReader } from "../../../../../src/kafka/wire/network/frames.ts"
import { makeEmbedded } from "../../../../kit/embedded/embedded.ts"
import { makeFlowWorld } from "../../../service/flowWorld.ts"

const MIB = Buffer.alloc(1024 * 1024)
const makeRecords = (count: number, value = MIB) =>
  Array.from({ length: count }, (_, offset) => ({ offset, timestamp: 1n, key: null, value, headers: [] }))

it.each(["gzip", "snappy", "lz4", "zstd"] as const)("a %s batch past the limit is too large, not corrupt", (codec) => {
  const batch = new BatchView(encodeBatch(makeRecords(2), { codec }), 0)
  assert.throws(() => decodeRecords(batch, 2_000_000), BatchTooLarge, /^(?!.*corrupt).*0 to 1.*2000000 bytes/)
})

it("a broker's response past the limit names the setting to raise", () => {
  const reader = new FrameReader("broker:9092", 1_000, () => {})
  const frames = Buffer.from("00000004" + "00000001" + "000003e9", "hex")
  assert.match(String(reader.filled(frames.copy(reader.room()))), /1001 bytes.*raise receive.message.max.bytes/)
})

const openLog = Effect.fnUntraced(function*(batchSizes: ReadonlyArray<number>, value = MIB) {
  const broker = yield* makeEmbedded()
  const { id: topicId } = broker.createTopic("logs")
  for (const count of batchSizes) broker.append("logs", 0, makeRecords(count, value), "zstd")
  const reading = {
    cluster: yield* broker.cluster("reader"),
    committed: true,
    purpose: "test",
    maxBytes: 4e6,
    onProgress: () => {}
  }
  return (from: number, to: number, onRecords: OnRecords) =>
    readRange(reading, { topic: "logs", topicId, partition: 0, from, to }, onRecords)
})

it.live.each([
  { batchSizes: [3, 20, 5, 5, 5], bytes: MIB.length, to: 37, most: LARGE_BATCH_BYTES / MIB.length },
  { batchSizes: [60_000], bytes: 0, to: 60_000, most: 50_000 }
])(
  "a reader gets batches of $batchSizes records in order, at most $most at once",
  Effect.fnUntraced(function*({ batchSizes, bytes, most, to }) {
    const read = yield* openLog(batchSizes, MIB.subarray(0, bytes))
    let next = 1
    yield* read(next, to, (records) => {
      assert.isAtMost(records.length, most)
      assert.isTrue(records.every(({ offset, value }) => offset === next++ && value?.length === bytes))
      return true
    })
    assert.strictEqual(next, to)
  })
)

it.live("readers take turns at large batches", () =>
  Effect.gen(function*() {
    const read = yield* openLog([20])
    let order = ""
    const readAs = (name: string) =>
      read(0, 20, () => {
        order += name
        return setImmediate(true)
      })
    yield* Effect.forEach(["a", "b"], readAs, { concurrency: 2 })
    // Each reader gets the batch in several pieces, and the other gets none in between.
    assert.match(order, /^(a{2,}b{2,}|b{2,}a{2,})$/)
  }))

it.live("a batch past the limit blocks its partition despite errors.tolerance, and a flow without transforms mirrors it", () =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld(
      { "group.protocol": "consumer", "errors.tolerance": "all" },
      {},
      { kip848: true }
    )
    world.east.createTopic("logs", { partitions: 2 })
    world.east.append("logs", 0, makeRecords(129), "zstd")
    world.append("logs", 1, "elsewhere")
    const countCopies = (partition: number) =>
      world.west.log("east.logs", partition).batches.reduce(
        (sum, { view }) => sum + (view.isControl ? 0 : view.recordCount),
        0
      )
    yield* Effect.scoped(Effect.gen(function*() {
      yield* world.runAs({
        transforms: ["tag"],
        "transforms.tag.type": "InsertHeader",
        "transforms.tag.header": "a",
        "transforms.tag.value.literal": "b"
      })
      const namesLimit = (line: string) => line.includes(`${defaultDecompressionLimit} bytes`)
      yield* world.until("the limit is named", () => world.lines.some(namesLimit) && countCopies(1) === 1)
    }))
    assert.notMatch(world.lines.join(), /corrupt/)
    assert.strictEqual(countCopies(0), 0)
    yield* world.runAs({}, { untilCaughtUp: true })
    assert.strictEqual(countCopies(0), 129)
  }))
