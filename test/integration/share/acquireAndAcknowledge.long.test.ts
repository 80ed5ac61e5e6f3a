/** The share consumer against a real broker: who gets a record when, and whether the broker's response is reported unchanged. */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Deferred, Effect, Fiber, Scope } from "effect"
import { splitBatches } from "../../../src/kafka/wire/batch/recordBatch.ts"
import { shareGroupHeartbeat } from "../../../src/kafka/wire/messages/shareGroupHeartbeat.ts"
import { shareStartOffsets } from "../../../src/kafka/admin/groupOffsets.ts"
import { alterGroup, createTopic, growTopic } from "../../kit/admin.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import {
  acknowledgeAll,
  acquire,
  connect,
  eventually,
  LIMITS,
  member,
  offsetsOf,
  prepare
} from "../../kit/shareMember.ts"

const { source } = sharedClusters()

/** A topic with records, a prepared group, and a client. */
const given = (records: number, options: { readonly partitions?: number; readonly lockMs?: number } = {}) =>
  Effect.gen(function*() {
    const topic = unique("share")
    const groupId = unique("share-group")
    const partitions = options.partitions ?? 1
    const fill = (count: number) => Effect.promise(() => load(source, makeRecords({ topic, count, partitions })))
    yield* Effect.promise(() => createTopic(source, topic, { partitions }))
    const cluster = yield* connect(source.bootstrap)
    yield* prepare(cluster, groupId, options.lockMs)
    if (records > 0) yield* fill(records)
    return { cluster, groupId, topic, fill }
  })

const everyOffset = (count: number, partitions: number): ReadonlyArray<string> =>
  Array.from({ length: count }, (_, n) => `${n % partitions}:${Math.floor(n / partitions)}`).sort()

describe("a share consumer", () => {
  it.live("acquires each record that predates the group once, in whole batches", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(400, { partitions: 2 })
      const consumer = yield* member(cluster, groupId, [topic])
      const got = yield* acquire(consumer, 400)
      assert.deepStrictEqual([...offsetsOf(got)].sort(), everyOffset(400, 2))
      assert.isTrue(got.every((a) => a.ranges.every((r) => r.deliveryCount === 1)))
      assert.strictEqual(
        got.reduce((sum, a) => sum + splitBatches(a.records).reduce((n, b) => n + b.recordCount, 0), 0),
        400
      )
      const results = yield* acknowledgeAll(consumer, got, "accept")
      assert.isTrue(results.every((r) => r.outcome === "done"))
      const starts = yield* shareStartOffsets(cluster, groupId)
      assert.deepStrictEqual(starts.map((s) => [s.partition, s.lag]).sort(), [[0, 0], [1, 0]])
    })))

  it.live("shares a partition with another member, and no record is delivered to both", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic, fill } = yield* given(0)
      const [one, two] = [yield* member(cluster, groupId, [topic]), yield* member(cluster, groupId, [topic])]
      const hasPartition = (consumer: typeof one) => () => consumer.assignment().get(topic)?.length === 1
      yield* eventually(hasPartition(one), "the first member's assignment")
      yield* eventually(hasPartition(two), "the second member's assignment")
      const seen: Array<string> = []
      const by = { one: 0, two: 0 }
      for (let round = 0; round < 60 && (by.one === 0 || by.two === 0); round++) {
        yield* fill(50)
        const [a, b] = yield* Effect.all([one.poll(LIMITS), two.poll(LIMITS)], { concurrency: 2 })
        by.one += a.length
        by.two += b.length
        seen.push(...offsetsOf(a), ...offsetsOf(b))
      }
      assert.isAbove(by.one, 0, "the first member got records")
      assert.isAbove(by.two, 0, "the second member got records")
      assert.strictEqual(new Set(seen).size, seen.length)
    })))

  it.live("does not fetch a paused partition, but renews its locks so that its records can still be acknowledged", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, fill, groupId, topic } = yield* given(40, { partitions: 2, lockMs: 2_000 })
      const consumer = yield* member(cluster, groupId, [topic])
      const got = yield* acquire(consumer, 40)
      yield* consumer.setPaused(topic, 0, true)
      yield* acknowledgeAll(consumer, got.filter((a) => a.partition === 1), "accept")
      yield* fill(40)
      const more = yield* acquire(consumer, 20)
      const renewals = () => consumer.events.filter(({ kind }) => kind === "renewed").length
      while (renewals() < 4) assert.deepStrictEqual(yield* consumer.poll(LIMITS), [])
      assert.isTrue(more.every(({ partition }) => partition === 1))
      yield* consumer.setPaused(topic, 0, false)
      const last = yield* acquire(consumer, 20)
      assert.isTrue(last.every(({ partition }) => partition === 0))
      const results = yield* acknowledgeAll(
        consumer,
        [...got.filter((a) => a.partition === 0), ...more, ...last],
        "accept"
      )
      assert.isTrue(results.every((r) => r.outcome === "done"))
    })))

  it.live("releases its records to another member on leaving, even in partitions that its last fetch omitted", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(400, { partitions: 8 })
      const scope = yield* Effect.scope
      const other = yield* Effect.scoped(Effect.gen(function*() {
        const leaving = yield* member(cluster, groupId, [topic])
        // Less room than the batches of all partitions take: a part of them is asked for at a time.
        while (offsetsOf(leaving.holding()).length < 400) yield* leaving.poll({ ...LIMITS, maxBytes: 500 })
        // A broker forgets all locks of a group when its last session there ends: another one has to be open.
        const staying = yield* member(cluster, groupId, [topic]).pipe(Scope.provide(scope))
        yield* eventually(() => staying.assignment().size > 0, "the other member's assignment")
        assert.deepStrictEqual(yield* staying.poll({ ...LIMITS, maxWaitMs: 2_000 }), [])
        return staying
      }))
      const leftAt = yield* Clock.currentTimeMillis
      yield* acquire(other, 400)
      assert.isBelow((yield* Clock.currentTimeMillis) - leftAt, 20_000, "the locks last for 30 seconds")
    })))

  it.live("receives a released record again with a higher delivery count, but never an accepted or rejected one", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(30)
      const consumer = yield* member(cluster, groupId, [topic])
      const [first] = yield* acquire(consumer, 30)
      const results = yield* consumer.acknowledge(first!, [
        { first: 0, last: 9, type: "accept" },
        { first: 10, last: 19, type: "reject" },
        { first: 20, last: 24, type: "release" },
        { first: 25, last: 29, type: "gap" }
      ])
      assert.deepStrictEqual(results.map((r) => r.outcome), ["done", "done", "done", "done"])
      const again = yield* acquire(consumer, 5)
      assert.deepStrictEqual(again.map((a) => a.ranges), [[{ first: 20, last: 24, deliveryCount: 2 }]])
      yield* acknowledgeAll(consumer, again, "accept")
      assert.deepStrictEqual(yield* consumer.poll(LIMITS), [])
      assert.deepStrictEqual((yield* shareStartOffsets(cluster, groupId)).map((s) => s.lag), [0])
    })))

  it.live("completes an acknowledgement that is sent alone, during a poll or just before one", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(20)
      const consumer = yield* member(cluster, groupId, [topic])
      const [first] = yield* acquire(consumer, 20)
      const part = (from: number) => consumer.acknowledge(first!, [{ first: from, last: from + 4, type: "accept" }])
      assert.deepStrictEqual((yield* part(0)).map((r) => r.outcome), ["done"], "alone")
      const [polled, during] = yield* Effect.all([consumer.poll(LIMITS), Effect.andThen(Effect.yieldNow, part(5))], {
        concurrency: 2
      })
      assert.deepStrictEqual([polled, during.map((r) => r.outcome)], [[], ["done"]], "while a poll is on its way")
      const [riding] = yield* Effect.all([part(10), consumer.poll(LIMITS)], { concurrency: 2 })
      assert.deepStrictEqual(riding.map((r) => r.outcome), ["done"], "with the fetch")
      assert.deepStrictEqual(first!.held, [{ first: 15, last: 19 }])
    })))

  it.live("reports offsets that it has already acknowledged or never acquired as lost", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(10)
      const consumer = yield* member(cluster, groupId, [topic])
      const [first] = yield* acquire(consumer, 10)
      yield* consumer.acknowledge(first!, [{ first: 0, last: 4, type: "accept" }])
      const results = yield* consumer.acknowledge(first!, [{ first: 3, last: 12, type: "accept" }])
      assert.deepStrictEqual(results.map((r) => [r.first, r.last, r.outcome]), [
        [3, 4, "lost"],
        [5, 9, "done"],
        [10, 12, "lost"]
      ])
    })))

  it.live("accepts the previous poll's records at the next poll in implicit mode", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(25)
      const consumer = yield* member(cluster, groupId, [topic], { mode: "implicit" })
      yield* acquire(consumer, 25)
      yield* consumer.poll(LIMITS)
      yield* eventually(() => consumer.events.some((e) => e.kind === "acknowledged"), "the acknowledgement's outcome")
      const told = consumer.events.flatMap((e) => (e.kind === "acknowledged" ? e.results : []))
      assert.deepStrictEqual(told.map((r) => [r.first, r.last, r.type, r.outcome]), [[0, 24, "accept", "done"]])
      assert.deepStrictEqual((yield* shareStartOffsets(cluster, groupId)).map((s) => s.lag), [0])
    })))

  it.live("renews its locks while it is not polled, so its records are not redelivered", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(40, { lockMs: 1000 })
      const consumer = yield* member(cluster, groupId, [topic])
      const other = yield* member(cluster, groupId, [topic])
      const got = yield* acquire(consumer, 40)
      const renewals = () => consumer.events.filter((e) => e.kind === "renewed").length
      // Fourteen renewals at half of a lock are seven locks, more than the deliveries that a group spends by default.
      yield* eventually(() => renewals() >= 14, "fourteen renewals")
      assert.deepStrictEqual(yield* other.poll(LIMITS), [])
      const results = yield* acknowledgeAll(consumer, got, "accept")
      assert.isTrue(results.every((r) => r.outcome === "done"))
      assert.isFalse(got.some((a) => a.lost))
    })))

  it.live("reports an expired lock if renewal is disabled, and receives the records again", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(10, { lockMs: 1000 })
      yield* Effect.promise(() => alterGroup(source, groupId, { "share.renew.acknowledge.enable": "false" }))
      const consumer = yield* member(cluster, groupId, [topic])
      const [first] = yield* acquire(consumer, 10)
      yield* eventually(() => consumer.events.some((e) => e.kind === "lost"), "the lock to run out")
      assert.isTrue(consumer.events.some((e) => e.kind === "renewalUnavailable"))
      assert.isTrue(first!.lost)
      const results = yield* consumer.acknowledge(first!, [{ first: 0, last: 9, type: "accept" }])
      assert.deepStrictEqual(results.map((r) => r.outcome), ["lost"])
      const again = yield* acquire(consumer, 10)
      assert.isTrue(again.every((a) => a.ranges.every((r) => r.deliveryCount >= 2)))
    })))

  it.live("reports the one range that the broker rejects, and acknowledges the others", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(60)
      const consumer = yield* member(cluster, groupId, [topic], { fetchMaxWaitMs: 100 })
      const [first] = yield* acquire(consumer, 60)
      // Decided by the broker while the consumer still believes to hold them. Offset 0 stays open: below the first
      // open offset the broker lets everything pass.
      const believed = first!.held
      yield* consumer.acknowledge(first!, [{ first: 20, last: 24, type: "accept" }])
      Object.assign(first!, { held: believed })
      const results = yield* Effect.all(
        [10, 20, 30, 40, 50].map((from) =>
          consumer.acknowledge(first!, [{ first: from, last: from + 9, type: "accept" }])
        ),
        { concurrency: "unbounded" }
      )
      assert.deepStrictEqual(results.flat().map((r) => [r.first, r.outcome, r.error?.code ?? 0]), [
        [10, "done", 0],
        [20, "refused", 121],
        [30, "done", 0],
        [40, "done", 0],
        [50, "done", 0]
      ])
    })))

  it.live("rejoins after it is removed from the group, and keeps its acquired records", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic, fill } = yield* given(10)
      const consumer = yield* member(cluster, groupId, [topic])
      const got = yield* acquire(consumer, 10)
      yield* cluster.request({ kind: "group", key: groupId }, shareGroupHeartbeat, {
        groupId,
        memberId: consumer.memberId,
        memberEpoch: -1
      })
      yield* eventually(() => consumer.events.some((e) => e.kind === "joined" && e.again), "the second join")
      assert.isTrue(consumer.events.some((e) => e.kind === "fenced"))
      assert.isAbove(consumer.memberEpoch(), 0)
      const results = yield* acknowledgeAll(consumer, got, "accept")
      assert.deepStrictEqual(results.map((r) => r.outcome), ["done"])
      yield* fill(7)
      yield* acquire(consumer, 7)
    })))

  it.live("releases its acquired records on close, before their locks expire", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(50, { lockMs: 60_000 })
      const other = yield* member(cluster, groupId, [topic])
      yield* Effect.scoped(Effect.gen(function*() {
        const consumer = yield* member(cluster, groupId, [topic])
        yield* acquire(consumer, 50)
      }))
      // The wait is bounded below the lock: it is the release that lets the records come.
      const got = yield* acquire(other, 50).pipe(Effect.timeout("50 seconds"))
      assert.strictEqual(offsetsOf(got).length, 50)
      assert.isTrue(got.every((a) => a.ranges.every((r) => r.deliveryCount === 2)))
    })))

  it.live("releases its acquired records if it is interrupted during a poll", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(20, { lockMs: 60_000 })
      const other = yield* member(cluster, groupId, [topic])
      const holding = yield* Deferred.make<void>()
      const fiber = yield* Effect.scoped(Effect.gen(function*() {
        const consumer = yield* member(cluster, groupId, [topic])
        yield* acquire(consumer, 20)
        yield* Deferred.succeed(holding, undefined)
        while (true) yield* consumer.poll({ ...LIMITS, maxWaitMs: 10_000 })
      })).pipe(Effect.forkChild)
      yield* Deferred.await(holding)
      yield* Fiber.interrupt(fiber)
      const got = yield* acquire(other, 20).pipe(Effect.timeout("50 seconds"))
      assert.strictEqual(new Set(offsetsOf(got)).size, 20)
    })))

  it.live("fetches from a topic that is subscribed later, and from partitions that are added", () =>
    Effect.scoped(Effect.gen(function*() {
      const { cluster, groupId, topic } = yield* given(5)
      const later = unique("share-later")
      const consumer = yield* member(cluster, groupId, [topic])
      yield* acquire(consumer, 5)
      yield* Effect.promise(() => createTopic(source, later))
      yield* consumer.subscribe([topic, later])
      yield* Effect.promise(() => load(source, makeRecords({ topic: later, count: 8 })))
      const got = yield* acquire(consumer, 8)
      assert.isTrue(got.every((a) => a.topic === later))
      yield* Effect.promise(() => growTopic(source, later, 2))
      yield* Effect.promise(() =>
        load(source, makeRecords({ topic: later, count: 6, partitions: 2 }).filter((r) => r.partition === 1))
      )
      const added = yield* acquire(consumer, 3)
      assert.isTrue(added.every((a) => a.partition === 1))
    })))
})
