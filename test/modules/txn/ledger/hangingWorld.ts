/** A lane with a ledger on embedded clusters, whose target omits markers (KAFKA-20734). */
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { type Embedded, makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { abortByCoordinator } from "../../../kit/embedded/model/transactions.ts"
import { isReadable, lastStableOffset } from "../../../kit/embedded/model/partitionLog.ts"
import type { PendingMarker } from "../../../kit/embedded/model/transaction.ts"
import type { Binding } from "../../../../src/txn/binding.ts"
import { ledger } from "../../../../src/txn/ledger/ledgerBinding.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { decodeRecords, encodeBatch } from "../../../../src/kafka/wire/batch/records.ts"
import type { Cluster } from "../../../../src/kafka/wire/cluster.ts"
import type { describeProducers } from "../../../../src/kafka/wire/messages/describeProducers.ts"
import type { produce } from "../../../../src/kafka/wire/messages/produce.ts"
import type { writeTxnMarkers } from "../../../../src/kafka/wire/messages/writeTxnMarkers.ts"
import type { RequestOf } from "../../../../src/kafka/wire/protocol/schema.ts"
import { passing } from "../../../kit/passing.ts"

export const FLOW = "f"
export const OUT = "east.orders"
export const OTHER = "east.payments"
export const LEDGER = ledgerTopicName(FLOW)

export const batch = (value: string, topic = OUT) => ({
  topic,
  partition: 0,
  bytes: encodeBatch([{ offset: 0, timestamp: 0n, key: null, value: Buffer.from(value), headers: [] }], {
    codec: "none"
  })
})

export const make = (
  onStall = () => {},
  onRecover: (topic: string, partition: number, taken: boolean) => void = () => {},
  patienceMs = 10_000,
  transactionVersion: 1 | 2 = 2,
  brokers = 1
) =>
  Effect.gen(function*() {
    const source = yield* makeEmbedded({ clusterId: "source-cluster-000" })
    const target = yield* makeEmbedded({ clusterId: "target-cluster-000", seed: 2, transactionVersion, brokers })
    target.createTopic(OUT)
    const lines: Array<string> = []
    const laneOf = Effect.fnUntraced(function*(name: string, network = (cluster: Cluster) => cluster) {
      const of = ledger({
        source: yield* source.cluster("worker"),
        target: network(yield* target.cluster("worker")),
        flow: FLOW,
        patienceMs,
        settings: { partitionWaitMs: 3_000 },
        transactionalId: (name) => name,
        onStall,
        onRecover,
        log: (_level, line) => void lines.push(line)
      })
      const binding = yield* passing(of.make({ name }))
      yield* passing(binding.start)
      return { binding, worker: yield* passing(of.ledger) }
    })
    const lane = Effect.map(laneOf("0"), ({ binding }) => binding)
    return { target, lines, lane, laneOf }
  })

/** Writes and stages one record, and leaves the transaction open. */
export const write = (binding: Binding, offset: number, topic = OUT) =>
  passing(Effect.gen(function*() {
    const transaction = yield* binding.begin
    const [outcome] = yield* transaction.produce([batch(`v${offset}`, topic)])
    const baseOffset = outcome?.ok === true ? outcome.baseOffset : -1
    const range = { topic: "orders", topicId: "AAECAwQFBgcICQoLDA0ODw", partition: 0, first: offset, last: offset }
    yield* transaction.stage([range], [{ topic, partition: 0, baseOffset }])
    return transaction
  }))

/** The values that a read_committed consumer sees, or the offset at which an open transaction blocks it. */
export const seen = (target: Embedded): ReadonlyArray<string> | string => {
  const log = target.log(OUT, 0)
  if (lastStableOffset(log) < log.endOffset) return `readers wait at ${lastStableOffset(log)}`
  return log.batches.filter((batch) => isReadable(log, batch))
    .flatMap(({ view }) => decodeRecords(view).map(({ value }) => value?.toString() ?? ""))
}

/** Like `seen`, once no transaction is open or after 30 seconds. */
export const seenInTheEnd = Effect.fnUntraced(function*(target: Embedded) {
  for (let n = 0; n < 600 && typeof seen(target) === "string"; n++) yield* TestClock.adjust(50)
  return seen(target)
})

const isOf = (topic: string) => ({ participant }: PendingMarker) =>
  participant.kind === "partition" && participant.topic === topic

/** Holds markers back while `body` runs, then drops those for `topics` and writes the rest. */
export const losing = <A, E, R>(target: Embedded, topics: ReadonlyArray<string>, body: Effect.Effect<A, E, R>) =>
  Effect.gen(function*() {
    target.setMarkerDelay(null)
    const result = yield* body
    for (const topic of topics) target.loseMarkers(isOf(topic))
    target.releaseMarkers()
    target.setMarkerDelay(1)
    return result
  })

export const timeOut = (target: Embedded) =>
  Effect.sync(() => {
    const [transaction] = target.state.transactions.values()
    if (transaction === undefined) throw new Error("there is no transaction")
    abortByCoordinator(target.state, transaction, 0)
    target.wake()
  })

/** A WriteTxnMarkers response that rejects every marker. */
export const refused = (request: unknown, errorCode: number) => {
  const { markers } = request as RequestOf<typeof writeTxnMarkers>
  const answer = markers.map(({ producerId, topics }) => ({
    producerId,
    topics: topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode }))
    }))
  }))
  return { kind: "answer", response: { markers: answer } } as const
}

export const commit = (binding: Binding, offset: number, topic = OUT) =>
  Effect.gen(function*() {
    const transaction = yield* write(binding, offset, topic)
    return (yield* passing(transaction.commit)).kind
  })

const NOT_LEADER = 6
export const NOT_ENOUGH_REPLICAS = 19

/** The DescribeProducers response of a broker that does not lead these topics. */
export const notLeading = (request: unknown, names = [OUT]) => {
  const topics = (request as RequestOf<typeof describeProducers>).topics.map(({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map((partitionIndex) => ({
      partitionIndex,
      errorCode: names.includes(name) ? NOT_LEADER : 0,
      errorMessage: null,
      activeProducers: []
    }))
  }))
  return { kind: "answer", response: { topics } } as const
}

export const notTaking = (request: unknown) => {
  const responses = (request as RequestOf<typeof produce>).topicData.map(({ partitionData, ...topic }) => ({
    ...topic,
    partitionResponses: partitionData.map(({ index }) => ({ index, errorCode: NOT_ENOUGH_REPLICAS, baseOffset: -1 }))
  }))
  return { kind: "answer", response: { responses } } as const
}
