/** How the client stays within a broker's quotas and request size. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeCluster } from "../../../../../src/kafka/wire/client/clusterClient.ts"
import { FetchPace } from "../../../../../src/kafka/wire/client/throttle.ts"
import { RequestSize } from "../../../../../src/kafka/wire/client/requestSize.ts"
import { sendFetch } from "../../../../../src/kafka/wire/client/sendFetch.ts"
import { ConnectionError } from "../../../../../src/kafka/wire/errors.ts"
import { fetch } from "../../../../../src/kafka/wire/messages/fetch.ts"
import { metadata } from "../../../../../src/kafka/wire/messages/metadata.ts"
import { makeEmbedded } from "../../../../kit/embedded/embedded.ts"
import { serve } from "../../../../kit/embedded/server.ts"

const MAX_BYTES = 4 * 1024 * 1024

/** Fetches a backlog for ten simulated minutes from a broker that discards what exceeds its quota over 10 to 11 seconds. */
const fetchBacklog = (quotaAt: (now: number) => number, batchBytes: number) => {
  const pace = new FetchPace()
  let window: Array<{ readonly atMs: number; readonly bytes: number }> = []
  const result = { bytes: 0, throttles: 0, isActive: false }
  for (let now = 0; now < 600_000; now += 5) {
    const waitMs = pace.waitMs(MAX_BYTES, now)
    if (waitMs > 0) {
      now += waitMs
      continue
    }
    const quota = quotaAt(now)
    const maxBytes = pace.maxBytes(MAX_BYTES, now)
    const bytes = Math.max(batchBytes, Math.min(maxBytes, 10 * quota))
    window = window.filter(({ atMs }) => now - atMs < 11_000)
    const elapsedMs = now - (window[0]?.atMs ?? now)
    const used = window.reduce((sum, one) => sum + one.bytes, bytes)
    const throttleMs = Math.max(0, Math.round(1000 * used / quota - 10_000 - elapsedMs % 1000))
    if (throttleMs > 0) result.throttles++
    else {
      window.push({ atMs: now, bytes })
      result.bytes += bytes - bytes % batchBytes
    }
    pace.record({ maxBytes, bytes: throttleMs > 0 ? 0 : bytes, batchBytes, throttleMs }, now)
    result.isActive = pace.isActive(now)
    now += throttleMs + bytes / 100_000
  }
  return result
}

describe("fetching under consumer_byte_rate", () => {
  for (
    const [quota, batchBytes] of [[1e4, 1e3], [1e5, 16e3], [1e5, 1e5], [1e5, 1e6], [1e6, 16e3], [2e7, 1e5]] as const
  ) {
    it(`gets most of ${quota} bytes per second in batches of ${batchBytes}, and few responses are discarded`, () => {
      const { bytes, throttles } = fetchBacklog(() => quota, batchBytes)
      assert.isAbove(bytes / 600 / quota, 0.8)
      // Noticing the end of a quota within 30 seconds takes a probe at least that often.
      assert.isBelow(throttles, 40)
    })
  }

  it("stops pacing after the quota is removed", () => {
    assert.isFalse(fetchBacklog((now) => now < 200_000 ? 1e5 : 1e12, 16e3).isActive)
  })

  it.live("repeats a throttled fetch outside a session with a smaller limit, instead of returning no partition", () =>
    Effect.gen(function*() {
      const broker = yield* makeEmbedded()
      const { id: topicId } = broker.createTopic("orders")
      broker.append("orders", 0, [{ value: "a" }])
      const cluster = yield* broker.cluster("test")
      const limits: Array<number> = []
      broker.faults(({ apiKey, request }) =>
        apiKey === fetch.key && limits.push((request as { maxBytes: number }).maxBytes) === 1
          ? { kind: "answer", response: { throttleTimeMs: 5, responses: [] } }
          : null
      )
      const { responses } = yield* sendFetch(
        cluster,
        { kind: "broker", id: 1 },
        {
          maxWaitMs: 0,
          minBytes: 1,
          maxBytes: MAX_BYTES,
          topics: [{
            topic: "orders",
            topicId,
            partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: MAX_BYTES }]
          }]
        },
        {}
      )
      assert.isAbove(responses[0]?.partitions[0]?.records?.length ?? 0, 0)
      assert.isBelow(limits[1] ?? Infinity, MAX_BYTES)
      assert.strictEqual(cluster.quotas.exceeded, "consumer_byte_rate")
    }))
})

it.live("a request that waits behind a throttled one does not time out, and request_percentage is named", () =>
  Effect.gen(function*() {
    const broker = yield* makeEmbedded()
    const { bootstrap } = yield* serve(broker)
    const cluster = yield* makeCluster("west", { "bootstrap.servers": bootstrap })
    const request = (timeoutMs: number) =>
      cluster.request({ kind: "broker", id: 1 }, metadata, { topics: [] }, { timeoutMs })
    yield* request(30_000)
    broker.control(metadata, () => ({ kind: "throttle", ms: 60_000 }))
    broker.control(metadata, () => ({ kind: "delay", requestMs: 1_200, responseMs: 0 }))
    const [, second] = yield* Effect.all([request(30_000), request(1_000)], { concurrency: "unbounded" })
    assert.lengthOf(second.brokers, 1)
    assert.strictEqual(cluster.quotas.exceeded, "request_percentage")
  }))

describe("the request size", () => {
  const closed = (requestBytes: number) =>
    new ConnectionError({ address: "b:1", kind: "closed", outcome: "unknown", what: "closed", requestBytes })

  it("is halved after three closed connections, and forgotten later", () => {
    const size = new RequestSize()
    size.failed(closed(4e6), 0, 1)
    size.failed(closed(3e6), 2, 3)
    size.accepted(1e3)
    assert.isNull(size.limit(3))
    size.failed(closed(4e6), 4, 5)
    assert.deepStrictEqual(size.limit(5), { cause: "closed", rejectedBytes: 3e6, maxBytes: 1.5e6 })
    assert.isNull(size.limit(3_600_000))
  })

  it("is soon restored after a network fault, and less soon each time that the limit returns", () => {
    const size = new RequestSize()
    const measureSeconds = (fromMs: number): number => {
      for (const now of [fromMs - 2, fromMs - 1, fromMs]) size.failed(closed(4e6), now, now)
      let seconds = 0
      while (size.limit(fromMs + seconds * 1_000) !== null) seconds++
      return seconds
    }
    const lasted = [0, 1, 2, 3, 4, 5].map((round) => measureSeconds(round * 310_000))
    assert.deepStrictEqual(lasted, [20, 40, 80, 160, 300, 300])
    assert.strictEqual(measureSeconds(86_400_000), 20)
  })

  it("is not limited by one fault on several connections, or by faults between accepted requests", () => {
    const size = new RequestSize()
    for (let now = 0; now < 50; now += 10) {
      for (let connection = 1; connection <= 5; connection++) size.failed(closed(4e6), now, now + connection)
      size.accepted(4e6)
    }
    assert.isNull(size.limit(50))
  })

  it("is confirmed for one broker, and must be confirmed again later", () => {
    const size = new RequestSize()
    size.confirm(1, { maxBytes: 1e5, evidence: "its config" }, 0)
    assert.strictEqual(size.findConfirmed(1, 1_000)?.maxBytes, 1e5)
    assert.isNull(size.findConfirmed(2, 1_000))
    assert.isNull(size.findConfirmed(1, 60_000))
  })
})
