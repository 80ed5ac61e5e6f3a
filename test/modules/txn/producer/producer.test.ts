import { assert, describe, it } from "@effect/vitest"
import { Clock, Duration, Effect, Fiber, Random } from "effect"
import { TestClock } from "effect/testing"
import { makeProducer, type ProducerOptions, type Stall } from "../../../../src/txn/producer/producer.ts"
import type { Outgoing, ProduceOutcome } from "../../../../src/txn/producer/produceState.ts"
import { produce } from "../../../../src/kafka/wire/messages/produce.ts"
import { limitVersion } from "../../../kit/embedded/intercept.ts"
import { appendBatch, truncate } from "../../../kit/embedded/model/partitionLog.ts"
import { deleteTopic } from "../../../kit/embedded/model/topics.ts"
import { countInFlight } from "../../../kit/inFlight.ts"
import { HOUR_MS, withJumpingClock } from "../../../kit/jumpingClock.ts"
import { type Faults, makeTarget } from "./target.ts"
import { encodeBatch } from "../../../kit/batches.ts"

const batch = (topic: string, partition: number, value: string, records = 1): Outgoing => ({
  topic,
  partition,
  bytes: encodeBatch(
    Array.from(
      { length: records },
      () => ({ offset: 0, timestamp: 1_700_000_000_000n, key: null, value: Buffer.from(value), headers: [] })
    ),
    { codec: "none" }
  )
})

/** Lets virtual time pass until the effect has ended; an hour of it without an end is a failure. */
const finished = <A, E>(effect: Effect.Effect<A, E>): Effect.Effect<A, E> =>
  Effect.gen(function*() {
    const fiber = yield* Effect.forkChild(effect)
    for (let turns = 0; fiber.pollUnsafe() === undefined; turns++) {
      assert.isBelow(turns, 360, "an hour has passed and nothing came of it")
      yield* TestClock.adjust("10 seconds")
    }
    return yield* Fiber.join(fiber)
  })

const setUp = (options: Partial<ProducerOptions> & { readonly partitions?: number } = {}) =>
  Effect.gen(function*() {
    const target = yield* makeTarget
    target.createTopic("orders", { partitions: options.partitions ?? 4 })
    const cluster = yield* target.cluster("producer")
    const producer = yield* makeProducer({ cluster, purpose: "test", ...options })
    return { target, cluster, producer }
  })
const summary = (outcomes: ReadonlyArray<ProduceOutcome>) =>
  outcomes.map((o) => o.ok ? o.baseOffset : `${o.error._tag} ${o.error.written}`)

describe("a producer", () => {
  it.effect("gives each batch its offset, in the order of the call", () =>
    Effect.gen(function*() {
      const { producer } = yield* setUp()
      const outcomes = yield* finished(
        producer.produce([
          batch("orders", 1, "a", 3),
          batch("orders", 0, "b"),
          batch("orders", 1, "c", 2),
          batch("orders", 1, "d")
        ])
      )
      assert.deepStrictEqual(summary(outcomes), [0, 0, 3, 5])
    }))

  it.effect("has no more requests in flight to a broker than max.in.flight.requests.per.connection", () =>
    Effect.gen(function*() {
      const { cluster } = yield* setUp()
      const { counting, peak } = countInFlight(cluster, produce)
      const settings = { maxRequestBytes: 1, maxInFlight: 5 }
      const producer = yield* makeProducer({ cluster: counting, purpose: "counted", settings })
      yield* finished(producer.produce(Array.from({ length: 200 }, (_, i) => batch("orders", i % 4, `${i}`))))
      assert.strictEqual(peak(), 5)
    }))

  for (const version of [3, 8, 9, 12, 13]) {
    it.effect(`supports Produce version ${version}`, () =>
      Effect.gen(function*() {
        const { target, producer } = yield* setUp()
        limitVersion(target, produce, version)
        assert.deepStrictEqual(
          summary(yield* finished(producer.produce([batch("orders", 0, "a"), batch("orders", 1, "b")]))),
          [0, 0]
        )
      }))
  }

  it.effect("rejects bytes that are not exactly one batch, and holds back later batches", () =>
    Effect.gen(function*() {
      const { target, producer } = yield* setUp()
      const two = Buffer.concat([batch("orders", 0, "a").bytes, batch("orders", 0, "b").bytes])
      const outcomes = yield* finished(
        producer.produce([
          { topic: "orders", partition: 0, bytes: two },
          batch("orders", 0, "c"),
          batch("orders", 1, "d")
        ])
      )
      assert.deepStrictEqual(summary(outcomes), ["RecordRefused no", "HeldBack no", 0])
      assert.deepStrictEqual(target.values("orders", 0), [])
    }))

  it.effect("waits for a target that is down, reports why, and recovers", () =>
    Effect.gen(function*() {
      const stalls: Array<Stall> = []
      const recovered: Array<string> = []
      const { target, producer } = yield* setUp({
        onStall: (stall) => stalls.push(stall),
        onRecover: (topic, partition) => recovered.push(`${topic}-${partition}`)
      })
      target.chances.refusedConnection = 1
      const fiber = yield* Effect.forkChild(producer.produce([batch("orders", 2, "a")]))
      yield* TestClock.adjust("10 minutes")
      assert.isUndefined(fiber.pollUnsafe())
      assert.include((yield* producer.stalls)[0]?.reason, "connection refused")
      assert.isAtLeast(stalls.length, 300, "it tries again every second")
      target.chances.refusedConnection = 0
      assert.deepStrictEqual(summary(yield* finished(Fiber.join(fiber))), [0])
      assert.deepStrictEqual([recovered, yield* producer.stalls], [["orders-2"], []])
    }))

  it.effect("reports a wait for the previous transaction's markers only if it is long", () =>
    Effect.gen(function*() {
      const stalls: Array<Stall> = []
      const { target, producer } = yield* setUp({ onStall: (stall) => stalls.push(stall) })
      target.codes.push(51, 51, 51)
      assert.deepStrictEqual(summary(yield* finished(producer.produce([batch("orders", 0, "a")]))), [0])
      assert.deepStrictEqual(stalls, [])
      target.codes.push(...Array.from({ length: 60 }, () => 51))
      assert.deepStrictEqual(summary(yield* finished(producer.produce([batch("orders", 0, "b")]))), [1])
      assert.include(stalls[0]?.reason, "CONCURRENT_TRANSACTIONS")
    }))

  it.effect("reports a long wait for markers after a few attempts if the link is slow", () =>
    Effect.gen(function*() {
      const stalls: Array<Stall> = []
      const { target, producer } = yield* setUp({ onStall: (stall) => stalls.push(stall) })
      target.driver.engine.faults.setAlways(() => ({ kind: "delay", requestMs: 1_000, responseMs: 1_000 }))
      target.codes.push(51, 51)
      yield* finished(producer.produce([batch("orders", 0, "a")]))
      target.codes.push(51, 51)
      yield* finished(producer.produce([batch("orders", 0, "b")]))
      assert.isEmpty(stalls)
      target.codes.push(51, 51, 51, 51, 51)
      yield* finished(producer.produce([batch("orders", 0, "c")]))
      assert.include(stalls[0]?.reason, "CONCURRENT_TRANSACTIONS")
    }))

  it.effect("skips a leaderless partition after some seconds so that the others continue, and writes to it again later", () =>
    Effect.gen(function*() {
      const { target, producer } = yield* setUp({ settings: { partitionWaitMs: 5_000 } })
      target.moveLeader("orders", 1, -1)
      const both = [batch("orders", 0, "a"), batch("orders", 1, "b")]
      assert.deepStrictEqual(summary(yield* finished(producer.produce(both))), [0, "PartitionBlocked no"])
      const again = yield* Effect.forkChild(producer.produce([batch("orders", 0, "c"), batch("orders", 1, "b")]))
      yield* TestClock.adjust("1500 millis")
      assert.isDefined(again.pollUnsafe(), "known to take nothing: the second call does not wait for it")
      assert.deepStrictEqual(summary(yield* Fiber.join(again)), [1, "PartitionBlocked no"])
      target.moveLeader("orders", 1, 2)
      // The first call may come while it still goes by what it was told before: how long that is, is drawn (jitter).
      const third = summary(yield* finished(producer.produce([batch("orders", 1, "b")])))
      if (third[0] !== 0) {
        assert.deepStrictEqual(third, ["PartitionBlocked no"])
        assert.deepStrictEqual(summary(yield* finished(producer.produce([batch("orders", 1, "b")]))), [0])
      }
      assert.deepStrictEqual([target.values("orders", 0), target.values("orders", 1)], [["a", "c"], ["b"]])
    }))

  it.effect("stops reporting a partition that it has skipped, which another process may write next", () =>
    Effect.gen(function*() {
      const reports: Array<string> = []
      const { target, producer } = yield* setUp({
        settings: { partitionWaitMs: 5_000 },
        onStall: () => reports.push("stalled"),
        onRecover: () => reports.push("ended")
      })
      target.moveLeader("orders", 1, -1)
      const outcomes = yield* finished(producer.produce([batch("orders", 1, "a")]))
      assert.deepStrictEqual(summary(outcomes), ["PartitionBlocked no"])
      assert.deepStrictEqual([[...new Set(reports)], yield* producer.stalls], [["stalled", "ended"], []])
    }))

  for (const [how, outcome] of [["has no leader", 5], ["is deleted", 3]] as const) {
    it.effect(`skips a partition that may have appended a batch, and then ${how}`, () =>
      Effect.gen(function*() {
        const { target, producer } = yield* setUp({ settings: { partitionWaitMs: 5_000 } })
        const bills = target.createTopic("bills")
        yield* finished(producer.produce([batch("bills", 0, "first")]))
        target.chances.lostResponse = 1
        const fiber = yield* Effect.forkChild(producer.produce([batch("bills", 0, "a"), batch("orders", 0, "b")]))
        while (target.values("bills", 0).length === 1) yield* TestClock.adjust("1 millis")
        target.moveLeader("bills", 0, -1)
        if (how === "is deleted") deleteTopic(target.state, bills)
        target.chances.lostResponse = 0
        const [first, second] = yield* finished(Fiber.join(fiber))
        assert.isTrue(second?.ok)
        assert.isTrue(first?.ok === false && first.error._tag === "PartitionBlocked")
        if (first?.ok !== false || first.error._tag !== "PartitionBlocked") return
        assert.deepStrictEqual([first.error.code, first.error.written], [outcome, "unknown"])
      }))
  }

  it.effect("recovers from a target outage although timers fire slightly early", () =>
    Effect.gen(function*() {
      const clock = yield* Clock.Clock
      const early: Clock.Clock = {
        currentTimeMillisUnsafe: () => clock.currentTimeMillisUnsafe(),
        currentTimeMillis: clock.currentTimeMillis,
        currentTimeNanosUnsafe: () => clock.currentTimeNanosUnsafe(),
        currentTimeNanos: clock.currentTimeNanos,
        monotonicTimeNanosUnsafe: () => clock.monotonicTimeNanosUnsafe(),
        monotonicTimeNanos: clock.monotonicTimeNanos,
        sleep: (duration) => clock.sleep(Duration.millis(Math.max(1, Duration.toMillis(duration) - 3)))
      }
      const { target, producer } = yield* setUp()
      target.chances.refusedConnection = 1
      const sent = producer.produce([batch("orders", 2, "a")]).pipe(Effect.provideService(Clock.Clock, early))
      const fiber = yield* Effect.forkChild(sent)
      yield* TestClock.adjust("1 minute")
      target.chances.refusedConnection = 0
      assert.deepStrictEqual(summary(yield* finished(Fiber.join(fiber))), [0])
    }))

  it.effect("recovers from a target outage although the wall clock is set back ten hours", () =>
    Effect.flatMap(setUp(), ({ cluster, target }) =>
      withJumpingClock((jump) =>
        Effect.gen(function*() {
          const producer = yield* makeProducer({ cluster, purpose: "jumping" })
          target.chances.refusedConnection = 1
          const fiber = yield* Effect.forkChild(producer.produce([batch("orders", 2, "a")]))
          yield* TestClock.adjust("1 minute")
          jump(-10 * HOUR_MS)
          target.chances.refusedConnection = 0
          assert.deepStrictEqual(summary(yield* finished(Fiber.join(fiber))), [0])
        })
      )))

  for (const [code, name] of [[2, "damage on the way"], [-1, "a broker's own failure"]] as const) {
    it.effect(`${name} after a long outage gets its full number of retries`, () =>
      Effect.gen(function*() {
        const { target, producer } = yield* setUp()
        target.chances.refusedConnection = 1
        const fiber = yield* Effect.forkChild(producer.produce([batch("orders", 0, "a")]))
        yield* TestClock.adjust("1 minute")
        target.chances.refusedConnection = 0
        target.codes.push(19, 19, 19, 19, 19, 19, 19, 19, 19, 19, 19, code, 19, code)
        assert.deepStrictEqual(summary(yield* finished(Fiber.join(fiber))), [0])
      }))
  }

  it.effect("reports after the delivery timeout whether the batch may be in the log", () =>
    Effect.gen(function*() {
      const { target, producer } = yield* setUp({ settings: { deliveryTimeoutMs: 60_000 } })
      yield* finished(producer.produce([batch("orders", 0, "first")]))
      target.chances.lostResponse = 1
      const outcomes = yield* finished(producer.produce([batch("orders", 0, "a"), batch("missing", 0, "b")]))
      assert.deepStrictEqual(summary(outcomes), ["DeliveryTimedOut unknown", "DeliveryTimedOut no"])
      target.chances.lostResponse = 0
      yield* finished(producer.produce([batch("orders", 0, "c")]))
      assert.deepStrictEqual(target.values("orders", 0), ["first", "a", "c"])
    }))

  it.effect("continues with a new epoch if the broker lost its newest batches and the producer's state", () =>
    Effect.gen(function*() {
      const { target, producer } = yield* setUp()
      yield* finished(producer.produce(["a", "b", "c"].map((value) => batch("orders", 0, value))))
      truncate(target.log("orders", 0), 2)
      const outcomes = yield* finished(producer.produce(["d", "e"].map((value) => batch("orders", 0, value))))
      assert.isTrue(outcomes.every((o) => o.ok))
      assert.deepStrictEqual(target.values("orders", 0), ["a", "b", "d", "e"])
    }))

  it.effect("requests a new producer id if another producer uses its id", () =>
    Effect.gen(function*() {
      const { target, producer } = yield* setUp()
      yield* finished(producer.produce([batch("orders", 0, "a")]))
      const log = target.log("orders", 0)
      const id = log.batches[0]?.view.producerId
      const record = { offset: 0, timestamp: 0n, key: null, value: Buffer.from("stranger"), headers: [] }
      const bytes = encodeBatch([record], { codec: "none", producerId: id, producerEpoch: 9, baseSequence: 0 })
      appendBatch(log, bytes, { leaderEpoch: 0, nowMs: 0, logAppendTime: false })
      yield* finished(producer.produce([batch("orders", 0, "b"), batch("orders", 0, "c")]))
      assert.deepStrictEqual(target.values("orders", 0), ["a", "stranger", "b", "c"])
      assert.notStrictEqual(log.batches[2]?.view.producerId, id)
    }))
})

const storm: Faults = {
  lostRequest: 0.08,
  lostResponse: 0.08,
  lateRequest: 0.05,
  leaderMoved: 0.06,
  failedAfterAppend: 0.05,
  refusedConnection: 0.05
}
const seeds = Array.from({ length: 15 }, (_, seed) => seed)

describe("with lost requests, lost responses, delayed requests and leader changes", () => {
  it.effect("every batch gets into its partition exactly once, in order", () =>
    Effect.forEach(seeds, (seed) =>
      Effect.scoped(Effect.gen(function*() {
        const { target, producer } = yield* setUp()
        target.chances = storm
        const expected: ReadonlyArray<Array<string>> = [[], [], [], []]
        for (let call = 0; call < 3; call++) {
          const batches = Array.from({ length: 60 }, (_, i) => {
            expected[i % 4]?.push(`${call}/${i}`)
            return batch("orders", i % 4, `${call}/${i}`, 1 + i % 3)
          })
          assert.isTrue((yield* finished(producer.produce(batches))).every((o) => o.ok))
        }
        yield* TestClock.adjust("5 minutes")
        for (const partition of [0, 1, 2, 3]) {
          assert.deepStrictEqual(
            target.values("orders", partition),
            expected[partition],
            `seed ${seed}, partition ${partition}`
          )
        }
        for (const fault of Object.keys(storm)) {
          assert.isTrue(target.happened.has(fault), `seed ${seed}: ${fault} never happened`)
        }
      })).pipe(Random.withSeed(seed))).pipe(Effect.asVoid))

  it.effect("only rejected batches are missing from the log", () =>
    Effect.forEach(seeds, (seed) =>
      Effect.scoped(Effect.gen(function*() {
        const { target, producer } = yield* setUp({ settings: { afterFailure: "continue" } })
        target.chances = storm
        const values = Array.from({ length: 80 }, (_, i) => `${i}`)
        for (let i = 0; i < 8; i++) target.tooLarge.add(String(yield* Random.nextIntBetween(0, 80)))
        const outcomes = yield* finished(producer.produce(values.map((value, i) => batch("orders", i % 4, value))))
        assert.deepStrictEqual(
          outcomes.map((o) => o.ok),
          values.map((value) => !target.tooLarge.has(value)),
          `seed ${seed}`
        )
        yield* TestClock.adjust("5 minutes")
        for (const partition of [0, 1, 2, 3]) {
          assert.deepStrictEqual(
            target.values("orders", partition),
            values.filter((value, i) => i % 4 === partition && !target.tooLarge.has(value)),
            `seed ${seed}`
          )
        }
      })).pipe(Random.withSeed(seed))).pipe(Effect.asVoid))

  it.effect("order is kept and nothing is duplicated if calls are interrupted and the rest is produced again", () =>
    Effect.forEach(seeds, (seed) =>
      Effect.scoped(Effect.gen(function*() {
        const { target, producer } = yield* setUp({ partitions: 1 })
        target.chances = storm
        const done: Array<string> = []
        for (let call = 0; call < 6; call++) {
          const values = Array.from({ length: 20 }, (_, i) => `${call}/${i}`)
          const fiber = yield* Effect.forkChild(producer.produce(values.map((value) => batch("orders", 0, value))))
          yield* TestClock.adjust(yield* Random.nextIntBetween(1, 400))
          yield* Fiber.interrupt(fiber)
          assert.isTrue((yield* finished(producer.produce([batch("orders", 0, `${call}/end`)])))[0]?.ok)
          done.push(`${call}/end`)
        }
        yield* TestClock.adjust("5 minutes")
        const log = target.values("orders", 0)
        const rank = (value: string) =>
          Number(value.split("/")[0]) * 1_000 + (value.endsWith("end") ? 999 : Number(value.split("/")[1]))
        assert.deepStrictEqual(log, [...new Set(log)].sort((a, b) => rank(a) - rank(b)), `seed ${seed}`)
        assert.deepStrictEqual(log.filter((value) => value.endsWith("end")), done, `seed ${seed}`)
      })).pipe(Random.withSeed(seed))).pipe(Effect.asVoid))
})
