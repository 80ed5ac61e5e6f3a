/** max.bytes.per.second: real lanes between a fake source and target, in virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { TestClock } from "effect/testing"
import { runLane } from "../../../src/mirror/lane.ts"
import { RateLimit } from "../../../src/mirror/rateLimit.ts"
import { TransactionBudget } from "../../../src/mirror/transactionBudget.ts"
import { type Delivery, type Source } from "../../../src/mirror/sources/delivery.ts"
import { FairScheduler, withFairQueuing } from "../../../src/mirror/fairQueuing.ts"
import { splitBatches } from "../../../src/kafka/wire/batch/recordBatch.ts"
import { encodeBatch } from "../../../src/kafka/wire/batch/records.ts"
import { Quotas } from "../../../src/kafka/wire/client/throttle.ts"
import { nowMs } from "../../../src/kafka/wire/retry.ts"
import { makeWorld } from "./fakes.ts"

const RATE = 20_000
const SECONDS = 45

interface Topic {
  readonly name: string
  readonly partitions: number
  /** The time between two batches of a partition. Default: an endless backlog. */
  readonly everyMs?: number
  /** The only lane that has the topic. Default: every lane has it. */
  readonly lane?: number
}

const deliveryOf = (topic: string, partition: number, first: number, records: number): Delivery => {
  const record = { timestamp: 0n, key: null, value: Buffer.alloc(1_000), headers: [] }
  const batch = encodeBatch(Array.from({ length: records }, (_, offset) => ({ ...record, offset })), { codec: "none" })
  const ranges = [{ first, last: first + records - 1, deliveryCount: 1 }]
  const batches = splitBatches(batch).map((view) => ({ view, baseOffset: first }))
  return { topic, topicId: topic, partition, ranges, batches, acquiredAtMs: 0, token: null }
}

/** Serves the partitions in turn, as a broker does. A resumed partition returns records only after a long poll has ended. */
const makeSource = (
  base: Source<never>,
  topics: ReadonlyArray<Topic>,
  batchRecords: number,
  isImplicit: boolean
): Source<never> => {
  const partitions = topics.flatMap(({ everyMs = 0, name, partitions: count }) =>
    Array.from({ length: count }, (_, n) => ({ name, n, everyMs, readyAtMs: 0, offset: 0 }))
  )
  const delay = (ms: number) => (name: string, n: number) =>
    Effect.map(Clock.currentTimeMillis, (now) => {
      for (const at of partitions) if (at.name === name && at.n === n) at.readyAtMs = now + ms
    })
  const pollWithin = (waitMs: number) =>
    Effect.flatMap(Clock.currentTimeMillis, (now) => {
      const at = partitions.find(({ readyAtMs }) => readyAtMs <= now)
      if (at === undefined) return Effect.as(Effect.sleep(waitMs), [])
      partitions.push(...partitions.splice(partitions.indexOf(at), 1))
      at.readyAtMs = now + at.everyMs
      const records = at.everyMs > 0 ? 1 : batchRecords
      at.offset += records
      return Effect.succeed([deliveryOf(at.name, at.n, at.offset - records, records)])
    })
  return {
    ...base,
    poll: pollWithin(100),
    ...(isImplicit ? {} : { pollWithin }),
    pause: delay(Infinity),
    resume: delay(500)
  }
}

/** Returns the bytes written in each 30-second window, for one topic or all. */
const run = Effect.fnUntraced(
  function*(topics: ReadonlyArray<Topic>, lanes: number, batchRecords: number, isImplicit = false) {
    const rateLimit = new RateLimit(RATE, lanes, () => undefined)
    const scheduler = new FairScheduler(rateLimit)
    const clock = yield* Effect.clockWith(Effect.succeed)
    const target = { name: "west", quotas: new Quotas() }
    const budget = new TransactionBudget({ target, lanes, transactionTimeoutMs: 15_000, clock, rateLimit })
    const writes: Array<{ readonly topic: string; readonly bytes: number; readonly atMs: number }> = []
    for (let n = 0; n < lanes; n++) {
      const { parts } = makeWorld({ deliveries: [] })
      const count = (topic: string) => topics.find(({ name }) => name === topic)?.partitions ?? 0
      yield* Effect.forkScoped(runLane({
        ...parts,
        source: yield* withFairQueuing(
          makeSource(
            parts.source,
            topics.filter(({ lane = n }) => lane === n),
            batchRecords,
            isImplicit
          ),
          {
            scheduler,
            budget,
            maxBytes: Infinity,
            topicCount: () => topics.length,
            partitionCount: count
          }
        ),
        limits: { budget, maxRecords: Infinity, maxBytes: Infinity, maxLatencyMs: 100 },
        events: {
          ...parts.events,
          mirrored: ({ topic }, { bytes }, atMs) => void writes.push({ topic, bytes, atMs })
        }
      }))
    }
    for (let ms = 0; ms < SECONDS * 1_000; ms += 50) {
      yield* TestClock.adjust(50)
      // Copying runs outside Effect's scheduler.
      yield* Effect.promise(() => new Promise(setImmediate))
    }
    return (name?: string) =>
      Array.from({ length: SECONDS - 30 }, (_, second) =>
        writes
          .filter(({ atMs, topic }) =>
            (name ?? topic) === topic && atMs >= second * 1_000 && atMs < (second + 30) * 1_000
          )
          .reduce((sum, { bytes }) => sum + bytes, 0))
  }
)

const assertShare = (windows: ReadonlyArray<number>, share: number, tolerance: number): void => {
  for (const bytes of windows) assert.closeTo(bytes / (30 * RATE), share, tolerance)
}

describe("a lane that waits for the limit", () => {
  it.effect.each([
    { name: "two seconds of the limit exceed its memory", rate: 1_000_000, pausable: 2 },
    { name: "a partition was added after the topic was paused", rate: RATE, pausable: 1 }
  ])("bounds its queue if $name", ({ pausable, rate }) =>
    Effect.gen(function*() {
      const maxBytes = 100_000
      const limit = new RateLimit(rate, 1, () => undefined)
      limit.charge(60 * rate, yield* nowMs)
      const base = makeSource(makeWorld({ deliveries: [] }).parts.source, [{ name: "a", partitions: 2 }], 10, false)
      let fetched = 0
      const pollWithin = (ms: number) =>
        Effect.tap(base.pollWithin!(ms), (polled) => Effect.sync(() => fetched += 10_000 * polled.length))
      const source = yield* withFairQueuing(
        { ...base, poll: pollWithin(0), pollWithin },
        {
          scheduler: new FairScheduler(limit),
          budget: { limit: () => ({ bytes: limit.transactionBytes, splitsBatches: true }) },
          maxBytes,
          topicCount: () => 2,
          partitionCount: () => pausable
        }
      )
      for (let n = 0; n < 100; n++) {
        yield* Effect.all([source.poll, TestClock.adjust(50)], { concurrency: 2 })
      }
      assert.isAbove(fetched, 0)
      assert.isAtMost(fetched, maxBytes + 10_000)
    }))
})

describe("max.bytes.per.second holds within 10% over every 30 seconds", () => {
  it.effect("with batches that are larger than five seconds of it", () =>
    Effect.map(run([{ name: "orders", partitions: 1 }], 1, 120), (written) => assertShare(written(), 1, 0.1)))

  it.effect.each([
    { name: "batches are larger than five seconds of it", lanes: 1, batchRecords: 120, isImplicit: false },
    { name: "only one of four lanes has one of them", lanes: 4, batchRecords: 2, isImplicit: false },
    { name: "each poll acknowledges the previous one", lanes: 1, batchRecords: 2, isImplicit: true }
  ])("and two topics get half each if $name", ({ batchRecords, isImplicit, lanes }) =>
    Effect.gen(function*() {
      const topics = [{ name: "wide", partitions: 8 }, { name: "narrow", partitions: 1, lane: 0 }]
      const written = yield* run(topics, lanes, batchRecords, isImplicit)
      assertShare(written(), 1, 0.1)
      for (const { name } of topics) assertShare(written(name), 0.5, 0.1)
    }))

  it.effect.each([1, 4])(
    "with %d lanes, and topics get equal shares whatever their partition counts",
    (lanes) =>
      Effect.gen(function*() {
        const topics = [{ name: "wide", partitions: 8 }, { name: "narrow", partitions: 1 }]
        const written = yield* run([...topics, { name: "trickle", partitions: 1, everyMs: 4_000 }], lanes, 2)
        assertShare(written(), 1, 0.1)
        for (const { name } of topics) assertShare(written(name), 0.5, 0.1)
        for (const bytes of written("trickle")) assert.isAtLeast(bytes, 6_000 * lanes)
      })
  )
})
