/** Reads a source over a link that is too slow for a full Fetch response within request.timeout.ms. On an in-memory cluster. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { makeGroupConsumer } from "../../../../src/kafka/group/consumer.ts"
import { fetchHole } from "../../../../src/mirror/sources/fetchHole.ts"
import { readRange } from "../../../../src/kafka/group/fetch/rangeReader.ts"
import { makeShareConsumer } from "../../../../src/share/consumer.ts"
import { FetchSizeOnTimeout } from "../../../../src/kafka/wire/client/fetchSize.ts"
import { FakeMembership } from "../../kafka/group/fakeMembership.ts"
import { passing } from "../../../kit/passing.ts"
import { makeFlowWorld } from "../flowWorld.ts"
import { MemoryBudget, ProcessBudget } from "../../../../src/util/memoryBudget.ts"

const maxBytes = 800_000
const RECORDS = 20
/** A full response takes 40 seconds. */
const BYTES_PER_MS = 20

const source = Effect.gen(function*() {
  const embedded = yield* makeEmbedded()
  embedded.createTopic("in", { partitions: 1 })
  embedded.configure("group", "g", { "share.auto.offset.reset": "earliest" })
  for (let n = 0; n < RECORDS; n++) embedded.append("in", 0, [{ value: "x".repeat(45_000) }])
  const line = { isThin: true, asked: 0 }
  embedded.faults(({ apiName, request }) => {
    if (apiName !== "Fetch" && apiName !== "ShareFetch") return null
    line.asked = (request as { maxBytes: number }).maxBytes
    return line.isThin ? { kind: "delay", requestMs: 0, responseMs: line.asked / BYTES_PER_MS } : null
  })
  const cluster = yield* embedded.cluster("worker")
  const topicId = (yield* passing(cluster.topics(["in"]))).get("in")?.id ?? ""
  return { cluster, at: { topic: "in", topicId, partition: 0 }, line }
})

const slowly = <A, E, R>(effect: Effect.Effect<A, E, R>) => passing(effect, 500, 600)
const first = <A, E>(poll: Effect.Effect<ReadonlyArray<A>, E>) =>
  slowly(Effect.repeat(poll, { until: (got) => got.length > 0 }))

describe("over a slow link, records are fetched", () => {
  it.effect("by a consumer group, which returns to full-size responses when the link recovers", () =>
    Effect.gen(function*() {
      const { at, cluster, line } = yield* source
      const group = new FakeMembership()
      const consumer = yield* makeGroupConsumer({
        cluster,
        settings: { "bootstrap.servers": "fake:1", "auto.offset.reset": "earliest", "fetch.max.bytes": maxBytes },
        groupId: "g",
        protocol: "classic",
        name: "lane",
        membership: group.make
      })
      yield* group.assign(at)
      const poll = consumer.poll({ maxWaitMs: 500, maxBytes })
      assert.strictEqual((yield* first(poll))[0]?.first, 0)
      line.isThin = false
      for (let next = 0; next < RECORDS;) next = (yield* first(poll)).at(-1)?.next ?? next
      assert.strictEqual(line.asked, maxBytes)
    }))

  it.effect("by a share group, at the cost of one delivery attempt", () =>
    Effect.gen(function*() {
      const { cluster, line } = yield* source
      const consumer = yield* makeShareConsumer({ cluster, groupId: "g", topics: ["in"], mode: "explicit" })
      const [got] = yield* Effect.ensuring(
        first(consumer.poll({ maxWaitMs: 500, maxBytes, maxRecords: 1_000 })),
        Effect.sync(() => line.isThin = false)
      )
      assert.deepInclude(got?.ranges[0], { first: 0, deliveryCount: 2 })
    }))

  it.effect("by repair", () =>
    Effect.gen(function*() {
      const { at, cluster } = yield* source
      const options = { cluster, purpose: "p", readCommitted: true, maxBytes, line: new FetchSizeOnTimeout() }
      const delivery = yield* slowly(fetchHole(options, at, [{ first: 0, last: RECORDS - 1 }]))
      assert.strictEqual(delivery?.ranges[0]?.first, 0)
    }))

  it.effect("by verify", () =>
    Effect.gen(function*() {
      const { at, cluster } = yield* source
      const offsets: Array<number> = []
      const reading = { cluster, purpose: "p", committed: true, maxBytes, onProgress: () => undefined }
      yield* slowly(readRange(reading, { ...at, from: 0, to: RECORDS }, (records) => {
        offsets.push(...records.map(({ offset }) => offset))
        return true
      }))
      assert.deepStrictEqual(offsets, Array.from({ length: RECORDS }, (_, n) => n))
    }))
})

describe("a flow's request.timeout.ms", () => {
  const cases = ["share", "consumer"].flatMap((mode) => [0, 200].map((otherLanes) => ({ mode, otherLanes })))

  it.live.each(cases)(
    "is the timeout for a response ($mode, beside $otherLanes lanes)",
    ({ mode, otherLanes }) =>
      Effect.gen(function*() {
        const budget = new MemoryBudget()
        for (let n = 0; n < otherLanes; n++) budget.open()
        const world = yield* makeFlowWorld({ "group.protocol": mode, "consumer.override.request.timeout.ms": 2_000 })
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        const asked: Array<number> = []
        world.east.faults(({ apiName, request }) => {
          if (apiName !== "Fetch" && apiName !== "ShareFetch") return null
          asked.push((request as { maxBytes: number }).maxBytes)
          // Within the default timeout.
          return asked.length === 1 ? { kind: "delay", requestMs: 0, responseMs: 15_000 } : null
        })
        yield* Effect.provideService(world.run, ProcessBudget, budget)
        yield* world.until("a second fetch", () => asked.length > 1)
        assert.isBelow(asked[1] ?? Infinity, asked[0] ?? 0)
      })
  )
})
