/** Ledger rule R14 on a real broker: a marker that timed out and arrives late must not end the producer's next transaction. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import type { BoundTransaction } from "../../../src/txn/binding.ts"
import { ledger } from "../../../src/txn/ledger/ledgerBinding.ts"
import { makeCluster } from "../../../src/kafka/wire/client/clusterClient.ts"
import type { Cluster } from "../../../src/kafka/wire/cluster.ts"
import { describeProducers } from "../../../src/kafka/wire/messages/describeProducers.ts"
import { listOffsets } from "../../../src/kafka/wire/messages/listOffsets.ts"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { delayedMarkers } from "../../kit/delayedMarkers.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"
import { batch } from "../../modules/txn/ledger/hangingWorld.ts"

/** Commits "first", whose marker the lane sends twice, then aborts "aborted" after the delayed copy has arrived. */
const run = Effect.fnUntraced(function*(network: ReturnType<typeof delayedMarkers>) {
  const { target } = sharedClusters()
  const [flow, topic] = [unique("flow"), unique("late-marker")]
  yield* Effect.promise(() => createTopic(target, topic, { partitions: 1, configs: { "retention.ms": "-1" } }))
  const real = yield* makeCluster("target", { "bootstrap.servers": target.bootstrap })

  // A broker omits a marker only when it crashes. Replaying responses from while the transaction was open looks the same to the lane.
  const stale = new Map<number, unknown>()
  const request: Cluster["request"] = (to, api, value, options) =>
    stale.has(api.key) && JSON.stringify(typeof value === "function" ? value(api.versions.max) : value).includes(topic)
      ? Effect.succeed(stale.get(api.key) as never)
      : real.request(to, api, value, options)
  const log: Array<string> = []
  const binding = yield* ledger({
    source: real,
    target: network.wrap({ ...real, request }),
    flow,
    patienceMs: 600_000,
    transactionalId: (lane) => `onceover.${flow}.${lane}`,
    log: (_level, line) => {
      log.push(line)
      if (line.includes("hanging transaction")) stale.clear()
    }
  }).make({ name: "0" })
  yield* binding.start

  let offset = 0
  const write = Effect.fnUntraced(function*(value: string) {
    const transaction = yield* binding.begin
    const [outcome] = yield* transaction.produce([batch(value, topic)])
    const range = { topic: "orders", topicId: "AAECAwQFBgcICQoLDA0ODw", partition: 0, first: offset, last: offset++ }
    yield* transaction.stage([range], [])
    return { transaction, isWritten: outcome?.ok === true }
  })
  /** A lane alternates between two producers; an empty transaction skips the other one. */
  const writeWithSameProducer = (value: string) =>
    Effect.andThen(Effect.flatMap(binding.begin, ({ abort }: BoundTransaction) => abort), write(value))

  const first = yield* write("first")
  const leader = { kind: "broker", id: (yield* real.leader(topic, 0)).leader } as const
  stale.set(
    describeProducers.key,
    yield* real.request(leader, describeProducers, { topics: [{ name: topic, partitionIndexes: [0] }] })
  )
  stale.set(listOffsets.key, {
    topics: [{ name: topic, partitions: [{ partitionIndex: 0, errorCode: 0, offset: 0 }] }]
  })
  network.delayNext()
  assert.strictEqual((yield* first.transaction.commit).kind, "committed")
  yield* Effect.promise(() => until(network.wasUsed, { what: () => `a marker; log:\n${log.join("\n")}` }))

  let next = yield* writeWithSameProducer("aborted")
  if (!next.isWritten) {
    yield* next.transaction.abort
    next = yield* write("aborted")
  }
  assert.isTrue(next.isWritten)
  yield* network.deliver
  yield* next.transaction.abort
  assert.strictEqual((yield* (yield* write("last")).transaction.commit).kind, "committed")
  return yield* Effect.promise(() =>
    until(async () => {
      const values = (await readTopics(target, [topic])).map(({ value }) => String(value))
      return values.includes("last") ? values : null
    }, { what: "the last record" })
  )
}, Effect.scoped)

it.live("a late commit marker does not commit the producer's next transaction", () =>
  Effect.map(run(delayedMarkers()), (values) => assert.deepStrictEqual(values, ["first", "last"])))

it.live("canary: it does if the lane does not know that the marker is still in flight", () =>
  Effect.map(run(delayedMarkers("unsent")), (values) => assert.deepStrictEqual(values, ["first", "aborted", "last"])))
