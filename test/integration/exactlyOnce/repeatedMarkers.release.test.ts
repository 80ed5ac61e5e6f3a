/** Ledger rule R17 on real brokers before Kafka 4.2, which accept a marker that a coordinator repeats. */
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeCluster } from "../../../src/kafka/wire/client/clusterClient.ts"
import { writeTxnMarkers } from "../../../src/kafka/wire/messages/writeTxnMarkers.ts"
import { INVALID_PRODUCER_EPOCH } from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { arr, bool, defineApi, int16, int32, producerId, str } from "../../../src/kafka/wire/protocol/schema.ts"
import { SECOND_ID_SUFFIX } from "../../../src/txn/ledger/knownTransactions.ts"
import * as ledgerBinding from "../../../src/txn/ledger/ledgerBinding.ts"
import { makeTransactionalProducer } from "../../../src/txn/producer/transactionalProducer.ts"
import { createTopic, untilSettled } from "../../kit/admin.ts"
import { assertFields } from "../../kit/assertFields.ts"
import { readTopics } from "../../kit/auditor.ts"
import { compare, describeComparison } from "../../kit/compare.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { load } from "../../kit/loader.ts"
import { mirrorConfig, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { makeRecords } from "../../kit/records.ts"
import { startRelay } from "../../kit/relay.ts"
import { segmentBatches } from "../../kit/segments.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"
import { importWithCanary } from "../../simulation/mutations.ts"
import { batch } from "../../modules/txn/ledger/hangingWorld.ts"

const LEDGER_BINDING = new URL("../../../src/txn/ledger/ledgerBinding.ts", import.meta.url)
/** Longer than a successful EndTxn counts as proof that a producer still has its transactional id. */
const FROZEN_MS = 1_500

/** The request as a coordinator before Kafka 4.2 sends it. onceover itself does not implement version 0, which Kafka 2.1 needs. */
const oldWriteTxnMarkers = defineApi({
  key: writeTxnMarkers.key,
  name: writeTxnMarkers.name,
  versions: "0-1",
  flexible: 1,
  request: {
    markers: arr("0+", {
      producerId: producerId("0+"),
      producerEpoch: int16("0+"),
      transactionResult: bool("0+"),
      topics: arr("0+", { name: str("0+"), partitionIndexes: arr("0+", int32("0+")) }),
      coordinatorEpoch: int32("0+")
    })
  },
  response: {
    markers: arr("0+", {
      producerId: producerId("0+"),
      topics: arr("0+", {
        name: str("0+"),
        partitions: arr("0+", { partitionIndex: int32("0+"), errorCode: int16("0+") })
      })
    })
  }
})

describe.each(["2.1.1", "2.8.2", "3.9.2", "4.1.1"])("on Kafka %s", (version) => {
  let target: KafkaCluster
  beforeAll(async () => void (target = await startCluster({ name: "target", version })))
  afterAll(() => target?.stop())

  const connect = Effect.suspend(() => makeCluster("target", { "bootstrap.servers": target.bootstrap }))

  const makeTopic = Effect.promise(async () => {
    const topic = unique("repeated")
    await createTopic(target, topic, { partitions: 1, replicas: 1, configs: { "retention.ms": "-1" } })
    return topic
  })

  const readValues = (topic: string) =>
    Effect.promise(async () => {
      await untilSettled(target, [topic])
      return (await readTopics(target, [topic])).map(({ value }) => String(value))
    })

  /** Repeats the last marker of the producer that has written the last records. Returns the broker's error code. */
  const repeatMarker = Effect.fnUntraced(function*(topic: string, transactionResult: boolean) {
    const batches = segmentBatches(target, topic, 0)
    const { producerId: id } = batches.findLast(({ isControl }) => !isControl)!
    const { producerEpoch } = batches.findLast((one) => one.isControl && one.producerId === id)!
    const topics = [{ name: topic, partitionIndexes: [0] }]
    const { markers } = yield* (yield* connect).request({ kind: "broker", id: 1 }, oldWriteTxnMarkers, {
      markers: [{ producerId: Number(id), producerEpoch, transactionResult, topics, coordinatorEpoch: 0 }]
    })
    return markers[0]?.topics[0]?.partitions[0]?.errorCode
  }, Effect.scoped)

  /** A producer ends two transactions in opposite ways, and the first one's marker is repeated while the second is open. */
  const endTwice = Effect.fnUntraced(function*({ ledger }: typeof ledgerBinding, first: "commit" | "abort") {
    const [cluster, topic, flow] = [yield* connect, yield* makeTopic, unique("flow")]
    const binding = yield* ledger({
      source: cluster,
      target: cluster,
      flow,
      patienceMs: 600_000,
      transactionalId: (lane) => `onceover.${flow}.${lane}`,
      log: () => {}
    }).make({ name: "0", afterInit: Effect.void, beforeUnfencedWrite: Effect.void, mayWriteTo: undefined })
    yield* binding.start
    const write = Effect.fnUntraced(function*(value: string, offset: number) {
      const transaction = yield* binding.begin
      assertFields((yield* transaction.produce([batch(value, topic)]))[0], { ok: true })
      const range = { topic: "orders", topicId: "AAECAwQFBgcICQoLDA0ODw", partition: 0, first: offset, last: offset }
      yield* transaction.stage([range], [])
      return transaction
    })
    const second = first === "commit" ? "abort" : "commit"
    yield* (yield* write(first, 0))[first]
    // A lane alternates between two producers. An empty transaction skips the other one.
    yield* (yield* binding.begin).abort
    const open = yield* write(second, 1)
    const code = yield* repeatMarker(topic, first === "commit")
    assertFields(yield* open[second], { kind: second === "commit" ? "committed" : "aborted" })
    return { code, values: yield* readValues(topic) }
  }, Effect.scoped)

  describe.each(
    [
      { first: "commit", damaged: ["commit", "abort"] },
      { first: "abort", damaged: [] }
    ] as const
  )("a repeated $first marker", ({ damaged, first }) => {
    it.live("is rejected, and consumers read exactly the committed record", () =>
      Effect.map(
        endTwice(ledgerBinding, first),
        (result) => assert.deepStrictEqual(result, { code: INVALID_PRODUCER_EPOCH, values: ["commit"] })
      ))

    it.live("canary: ends the next transaction of a producer that keeps its epoch", () =>
      Effect.gen(function*() {
        const patched = yield* Effect.promise(() => importWithCanary<typeof ledgerBinding>("W21", LEDGER_BINDING))
        assert.deepStrictEqual(yield* endTwice(patched, first), { code: 0, values: [...damaged] })
      }))
  })

  it.live("a producer that was frozen after its commit leaves its successor's transaction alone", () =>
    Effect.gen(function*() {
      const [cluster, topic, transactionalId] = [yield* connect, yield* makeTopic, unique("id")]
      const [zombie, successor] = yield* Effect.forEach(
        ["zombie", "successor"],
        (purpose) => makeTransactionalProducer({ cluster, purpose, transactionalId })
      )
      const write = (producer: typeof zombie, value: string) =>
        Effect.andThen(producer.begin, Effect.ignore(producer.produce([batch(value, topic)])))
      yield* write(zombie, "first")
      assertFields(yield* zombie.commit, { kind: "committed" })
      yield* Effect.sleep(FROZEN_MS)
      yield* write(successor, "successor")
      yield* write(zombie, "zombie")
      assertFields(yield* zombie.commit, { kind: "aborted", fenced: true })
      assertFields(yield* successor.commit, { kind: "committed" })
      assert.deepStrictEqual(yield* readValues(topic), ["first", "successor"])
    }))

  it("a process that is killed after a repeated commit marker duplicates nothing", async ({ onTestFinished }) => {
    const { source } = sharedClusters()
    const topic = unique("orders")
    const copy = `east.${topic}`
    await createTopic(source, topic, { partitions: 1 })
    const isSecondId = (frame: Buffer) => frame.includes(SECOND_ID_SUFFIX)
    /** Whether the producer that has written the last records is the lane's second one. */
    let lastWriter: boolean | null = null
    let isWithheld = false
    const relay = await startRelay(target, {
      withholds: (api, frame) => {
        if (api === "Produce" && frame.includes("last:")) lastWriter = isSecondId(frame)
        const withholds = api === "EndTxn" && isSecondId(frame) === lastWriter
        isWithheld ||= withholds
        return withholds
      }
    })
    onTestFinished(relay.close)
    const flow = {
      topics: [topic],
      "group.id": topic,
      "group.protocol": "consumer",
      "tasks.max": 1,
      "exactly.once.fallback": "fail"
    }
    const instance = { "instance.id": "a" }
    const mirror = await startOnceover({ config: mirrorConfig(source, relay, flow, instance) })
    onTestFinished(mirror.dispose)
    await mirror.untilRunning()
    const listWriters = () =>
      segmentBatches(target, copy, 0).filter(({ isControl }) => isControl).map((one) => one.producerId)
    for (const [n, prefix] of ["first", "second"].entries()) {
      await load(source, makeRecords({ topic, partitions: 1, count: 10, prefix }))
      await until(() => new Set(listWriters()).size > n, { what: mirror.output })
    }
    await until(async () => (await readTopics(target, [copy])).length === 20, { what: mirror.output })
    await load(source, makeRecords({ topic, partitions: 1, count: 10, prefix: "last" }), { codec: "none" })
    await until(() => isWithheld, { what: mirror.output })
    await Effect.runPromise(repeatMarker(copy, true))
    await mirror.kill("SIGKILL")

    const config = mirrorConfig(source, target, flow, instance)
    const { code, output } = await runOnceover({ config, args: ["run", "--until-caught-up"] })
    assert.strictEqual(code, 0, output)
    await untilSettled(target, [copy])
    const result = compare(await readTopics(source, [topic]), await readTopics(target, [copy]), { topic: () => copy })
    assert.deepStrictEqual([result.source, result.lost, result.doubled], [30, [], []], describeComparison(result))
  })
})
