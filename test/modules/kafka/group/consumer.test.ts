/** How the group consumer reads from an embedded cluster, in virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { ConnectionError } from "../../../../src/kafka/wire/errors.ts"
import { truncate } from "../../../kit/embedded/model/partitionLog.ts"
import { HOUR_MS, withJumpingClock } from "../../../kit/jumpingClock.ts"
import type { FakeMembership } from "./fakeMembership.ts"
import { makeSource } from "./source.ts"
import { at, numbers, passUntil, drain, reads, viewOf, world } from "./world.ts"

describe("leaders", () => {
  for (const nameLeader of [true, false]) {
    it.effect(`a leader change ${nameLeader ? "named in the response" : "found through metadata"} loses and duplicates no record`, () =>
      Effect.gen(function*() {
        const w = yield* world({ topics: { t: 1 }, brokers: 3 })
        w.cluster.at("t").namesLeader = nameLeader
        w.cluster.append("t", 0, numbers(0, 10))
        yield* w.group.assign(at(0))
        yield* reads(w, "t-0", 10)
        for (let round = 1; round <= 4; round++) {
          w.cluster.embedded.moveLeader("t", 0, 1 + round % 3)
          w.cluster.append("t", 0, numbers(round * 10, round * 10 + 10))
          yield* reads(w, "t-0", round * 10 + 10)
        }
        assert.deepStrictEqual(w.seen.get("t-0"), numbers(0, 50))
        assert.include(w.cluster.requests.map(({ api }) => api), "OffsetForLeaderEpoch")
        assert.isNull((yield* viewOf(w, "t-0"))?.problem)
      }))
  }

  it.effect("a topic that gets an id during a cluster upgrade is not treated as recreated", () =>
    Effect.gen(function*() {
      const fake = { topics: { t: 1 }, brokers: 2, fetchVersion: 12 }
      const w = yield* world(fake, { onTopicRecreated: "continue" })
      w.cluster.append("t", 0, numbers(0, 5))
      yield* w.group.assign(at(0))
      yield* reads(w, "t-0", 5)
      w.cluster.hasTopicIds = true
      w.cluster.at("t").namesLeader = false
      w.cluster.embedded.moveLeader("t", 0, 2)
      w.cluster.append("t", 0, numbers(5, 8))
      yield* reads(w, "t-0", 8)
      assert.deepStrictEqual(w.seen.get("t-0"), numbers(0, 8))
      assert.deepStrictEqual([w.gaps, w.pieces.at(-1)?.topicId], [[], w.cluster.topicId("t")])
    }))

  it.effect("an unreachable broker is retried while the others are still read", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 2 }, brokers: 2 })
      w.cluster.cut(1)
      w.cluster.append("t", 0, ["a"])
      w.cluster.append("t", 1, ["b"])
      yield* w.group.assign(at(0), at(1))
      yield* reads(w, "t-1", 1)
      assert.isUndefined(w.seen.get("t-0"))
      w.cluster.mend(1)
      yield* reads(w, "t-0", 1)
    }))

  it.effect("setting the wall clock back an hour does not prolong a partition's backoff", () =>
    Effect.flatMap(makeSource({ topics: { t: 1 } }), (source) =>
      withJumpingClock((jump) =>
        Effect.gen(function*() {
          const w = yield* world(source)
          w.cluster.cut(1)
          w.cluster.append("t", 0, ["a"])
          yield* w.group.assign(at(0))
          yield* TestClock.adjust("1 minute")
          jump(-HOUR_MS)
          w.cluster.mend(1)
          yield* reads(w, "t-0", 1)
        })
      )))

  it.effect("a preferred read replica is used, and only the leader's out-of-range error counts", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 1 }, brokers: 2 })
      const partition = w.cluster.at("t")
      partition.follower = 2
      w.cluster.append("t", 0, numbers(0, 5))
      yield* w.group.assign(at(0))
      yield* reads(w, "t-0", 5)
      assert.isTrue(w.cluster.fetched.some(({ broker, offset }) => broker === 2 && offset === 0))
      assert.isFalse(w.cluster.fetched.some(({ broker, offset }) => broker === 1 && offset > 0))
      partition.codes.push(1)
      w.cluster.append("t", 0, numbers(5, 8))
      yield* reads(w, "t-0", 8)
      assert.isNull((yield* viewOf(w, "t-0"))?.problem)
      assert.deepStrictEqual(w.seen.get("t-0"), numbers(0, 8))
    }))

  it.effect("an idle partition returns to its leader when the preferred read replica expires", () =>
    Effect.gen(function*() {
      const settings = { "bootstrap.servers": "fake:1", "metadata.max.age.ms": 1_100 }
      const w = yield* world({ topics: { t: 2 }, brokers: 3 }, { settings })
      // Broker 2's fetches are out of step with those of broker 3, the read replica for broker 1's partition.
      w.cluster.at("t", 0).follower = 3
      yield* w.group.assign(at(0), at(1))
      yield* TestClock.adjust("200 millis")
      w.cluster.append("t", 1, ["a"])
      yield* reads(w, "t-1", 1)
      yield* TestClock.adjust("5 seconds")
      w.cluster.append("t", 0, ["b"])
      yield* reads(w, "t-0", 1)
    }))

  it.effect("a preferred read replica is used even if metadata.max.age.ms is 0", () =>
    Effect.gen(function*() {
      const w = yield* world(
        { topics: { t: 1 }, brokers: 2 },
        { settings: { "bootstrap.servers": "fake:1", "metadata.max.age.ms": 0 } }
      )
      w.cluster.at("t").follower = 2
      w.cluster.append("t", 0, ["a"])
      yield* w.group.assign(at(0))
      yield* reads(w, "t-0", 1)
    }))

  for (const fetchVersion of [4, 8, 12]) {
    it.effect(`works with brokers whose newest Fetch is version ${fetchVersion}`, () =>
      Effect.gen(function*() {
        const w = yield* world({ topics: { t: 2 }, fetchVersion })
        w.cluster.append("t", 0, numbers(0, 3))
        w.cluster.append("t", 1, ["a"])
        yield* w.group.assign(at(0), at(1))
        yield* reads(w, "t-0", 3)
        yield* reads(w, "t-1", 1)
        assert.isTrue(
          w.cluster.requests.filter(({ api }) => api === "Fetch").every(({ version }) => version === fetchVersion)
        )
      }))
  }
})

describe("log truncation", () => {
  /** Reads 10 records. An unclean leader election then replaces the last 4 with 6 others. */
  const truncated = (onSourceGap: "fail" | "continue") =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 2 }, brokers: 2 }, { onSourceGap })
      w.cluster.append("t", 0, numbers(0, 6))
      w.cluster.append("t", 0, numbers(6, 10))
      yield* w.group.assign(at(0), at(1))
      yield* reads(w, "t-0", 10)
      truncate(w.cluster.embedded.log("t", 0), 6)
      w.cluster.embedded.moveLeader("t", 0, 2)
      w.cluster.append("t", 0, ["x6", "x7", "x8", "x9", "x10", "x11"])
      return w
    })

  it.effect("stops the partition and reports the truncation offset, even if the position is within the new log", () =>
    Effect.gen(function*() {
      const w = yield* truncated("fail")
      yield* passUntil(() => w.cluster.requests.some(({ api }) => api === "OffsetForLeaderEpoch"), drain(w))
      w.cluster.append("t", 1, ["other"])
      yield* reads(w, "t-1", 1)
      const view = yield* viewOf(w, "t-0")
      assert.deepInclude(view?.problem, { _tag: "GapError", kind: "truncated", from: 10, to: 6, count: 4 })
      assert.deepStrictEqual(w.seen.get("t-0"), numbers(0, 10))
    }))

  for (const isTruncated of [true, false]) {
    for (const rewindTo of [null, 8]) {
      const when = `a paused partition is ${rewindTo === null ? "resumed" : "rewound"} after a leader change`
      it.effect(`is ${isTruncated ? "reported" : "not assumed"} when ${when}`, () =>
        Effect.gen(function*() {
          const w = yield* world({ topics: { t: 1 }, brokers: 2 }, { onSourceGap: "fail" })
          w.cluster.append("t", 0, numbers(0, 6))
          w.cluster.append("t", 0, numbers(6, 10))
          yield* w.group.assign(at(0))
          yield* reads(w, "t-0", 10)
          yield* w.consumer.pause([at(0)])
          yield* TestClock.adjust("2 seconds")
          if (isTruncated) truncate(w.cluster.embedded.log("t", 0), 6)
          w.cluster.embedded.moveLeader("t", 0, 2)
          w.cluster.append("t", 0, numbers(10, 16))
          const generation = w.pieces.at(-1)?.generation ?? -1
          if (rewindTo !== null) yield* w.consumer.rewind({ ...at(0), generation, offset: rewindTo })
          yield* w.consumer.resume([at(0)])
          yield* TestClock.adjust("5 seconds")
          yield* drain(w)
          const problem = (yield* viewOf(w, "t-0"))?.problem
          if (isTruncated) assert.deepInclude(problem, { kind: "truncated", from: rewindTo ?? 10, to: 6 })
          else assert.isNull(problem)
          assert.strictEqual(w.seen.get("t-0")?.at(-1), isTruncated ? "v9" : "v15")
        }))
    }
  }

  it.effect("is not reported while the leader may be stale, nor if its successor has the position", () =>
    Effect.gen(function*() {
      const source = yield* makeSource({ topics: { t: 1 }, brokers: 2 })
      const unconfirmed = new ConnectionError({ address: "b:1", kind: "timeout", outcome: "unsent", what: "is silent" })
      let confirm: Effect.Effect<void, ConnectionError> = Effect.fail(unconfirmed)
      const cluster = { ...yield* source.embedded.cluster("lane"), confirmBrokers: Effect.suspend(() => confirm) }
      source.append("t", 0, numbers(0, 5))
      const w = yield* world(source, { cluster, onSourceGap: "continue" })
      w.group.committed.set("t-0", { ...at(0), offset: 8, leaderEpoch: -1, metadata: "" })
      yield* w.group.assign(at(0))
      yield* TestClock.adjust("20 seconds")
      assert.strictEqual((yield* viewOf(w, "t-0"))?.waiting, unconfirmed.message)
      confirm = Effect.sync(() => {
        source.embedded.moveLeader("t", 0, 2)
        source.append("t", 0, numbers(5, 10))
      })
      yield* reads(w, "t-0", 2)
      assert.deepStrictEqual([w.seen.get("t-0"), w.gaps], [numbers(8, 10), []])
    }))

  it.effect("continue: rewinds to the truncation offset in a new generation and reports the gap", () =>
    Effect.gen(function*() {
      const w = yield* truncated("continue")
      const before = w.pieces.at(-1)
      yield* reads(w, "t-0", 16)
      assert.deepStrictEqual(w.seen.get("t-0")?.slice(10), ["x6", "x7", "x8", "x9", "x10", "x11"])
      assert.deepInclude(w.gaps[0], { kind: "truncated", from: 10, to: 6 })
      const late = { ...at(0), offset: 10, leaderEpoch: 1, generation: before?.generation ?? -1 }
      assert.strictEqual(yield* w.consumer.commit([late]), 1)
      yield* w.consumer.commit([{ ...late, offset: 8, generation: w.pieces.at(-1)?.generation ?? -1 }])
      assert.strictEqual((yield* w.consumer.flush).kind, "committed")
      assert.strictEqual(w.group.committed.get("t-0")?.offset, 8)
    }))
})

describe("start offsets", () => {
  const committed = (group: FakeMembership, offset: number, metadata: string, partition = 0) =>
    group.committed.set(`t-${partition}`, { ...at(partition), offset, leaderEpoch: -1, metadata })

  it.effect("reading starts at the committed offset", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 1 } }, {}, (group) => committed(group, 3, ""))
      w.cluster.append("t", 0, numbers(0, 5))
      yield* w.group.assign(at(0))
      yield* reads(w, "t-0", 2)
      assert.deepStrictEqual(w.seen.get("t-0"), ["v3", "v4"])
      assert.strictEqual(w.pieces[0]?.first, 3)
    }))

  it.effect("a topic recreated while no member ran is detected, even if the committed offset is in range", () =>
    Effect.gen(function*() {
      const w = yield* world(
        { topics: { t: 1 } },
        {},
        (group) => committed(group, 3, `topic.id=${Buffer.alloc(16, 99).toString("base64url")}`)
      )
      w.cluster.append("t", 0, numbers(0, 5))
      yield* w.group.assign(at(0))
      yield* TestClock.adjust("5 seconds")
      assert.deepInclude((yield* viewOf(w, "t-0"))?.problem, { _tag: "GapError", kind: "recreated", from: 3, to: 0 })
    }))

  it.effect("a committed offset with a topic id is used even if the brokers no longer report ids", () =>
    Effect.gen(function*() {
      const w = yield* world(
        { topics: { t: 1 }, fetchVersion: 12 },
        { onTopicRecreated: "continue" },
        (group) => committed(group, 3, `topic.id=${Buffer.alloc(16, 99).toString("base64url")}`)
      )
      w.cluster.append("t", 0, numbers(0, 5))
      yield* w.group.assign(at(0))
      yield* reads(w, "t-0", 2)
      assert.deepStrictEqual(w.seen.get("t-0"), ["v3", "v4"])
    }))

  it.effect("a recreated topic is read from the beginning if configured, while other gaps still stop the partition", () =>
    Effect.gen(function*() {
      const w = yield* world(
        { topics: { t: 2 } },
        { onTopicRecreated: "continue" },
        (group) => {
          committed(group, 3, `topic.id=${Buffer.alloc(16, 99).toString("base64url")}`)
          committed(group, 9, "", 1)
        }
      )
      w.cluster.append("t", 0, numbers(0, 5))
      w.cluster.append("t", 1, numbers(0, 5))
      yield* w.group.assign(at(0), at(1))
      yield* reads(w, "t-0", 5)
      assert.deepStrictEqual(w.seen.get("t-0"), numbers(0, 5))
      assert.deepInclude((yield* viewOf(w, "t-1"))?.problem, { _tag: "GapError", kind: "beyond" })
    }))

  it.effect("reading continues when a topic is recreated repeatedly with records queued", () =>
    Effect.gen(function*() {
      const options = { onTopicRecreated: "continue", maxBufferedBytes: () => 2_000 } as const
      const w = yield* world({ topics: { t: 1, u: 3 }, brokers: 3 }, options)
      yield* w.group.assign(at(0))
      for (let round = 0; round < 20; round++) {
        w.cluster.append("t", 0, numbers(10 * round, 10 * round + 10))
        // Fetched, and not polled.
        yield* TestClock.adjust("2 seconds")
        w.cluster.recreate("t")
        yield* TestClock.adjust("10 seconds")
        yield* drain(w)
      }
      // From here on, more brokers share the buffer limit.
      yield* w.group.assign(at(1, "u"), at(2, "u"))
      yield* TestClock.adjust("1 second")
      w.cluster.append("t", 0, ["last"])
      yield* passUntil(() => w.seen.get("t-0")?.at(-1) === "last", drain(w))
      assert.deepStrictEqual(w.seen.get("t-0"), [...numbers(0, 200), "last"])
    }))

  for (const days of ["36500", "9".repeat(17), "9".repeat(400)]) {
    it.effect(`by_duration:P${days.slice(0, 20)}D, which reaches before 1970, starts at the first record`, () =>
      Effect.gen(function*() {
        const settings = { "bootstrap.servers": "fake:1", "auto.offset.reset": `by_duration:P${days}D` }
        const w = yield* world({ topics: { t: 1 } }, { settings })
        w.cluster.append("t", 0, numbers(0, 5))
        yield* w.consumer.subscribe(["t"])
        yield* w.group.assign(at(0))
        yield* reads(w, "t-0", 5)
        assert.isNull((yield* viewOf(w, "t-0"))?.problem)
      }))
  }

  it.effect("latest: a partition added while no member ran is read from the beginning", () =>
    Effect.gen(function*() {
      const latest = { settings: { "bootstrap.servers": "fake:1", "auto.offset.reset": "latest" } }
      const first = yield* Effect.scoped(Effect.gen(function*() {
        const w = yield* world({ topics: { t: 1 } }, latest)
        w.cluster.append("t", 0, numbers(0, 5))
        yield* w.consumer.subscribe(["t"])
        yield* w.group.assign(at(0))
        yield* TestClock.adjust("5 seconds")
        return w.group
      }))
      assert.strictEqual(first.committed.get("t-0")?.offset, 5)
      const w = yield* world({ topics: { t: 2 } }, latest, (group, cluster) => {
        for (const [key, position] of first.committed) {
          group.committed.set(key, { ...position, metadata: position.metadata.replace(/topic.id=\S+ /, "") })
        }
        cluster.append("t", 0, numbers(0, 5))
        cluster.append("t", 1, ["new"])
      })
      yield* w.consumer.subscribe(["t"])
      yield* w.group.assign(at(1))
      // The start offset is committed immediately, because the first record may be a long time coming.
      yield* TestClock.adjust("5 seconds")
      assert.strictEqual(w.group.committed.get("t-1")?.offset, 0)
      yield* reads(w, "t-1", 1)
      assert.deepStrictEqual(w.seen.get("t-1"), ["new"])
    }))
})

describe("bounds and fairness", () => {
  it.effect("buffered bytes are bounded, with one request in flight per broker", () =>
    Effect.gen(function*() {
      const w = yield* world(
        { topics: { t: 4 } },
        { maxBufferedBytes: () => 2_000, settings: { "bootstrap.servers": "fake:1", "max.partition.fetch.bytes": 500 } }
      )
      for (let p = 0; p < 4; p++) for (let i = 0; i < 100; i++) w.cluster.append("t", p, ["x".repeat(100)])
      yield* w.group.assign(at(0), at(1), at(2), at(3))
      yield* TestClock.adjust("30 seconds")
      const pieces = yield* w.consumer.poll({ maxWaitMs: 0, maxBytes: 10_000_000 })
      const bytes = pieces.reduce((sum, piece) => sum + piece.bytes, 0)
      assert.isAtLeast(bytes, 500)
      assert.isAtMost(bytes, 2_000)
      assert.strictEqual(w.peakFetches(), 1)
    }))

  it.effect("a partition that always has more does not starve the others", () =>
    Effect.gen(function*() {
      const w = yield* world(
        { topics: { t: 3 } },
        {
          maxBufferedBytes: () => 4_000,
          settings: { "bootstrap.servers": "fake:1", "fetch.max.bytes": 600, "max.partition.fetch.bytes": 600 }
        }
      )
      for (let i = 0; i < 200; i++) w.cluster.append("t", 0, ["x".repeat(400)])
      for (let p = 1; p < 3; p++) w.cluster.append("t", p, ["y".repeat(5_000)])
      yield* w.group.assign(at(0), at(1), at(2))
      yield* passUntil(() => w.seen.has("t-1") && w.seen.has("t-2"), drain(w))
      assert.isBelow(w.seen.get("t-0")?.length ?? 0, 200)
    }))

  it.effect("poll respects maxBytes but returns at least one chunk", () =>
    Effect.gen(function*() {
      const w = yield* world(
        { topics: { t: 1 } },
        { settings: { "bootstrap.servers": "fake:1", "max.partition.fetch.bytes": 1 } }
      )
      for (let i = 0; i < 5; i++) w.cluster.append("t", 0, [`v${i}`])
      yield* w.group.assign(at(0))
      yield* TestClock.adjust("10 seconds")
      const sizes: Array<number> = []
      for (let i = 0; i < 5; i++) sizes.push((yield* w.consumer.poll({ maxWaitMs: 0, maxBytes: 1 })).length)
      assert.deepStrictEqual(sizes, [1, 1, 1, 1, 1])
    }))

  it.effect("a paused partition returns nothing, even if buffered, and resumes without loss or duplicates", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 2 } })
      w.cluster.append("t", 0, numbers(0, 3))
      yield* w.group.assign(at(0), at(1))
      yield* TestClock.adjust("2 seconds")
      yield* w.consumer.pause([at(0)])
      w.cluster.append("t", 0, numbers(3, 6))
      w.cluster.append("t", 1, ["other"])
      yield* reads(w, "t-1", 1)
      assert.isUndefined(w.seen.get("t-0"))
      yield* w.consumer.resume([at(0)])
      yield* reads(w, "t-0", 6)
      assert.deepStrictEqual(w.seen.get("t-0"), numbers(0, 6))
    }))
})

describe("a trickle of records", () => {
  /** Counts the requests needed for 100 records that arrive 5 ms apart while nothing polls. */
  const requestsFor = (gatherMs: number) =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 1 } }, { gatherMs })
      yield* w.group.assign(at(0))
      w.cluster.append("t", 0, numbers(0, 1))
      yield* reads(w, "t-0", 1)
      const before = w.cluster.requests.length
      for (let n = 1; n <= 100; n++) {
        w.cluster.append("t", 0, numbers(n, n + 1))
        yield* TestClock.adjust("5 millis")
      }
      yield* reads(w, "t-0", 101)
      assert.deepStrictEqual(w.seen.get("t-0"), numbers(0, 101))
      return w.cluster.requests.slice(before).filter(({ api }) => api === "Fetch").length
    })

  it.effect("is fetched in batches while earlier records wait to be polled", () =>
    Effect.gen(function*() {
      const alone = yield* requestsFor(0)
      const together = yield* requestsFor(20)
      assert.isAtMost(together, alone / 3)
    }))

  it.effect("is fetched in one batch shortly before an announced poll", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 1 } })
      yield* w.group.assign(at(0))
      w.cluster.append("t", 0, numbers(0, 1))
      yield* reads(w, "t-0", 1)
      let sent = 1
      const round = Effect.gen(function*() {
        yield* w.consumer.nextPollIn(100)
        for (let n = 0; n < 20; n++, sent++) {
          w.cluster.append("t", 0, numbers(sent, sent + 1))
          yield* TestClock.adjust("5 millis")
        }
        return (yield* w.consumer.poll({ maxWaitMs: 0, maxBytes: 1e6 })).at(-1)?.next ?? 0
      })
      yield* round
      const before = w.cluster.requests.length
      for (let n = 0; n < 10; n++) assert.isAtLeast(yield* round, sent - 4)
      assert.isAtMost(w.cluster.requests.slice(before).filter(({ api }) => api === "Fetch").length, 30)
    }))
})
