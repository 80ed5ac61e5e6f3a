/** Ledger rule R18 on real brokers that accept a Produce outside a transaction. */
import { Effect } from "effect"
import { once } from "node:events"
import { connect } from "node:net"
import { assert, it } from "vitest"
import { makeCluster } from "../../../src/kafka/wire/client/clusterClient.ts"
import { findCoordinator } from "../../../src/kafka/wire/messages/findCoordinator.ts"
import { produce } from "../../../src/kafka/wire/messages/produce.ts"
import { INVALID_PRODUCER_EPOCH } from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { responseHeaderVersion } from "../../../src/kafka/wire/protocol/schema.ts"
import { createTopic, untilSettled } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import type { KafkaCluster } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertOrdered, judge } from "../../kit/mirror.ts"
import { mirrorConfig, startOnceover } from "../../kit/onceover.ts"
import { versions } from "../../kit/paths.ts"
import { startLinkedCluster } from "../../kit/processLinks.ts"
import { segmentBatches } from "../../kit/segments.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const PARTITIONS = 2
/** A request's API version follows its size and its API key. A response's body follows its size and its correlation id. */
const VERSION_AT = 6
const BODY_AT = 8

/** One broker coordinates every transaction, and each partition has one replica. */
const LAYOUT = { "transaction.state.log.num.partitions": "1", "default.replication.factor": "1" }

/** The partition of the topic that the broker without the transaction coordinator leads. */
const findQuietPartition = ({ bootstrap }: KafkaCluster, topic: string) =>
  Effect.runPromise(Effect.scoped(Effect.gen(function*() {
    const cluster = yield* makeCluster("target", { "bootstrap.servers": bootstrap })
    const request = { key: "any", keyType: 1 }
    const { nodeId } = yield* cluster.request({ kind: "any" }, findCoordinator, request, { maxVersion: 3 })
    return (yield* cluster.topics([topic])).get(topic)!.partitions.find(({ leader }) => leader !== nodeId)!
  })))

/** Gives a Produce request to a broker, and returns the error code of the topic's partition. */
const deliver = async ({ bootstrap }: KafkaCluster, brokerId: number, request: Buffer, topic: string) => {
  const [host, port] = bootstrap.split(",")[brokerId - 1]!.split(":")
  const socket = connect(Number(port), host!)
  socket.write(request)
  const [bytes] = await once(socket, "data")
  socket.destroy()
  const version = request.readInt16BE(VERSION_AT)
  const { responses } = produce.response.decode(
    version,
    bytes.subarray(BODY_AT + responseHeaderVersion(produce, version))
  )
  return responses.find(({ name }) => name === topic)?.partitionResponses[0]?.errorCode
}

it.for([
  { version: versions.kafkaZooKeeper, properties: {} },
  { version: "3.5.2", properties: {} },
  { version: versions.kafkaOld, properties: { "transaction.partition.verification.enable": "false" } }
])(
  "Kafka $version rejects a Produce that arrives after its lane has given it up",
  async (cluster, { onTestFinished }) => {
    const { source } = sharedClusters()
    const properties = { ...LAYOUT, ...cluster.properties }
    const target = await startLinkedCluster({ name: "target", version: cluster.version, brokers: 2, properties })
    onTestFinished(() => target.stop())
    const links = target.linksOf(0)
    const topic = unique("orders")
    const copy = `east.${topic}`
    await createTopic(source, topic, { partitions: PARTITIONS })
    const flow = {
      topics: [topic],
      "group.id": topic,
      "tasks.max": 1,
      "exactly.once.fallback": "fail",
      "replication.factor": 1,
      // The lane must abort the transaction before the coordinator does, however busy the machine is.
      "producer.override.transaction.timeout.ms": 120_000
    }
    const mirror = await startOnceover({ config: mirrorConfig(source, links, flow) })
    onTestFinished(mirror.dispose)
    await mirror.untilRunning()
    const waiting = { timeoutMs: 120_000, what: mirror.output }
    let count = 0
    const mirrorMore = async () => {
      await load(source, makeRecords({ topic, partitions: PARTITIONS, from: count, count: PARTITIONS }))
      count += PARTITIONS
      await until(async () => (await readTopics(target, [copy])).length >= count, waiting)
    }
    await mirrorMore()

    const { leader, partition } = await findQuietPartition(target, copy)
    const countMarkers = () =>
      segmentBatches(target, copy, partition, leader).filter(({ isControl }) => isControl).length
    const markers = countMarkers()
    const held = links.hold("held:", leader)
    const records = makeRecords({ topic, count: 1, prefix: "held" }).map((record) => ({ ...record, partition }))
    await load(source, records, { codec: "none" })
    count++
    const request = await held
    await until(() => countMarkers() > markers, waiting)
    const errorCode = await deliver(target, leader, request, copy)
    await links.restore()
    // Each of the lane's two producers commits in the partition again.
    for (let round = 0; round < 3; round++) await mirrorMore()

    await untilSettled(target, [copy])
    assertOrdered((await judge(source, target, [topic])).comparison, count)
    assert.strictEqual(errorCode, INVALID_PRODUCER_EPOCH)
    assert.notMatch(mirror.output(), /hanging transaction|fenced/)
  }
)
