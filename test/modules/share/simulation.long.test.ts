/** Seeded simulation of share consumers on brokers that drop connections, evict sessions and move leaders. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Random } from "effect"
import { TestClock } from "effect/testing"
import { type Acquired, makeShareConsumer, type ShareConsumer } from "../../../src/share/consumer.ts"
import { shareAcknowledge } from "../../../src/kafka/wire/messages/shareAcknowledge.ts"
import { limitVersion } from "../../kit/embedded/intercept.ts"
import { HOUR_MS, withJumpingClock } from "../../kit/jumpingClock.ts"
import { type Fault, LOCK_MS, makeSource, type Source, TOPIC } from "./source.ts"

const LIMITS = { maxWaitMs: 300, maxBytes: 400_000, maxRecords: 15 } as const
const SETTINGS = { retryBackoffMs: 20, retryBackoffMaxMs: 200, requestTimeoutMs: 1000, closeTimeoutMs: 2000 } as const

/** Runs on virtual time until it ends. */
const inVirtualTime = <A, E, R>(effect: Effect.Effect<A, E, R>, limitMs: number) =>
  Effect.gen(function*() {
    const fiber = yield* Effect.forkChild(effect)
    for (let spent = 0; spent < limitMs && fiber.pollUnsafe() === undefined; spent += 500) yield* TestClock.adjust(500)
    if (fiber.pollUnsafe() === undefined) {
      // Its finalizers wait on virtual time as well.
      const stopping = yield* Effect.forkChild(Fiber.interrupt(fiber))
      for (let spent = 0; spent < 60_000 && stopping.pollUnsafe() === undefined; spent += 20) {
        yield* TestClock.adjust(20)
      }
      return yield* Effect.die(new Error(`not done after ${limitMs} ms of virtual time`))
    }
    return yield* Fiber.join(fiber)
  })

const member = (source: Source) =>
  makeShareConsumer({ cluster: source.cluster, groupId: "g", topics: [TOPIC], mode: "explicit", ...SETTINGS })

/** Processes records for a while, then accepts most and releases some. Returns the offsets that the broker confirmed. */
const work = (consumer: ShareConsumer, acquired: Acquired, confirmed: (offset: string) => void) =>
  Effect.gen(function*() {
    yield* Effect.sleep(yield* Random.nextIntBetween(0, 2500))
    const parts = []
    for (const { first, last } of acquired.ranges) {
      const middle = yield* Random.nextIntBetween(first, last)
      const type = (yield* Random.next) < 0.8 ? "accept" as const : "release" as const
      parts.push({ first, last: middle, type: "accept" as const }, { first: middle + 1, last, type })
    }
    for (const r of yield* consumer.acknowledge(acquired, parts.filter((p) => p.first <= p.last))) {
      if (r.outcome === "done" && r.type === "accept") {
        for (let o = r.first; o <= r.last; o++) confirmed(`${acquired.partition}:${o}`)
      }
    }
  })

/** Records whose first batch is so large that only one partition fits in a response. */
const LARGE = Buffer.alloc(LIMITS.maxBytes * 0.7)
LARGE.writeInt32BE(LARGE.length - 12, 8)

const scenario = (seed: string, records: Buffer | null = null, wayMs = 0) =>
  Effect.gen(function*() {
    const source = yield* makeSource([60, 45, 30, 30, 10])
    source.wayMs = wayMs
    source.bytes = records
    const confirmed = new Map<string, number>()
    let faults = 0
    const dice = yield* Random.nextIntBetween(3, 12)
    let countdown = dice
    const kinds: ReadonlyArray<Fault> = ["before", "after", "evict", "timeout"]
    source.fault = () => {
      if (faults >= 25 || --countdown > 0) return "none"
      countdown = 2 + ((dice * 7 + faults * 5) % 9)
      faults++
      return kinds[(faults + dice) % 4] as Fault
    }
    const confirm = (at: string) => {
      const [partition, offset] = at.split(":").map(Number) as [number, number]
      assert.strictEqual(
        source.records[partition]?.[offset]?.state,
        "acknowledged",
        `what the consumer says of ${at} is what the broker did`
      )
      confirmed.set(at, (confirmed.get(at) ?? 0) + 1)
    }
    const allAccepted = () => source.states().every((s) => s === "acknowledged")
    const run = (consumer: ShareConsumer) =>
      Effect.gen(function*() {
        while (!allAccepted()) {
          const got = yield* consumer.poll(LIMITS)
          const worked = Effect.forEach(got, (a) => work(consumer, a, confirm), { concurrency: "unbounded" })
          // Poll for the next records concurrently, as a lane does.
          yield* wayMs > 0 ? Effect.forkChild(worked) : worked
        }
      })
    const moves = Effect.gen(function*() {
      for (let i = 0; i < 6; i++) {
        yield* Effect.sleep(yield* Random.nextIntBetween(200, 1500))
        source.moveLeader(yield* Random.nextIntBetween(0, 2))
      }
    })
    const ids: Array<string> = []
    yield* Effect.scoped(Effect.gen(function*() {
      const members = [yield* member(source), yield* member(source)]
      ids.push(...members.map((m) => m.memberId))
      yield* Effect.all([...members.map(run), moves], { concurrency: "unbounded" })
    }))
    assert.isAbove(faults, 3, "faults were injected")
    assert.strictEqual(source.wrongEpochs, 0, "no request was out of turn")
    for (const id of ids) assert.strictEqual(source.heldBy(id), 0, "nothing is held after closing")
    assert.strictEqual(source.members.size, 0, "both have left")
    for (const [offset, times] of confirmed) assert.strictEqual(times, 1, `${offset} was confirmed once`)
  }).pipe(Random.withSeed(seed))

describe("share members on unreliable brokers", () => {
  for (let n = 0; n < 25; n++) {
    const seed = `share-${n}`
    it.effect(`every record is eventually accepted, and confirmed at most once: seed ${seed}`, () =>
      inVirtualTime(scenario(seed), 600_000))
    it.effect(`every record is accepted with partition rotation and prefetching: seed ${seed}`, () =>
      inVirtualTime(scenario(seed, LARGE), 600_000))
    it.effect(`every record is accepted with fetches pipelined after acknowledgements: seed ${seed}`, () =>
      inVirtualTime(scenario(seed, LARGE, 40), 600_000))
  }

  it.effect("a target outage of a hundred lock durations uses no delivery attempt", () =>
    inVirtualTime(
      Effect.scoped(Effect.gen(function*() {
        const source = yield* makeSource([10, 10])
        const consumer = yield* member(source)
        const other = yield* member(source)
        const got: Array<Acquired> = []
        while (got.reduce((sum, a) => sum + a.ranges.reduce((n, r) => n + r.last - r.first + 1, 0), 0) < 20) {
          got.push(...(yield* consumer.poll(LIMITS)))
        }
        for (let i = 0; i < 100; i++) {
          yield* Effect.sleep(LOCK_MS)
          assert.deepStrictEqual(yield* other.poll({ ...LIMITS, maxWaitMs: 10 }), [])
        }
        for (const a of got) {
          yield* consumer.acknowledge(a, a.ranges.map((r) => ({ first: r.first, last: r.last, type: "accept" })))
        }
        assert.isTrue(source.records.flat().every((e) => e.state === "acknowledged" && e.deliveries === 1))
        assert.isAtLeast(source.renewals, 100)
      })),
      600_000
    ))

  for (const [hours, way] of [[-1, "back"], [1, "forward"]] as const) {
    it.effect(`setting the wall clock ${way} an hour loses no lock and causes no stall`, () =>
      Effect.flatMap(makeSource([10]), (source) =>
        withJumpingClock((jump) =>
          inVirtualTime(
            Effect.scoped(Effect.gen(function*() {
              const consumer = yield* member(source)
              const got = yield* consumer.poll({ ...LIMITS, maxRecords: 5 })
              jump(hours * HOUR_MS)
              yield* Effect.sleep(LOCK_MS * 5)
              assert.isFalse(got.some(({ lost }) => lost))
              // Now in a back-off.
              let failures = 0
              source.fault = () => (failures++ < 3 ? "before" : "none")
              while (failures === 0) yield* consumer.poll({ ...LIMITS, maxWaitMs: 10 })
              jump(hours * HOUR_MS)
              let more: ReadonlyArray<Acquired> = []
              while (more.length === 0) more = yield* consumer.poll(LIMITS)
            })),
            60_000
          )
        )))
  }

  it.effect("without lock renewal, an outage of any length uses one delivery attempt per record", () =>
    inVirtualTime(
      Effect.scoped(Effect.gen(function*() {
        const source = yield* makeSource([10])
        limitVersion(source.embedded, shareAcknowledge, 1)
        const consumer = yield* member(source)
        const first = yield* consumer.poll(LIMITS)
        yield* Effect.sleep(LOCK_MS * 100)
        assert.isTrue(first[0]?.lost)
        const again = yield* consumer.poll(LIMITS)
        assert.deepStrictEqual(again[0]?.ranges, [{ first: 0, last: 9, deliveryCount: 2 }])
        yield* consumer.acknowledge(again[0] as Acquired, [{ first: 0, last: 9, type: "accept" }])
        assert.isTrue(source.states().every((s) => s === "acknowledged"))
      })),
      300_000
    ))

  it.effect("a missing response makes the broker release the records before their locks expire", () =>
    inVirtualTime(
      Effect.scoped(Effect.gen(function*() {
        const source = yield* makeSource([10], 3_600_000)
        const consumer = yield* member(source)
        let calls = 0
        source.fault = () => (++calls === 1 ? "timeout" : "none")
        let got: ReadonlyArray<Acquired> = []
        while (got.length === 0) got = yield* consumer.poll(LIMITS)
        assert.deepStrictEqual(got[0]?.ranges, [{ first: 0, last: 9, deliveryCount: 2 }])
      })),
      60_000
    ))

  it.effect("a queued release does not apply to records that were redelivered since", () =>
    inVirtualTime(
      Effect.scoped(Effect.gen(function*() {
        const source = yield* makeSource([10])
        const consumer = yield* member(source)
        const [first] = yield* consumer.poll(LIMITS)
        // The broker has lost some of the locks and rejects both ranges together.
        for (const entry of source.records[0]?.slice(5) ?? []) entry.state = "available"
        const parts = [{ first: 0, last: 3, type: "accept" }, { first: 4, last: 9, type: "release" }] as const
        const said = yield* Effect.forkChild(consumer.acknowledge(first as Acquired, parts), { startImmediately: true })
        const [again] = yield* consumer.poll(LIMITS)
        const words = (yield* Fiber.join(said)).map((word) => [word.first, word.last, word.outcome])
        assert.deepStrictEqual(words, [[0, 3, "done"], [4, 4, "done"], [5, 9, "lost"]])
        assert.deepStrictEqual(again?.held, [{ first: 5, last: 9 }])
        assert.strictEqual(source.heldBy(consumer.memberId), 5)
      })),
      60_000
    ))

  it.effect("closing at any moment leaves nothing locked, even during a pipelined fetch", () =>
    inVirtualTime(
      Effect.gen(function*() {
        for (let afterMs = 400; afterMs < 1_000; afterMs += 20) {
          const source = yield* makeSource([500], 3_600_000)
          Object.assign(source, { wayMs: 40, bytes: LARGE })
          yield* Effect.scoped(Effect.gen(function*() {
            const consumer = yield* member(source)
            const working = Effect.gen(function*() {
              while (true) {
                for (const one of yield* consumer.poll(LIMITS)) {
                  const parts = one.ranges.map((r) => ({ first: r.first, last: r.last, type: "accept" as const }))
                  yield* Effect.forkChild(consumer.acknowledge(one, parts))
                }
              }
            })
            yield* Effect.timeoutOption(working, afterMs)
          }))
          assert.isFalse(source.states().includes("acquired"), `closed after ${afterMs} ms`)
          assert.isTrue(source.states().includes("acknowledged"))
        }
      }),
      600_000
    ))

  it.effect("closing ends the session with each broker", () =>
    inVirtualTime(
      Effect.gen(function*() {
        const source = yield* makeSource([10, 10])
        yield* Effect.scoped(Effect.gen(function*() {
          const consumer = yield* member(source)
          while (source.sessions().length < 2) yield* consumer.poll(LIMITS)
        }))
        assert.deepStrictEqual([source.closes, source.sessions().length], [2, 0])
      }),
      60_000
    ))

  it.effect("the session is closed with a broker that no longer leads an assigned partition", () =>
    inVirtualTime(
      Effect.scoped(Effect.gen(function*() {
        const source = yield* makeSource([10])
        const consumer = yield* member(source)
        const accept = (got: ReadonlyArray<Acquired>) =>
          Effect.forEach(
            got,
            (a) => consumer.acknowledge(a, a.ranges.map((r) => ({ first: r.first, last: r.last, type: "accept" })))
          )
        yield* accept(yield* consumer.poll({ ...LIMITS, maxRecords: 4 }))
        source.moveLeader(0)
        while (
          !source.states().every((s) => s === "acknowledged")
        ) yield* accept(yield* consumer.poll(LIMITS))
        assert.deepStrictEqual(source.sessions(), [`${consumer.memberId}:2`])
      })),
      60_000
    ))

  it.effect("records acknowledged by a transaction are neither renewed nor released", () =>
    inVirtualTime(
      Effect.gen(function*() {
        const source = yield* makeSource([10])
        yield* Effect.scoped(Effect.gen(function*() {
          const consumer = yield* member(source)
          const [got] = yield* consumer.poll(LIMITS)
          yield* consumer.forget(got as Acquired, [{ first: 0, last: 9 }])
          assert.deepStrictEqual(consumer.holding().flatMap((a) => a.held), [])
          yield* Effect.sleep(LOCK_MS * 3)
          assert.strictEqual(source.renewals, 0)
        }))
      }),
      60_000
    ))
})
