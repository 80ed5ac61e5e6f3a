/**
 * Transactions whose markers the broker omitted (KAFKA-20734). The next transaction must not commit aborted records or abort
 * committed ones, and consumers must not wait forever.
 */
import { assert, describe, it, vi } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { watchHangingTransactions } from "../../../../src/service/hangingTransactions.ts"
import { makeFlowState } from "../../flow/status/flowStates.ts"
import { defaultProducerSettings } from "../../../../src/txn/producer/producerSettings.ts"
import { makeTransactionalProducer } from "../../../../src/txn/producer/transactionalProducer.ts"
import { describeProducers } from "../../../../src/kafka/wire/messages/describeProducers.ts"
import { endTxn } from "../../../../src/kafka/wire/messages/endTxn.ts"
import { initProducerId } from "../../../../src/kafka/wire/messages/initProducerId.ts"
import { produce } from "../../../../src/kafka/wire/messages/produce.ts"
import { writeTxnMarkers } from "../../../../src/kafka/wire/messages/writeTxnMarkers.ts"
import type { RequestOf } from "../../../../src/kafka/wire/protocol/schema.ts"
import { appendMarker } from "../../../kit/embedded/model/partitionLog.ts"
import { passing } from "../../../kit/passing.ts"
import {
  batch,
  commit,
  FLOW,
  LEDGER,
  losing,
  make,
  OTHER,
  OUT,
  refused,
  seen,
  seenInTheEnd,
  timeOut,
  write
} from "./hangingWorld.ts"

const NOT_LEADER = 6
const FORBIDDEN = 31

describe("an omitted marker", () => {
  it.effect("of a timed-out transaction: the next commit does not expose its records", () =>
    Effect.scoped(Effect.gen(function*() {
      const { lane, lines, target } = yield* make()
      const binding = yield* lane
      const transaction = yield* write(binding, 0)
      yield* losing(target, [OUT], timeOut(target))
      assert.strictEqual((yield* passing(transaction.commit)).kind, "aborted")
      assert.strictEqual(yield* commit(binding, 0), "committed")
      yield* TestClock.adjust(100)
      assert.deepStrictEqual(seen(target), ["v0"])
      assert.match(
        lines.join("\n"),
        /hanging transaction of 0 starting at offset 0.*it was aborted, and onceover has now written the marker/
      )
    })))

  it.effect("of a committed transaction: consumers receive its records even if the lane stays idle", () =>
    Effect.scoped(Effect.gen(function*() {
      const { lane, target } = yield* make()
      const binding = yield* lane
      assert.strictEqual(yield* losing(target, [OUT], commit(binding, 0)), "committed")
      assert.strictEqual(seen(target), "readers wait at 0")
      for (let n = 0; n < 200; n++) yield* TestClock.adjust(50)
      assert.deepStrictEqual(seen(target), ["v0"])
    })))

  it.effect("of a committed transaction: a later abort does not remove its records", () =>
    Effect.scoped(Effect.gen(function*() {
      const { lane, target } = yield* make()
      const binding = yield* lane
      yield* losing(target, [OUT], commit(binding, 0))
      for (const offset of [1, 2]) yield* passing((yield* write(binding, offset)).abort)
      assert.deepStrictEqual(yield* seenInTheEnd(target), ["v0"])
    })))

  for (const committed of [true, false]) {
    const what = committed
      ? "a committed transaction: its records survive"
      : "an aborted transaction: its records stay hidden"
    it.effect(`of ${what} when a busy lane returns to the partition later`, () =>
      Effect.scoped(Effect.gen(function*() {
        const { lane, lines, target } = yield* make()
        target.createTopic(OTHER)
        const binding = yield* lane
        if (committed) yield* losing(target, [OUT], commit(binding, 0))
        else yield* losing(target, [OUT], passing((yield* write(binding, 0)).abort))
        for (let offset = 1; offset < 12; offset++) {
          assert.strictEqual(yield* commit(binding, offset, OTHER), "committed")
          yield* TestClock.adjust(200)
        }
        for (const offset of [12, 13]) {
          if (committed) yield* passing((yield* write(binding, offset)).abort)
          else yield* commit(binding, offset)
        }
        yield* TestClock.adjust(100)
        assert.deepStrictEqual(seen(target), committed ? ["v0"] : ["v12", "v13"], lines.join(" "))
      })))
  }

  for (const how of ["aborted", "open at a clean shutdown"] as const) {
    it.effect(`of a committed transaction: its records survive a long transaction soon after it that is ${how}`, () =>
      Effect.scoped(Effect.gen(function*() {
        const { lane, lines, target } = yield* make()
        yield* Effect.scoped(Effect.gen(function*() {
          const binding = yield* lane
          yield* losing(target, [OUT], commit(binding, 0))
          assert.strictEqual(yield* commit(binding, 1), "committed")
          const long = yield* write(binding, 2)
          yield* TestClock.adjust(1_500)
          if (how === "aborted") yield* passing(long.abort)
        }))
        yield* TestClock.adjust(100)
        assert.deepStrictEqual(seen(target), ["v0", "v1"], lines.join(" "))
      })))
  }

  for (const committed of [true, false]) {
    it.effect(`is written by the next process; the transaction was ${committed ? "committed" : "aborted"}`, () =>
      Effect.scoped(Effect.gen(function*() {
        const { lane, target } = yield* make()
        yield* Effect.scoped(Effect.gen(function*() {
          const binding = yield* lane
          if (committed) yield* losing(target, [OUT], commit(binding, 0))
          else {
            yield* write(binding, 0)
            yield* losing(target, [OUT], timeOut(target))
          }
        }))
        const binding = yield* lane
        // The partition's next transaction has the opposite outcome.
        if (committed) yield* passing((yield* write(binding, 1)).abort)
        else assert.strictEqual(yield* commit(binding, 1), "committed")
        yield* TestClock.adjust(100)
        assert.deepStrictEqual(seen(target), [committed ? "v0" : "v1"])
      })))
  }

  it.effect("of a committed transaction: its records survive when the next process writes to other partitions first", () =>
    Effect.scoped(Effect.gen(function*() {
      const { lane, lines, target } = yield* make()
      target.createTopic(OTHER)
      yield* Effect.scoped(Effect.gen(function*() {
        yield* losing(target, [OUT], commit(yield* lane, 0))
      }))
      const binding = yield* lane
      // Both producers of the lane have newer transactions in the ledger by then.
      for (const offset of [1, 2, 3, 4]) assert.strictEqual(yield* commit(binding, offset, OTHER), "committed")
      for (const offset of [5, 6]) assert.strictEqual(yield* commit(binding, offset), "committed")
      yield* TestClock.adjust(100)
      assert.deepStrictEqual(seen(target), ["v0", "v5", "v6"], lines.join(" "))
    })))

  for (const back of [false, true]) {
    for (const committed of [true, false]) {
      const who = back ? "restarted but no longer writes to the partition" : "never restarted"
      it.effect(`of a lane that ${who}: another process writes the original outcome, ${committed ? "committed" : "aborted"}`, () =>
        Effect.scoped(Effect.gen(function*() {
          const { laneOf, lines, target } = yield* make()
          const gone = "onceover.f-0.gone"
          yield* Effect.scoped(Effect.gen(function*() {
            const { binding } = yield* laneOf(gone)
            if (committed) yield* losing(target, [OUT], commit(binding, 0))
            else {
              yield* write(binding, 0)
              yield* losing(target, [OUT], timeOut(target))
            }
          }))
          const { worker } = yield* laneOf(back ? gone : "onceover.f-0.other")
          assert.strictEqual(seen(target), "readers wait at 0")
          const watch = watchHangingTransactions({
            target: yield* target.cluster("watch"),
            flow: FLOW,
            state: makeFlowState(),
            ledger: worker,
            written: () => new Map([[OUT, 1]]),
            log: (_level, line) => void lines.push(line)
          })
          yield* Effect.forkScoped(watch)
          for (let n = 0; n < 100 && typeof seen(target) === "string"; n++) yield* TestClock.adjust(500)
          assert.deepStrictEqual(seen(target), committed ? ["v0"] : [], lines.join(" "))
        })))
    }
  }

  it.effect("of a lane that never restarted: the outcome is remembered if the first write fails", () =>
    Effect.scoped(Effect.gen(function*() {
      const { laneOf, lines, target } = yield* make()
      target.createTopic(OTHER)
      yield* Effect.scoped(Effect.gen(function*() {
        const { binding } = yield* laneOf("onceover.f-0.gone")
        yield* losing(target, [OTHER], commit(binding, 0, OTHER))
        yield* losing(target, [OUT], commit(binding, 1))
      }))
      // The ledger is pruned, so it does not have the outcome either.
      target.deleteRecords(LEDGER, 0, target.log(LEDGER, 0).endOffset)
      const { worker } = yield* laneOf("onceover.f-0.other")
      const refuse = (errorCode: number) => ({ request }: { readonly request: unknown }) => {
        const { markers } = request as RequestOf<typeof writeTxnMarkers>
        const isOther = markers.some(({ topics }) => topics.some(({ name }) => name === OTHER))
        return isOther === (errorCode === FORBIDDEN) ? refused(request, errorCode) : null
      }
      const moved = target.control(writeTxnMarkers, refuse(NOT_LEADER))
      const state = makeFlowState()
      const report = vi.spyOn(state.problems, "report")
      const forbidden = target.control(writeTxnMarkers, refuse(FORBIDDEN))
      yield* Effect.forkScoped(watchHangingTransactions({
        target: yield* target.cluster("watch"),
        flow: FLOW,
        ledger: worker,
        written: () => new Map([[OTHER, 1], [OUT, 1]]),
        state,
        log: (_level, line) => void lines.push(line)
      }))
      for (let n = 0; n < 100 && typeof seen(target) === "string"; n++) yield* TestClock.adjust(500)
      assert.isTrue(moved.used && forbidden.used)
      assert.deepStrictEqual(seen(target), ["v1"], lines.join("\n"))
      assert.match(lines.join("\n"), /east.payments-0.*it was committed, but onceover could not write the marker/)
      const reported = report.mock.calls.flatMap(([, problems]) => problems.map(({ message }) => message))
      assert.match(reported.join("\n"), /an open transaction keeps read_committed consumers of east.payments-0/)
    })))

  it.effect("is not written for a lane that wrote it itself just before it was fenced", () =>
    Effect.scoped(Effect.gen(function*() {
      const { laneOf, target } = yield* make()
      yield* Effect.scoped(Effect.gen(function*() {
        const { binding } = yield* laneOf("onceover.f-0.slow")
        yield* losing(target, [OUT], commit(binding, 0))
      }))
      const { worker } = yield* laneOf("onceover.f-0.other")
      const log = target.log(OUT, 0)
      const fencing = target.control(initProducerId, ({ nowMs }) => {
        for (const [producerId, { epoch }] of [...log.producers]) {
          const marker = { producerId, epoch: epoch + 1, committed: true, transactionVersion: 2 } as const
          appendMarker(log, marker, { leaderEpoch: 0, nowMs, logAppendTime: false })
        }
        return { kind: "delay", requestMs: 1, responseMs: 1 }
      })
      const second = target.control(writeTxnMarkers, () => ({ kind: "refuse" }))
      yield* Effect.forkScoped(watchHangingTransactions({
        target: yield* target.cluster("watch"),
        flow: FLOW,
        state: makeFlowState(),
        ledger: worker,
        written: () => new Map([[OUT, 1]]),
        log: () => {}
      }))
      for (let n = 0; n < 60; n++) yield* TestClock.adjust(500)
      assert.isTrue(fencing.used)
      // Before Kafka 4.2, a second marker would end whatever the lane had written after the first.
      assert.isFalse(second.used)
      assert.deepStrictEqual(seen(target), ["v0"])
    })))

  it.effect("of a live lane is left to that lane, even if another producer has long blocked consumers", () =>
    Effect.scoped(Effect.gen(function*() {
      const { laneOf, lines, target } = yield* make()
      target.createTopic(OTHER)
      const stranger = yield* makeTransactionalProducer({
        cluster: yield* target.cluster("stranger"),
        purpose: "stranger",
        transactionalId: "stranger",
        settings: { ...defaultProducerSettings, transactionTimeoutMs: 600_000 }
      })
      yield* passing(stranger.begin)
      yield* passing(stranger.produce([batch("open")]))
      const { binding, worker } = yield* laneOf("onceover.f-0.here")
      let looks = 0
      yield* Effect.forkScoped(watchHangingTransactions({
        target: yield* target.cluster("watch"),
        flow: FLOW,
        state: makeFlowState(),
        ledger: worker,
        written: () => {
          looks++
          return new Map([[OUT, 1]])
        },
        log: (_level, line) => void lines.push(line)
      }))
      const untilCheck = Effect.gen(function*() {
        for (const before = looks; looks === before;) yield* TestClock.adjust(50)
      })
      for (let n = 0; n < 5; n++) yield* untilCheck
      // The watcher's next poll comes before the lane's own check.
      yield* TestClock.adjust(4_500)
      assert.strictEqual(yield* losing(target, [OUT], commit(binding, 0)), "committed")
      yield* untilCheck
      yield* TestClock.adjust(50)
      assert.notMatch(lines.join("\n"), /hanging/)
      for (const offset of [1, 2]) assert.strictEqual(yield* commit(binding, offset, OTHER), "committed")
      assert.match(
        lines.join("\n"),
        /on "worker" has a hanging transaction.*it was committed, and onceover has now written the marker/
      )
    })))

  for (const answers of [true, false]) {
    const when = answers ? "" : ", even if the ledger's leader does not respond at first"
    it.effect(`in the ledger, of a lane that never restarted: a waiting lane learns that it was committed${when}`, () =>
      Effect.scoped(Effect.gen(function*() {
        const { laneOf, lines, target } = yield* make(undefined, undefined, 300)
        yield* Effect.scoped(Effect.gen(function*() {
          const { binding } = yield* laneOf("onceover.f-0.gone")
          yield* losing(target, [LEDGER], commit(binding, 0))
        }))
        const { binding } = yield* laneOf("onceover.f-0.other")
        if (!answers) target.control(describeProducers, () => ({ kind: "refuse" }))
        const range = { topic: "orders", topicId: "AAECAwQFBgcICQoLDA0ODw", partition: 0, first: 0, last: 0 }
        let found = yield* passing(binding.triage([range]))
        assert.lengthOf(found.wait, 1)
        for (let n = 0; n < 40 && found.wait.length > 0; n++) {
          yield* TestClock.adjust(500)
          found = yield* passing(binding.triage([range]))
        }
        assert.lengthOf(found.done, 1, lines.join(" "))
      })))
  }

  it.effect("in the ledger, of an aborted transaction, without the ACL to write it: the suggested command works", () =>
    Effect.scoped(Effect.gen(function*() {
      const { lane, target } = yield* make()
      const binding = yield* lane
      const range = { topic: "orders", topicId: "AAECAwQFBgcICQoLDA0ODw", partition: 0, first: 0, last: 0 }
      const transaction = yield* passing(binding.begin)
      yield* passing(transaction.finish?.([batch("v0")], [range]) ?? Effect.die("it has no finish"))
      yield* losing(target, [LEDGER], passing(transaction.abort))
      target.faults(({ apiKey, request }) => apiKey === writeTxnMarkers.key ? refused(request, FORBIDDEN) : null)
      const { advice, message } = yield* Effect.flip(passing(binding.start))
      target.faults(() => null)
      assert.strictEqual(advice.remedies[0]?.command[0], "kafka-transactions.sh")
      const command =
        /it was aborted.* abort --topic (\S+) --partition (\d+) --producer-id (\d+) --producer-epoch (\d+) --coordinator-epoch (\d+)$/
      const [, name = "", ...numbers] = command.exec(message) ?? assert.fail(message)
      const [partition = -1, producerId = -1, producerEpoch = -1, coordinatorEpoch = -1] = numbers.map(Number)
      // The request that kafka-transactions.sh sends.
      const topics = [{ name, partitionIndexes: [partition] }]
      const operator = yield* target.cluster("operator")
      yield* passing(
        operator.request(
          { kind: "broker", id: 1 },
          writeTxnMarkers,
          { markers: [{ producerId, producerEpoch, transactionResult: false, topics, coordinatorEpoch }] },
          { maxVersion: 1 }
        )
      )
      yield* passing(binding.start)
      // Each of the lane's two producers commits another transaction.
      for (const offset of [1, 2]) assert.strictEqual(yield* commit(binding, offset), "committed")
      assert.deepStrictEqual((yield* passing(binding.triage([range]))).ours, [range])
    })))

  for (const topics of [[LEDGER], [LEDGER, OUT]]) {
    it.effect(`in ${topics.join(" and ")}, of a commit without a response: the outcome is read from the coordinator`, () =>
      Effect.scoped(Effect.gen(function*() {
        const { lane, target } = yield* make()
        const binding = yield* lane
        const lost = target.control(endTxn, () => ({ kind: "loseAnswer", then: "close" }))
        const outcome = yield* losing(target, topics, commit(binding, 0))
        assert.isTrue(lost.used)
        assert.strictEqual(outcome, "unknown")
        yield* passing(binding.start)
        yield* passing((yield* write(binding, 1)).abort)
        assert.strictEqual(yield* commit(binding, 1), "committed")
        yield* TestClock.adjust(100)
        assert.deepStrictEqual(seen(target), ["v0", "v1"])
        const range = { topic: "orders", topicId: "AAECAwQFBgcICQoLDA0ODw", partition: 0, first: 0, last: 1 }
        assert.deepStrictEqual((yield* passing(binding.triage([range]))).done.map(({ first, last }) => [first, last]), [
          [0, 1]
        ])
      })))
  }
})

it.effect("a stalled partition is no longer reported once its transaction must be aborted", () =>
  Effect.scoped(Effect.gen(function*() {
    const noted: Array<string> = []
    const { lane, target } = yield* make(
      () => void noted.push("stall"),
      (_topic, _partition, taken) => void noted.push(taken ? "taken" : "given up")
    )
    const binding = yield* lane
    const transaction = yield* passing(binding.begin)
    yield* passing(transaction.produce([batch("v0")]))
    let away = true
    target.faults(({ apiKey }) => away && apiKey === produce.key ? { kind: "refuse" } : null)
    const second = yield* Effect.forkChild(transaction.produce([batch("v1")]))
    for (let n = 0; n < 400 && !noted.includes("stall"); n++) yield* TestClock.adjust(50)
    yield* timeOut(target)
    away = false
    yield* passing(Fiber.join(second))
    assert.deepStrictEqual([...new Set(noted)], ["stall", "given up"])
  })))

it.effect("a lane never fences its own second producer, however late a marker is", () =>
  Effect.scoped(Effect.gen(function*() {
    const { lane, lines, target } = yield* make(undefined, undefined, 300)
    const binding = yield* lane
    target.setMarkerDelay(null)
    assert.strictEqual(yield* commit(binding, 0), "committed")
    target.setMarkerDelay(1)
    assert.strictEqual(yield* commit(binding, 1), "committed")
    const again = { topic: "orders", topicId: "AAECAwQFBgcICQoLDA0ODw", partition: 0, first: 0, last: 0 }
    for (let n = 0; n < 20; n++) {
      assert.lengthOf((yield* passing(binding.triage([again]))).wait, 1)
      yield* TestClock.adjust(100)
    }
    target.releaseMarkers()
    yield* TestClock.adjust(1_000)
    assert.lengthOf((yield* passing(binding.triage([again]))).done, 1)
    for (let n = 2; n < 6; n++) assert.strictEqual(yield* commit(binding, n), "committed")
    assert.notMatch(lines.join("\n"), /was fenced/)
  })))
