/** No reader takes an empty Fetch response for an empty log, unless compaction explains it. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { readRange } from "../../../../src/kafka/group/fetch/rangeReader.ts"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { coverEmptyOffsets } from "../../../../src/offsets/resumeBack.ts"
import { TailWatch } from "../../../../src/service/catchUp/emptyTail.ts"
import { hasNoRecords } from "../../../../src/kafka/group/fetch/hasNoRecords.ts"
import { fetchHole } from "../../../../src/mirror/sources/fetchHole.ts"
import { FetchSizeOnTimeout } from "../../../../src/kafka/wire/client/fetchSize.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import type { Decoded } from "../../../../src/kafka/wire/protocol/schema.ts"
import { type Embedded, makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { passing } from "../../../kit/passing.ts"

const TIERED = { "remote.storage.enable": "true" }
const COMPACTED = { "cleanup.policy": "compact" }
const END = 4

/** The next `count` fetches return what a broker does when a remote read times out. */
const emptyFetches = (embedded: Embedded, count = Infinity): void =>
  embedded.faults(({ apiKey, request }) => {
    if (apiKey !== fetch.key || count-- <= 0) return null
    const partitions = [{
      partitionIndex: 0,
      errorCode: 0,
      highWatermark: END,
      lastStableOffset: END,
      logStartOffset: 0,
      abortedTransactions: null,
      records: Buffer.alloc(0)
    }]
    const responses = (request as Decoded<typeof fetch.request.fields>).topics
      .map(({ topic = "", topicId = "" }) => ({ topic, topicId, partitions }))
    return { kind: "answer", response: { errorCode: 0, sessionId: 0, throttleTimeMs: 0, responses } }
  })

const open = Effect.fnUntraced(function*(settings: Readonly<Record<string, string>>) {
  const embedded = yield* makeEmbedded()
  const at = { topic: "archive", topicId: embedded.createTopic("archive", { settings }).id, partition: 0 }
  for (let n = 0; n < END; n++) embedded.append("archive", 0, [{ key: `k${n}`, value: "v" }])
  const cluster = yield* embedded.cluster("east")
  const reading = { cluster, purpose: "test", maxBytes: 10_000 }
  const readAll = Effect.suspend(() => {
    const offsets: Array<number> = []
    const read = readRange(
      { ...reading, committed: true, onProgress: () => {} },
      { ...at, from: 0, to: END },
      (all) => {
        offsets.push(...all.map(({ offset }) => offset))
        return true
      }
    )
    return Effect.as(passing(read), offsets)
  })
  return { at, cluster, embedded, readAll, reading }
})

describe("an empty response below the end offset", () => {
  it.effect.each([[TIERED], [{}], [{ ...TIERED, ...COMPACTED }]])(
    "neither ends a log nor covers its offsets (%o)",
    ([settings]) =>
      Effect.gen(function*() {
        const { at, cluster, embedded } = yield* open(settings!)
        emptyFetches(embedded)
        assert.isFalse(yield* passing(hasNoRecords(cluster, at, 0, END, true)))
        const done = [{ first: 3, last: 3 }]
        const start = { began: 0, logStart: 0 }
        assert.deepStrictEqual(yield* passing(coverEmptyOffsets(cluster, at, done, start)), done)
      })
  )

  it.effect("stalls a run until caught up, which warns and then abandons the partition", () =>
    Effect.gen(function*() {
      const { at, cluster, embedded } = yield* open(TIERED)
      emptyFetches(embedded)
      const warnings: Array<string> = []
      const tails = new TailWatch({
        cluster,
        committed: true,
        mode: "share",
        log: (_, line) => void warnings.push(line)
      })
      // The lag grows, because producers keep writing.
      for (let left = END; left < 300 && tails.unreadableReason("archive-0") === null; left++) {
        assert.isFalse(yield* passing(tails.isEmpty(at, { position: 0, left }, END)))
        yield* TestClock.adjust("1 second")
      }
      assert.lengthOf(warnings, 1)
      assert.match(tails.unreadableReason("archive-0") ?? "", /not mirrored to its end.*remote\.fetch\.max\.wait\.ms/)
    }))

  it.effect("is suspected if a share group does not move on a tiered topic that a plain Fetch can read", () =>
    Effect.gen(function*() {
      const { at, cluster } = yield* open(TIERED)
      const warnings: Array<string> = []
      const tails = new TailWatch({
        cluster,
        committed: true,
        mode: "share",
        log: (_, line) => void warnings.push(line)
      })
      for (let polls = 0; polls < 12; polls++) {
        assert.isFalse(yield* passing(tails.isEmpty(at, { position: 0, left: null }, END)))
        yield* TestClock.adjust("30 seconds")
      }
      assert.lengthOf(warnings, 1)
      assert.include(warnings[0], "for share mode, in server.properties")
    }))

  it.effect("is retried by a repair, and by a range reader, which fails if it persists", () =>
    Effect.gen(function*() {
      const { at, embedded, readAll, reading } = yield* open(TIERED)
      emptyFetches(embedded, 3)
      const options = { ...reading, readCommitted: true, line: new FetchSizeOnTimeout() }
      assert.lengthOf((yield* passing(fetchHole(options, at, [{ first: 1, last: 2 }])))?.batches ?? [], 2)
      emptyFetches(embedded, 3)
      assert.deepStrictEqual(yield* readAll, [0, 1, 2, 3])
      emptyFetches(embedded)
      assert.include((yield* Effect.flip(readAll)).message, "returns no records at offset 0")
    }))

  it.effect("ends a compacted log", () =>
    Effect.gen(function*() {
      const { at, cluster, embedded, readAll } = yield* open(COMPACTED)
      embedded.punchHole("archive", 0, 2, 3)
      assert.deepStrictEqual(yield* readAll, [0, 1])
      assert.isTrue(yield* passing(hasNoRecords(cluster, at, 2, END, true)))
    }))

  it.effect("fails the read of a tiered control topic, instead of hiding its records", () =>
    Effect.gen(function*() {
      const { cluster, embedded } = yield* open({})
      const openLog = makeControlLog({ target: cluster, flow: "f", log: () => {} })
      yield* passing((yield* openLog).write([["paused", "yes"]]))
      embedded.configure("topic", "__onceover_control_f", TIERED)
      const log = yield* openLog
      emptyFetches(embedded)
      assert.include((yield* Effect.flip(passing(log.read))).message, "returns no records")
      emptyFetches(embedded, 0)
      assert.strictEqual((yield* passing(log.read)).get("paused"), "yes")
    }))
})
