import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Logger, Random } from "effect"
import { TestClock } from "effect/testing"
import { makeShareConsumer, type ShareEvent } from "../../../src/share/consumer.ts"
import { newMemberId } from "../../../src/kafka/wire/client/heartbeats.ts"
import { passing } from "../../kit/passing.ts"
import { makeSource, TOPIC } from "./source.ts"

const given = (codes: ReadonlyArray<number>, joinTimeoutMs = 5000, records = 5) =>
  Effect.gen(function*() {
    const source = yield* makeSource([records])
    source.embedded.configure("group", "g", { "share.heartbeat.interval.ms": "1000" })
    source.heartbeatCodes.push(...codes)
    const events: Array<ShareEvent> = []
    const make = makeShareConsumer({
      cluster: source.cluster,
      groupId: "g",
      topics: [TOPIC],
      mode: "explicit",
      joinTimeoutMs,
      onEvent: (e) => events.push(e)
    })
    return { source, events, make }
  })
const LIMITS = { maxWaitMs: 100, maxBytes: 1000, maxRecords: 10 } as const

describe("share group membership", () => {
  for (
    const [code, reason, words] of [
      [35, "unsupported", /no share groups.*use group\.protocol: consumer/],
      [81, "full", /group\.share\.max\.size/],
      [30, "authorization", /may not READ the group/],
      [42, "refused", /INVALID_REQUEST/],
      [69, "refused", /another group\.id/]
    ] as const
  ) {
    it.effect(`a join rejected with ${code} fails with a remedy`, () =>
      Effect.gen(function*() {
        const { make } = yield* given([code])
        const error = yield* Effect.flip(Effect.scoped(make))
        assert.strictEqual(error._tag, "ShareError")
        assert.strictEqual(error._tag === "ShareError" ? error.reason : "", reason)
        assert.match(error.message, words)
      }))
  }

  it.effect("a join waits for an ACL that reaches the coordinator late", () =>
    Effect.scoped(Effect.gen(function*() {
      const { make } = yield* given([29, 29, 29])
      assert.isAbove((yield* passing(make)).memberEpoch(), 0)
    })))

  it.effect("a join names the missing ACL if it never arrives", () =>
    Effect.gen(function*() {
      const { source, make } = yield* given([], 60_000)
      source.denied = TOPIC
      const error = yield* passing(Effect.flip(Effect.scoped(make)))
      assert.match(error.message, /DESCRIBE/)
    }))

  it.effect("the member stays in the group while a subscribed topic is denied, and resends the subscription until it is allowed", () =>
    Effect.scoped(Effect.gen(function*() {
      const { events, source, make } = yield* given([])
      const consumer = yield* make
      yield* TestClock.adjust(6_000)
      source.denied = "late"
      yield* consumer.subscribe([TOPIC, "late"])
      yield* TestClock.adjust(120_000)
      const tries = () =>
        source.heartbeats.filter((beat) => beat.subscribedTopicNames?.includes("late") === true).length
      assert.isAtMost(tries(), 10)
      source.denied = ""
      const inVain = tries()
      yield* TestClock.adjust(70_000)
      assert.include(source.members.get(consumer.memberId).topics, "late")
      assert.strictEqual(tries(), inVain + 2, "the accepted subscription, and a full heartbeat a minute later")
      yield* passing(consumer.poll(LIMITS))
      assert.deepStrictEqual(events.filter(({ kind }) => kind === "fenced" || kind === "joined").length, 1)
    })).pipe(Effect.provide(Logger.layer([]))))

  it.effect("a moving or loading coordinator is rediscovered and retried", () =>
    Effect.scoped(Effect.gen(function*() {
      const { source, make } = yield* given([16, 15, 14])
      const fiber = yield* Effect.forkChild(make)
      yield* TestClock.adjust(2000)
      const consumer = yield* Fiber.join(fiber)
      assert.isAbove(consumer.memberEpoch(), 0)
      assert.strictEqual(source.coordinatorLookups, 1 + 3)
    })))

  it.effect("a join that never succeeds times out with an explanation", () =>
    Effect.gen(function*() {
      const { make } = yield* given(new Array<number>(1000).fill(14))
      const fiber = yield* Effect.forkChild(Effect.flip(Effect.scoped(make)))
      yield* TestClock.adjust(30_000)
      assert.match((yield* Fiber.join(fiber)).message, /did not let the member join within 5 s: .*LOAD_IN_PROGRESS/)
    }))

  it.effect.each([{ failures: 4, lines: 0 }, { failures: 12, lines: 2 }])(
    "$failures failed heartbeats in a row are logged in $lines lines",
    ({ failures, lines }) => {
      const logged: Array<string> = []
      return Effect.scoped(Effect.gen(function*() {
        const { source, make } = yield* given([])
        yield* make
        source.heartbeatCodes.push(...new Array<number>(failures).fill(15))
        yield* TestClock.adjust(120_000)
        assert.lengthOf(logged, lines)
        if (lines > 0) assert.match(logged.join("\n"), /COORDINATOR_NOT_AVAILABLE.*keeps retrying\n.*succeed again/)
      })).pipe(Effect.provide(Logger.layer([Logger.make(({ message }) => void logged.push(String(message)))])))
    }
  )

  for (const code of [25, 110, 69]) {
    it.effect(`after ${code}, the member rejoins with epoch 0, the same id and topics, and keeps its records`, () =>
      Effect.scoped(Effect.gen(function*() {
        const { events, source, make } = yield* given([])
        const consumer = yield* make
        const polled = yield* Effect.forkChild(consumer.poll(LIMITS))
        yield* TestClock.adjust(200)
        const [held] = yield* Fiber.join(polled)
        source.embedded.configure("group", "g", { "share.record.lock.duration.ms": "60000" })
        source.heartbeatCodes.push(code)
        yield* TestClock.adjust(1500)
        const rejoin = source.heartbeats.findLast((h) => h.memberEpoch === 0)
        assert.deepStrictEqual(rejoin?.subscribedTopicNames, [TOPIC])
        assert.deepStrictEqual(events.filter((e) => e.kind === "fenced" || e.kind === "joined").map((e) => e.kind), [
          "joined",
          "fenced",
          "joined"
        ])
        assert.isFalse(held?.lost)
      })))
  }

  it.effect("a new member sends heartbeats rapidly at first, then at the group's interval", () =>
    Effect.scoped(Effect.gen(function*() {
      const { source, make } = yield* given([])
      yield* make
      yield* TestClock.adjust(250)
      assert.isAbove(source.heartbeats.length, 3)
      yield* TestClock.adjust(60_000)
      const settled = source.heartbeats.length
      yield* TestClock.adjust(10_000)
      assert.isAtMost(source.heartbeats.length - settled, 10)
    })))

  it.effect("the subscription is sent on join and on change, not with every heartbeat", () =>
    Effect.scoped(Effect.gen(function*() {
      const { source, make } = yield* given([])
      const consumer = yield* make
      yield* TestClock.adjust(10_000)
      yield* consumer.subscribe([TOPIC, "payments"])
      yield* TestClock.adjust(10_000)
      const sent = source.heartbeats.map((h) => h.subscribedTopicNames).filter((t) => t !== null)
      assert.deepStrictEqual(sent, [[TOPIC], [TOPIC, "payments"]])
      assert.isAbove(source.heartbeats.length, 10)
    })))

  it.effect("a fatal heartbeat error fails the waiting poll and the next one", () =>
    Effect.scoped(Effect.gen(function*() {
      const { source, make } = yield* given([])
      const consumer = yield* make
      yield* Effect.forkChild(Effect.ignore(consumer.poll(LIMITS)))
      yield* TestClock.adjust(200)
      const waiting = yield* Effect.forkChild(Effect.flip(consumer.poll({ ...LIMITS, maxWaitMs: 60_000 })))
      source.heartbeatCodes.push(30)
      yield* TestClock.adjust(2000)
      assert.match((yield* Fiber.join(waiting)).message, /may not READ/)
      assert.match((yield* Effect.flip(consumer.poll(LIMITS))).message, /may not READ/)
    })))

  it.effect("a request that cannot be encoded fails the consumer with the cause", () =>
    Effect.gen(function*() {
      const { events, make } = yield* given([])
      const fetching = yield* make
      const polled = yield* Effect.forkChild(Effect.flip(fetching.poll({ ...LIMITS, maxBytes: 1.5 })))
      yield* TestClock.adjust(1_000)
      assert.match((yield* Fiber.join(polled)).message, /ShareFetchRequest.*maxBytes is 1.5/)
      assert.isFalse(events.some(({ kind }) => kind === "lost"))
      const staying = yield* make
      yield* staying.subscribe([7 as never])
      yield* TestClock.adjust(1_000)
      assert.match((yield* Effect.flip(staying.poll(LIMITS))).message, /ShareGroupHeartbeatRequest/)
    }))

  it.effect("fetch wait times are sent as whole milliseconds", () =>
    Effect.gen(function*() {
      const { events, make } = yield* given([], 5000, 0)
      const consumer = yield* make
      const waiting = yield* Effect.forkChild(consumer.poll({ ...LIMITS, maxWaitMs: 9.25 }))
      yield* TestClock.adjust(1_000)
      assert.deepStrictEqual(yield* Fiber.join(waiting), [])
      assert.deepStrictEqual(events.filter(({ kind }) => kind === "sessionLost"), [])
    }))

  it.effect("the member leaves when its scope closes", () =>
    Effect.gen(function*() {
      const { source, make } = yield* given([])
      yield* Effect.scoped(make)
      assert.strictEqual(source.heartbeats.at(-1)?.memberEpoch, -1)
      assert.strictEqual(source.members.size, 0)
    }))

  it.effect("member ids are distinct UUIDs determined by the random seed", () =>
    Effect.gen(function*() {
      const make = Effect.all([newMemberId, newMemberId])
      const [a, b] = yield* make.pipe(Random.withSeed("1"))
      assert.match(a, /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/)
      assert.notStrictEqual(a, b)
      assert.deepStrictEqual(yield* make.pipe(Random.withSeed("1")), [a, b])
    }))
})
