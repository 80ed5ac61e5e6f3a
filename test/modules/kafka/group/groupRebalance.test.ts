/** How the group consumer handles rebalances, commits and fatal errors, with a fake group in virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import type { GroupConsumerOptions } from "../../../../src/kafka/group/consumer.ts"
import { partitionKey } from "../../../../src/kafka/group/position.ts"
import type { TopicPartition } from "../../../../src/kafka/wire/partitionName.ts"
import { at, confirmAll, numbers, passUntil, reads, viewOf, type World, world } from "./world.ts"

describe("problems", () => {
  it.effect("corrupt record batches stop only their partition", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 2 } })
      w.cluster.at("t").garbage = Buffer.alloc(100, 7)
      w.cluster.append("t", 0, ["a"])
      w.cluster.append("t", 1, ["b"])
      yield* w.group.assign(at(0), at(1))
      yield* reads(w, "t-1", 1)
      assert.deepInclude((yield* viewOf(w, "t-0"))?.problem, {
        _tag: "SourceRecordError",
        topic: "t",
        partition: 0,
        offset: 0
      })
    }))

  it.effect("a missing topic ACL is reported and blocks only that topic until it is granted", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 1, u: 1 } })
      for (let i = 0; i < 4; i++) w.cluster.at("t").codes.push(29)
      w.cluster.append("t", 0, ["a"])
      w.cluster.append("u", 0, ["b"])
      yield* w.group.assign(at(0), at(0, "u"))
      yield* reads(w, "u-0", 1)
      assert.match((yield* viewOf(w, "t-0"))?.waiting ?? "", /t-0: TOPIC_AUTHORIZATION_FAILED/)
      yield* reads(w, "t-0", 1)
      assert.isNull((yield* viewOf(w, "t-0"))?.waiting)
    }))

  it.effect("a topic that cannot be described is reported and blocks no other", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 1, u: 1 } })
      w.cluster.hidden.add("t")
      w.cluster.append("t", 0, ["a"])
      w.cluster.append("u", 0, ["b"])
      yield* w.group.assign(at(0), at(0, "u"))
      yield* reads(w, "u-0", 1)
      assert.match((yield* viewOf(w, "t-0"))?.waiting ?? "", /topic t: TOPIC_AUTHORIZATION_FAILED/)
      w.cluster.hidden.clear()
      yield* reads(w, "t-0", 1)
    }))

  it.effect("a missing group ACL fails poll, and no more records are returned", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 2 } })
      w.cluster.at("t").codes.push(30)
      w.cluster.append("t", 1, ["b"])
      yield* w.group.assign(at(0), at(1))
      yield* TestClock.adjust("2 seconds")
      const error = yield* Effect.flip(w.consumer.poll({ maxWaitMs: 1_000, maxBytes: 1_000 }))
      assert.match(error.message, /GROUP_AUTHORIZATION_FAILED/)
    }))

  it.effect("a fatal membership error fails poll", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 1 } })
      yield* w.group.handlers?.failed(w.group.error("poll", 82)) ?? Effect.void
      const error = yield* Effect.flip(w.consumer.poll({ maxWaitMs: 1_000, maxBytes: 1_000 }))
      assert.strictEqual(error._tag, "MembershipError")
    }))
})

describe("rebalances and commits", () => {
  const start = (options: Partial<GroupConsumerOptions> = {}) =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 2, u: 1 } }, options)
      w.cluster.append("t", 0, numbers(0, 4))
      w.cluster.append("t", 1, numbers(0, 4))
      w.cluster.append("u", 0, numbers(0, 4))
      yield* w.group.assign(at(0), at(1), at(0, "u"))
      yield* reads(w, "t-0", 4)
      yield* reads(w, "t-1", 4)
      yield* reads(w, "u-0", 4)
      return w
    })

  it.effect("revocation runs the hook, commits what it confirmed, then releases the partition", () =>
    Effect.gen(function*() {
      const onRevoke = (partitions: ReadonlyArray<TopicPartition>) =>
        Effect.gen(function*() {
          w.group.events.push(`hook ${partitions.map(partitionKey).join(",")}`)
          yield* w.consumer.commit(
            w.pieces.filter((p) => p.partition === 0 && p.topic === "t").map((p) => ({
              topic: p.topic,
              partition: p.partition,
              offset: p.next,
              leaderEpoch: p.leaderEpoch,
              generation: p.generation
            }))
          )
        })
      const w: World = yield* start({ onRevoke })
      yield* w.group.revoke(at(0))
      assert.deepStrictEqual(w.group.events, ["hook t-0", "commit t-0=4", "given up t-0"])
      assert.strictEqual(yield* confirmAll(w), 1)
      w.cluster.append("t", 0, ["v4"])
      w.cluster.append("t", 1, ["v4"])
      yield* reads(w, "t-1", 5)
      assert.strictEqual(w.seen.get("t-0")?.length, 4)
    }))

  for (const how of ["revoked", "lost"] as const) {
    it.effect(`a partition that filled the buffer frees it for the others when it is ${how}`, () =>
      Effect.gen(function*() {
        const w = yield* world({ topics: { t: 2 } }, { maxBufferedBytes: () => 100 })
        w.cluster.append("t", 0, numbers(0, 50))
        yield* w.group.assign(at(0), at(1))
        yield* passUntil(() => w.cluster.fetched.some(({ key }) => key === "t-0"))
        // The buffer is full, so nothing more is fetched until a poll frees space.
        yield* TestClock.adjust("5 seconds")
        yield* how === "revoked" ? w.group.revoke(at(0)) : w.group.lose(at(0))
        w.cluster.append("t", 1, ["a"])
        yield* reads(w, "t-1", 1)
      }))
  }

  it.effect("offsets read before a topic is recreated are committed with the old topic id", () =>
    Effect.gen(function*() {
      const w = yield* start({ commitIntervalMs: 3_600_000 })
      yield* confirmAll(w)
      const old = w.cluster.topicId("t")
      const asked = w.cluster.requests.length
      w.cluster.recreate("t")
      // The consumer then knows only the new topic's id.
      w.cluster.cut(1)
      yield* passUntil(() => w.cluster.requests.slice(asked).some(({ api }) => api === "ListOffsets"))
      yield* w.group.revoke(at(0))
      assert.deepInclude(w.group.committed.get("t-0"), { offset: 4, metadata: `topic.id=${old} alone` })
    }))

  it.effect("offsets of a topic that was recreated while empty are committed with the new topic id", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 1 } }, { onTopicRecreated: "continue" })
      yield* w.group.assign(at(0))
      yield* passUntil(() => w.cluster.fetched.length > 0)
      w.cluster.recreate("t")
      w.cluster.append("t", 0, ["a"])
      yield* reads(w, "t-0", 1)
      yield* confirmAll(w)
      yield* w.consumer.flush
      assert.deepInclude(w.group.committed.get("t-0"), {
        offset: 1,
        metadata: `topic.id=${w.cluster.topicId("t")} alone`
      })
    }))

  it.effect("the commit before a revocation is retried once if the group is busy", () =>
    Effect.gen(function*() {
      const w = yield* start({ commitIntervalMs: 3_600_000 })
      yield* confirmAll(w)
      w.group.commitCodes.push(27)
      const revoking = yield* Effect.forkChild(w.group.revoke(at(0), at(1), at(0, "u")))
      yield* passUntil(() => revoking.pollUnsafe() !== undefined)
      assert.deepStrictEqual(w.group.events, [
        "commit t-0=4 t-1=4 u-0=4 refused 27",
        "commit t-0=4 t-1=4 u-0=4",
        "given up t-0,t-1,u-0"
      ])
    }))

  it.effect("a retriable error is reported until it clears", () =>
    Effect.gen(function*() {
      const w = yield* start()
      w.cluster.cut(1)
      yield* TestClock.adjust("5 seconds")
      assert.match((yield* viewOf(w, "t-0"))?.waiting ?? "", /connection refused/)
      w.cluster.mend(1)
      w.cluster.append("t", 0, ["v4"])
      yield* reads(w, "t-0", 5)
      assert.isNull((yield* viewOf(w, "t-0"))?.waiting)
    }))

  it.effect("a hanging hook times out and the partition is still released", () =>
    Effect.gen(function*() {
      const w = yield* start({ onRevoke: () => Effect.never })
      const fiber = yield* Effect.forkChild(w.group.revoke(at(0)))
      yield* TestClock.adjust("60 seconds")
      assert.isTrue(
        Exit.isSuccess(yield* Effect.exit(Effect.suspend(() => fiber.pollUnsafe() ?? Exit.fail("still there"))))
      )
      assert.isUndefined(yield* viewOf(w, "t-0"))
    }))

  it.effect("lost partitions are dropped without a commit", () =>
    Effect.gen(function*() {
      const w = yield* start({ commitIntervalMs: 3_600_000 })
      yield* confirmAll(w)
      yield* w.group.lose(at(0), at(1), at(0, "u"))
      yield* w.consumer.flush
      assert.deepStrictEqual(w.group.events, [])
    }))

  it.effect("confirmed positions are committed in the background, the latest of each partition", () =>
    Effect.gen(function*() {
      const w = yield* start({ commitIntervalMs: 1_000 })
      yield* confirmAll(w)
      yield* TestClock.adjust("1 seconds")
      assert.deepStrictEqual(w.group.events, ["commit t-0=4 t-1=4 u-0=4"])
      yield* TestClock.adjust("10 seconds")
      assert.strictEqual(w.group.events.length, 1)
    }))

  it.effect("reports changes in the partition count and the duration of each successful commit", () =>
    Effect.gen(function*() {
      const counts: Array<number> = []
      const commits: Array<number> = []
      const w = yield* start({
        commitIntervalMs: 3_600_000,
        onAssignment: (count) => void counts.push(count),
        onCommit: (seconds) => void commits.push(seconds)
      })
      yield* confirmAll(w)
      w.group.gate = Effect.sleep("250 millis")
      const flushing = yield* Effect.forkChild(w.consumer.flush)
      yield* TestClock.adjust("1 second")
      yield* Fiber.join(flushing)
      assert.deepStrictEqual(commits, [0.25])
      w.group.gate = Effect.void
      w.cluster.append("t", 0, ["more"])
      yield* reads(w, "t-0", 5)
      w.group.commitCodes.push(22)
      yield* confirmAll(w)
      yield* w.consumer.flush
      assert.strictEqual(commits.length, 1)
      yield* w.group.lose(at(1))
      yield* w.group.revoke(at(0), at(0, "u"))
      assert.deepStrictEqual(counts, [3, 2, 0])
    }))

  it.effect("a commit rejected by a rebalance does not fail poll", () =>
    Effect.gen(function*() {
      const w = yield* start({ commitIntervalMs: 3_600_000 })
      yield* confirmAll(w)
      w.group.commitCodes.push(22)
      assert.strictEqual((yield* w.consumer.flush).kind, "rebalanced")
      assert.deepStrictEqual(yield* w.consumer.poll({ maxWaitMs: 0, maxBytes: 1_000 }), [])
    }))

  it.effect("one topic that cannot be committed does not hold up the others", () =>
    Effect.gen(function*() {
      const w = yield* start({ commitIntervalMs: 3_600_000 })
      yield* confirmAll(w)
      const refuseU = (positions: ReadonlyArray<TopicPartition>) => positions.some(({ topic }) => topic === "u") ? 3 : 0
      w.group.commitCodes.push(refuseU, refuseU, refuseU)
      assert.strictEqual((yield* w.consumer.flush).kind, "later")
      assert.deepStrictEqual([...w.group.committed.keys()], ["t-0", "t-1"])
      assert.strictEqual((yield* w.consumer.flush).kind, "committed")
      assert.deepStrictEqual(w.group.events.at(-1), "commit u-0=4")
    }))

  it.effect("partitions lost during a topic-by-topic commit are not committed under the next assignment", () =>
    Effect.gen(function*() {
      const w = yield* start({ commitIntervalMs: 3_600_000 })
      yield* confirmAll(w)
      const loseU = () => {
        Effect.runSync(w.group.lose(at(0, "u")))
        Effect.runSync(w.group.assign(at(0, "u")))
        return 0
      }
      w.group.commitCodes.push(3, loseU)
      yield* w.consumer.flush
      assert.deepStrictEqual([...w.group.committed.keys()], ["t-0", "t-1"])
    }))

  it.effect("an unavailable coordinator is not retried topic by topic", () =>
    Effect.gen(function*() {
      const w = yield* start({ commitIntervalMs: 3_600_000 })
      yield* confirmAll(w)
      w.group.commitCodes.push(14)
      assert.strictEqual((yield* w.consumer.flush).kind, "later")
      assert.strictEqual(w.group.events.length, 1)
    }))

  it.effect("only one commit is in flight, and later confirmations go into the next", () =>
    Effect.gen(function*() {
      const w = yield* start({ commitIntervalMs: 3_600_000 })
      const gate = yield* Deferred.make<void>()
      w.group.gate = Deferred.await(gate)
      yield* confirmAll(w)
      const first = yield* Effect.forkChild(w.consumer.flush, { startImmediately: true })
      w.cluster.append("t", 0, ["v4"])
      yield* reads(w, "t-0", 5)
      yield* confirmAll(w)
      const second = yield* Effect.forkChild(w.consumer.flush, { startImmediately: true })
      assert.deepStrictEqual(w.group.events, [])
      yield* Deferred.succeed(gate, undefined)
      yield* passUntil(() => first.pollUnsafe() !== undefined && second.pollUnsafe() !== undefined)
      assert.deepStrictEqual(w.group.events, ["commit t-0=4 t-1=4 u-0=4", "commit t-0=5"])
    }))

  it.effect("closing commits what is confirmed, and then leaves the group", () =>
    Effect.gen(function*() {
      const events = yield* Effect.scoped(Effect.gen(function*() {
        const w = yield* start({ commitIntervalMs: 3_600_000 })
        yield* confirmAll(w)
        return w.group.events
      }))
      assert.deepStrictEqual(events, ["commit t-0=4 t-1=4 u-0=4", "left"])
    }))

  it.effect("closing while the group rebalances: the last commit is tried until the rebalance is over", () =>
    Effect.gen(function*() {
      const closing = yield* Effect.forkChild(Effect.scoped(Effect.gen(function*() {
        const w = yield* start({ commitIntervalMs: 3_600_000 })
        yield* confirmAll(w)
        w.group.commitCodes.push(22, 27)
        return w.group.events
      })))
      yield* passUntil(() => closing.pollUnsafe() !== undefined)
      const all = "commit t-0=4 t-1=4 u-0=4"
      assert.deepStrictEqual(yield* Fiber.join(closing), [`${all} refused 22`, `${all} refused 27`, all, "left"])
    }))

  it.effect("closing times out if the group stays busy", () =>
    Effect.gen(function*() {
      const closing = yield* Effect.forkChild(Effect.scoped(Effect.gen(function*() {
        const w = yield* start({ commitIntervalMs: 3_600_000, closeTimeoutMs: 2_000 })
        yield* confirmAll(w)
        for (let i = 0; i < 100; i++) w.group.commitCodes.push(27)
        return w.group.events
      })))
      yield* passUntil(() => closing.pollUnsafe() !== undefined)
      assert.strictEqual((yield* Fiber.join(closing)).at(-1), "left")
    }))

  it.effect("confirming an offset that poll never returned is a defect", () =>
    Effect.gen(function*() {
      const w = yield* start()
      const exit = yield* Effect.exit(
        w.consumer.commit([{
          ...at(0),
          offset: 5,
          leaderEpoch: 0,
          generation: w.pieces.find((p) => p.topic === "t" && p.partition === 0)?.generation ?? -1
        }])
      )
      assert.isTrue(Exit.hasDies(exit))
    }))
})
