/** KIP-1289 on the embedded cluster, with the real share consumer and binding. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { type Embedded, type EmbeddedOptions, makeEmbedded } from "../../kit/embedded/embedded.ts"
import { moveSharePartition } from "../../kit/embedded/model/sharePartition.ts"
import { type Acquired, makeShareConsumer, type ShareConsumer } from "../../../src/share/consumer.ts"
import type { ShareMember, StagedRange } from "../../../src/txn/binding.ts"
import { kip1289 } from "../../../src/txn/kip1289.ts"
import { defaultProducerSettings } from "../../../src/txn/producer/producerSettings.ts"
import { acquireProducerId } from "../../../src/txn/producer/initProducerId.ts"
import { encodeBatch } from "../../../src/kafka/wire/batch/records.ts"
import type { Cluster } from "../../../src/kafka/wire/cluster.ts"
import { SHARE_FEATURE, txnShareAcknowledge as api } from "../../../src/kafka/wire/protocol/kip1289.ts"

const GROUP = "g"
const IN = "in"
const OUT = "out"
const ID = "lane-0"
const LIMITS = { maxWaitMs: 300, maxBytes: 1_000_000, maxRecords: 100 }

/** Runs an effect while the test clock advances in small steps. */
const passing = <A, E, R>(effect: Effect.Effect<A, E, R>, stepMs = 50) =>
  Effect.gen(function*() {
    const fiber = yield* Effect.forkChild(effect)
    for (let i = 0; i < 20_000 && fiber.pollUnsafe() === undefined; i++) yield* TestClock.adjust(stepMs)
    return yield* Fiber.join(fiber)
  })

const output = (partition: number, value: string) => ({
  topic: OUT,
  partition,
  bytes: encodeBatch([{ offset: 0, timestamp: 1n, key: null, value: Buffer.from(value), headers: [] }], {
    codec: "none"
  })
})

const staged = (acquired: ReadonlyArray<Acquired>, type: StagedRange["type"] = "accept"): ReadonlyArray<StagedRange> =>
  acquired.flatMap(({ partition, ranges, topic, topicId }) =>
    ranges.map(({ first, last }) => ({ topic, topicId, partition, first, last, type }))
  )

const offsets = (acquired: ReadonlyArray<Acquired>): ReadonlyArray<string> =>
  acquired.flatMap(({ partition, ranges }) =>
    ranges.flatMap(({ first, last }) => Array.from({ length: last - first + 1 }, (_, n) => `${partition}:${first + n}`))
  ).toSorted()

/** Polls until this many records have arrived. */
const acquire = (consumer: ShareConsumer, count: number) =>
  Effect.gen(function*() {
    const got: Array<Acquired> = []
    for (let n = 0; offsets(got).length < count; n++) {
      if (n > 200) throw new Error(`only ${offsets(got).join(" ")} of ${count} came`)
      got.push(...(yield* consumer.poll(LIMITS)))
    }
    return got
  })

const states = (embedded: Embedded, partition = 0): ReadonlyArray<string> =>
  embedded.sharePartition(GROUP, IN, partition)?.records.map(({ offset, state }) => `${offset} ${state}`) ?? []
const start = (embedded: Embedded, partition = 0): number => embedded.sharePartition(GROUP, IN, partition)?.start ?? -1

const worker = (embedded: Embedded, name = ID, memberOf: (real: ShareMember) => ShareMember = (real) => real) =>
  Effect.gen(function*() {
    const cluster = yield* embedded.cluster(name)
    const consumer = yield* makeShareConsumer({ cluster, groupId: GROUP, topics: [IN], mode: "explicit" })
    const candidate = kip1289({
      hasOffsetMap: true,
      maySourceWrite: Effect.succeed(true),
      source: cluster,
      target: cluster,
      groupProtocol: "share",
      repairTransactionalId: "repair",
      transactionalId: () => name
    })
    const binding = yield* candidate.make({
      name: "0",
      member: () =>
        memberOf({
          groupId: GROUP,
          memberId: consumer.memberId,
          memberEpoch:
            [...embedded.state.shareGroups.get(GROUP)?.members.values() ?? []].find(({ id }) =>
              id === consumer.memberId
            )?.epoch ?? 0
        })
    })
    yield* binding.start
    return { consumer, binding, cluster }
  })

const setUp = (options: EmbeddedOptions = {}, partitions = 1, each = 4) =>
  Effect.gen(function*() {
    const embedded = yield* makeEmbedded({ kip1289: true, ...options })
    embedded.createTopic(IN, { partitions })
    embedded.createTopic(OUT, { partitions })
    embedded.configure("group", GROUP, {
      "share.auto.offset.reset": "earliest",
      "share.isolation.level": "read_committed"
    })
    for (let p = 0; p < partitions; p++) {
      embedded.append(IN, p, Array.from({ length: each }, (_, n) => ({ value: `${p}:${n}` })))
    }
    return embedded
  })

/** Writes an output and stages its source ranges. Leaves the transaction open. */
const opened = (of: Effect.Success<ReturnType<typeof worker>>, ranges: ReadonlyArray<StagedRange>) =>
  Effect.gen(function*() {
    const transaction = yield* of.binding.begin
    yield* transaction.produce([output(0, "copy")])
    // As a lane does: from here on the transaction owns them.
    yield* transaction.stage(ranges, [])
    return transaction
  })

const reason = (source: Cluster, target: Cluster) =>
  Effect.map(
    kip1289({
      hasOffsetMap: true,
      maySourceWrite: Effect.succeed(true),
      source,
      target,
      groupProtocol: "share",
      repairTransactionalId: "repair",
      transactionalId: () => ID
    })
      .support,
    (answer) => answer.supported ? "supported" : answer.reason
  )

describe("the KIP-1289 binding", () => {
  it.effect("a commit acknowledges the records once its marker is written", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp({ markerDelayMs: "manual" })
      const of = yield* passing(worker(embedded))
      const transaction = yield* passing(opened(of, staged(yield* passing(acquire(of.consumer, 4)))))
      assert.deepStrictEqual(yield* passing(transaction.commit), { kind: "committed" })
      assert.strictEqual(start(embedded), 0)
      embedded.releaseMarkers()
      assert.strictEqual(start(embedded), 4)
    })))

  it.effect("an abort redelivers the records with a higher delivery count", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp()
      const of = yield* passing(worker(embedded))
      const first = yield* passing(acquire(of.consumer, 4))
      const transaction = yield* passing(opened(of, staged(first)))
      yield* passing(transaction.abort)
      const again = yield* passing(acquire(of.consumer, 4))
      assert.deepStrictEqual(offsets(again), offsets(first))
      assert.deepStrictEqual(again.flatMap(({ ranges }) => ranges.map(({ deliveryCount }) => deliveryCount)), [2])
    })))

  it.effect("a commit archives rejected records and leaves unstaged ones acquired", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp()
      const of = yield* passing(worker(embedded))
      const [range] = staged(yield* passing(acquire(of.consumer, 4)))
      const transaction = yield* passing(
        opened(of, [{ ...range!, last: 0, type: "reject" }, { ...range!, first: 1, last: 1, type: "gap" }])
      )
      assert.deepStrictEqual(yield* passing(transaction.commit), { kind: "committed" })
      yield* TestClock.adjust(100)
      assert.strictEqual(start(embedded), 2)
      assert.deepStrictEqual(states(embedded).map((line) => line.toLowerCase()), ["2 acquired", "3 acquired"])
    })))

  it.effect("several partitions, led by several brokers, in one transaction", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp({ brokers: 3 }, 3)
      const of = yield* passing(worker(embedded))
      const transaction = yield* passing(opened(of, staged(yield* passing(acquire(of.consumer, 12)))))
      assert.deepStrictEqual(yield* passing(transaction.commit), { kind: "committed" })
      yield* TestClock.adjust(1_000)
      assert.deepStrictEqual([0, 1, 2].map((p) => start(embedded, p)), [4, 4, 4])
    })))

  for (const when of ["before", "after"] as const) {
    it.effect(`the leader stops ${when} the abort: the records are redelivered, nothing is acknowledged`, () =>
      Effect.scoped(Effect.gen(function*() {
        const embedded = yield* setUp({ brokers: 3 })
        const of = yield* passing(worker(embedded))
        const first = yield* passing(acquire(of.consumer, 4))
        const transaction = yield* passing(opened(of, staged(first)))
        const leader = embedded.state.topics.get(IN)!.partitions[0]!.leader
        if (when === "before") embedded.stopBroker(leader)
        yield* passing(transaction.abort)
        if (when === "after") embedded.stopBroker(leader)
        assert.deepStrictEqual(offsets(yield* passing(acquire(of.consumer, 4))), offsets(first))
        assert.strictEqual(start(embedded), 0)
      })))
  }

  it.effect("a fenced producer's acknowledgements never take effect", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp()
      const of = yield* passing(worker(embedded))
      const first = yield* passing(acquire(of.consumer, 4))
      const transaction = yield* passing(opened(of, staged(first)))
      const cluster = yield* embedded.cluster("other")
      yield* passing(
        acquireProducerId({ ...defaultProducerSettings, cluster, transactionalId: ID, purpose: "fence" })
      )
      assert.notStrictEqual((yield* passing(transaction.commit)).kind, "committed")
      assert.deepStrictEqual(offsets(yield* passing(acquire(of.consumer, 4))), offsets(first))
      assert.strictEqual(start(embedded), 0)
    })))

  it.effect("a stale member epoch aborts, and the retry acknowledges", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp()
      let stale = true
      const of = yield* passing(
        worker(embedded, ID, (real) => stale ? { ...real, memberEpoch: real.memberEpoch + 1 } : real)
      )
      const got = staged(yield* passing(acquire(of.consumer, 4)))
      const refused = yield* passing(Effect.flatMap(opened(of, got), (transaction) => transaction.commit))
      assert.strictEqual(refused.kind, "aborted")
      assert.match(JSON.stringify(refused), /STALE_MEMBER_EPOCH/)
      stale = false
      const outcome = yield* passing(Effect.flatMap(opened(of, got), (transaction) => transaction.commit))
      assert.deepStrictEqual(outcome, { kind: "committed" })
      yield* TestClock.adjust(100)
      assert.strictEqual(start(embedded), 4)
    })))

  for (const [code, why] of [[51, "markers are being written"], [16, "the group's state moves"]] as const) {
    it.effect(`a retriable error does not abort the transaction: ${why}`, () =>
      Effect.scoped(Effect.gen(function*() {
        const embedded = yield* setUp()
        const of = yield* passing(worker(embedded))
        const got = staged(yield* passing(acquire(of.consumer, 4)))
        const response = { throttleTimeMs: 0, errorCode: code, responses: [] }
        const refused = [1, 2, 3].map(() => embedded.control(api, () => ({ kind: "answer", response })))
        const outcome = yield* passing(Effect.flatMap(opened(of, got), (transaction) => transaction.commit))
        assert.isTrue(refused.every(({ used }) => used))
        assert.deepStrictEqual(outcome, { kind: "committed" })
      })))
  }

  it.effect("rejected ranges stay with the lane and are sent first next time", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp({ brokers: 2 }, 2)
      const of = yield* passing(worker(embedded))
      const got = staged(yield* passing(acquire(of.consumer, 8)))
      const old = embedded.state.topics.get(IN)?.partitions[1]?.leader
      const response = { throttleTimeMs: 0, errorCode: 35, responses: [] }
      embedded.faults(({ apiKey, brokerId }) =>
        apiKey === api.key && brokerId === old ? { kind: "answer", response } : null
      )
      const left = Effect.gen(function*() {
        const transaction = yield* opened(of, got)
        assert.match(JSON.stringify(yield* transaction.commit), /aborted.*UNSUPPORTED_VERSION/)
        return "left" in transaction ? transaction.left().map(({ partition }) => partition) : undefined
      })
      assert.deepStrictEqual(yield* passing(left), [1])
      assert.deepStrictEqual(yield* passing(left), [0, 1])
    })))

  it.effect("a successful response that lacks a partition aborts, and the lane keeps none of its ranges", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp()
      const of = yield* passing(worker(embedded))
      const got = staged(yield* passing(acquire(of.consumer, 4)))
      embedded.control(api, () => ({ kind: "answer", response: { throttleTimeMs: 0, errorCode: 0, responses: [] } }))
      const transaction = yield* passing(opened(of, got))
      assert.match(JSON.stringify(yield* passing(transaction.commit)), /aborted.*response does not include in-0/)
      // The broker may have staged them, so the lane must neither release nor retry them.
      assert.deepStrictEqual("left" in transaction ? transaction.left() : undefined, [])
      assert.strictEqual(start(embedded), 0)
    })))

  it.effect("a TxnShareAcknowledge request that was not sent is retried, and uses no delivery attempt", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp()
      const of = yield* passing(worker(embedded))
      const got = staged(yield* passing(acquire(of.consumer, 4)))
      const refused = embedded.control(api, () => ({ kind: "refuse" }))
      const outcome = yield* passing(Effect.flatMap(opened(of, got), (transaction) => transaction.commit))
      assert.deepStrictEqual([refused.used, outcome.kind], [true, "committed"])
    })))

  it.effect("a lost TxnShareAcknowledge response aborts: the records are redelivered", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp()
      const of = yield* passing(worker(embedded))
      const first = yield* passing(acquire(of.consumer, 4))
      const lost = embedded.control(
        api,
        () => ({ kind: "loseAnswer", then: "close" })
      )
      const outcome = yield* passing(Effect.flatMap(opened(of, staged(first)), (transaction) => transaction.commit))
      assert.isTrue(lost.used)
      assert.strictEqual(outcome.kind, "aborted")
      assert.deepStrictEqual(offsets(yield* passing(acquire(of.consumer, 4))), offsets(first))
    })))

  it.effect("it is supported in one cluster with the feature, and otherwise reports what is missing", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* makeEmbedded({ kip1289: true })
      const one = yield* embedded.cluster("worker")
      assert.strictEqual(yield* passing(reason(one, one)), "supported")
      const other = yield* (yield* makeEmbedded({ kip1289: true, clusterId: "another-cluster-0000" })).cluster(
        "worker"
      )
      assert.match(
        yield* passing(reason(one, other)),
        /are two clusters, and a Kafka transaction cannot span clusters/
      )
      const feature = embedded.state.features.get(SHARE_FEATURE)!
      embedded.state.features.set(SHARE_FEATURE, { ...feature, level: 2 })
      const late = yield* embedded.cluster("late")
      assert.match(yield* passing(reason(late, late)), /share.version is 2; acknowledgements in transactions need 3/)
    })))

  it.effect("it needs transaction.version 2, also if the feature is downgraded after the check", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp({ transactionVersion: 1 })
      const of = yield* passing(worker(embedded))
      assert.match(
        yield* passing(reason(of.cluster, of.cluster)),
        /transaction.version is 1; acknowledgements in transactions need 2/
      )
      assert.match((yield* passing(Effect.flip(of.binding.begin))).message, /does not use transaction.version 2/)
    })))

  it.effect.each(
    [
      { what: "all", count: 4, type: "accept" },
      { what: "all, which it would reject,", count: 4, type: "reject" },
      { what: "the first two", count: 2, type: "accept" }
    ] as const
  )(
    "a late member cannot commit its records once $what are mirrored",
    ({ count, type }) =>
      Effect.scoped(Effect.gen(function*() {
        const embedded = yield* setUp()
        const late = yield* passing(worker(embedded))
        const stale = staged(yield* passing(acquire(late.consumer, 4)), type)
        // A new leader knows no locks. It redelivers the records, and the member has the rest of them again.
        const shared = [...embedded.state.shareGroups.get(GROUP)!.partitions.values()][0]!
        moveSharePartition(shared)
        const [again] = staged(yield* passing(acquire(late.consumer, 4)))
        const first = yield* passing(opened(late, [{ ...again!, last: count - 1 }]))
        assert.deepStrictEqual(yield* passing(first.commit), { kind: "committed" })
        yield* TestClock.adjust(100)
        assert.strictEqual(start(embedded), count)

        const outcome = yield* passing(Effect.flatMap(opened(late, stale), (transaction) => transaction.commit))
        assert.match(JSON.stringify(outcome), /aborted.*has already passed some of its records of in-0/)
        yield* TestClock.adjust(100)
        assert.strictEqual(start(embedded), count)
        const { aborted, batches } = embedded.log(OUT, 0)
        assert.strictEqual(batches.filter(({ view }) => !view.isControl).length - aborted.length, 1)
      }))
  )

  it.effect.each([
    { what: "a stale member epoch is retried", errorCode: 113, kind: "committed" },
    { what: "a fenced producer aborts", errorCode: 47, kind: "aborted" },
    { what: "a response without the partition aborts", errorCode: 0, kind: "aborted" }
  ])("while the staging is confirmed, $what", ({ errorCode, kind }) =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* setUp()
      const of = yield* passing(worker(embedded))
      const got = staged(yield* passing(acquire(of.consumer, 4)))
      let requests = 0
      embedded.faults(({ apiKey }) =>
        apiKey === api.key && ++requests === 2 ? { kind: "answer", response: { errorCode, responses: [] } } : null
      )
      const outcome = yield* passing(Effect.flatMap(opened(of, got), (transaction) => transaction.commit))
      yield* TestClock.adjust(100)
      assert.deepStrictEqual([outcome.kind, start(embedded)], [kind, kind === "committed" ? 4 : 0])
    })))
})
