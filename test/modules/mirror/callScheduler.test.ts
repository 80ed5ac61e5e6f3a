import { setImmediate as nextTurn } from "node:timers/promises"
import { assert, describe, it } from "vitest"
import { splitBatches } from "../../../src/kafka/wire/batch/recordBatch.ts"
import { encodeBatch } from "../../../src/kafka/wire/batch/records.ts"
import { CallScheduler, SLOW_CALL_MS } from "../../../src/mirror/callScheduler.ts"
import { deliveredBatches, type Delivery } from "../../../src/mirror/sources/delivery.ts"
import { makeChain } from "../../../src/mirror/transforms/chain.ts"
import type { ApplyStep } from "../../../src/mirror/transforms/transform.ts"
import { WHOLE_BUDGET } from "../../../src/util/memoryBudget.ts"
import { Gate, Loop } from "../../simulation/loop.ts"

const COUNT = 100
const RECORDS = Array.from(
  { length: COUNT },
  (_, offset) => ({ offset, timestamp: 1n, key: null, value: null, headers: [] })
)

const makeDelivery = (partition: number): Delivery => ({
  topic: "orders",
  topicId: "id",
  partition,
  acquiredAtMs: 0,
  token: null,
  ranges: [{ first: 0, last: COUNT - 1, deliveryCount: 1 }],
  batches: deliveredBatches(splitBatches(encodeBatch(RECORDS, { codec: "none" })))
})

/** Starts one delivery for each partition, whose calls take the given virtual time. */
const start = (concurrency: number, callMs: ReadonlyArray<number>, value: Buffer | null = null) => {
  const loop = new Loop()
  const calls = new CallScheduler(loop.clock(new Gate()), concurrency)
  const counts = { started: callMs.map(() => 0), running: 0, peak: 0 }
  const apply: ApplyStep = async (record) => {
    counts.started[record.partition]!++
    counts.peak = Math.max(counts.peak, ++counts.running)
    await new Promise<void>((resolve) => loop.after(callMs[record.partition]!, resolve))
    counts.running--
    return { ...record, value }
  }
  const rules = { chain: makeChain([{ name: "lookup", apply }]), targetTopic: "copy", ordered: true }
  for (const partition of callMs.keys()) calls.request(makeDelivery(partition), rules)
  const advance = async (ms: number): Promise<void> => {
    await loop.settle()
    const untilMs = loop.nowMs + ms
    do calls.refresh(() => true)
    while (await loop.step(untilMs))
  }
  return { advance, calls, counts, rules }
}

describe("a lane's calls", () => {
  it("share `concurrency` between partitions, and a slow partition does not take it all", async () => {
    const { advance, counts } = start(4, [500, 10])
    await advance(1_100)
    assert.deepStrictEqual([counts.peak, counts.started[1]], [4, COUNT])
  })

  it("exceed `concurrency` only once every call is slow, and only for another partition", async () => {
    const { advance, counts } = start(2, [60_000, 10, 10])
    await advance(SLOW_CALL_MS - 10)
    await advance(20)
    assert.deepStrictEqual(counts.started, [2, 0, 0])
    await advance(5_000)
    assert.deepInclude(counts, { started: [2, COUNT, COUNT], peak: 3 })
  })

  it("wait while their outcomes take too much memory", async () => {
    const { advance, calls, counts } = start(1, [1], Buffer.alloc(1024 * 1024))
    await advance(200)
    assert.deepStrictEqual([counts.started, calls.isDue(makeDelivery(0))], [[8], true])
    calls.forget(makeDelivery(0), [{ first: 0, last: 7 }])
    await advance(200)
    assert.deepStrictEqual(counts.started, [16])
  })

  it("get each record of a large batch once, without keeping the decompressed batch alive", async () => {
    const { advance, calls, rules } = start(1, [])
    const value = Buffer.alloc(200_000)
    const batch = encodeBatch(RECORDS.map((record) => ({ ...record, value })), { codec: "gzip" })
    const delivery = { ...makeDelivery(0), batches: deliveredBatches(splitBatches(batch)) }
    const seen: Array<unknown> = []
    let largest = 0
    const apply: ApplyStep = async (record) => {
      seen.push(record.offset)
      largest = Math.max(largest, record.value?.buffer.byteLength ?? 0)
      return null
    }
    calls.request(delivery, { ...rules, chain: makeChain([{ name: "drop", apply }]) })
    calls.forget(delivery, [{ first: 1, last: 9 }])
    await advance(100)
    assert.deepStrictEqual(seen, RECORDS.toSpliced(1, 9).map(({ offset }) => offset))
    assert.isBelow(largest, COUNT * value.length / 2)
    assert.isTrue(calls.isDue(delivery))
  })

  it("keep no more decompressed than the lane's memory, however many partitions have a large batch", async () => {
    const partitions = 40
    const memory = { ...WHOLE_BUDGET, bytes: () => 16 * 1024 * 1024 }
    const calls = new CallScheduler(new Loop().clock(new Gate()), partitions, memory)
    const batch = encodeBatch(RECORDS.map((record) => ({ ...record, value: Buffer.alloc(9_000) })), { codec: "zstd" })
    const held = new Set<ArrayBufferLike | undefined>()
    const { promise: response, resolve: respond } = Promise.withResolvers<null>()
    const apply: ApplyStep = (record) => {
      if (record.partition > 0) held.add(record.value?.buffer)
      return response
    }
    const rules = { chain: makeChain([{ name: "lookup", apply }]), targetTopic: "copy", ordered: true }
    for (let partition = 0; partition < partitions; partition++) {
      calls.request({ ...makeDelivery(partition), batches: deliveredBatches(splitBatches(batch)) }, rules)
    }
    respond(null)
    while (!calls.isIdle) await nextTurn()
    assert.isAbove(held.size, partitions)
    for (const buffer of held) assert.isAtMost(buffer?.byteLength ?? 0, memory.bytes() / partitions)
  })

  /** Among 100 partitions, some have a batch of 4 MB. Returns the sizes of each one's windows. */
  const listWindows = async (largeCount: number) => {
    const memory = { ...WHOLE_BUDGET, bytes: () => 32 * 1024 * 1024 }
    const calls = new CallScheduler(new Loop().clock(new Gate()), 100, memory)
    const batch = encodeBatch(RECORDS.map((record) => ({ ...record, value: Buffer.alloc(40_000) })), { codec: "zstd" })
    const windows = Array.from({ length: largeCount }, () => new Set<ArrayBufferLike>())
    const apply: ApplyStep = async ({ partition, value }) => {
      if (value !== null) windows[partition]!.add(value.buffer)
      // The other partitions' calls never return.
      return value === null ? new Promise<never>(() => {}) : null
    }
    const rules = { chain: makeChain([{ name: "lookup", apply }]), targetTopic: "copy", ordered: true }
    for (let partition = largeCount; partition < 100; partition++) {
      calls.request({ ...makeDelivery(partition), ranges: [{ first: 0, last: 0, deliveryCount: 1 }] }, rules)
    }
    const large = windows.map((_, n) => ({ ...makeDelivery(n), batches: deliveredBatches(splitBatches(batch)) }))
    for (const delivery of large) calls.request(delivery, rules)
    while (!large.every((delivery) => calls.isDue(delivery))) await nextTurn()
    return windows.map((buffers) => [...buffers].map(({ byteLength }) => byteLength))
  }

  it("decompress a large batch at most 16 times, however many other partitions wait", async () => {
    const [windows] = await listWindows(1)
    assert.isAtMost(windows!.length, 16)
  })

  it("widen the windows of only as many large batches as the spare memory allows", async () => {
    const widened = (await listWindows(14)).filter((sizes) => sizes.some((size) => size > 250_000))
    assert.closeTo(widened.length, 11, 1)
  })

  it("let a member acquire one round of work, and more while finished records wait for their commit", async () => {
    const { advance, calls } = start(1, [10])
    await advance(500)
    assert.closeTo(calls.recordLimit() ?? 0, 40, 1)
    await advance(600)
    assert.closeTo(calls.recordLimit() ?? 0, 40 + COUNT, 1)
  })

  it("pause a partition that has several deliveries waiting for their commits, but not permanently", async () => {
    const { advance, calls, rules } = start(1, [1])
    await advance(200)
    assert.isEmpty(calls.listSupplied())
    calls.request({ ...makeDelivery(0), token: "second" }, rules)
    await advance(200)
    assert.deepStrictEqual([calls.isIdle, calls.listSupplied().length], [true, 1])
    await advance(1_000)
    assert.isEmpty(calls.listSupplied())
  })

  it("pause a partition after one delivery if record locks limit the rounds", async () => {
    const { advance, calls } = start(64, [10])
    await advance(200)
    assert.deepStrictEqual([calls.recordLimit(), calls.listSupplied().length], [1_000, 1])
    calls.forget(makeDelivery(0), makeDelivery(0).ranges)
    assert.isEmpty(calls.listSupplied())
  })

  it("end for records that are mirrored elsewhere, or that the lane has lost", async () => {
    const { advance, calls, counts } = start(1, [10, 10])
    calls.forget(makeDelivery(0), [{ first: 1, last: 90 }])
    calls.refresh(({ partition }) => partition === 0)
    await advance(5_000)
    assert.deepStrictEqual(counts.started, [10, 0])
  })
})
