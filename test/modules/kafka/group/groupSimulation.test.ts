/**
 * A consumer under random faults in virtual time: leaders move, brokers vanish, partitions are paused, revoked, lost
 * and assigned again, commits fail; a pipeline confirms a random part of what it was given. fast-check prints the seed
 * and the shortest steps that fail.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import { TestClock } from "effect/testing"
import * as fc from "fast-check"
import { type GroupConsumer, makeGroupConsumer } from "../../../../src/kafka/group/consumer.ts"
import { partitionKey } from "../../../../src/kafka/group/position.ts"
import type { Fetched } from "../../../../src/kafka/group/consumerState.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { appendBatch, appendMarker } from "../../../kit/embedded/model/partitionLog.ts"
import { FakeMembership } from "./fakeMembership.ts"
import { makeSource, type Source } from "./source.ts"
import { passing } from "../../../kit/passing.ts"
import { encodeBatch } from "../../../kit/batches.ts"

const PARTITIONS = 3
const partition = fc.nat(PARTITIONS - 1)
const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant("append" as const),
      partition,
      count: fc.integer({ min: 1, max: 5 }),
      producer: fc.integer({ min: -1, max: 2 })
    })
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constantFrom("commit" as const, "abort" as const),
      partition,
      producer: fc.integer({ min: 1, max: 2 })
    })
  },
  {
    weight: 6,
    arbitrary: fc.record({ kind: fc.constant("poll" as const), maxBytes: fc.integer({ min: 1, max: 2_000 }) })
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("confirm" as const), share: fc.double({ min: 0, max: 1, noNaN: true }) })
  },
  { weight: 6, arbitrary: fc.record({ kind: fc.constant("pass" as const), ms: fc.integer({ min: 1, max: 3_000 }) }) },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constant("move" as const), partition, leader: fc.integer({ min: 1, max: 3 }) })
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom("pause" as const, "resume" as const), partition }) },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constantFrom("revoke" as const, "lose" as const, "assign" as const), partition })
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constantFrom("cut" as const, "mend" as const),
      broker: fc.integer({ min: 1, max: 3 })
    })
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("refuseCommit" as const), code: fc.constantFrom(22, 14, -195) })
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("fetchCode" as const),
      partition,
      code: fc.constantFrom(6, 9, 56, 75, 78, -1)
    })
  }
)
type Step = typeof step extends fc.Arbitrary<infer A> ? A : never

/** The pipeline downstream of the consumer. It also checks the records it receives. */
class Judge {
  readonly cluster: Source
  readonly group = new FakeMembership()
  readonly owned = new Set<number>()
  /** Paused partitions of the current assignment. A pause ends with the assignment. */
  readonly paused = new Set<number>()
  readonly given: Array<Fetched> = []
  readonly seen = new Map<string, string>()
  /** Per partition: what the pipeline has confirmed, highest. */
  readonly confirmed = new Map<string, number>()
  /** What a read_committed consumer must see, like `seen`. */
  readonly visible = new Map<string, string>()
  /** The records of open transactions, by partition and producer. */
  readonly #open = new Map<string, ReadonlyArray<readonly [string, string]>>()
  #n = 0

  constructor(cluster: Source) {
    this.cluster = cluster
  }

  take(pieces: ReadonlyArray<Fetched>): void {
    for (const piece of pieces) {
      const key = partitionKey(piece)
      assert.isFalse(this.paused.has(piece.partition), `${key} is paused`)
      assert.isTrue(this.owned.has(piece.partition), `${key} is not ours`)
      const before = this.given.findLast((other) => other.generation === piece.generation)
      if (before !== undefined) assert.strictEqual(piece.first, before.next, `${key}: pieces are contiguous`)
      else {
        assert.strictEqual(
          piece.first,
          this.group.committed.get(key)?.offset ?? 0,
          `${key}: starts at what is committed`
        )
      }
      this.given.push(piece)
      let last = piece.first - 1
      for (const batch of piece.batches) {
        for (const { offset, value } of decodeRecords(batch)) {
          if (offset < piece.first) continue
          assert.isAbove(offset, last, "records are in order")
          last = offset
          this.seen.set(`${key}@${offset}`, String(value))
        }
      }
      assert.isBelow(last, piece.next)
    }
  }

  confirm(consumer: GroupConsumer, share: number): Effect.Effect<void> {
    const count = Math.floor(this.given.length * share)
    const done = this.given.slice(0, count)
    for (const piece of done) {
      const key = partitionKey(piece)
      this.confirmed.set(key, Math.max(this.confirmed.get(key) ?? 0, piece.next))
    }
    return Effect.asVoid(
      consumer.commit(
        done.map((p) => ({
          topic: p.topic,
          partition: p.partition,
          offset: p.next,
          leaderEpoch: p.leaderEpoch,
          generation: p.generation
        }))
      )
    )
  }

  #logOf(partition: number) {
    const { leaderEpoch, log } = this.cluster.embedded.state.topics.get("t").partitions[partition]
    return { log, options: { leaderEpoch, nowMs: 0, logAppendTime: false } }
  }

  /** Appends one batch: in the producer's transaction if its id is positive. */
  append(partition: number, count: number, producerId: number): void {
    const values = Array.from({ length: count }, () => `v${this.#n++}`)
    const records = values.map((value, offset) => ({
      offset,
      timestamp: 0n,
      key: null,
      value: Buffer.from(value),
      headers: []
    }))
    const producer = producerId > 0 ? { producerId, producerEpoch: 0, transactional: true } : {}
    const { log, options } = this.#logOf(partition)
    const base = appendBatch(log, encodeBatch(records, { codec: "none", ...producer }), options)
    const written = values.map((value, n) => [`t-${partition}@${base + n}`, value] as const)
    const key = `${partition}/${producerId}`
    if (producerId > 0) this.#open.set(key, [...this.#open.get(key) ?? [], ...written])
    else for (const entry of written) this.visible.set(...entry)
    this.cluster.embedded.wake()
  }

  endTransaction(partition: number, producerId: number, committed: boolean): void {
    const written = this.#open.get(`${partition}/${producerId}`)
    if (written === undefined) return
    this.#open.delete(`${partition}/${producerId}`)
    const { log, options } = this.#logOf(partition)
    appendMarker(log, { producerId, epoch: 0, committed, transactionVersion: 1 }, options)
    if (committed) { for (const entry of written) this.visible.set(...entry) }
    this.cluster.embedded.wake()
  }

  checkCommits(): void {
    for (const [key, { offset }] of this.group.committed) {
      assert.isAtMost(offset, this.confirmed.get(key) ?? 0, `${key}: nothing is committed that was not confirmed`)
    }
  }
}

const act = (judge: Judge, consumer: GroupConsumer, one: Step): Effect.Effect<void, unknown> => {
  const { cluster, group } = judge
  switch (one.kind) {
    case "append":
      return Effect.sync(() => judge.append(one.partition, one.count, one.producer))
    case "commit":
    case "abort":
      return Effect.sync(() => judge.endTransaction(one.partition, one.producer, one.kind === "commit"))
    case "poll":
      return Effect.map(consumer.poll({ maxWaitMs: 0, maxBytes: one.maxBytes }), (pieces) => judge.take(pieces))
    case "confirm":
      return judge.confirm(consumer, one.share)
    case "pass":
      return TestClock.adjust(one.ms)
    case "move":
      return Effect.sync(() => cluster.embedded.moveLeader("t", one.partition, one.leader))
    case "pause":
      if (!judge.owned.has(one.partition)) return Effect.void
      judge.paused.add(one.partition)
      return consumer.pause([{ topic: "t", partition: one.partition }])
    case "resume":
      judge.paused.delete(one.partition)
      return consumer.resume([{ topic: "t", partition: one.partition }])
    case "revoke":
    case "lose":
      if (!judge.owned.delete(one.partition)) return Effect.void
      judge.paused.delete(one.partition)
      // The last commit may be retried after a delay, so advance the clock until it completes.
      return passing(group[one.kind]({ topic: "t", partition: one.partition }), 20)
    case "assign":
      if (judge.owned.has(one.partition)) return Effect.void
      judge.owned.add(one.partition)
      return group.assign({ topic: "t", partition: one.partition })
    case "cut":
      return Effect.sync(() => cluster.cut(one.broker))
    case "mend":
      return Effect.sync(() => cluster.mend(one.broker))
    case "refuseCommit":
      return Effect.sync(() => void group.commitCodes.push(one.code))
    case "fetchCode":
      return Effect.sync(() => void cluster.at("t", one.partition).codes.push(one.code))
  }
}

const simulate = (steps: ReadonlyArray<Step>): Effect.Effect<void, unknown, Scope.Scope> =>
  Effect.gen(function*() {
    const judge = new Judge(yield* makeSource({ topics: { t: PARTITIONS }, brokers: 3 }))
    const { cluster, group } = judge
    const consumer = yield* makeGroupConsumer({
      cluster: yield* cluster.embedded.cluster("lane"),
      settings: { "bootstrap.servers": "fake:1", "max.partition.fetch.bytes": 300 },
      groupId: "g",
      protocol: "classic",
      name: "lane",
      maxBufferedBytes: () => 1_500,
      membership: group.make
    })
    for (const one of steps) {
      yield* act(judge, consumer, one)
      judge.checkCommits()
    }
    // With faults disabled, every record must arrive.
    for (const broker of [1, 2, 3]) cluster.mend(broker)
    group.commitCodes.length = 0
    for (let p = 0; p < PARTITIONS; p++) {
      yield* act(judge, consumer, { kind: "resume", partition: p })
      yield* act(judge, consumer, { kind: "assign", partition: p })
      for (const producer of [1, 2]) judge.endTransaction(p, producer, true)
    }
    const ends = () => Array.from({ length: PARTITIONS }, (_, p) => cluster.embedded.log("t", p).endOffset)
    const reached = () => ends().every((end, p) => (group.committed.get(`t-${p}`)?.offset ?? 0) === end)
    for (let round = 0; round < 400 && !reached(); round++) {
      judge.take(yield* consumer.poll({ maxWaitMs: 0, maxBytes: 5_000 }))
      yield* judge.confirm(consumer, 1)
      judge.checkCommits()
      yield* TestClock.adjust("250 millis")
    }
    assert.isTrue(
      reached(),
      `committed ${JSON.stringify([...group.committed.values()].map((p) => p.offset))} of ${JSON.stringify(ends())}`
    )
    assert.deepStrictEqual(judge.seen, judge.visible, "every visible record was given, and nothing else")
  })

describe("a consumer under random faults", () => {
  it("loses nothing, keeps the order, and never commits more than what was confirmed", async () => {
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 5, maxLength: 80, size: "max" }),
        (steps) =>
          Effect.runPromise(
            simulate([{ kind: "assign", partition: 0 }, { kind: "assign", partition: 1 }, ...steps]).pipe(
              Effect.scoped,
              Effect.provide(TestClock.layer())
            )
          )
      ),
      { numRuns: 150, timeout: 20_000 }
    )
  })
})
