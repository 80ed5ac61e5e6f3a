/** A ledger on a target whose brokers support topic ids but have not assigned any, on the embedded broker. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import type { Binding } from "../../../../src/txn/binding.ts"
import { ledger } from "../../../../src/txn/ledger/ledgerBinding.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import type { LedgerMemory } from "../../../../src/txn/ledger/sharedLedger.ts"
import type { Cluster } from "../../../../src/kafka/wire/cluster.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { passing } from "../../../kit/passing.ts"

const TOPIC = ledgerTopicName("f")
const UNKNOWN_TOPIC_OR_PARTITION = 3

/** As brokers on ZooKeeper show it whose inter.broker.protocol.version is older than topic ids. */
const without = (cluster: Cluster, ids: () => boolean): Cluster => ({
  ...cluster,
  topics: (names) =>
    Effect.map(
      cluster.topics(names),
      (found) => ids() ? found : new Map([...found].map(([name, topic]) => [name, { ...topic, id: ZERO_UUID }]))
    )
})

const mirror = (lane: Binding, offset: number) =>
  Effect.gen(function*() {
    const transaction = yield* lane.begin
    yield* transaction.stage(
      [{
        topic: "orders",
        topicId: "AAECAwQFBgcICQoLDA0ODw",
        partition: 0,
        first: offset,
        last: offset
      }],
      []
    )
    return (yield* transaction.commit).kind
  })

describe("a ledger topic without an id", () => {
  it.effect("is readable, and remains the ledger once it gets an id, in this run and the next", () =>
    Effect.scoped(Effect.gen(function*() {
      const source = yield* makeEmbedded({ clusterId: "source-cluster-000" })
      const target = yield* makeEmbedded({ clusterId: "target-cluster-000", seed: 2 })
      const memory: LedgerMemory = { topicId: null }
      let upgraded = false
      const run = <A, E>(work: (lane: Binding, of: ReturnType<typeof ledger>) => Effect.Effect<A, E, Scope.Scope>) =>
        passing(Effect.scoped(Effect.gen(function*() {
          const of = ledger({
            source: yield* source.cluster("worker"),
            target: without(yield* target.cluster("worker"), () => upgraded),
            flow: "f",
            patienceMs: 10_000,
            memory,
            transactionalId: (lane) => lane,
            log: () => {}
          })
          const lane = yield* of.make({ name: "0" })
          yield* lane.start
          return yield* work(lane, of)
        })))

      yield* run((lane, of) =>
        Effect.gen(function*() {
          const { reader: { toEnd } } = yield* of.ledger
          assert.strictEqual(yield* mirror(lane, 0), "committed")
          yield* toEnd
          upgraded = true
          // A broker that was restarted does not know its topics at once.
          const refusal = target.control(fetch, () => ({
            kind: "answer",
            response: {
              responses: [{
                topic: TOPIC,
                partitions: [{
                  partitionIndex: 0,
                  errorCode: UNKNOWN_TOPIC_OR_PARTITION,
                  highWatermark: -1,
                  abortedTransactions: null,
                  records: null
                }]
              }]
            }
          }))
          assert.strictEqual(yield* mirror(lane, 1), "committed")
          yield* toEnd
          assert.isTrue(refusal.used)
        })
      )
      assert.strictEqual(memory.topicId, ZERO_UUID)
      assert.strictEqual(yield* run((lane) => mirror(lane, 2)), "committed")
      assert.strictEqual(memory.topicId, target.state.topics.get(TOPIC)?.id)
    })))
})
