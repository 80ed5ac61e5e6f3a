/**
 * A child process that produces to the source at a steady rate and consumes from the target in read_committed, so that one
 * clock times both. Its argument is a `ProbeRequest` as JSON. It fails if a record is lost, duplicated or changed.
 */
import { Producer } from "@platformatic/kafka"
import { setTimeout as delay } from "node:timers/promises"
import { connect, KafkaConsumer } from "../test/kit/rdkafka.ts"
import { until } from "../test/kit/until.ts"
import { type LocalCluster, sampleBrokers, sumAppended } from "./brokerUsage.ts"
import { type BrokerCost, type Latency, percentile } from "./figures.ts"
import { cpuSeconds, peakMb } from "./proc.ts"
import { makeValues } from "./records.ts"
import type { Codec } from "./shapes.ts"

export interface ProbeRequest {
  readonly source: string
  readonly sourceTopic: string
  readonly target: string
  readonly targetTopic: string
  readonly partitions: number
  readonly codec: Codec
  readonly recordsPerSecond: number
  readonly warmUpSeconds: number
  readonly seconds: number
  readonly mirrorPid: number
  /** The source and the target, or none. */
  readonly localClusters: ReadonlyArray<LocalCluster>
}

const KEY_PREFIX = "order-"
const LINGER_MS = 5
const request = JSON.parse(process.argv[2] ?? "") as ProbeRequest
const values = makeValues()
const valueOf = (n: number) => values[n % values.length] as Buffer

// Like Java's producer, this one writes all partitions in one request. librdkafka would load the broker with one request each.
const producer = new Producer({
  clientId: "bench",
  bootstrapBrokers: request.source.split(","),
  compression: request.codec,
  acks: -1
})
const consumer = new KafkaConsumer(
  {
    "bootstrap.servers": request.target,
    "group.id": `bench-latency-${process.pid}`,
    "enable.auto.commit": false,
    "isolation.level": "read_committed",
    "socket.nagle.disable": true
  },
  {}
)
await connect(consumer)

// A record's latency counts from its scheduled time, so it includes lingering and any delay in the producer.
const start = performance.now()
const dueAt = (n: number) => start + n * 1000 / request.recordsPerSecond
let sent = 0
const latencies = new Map<number, number>()

consumer.setDefaultConsumeLoopTimeoutDelay(1)
consumer.on("data", ({ key, value }) => {
  const n = Number(String(key).slice(KEY_PREFIX.length))
  if (latencies.has(n)) throw new Error(`record ${n} is duplicated on the target`)
  if (value?.equals(valueOf(n)) !== true) throw new Error(`record ${n} has a different value on the target`)
  latencies.set(n, performance.now() - dueAt(n))
})
consumer.assign(
  Array.from({ length: request.partitions }, (_, partition) => ({ topic: request.targetTopic, partition, offset: 0 }))
)
consumer.consume()

const produce = async (): Promise<never> => {
  for (;;) {
    const messages = []
    for (const now = performance.now(); dueAt(sent) <= now; sent++) {
      messages.push({ topic: request.sourceTopic, key: Buffer.from(`${KEY_PREFIX}${sent}`), value: valueOf(sent) })
    }
    await Promise.all([messages.length > 0 && producer.send({ messages }), delay(LINGER_MS)])
  }
}
// A failure is an unhandled rejection, which ends the process.
void produce()

/** Waits for all records that were sent so far. The load continues, so that the last ones are treated like all others. */
const awaitSent = async (): Promise<void> => {
  const numbers = Array.from({ length: sent }, (_, n) => n)
  const missing = () => numbers.filter((n) => !latencies.has(n)).length
  await until(() => missing() === 0, { what: () => `${missing()} records to reach the target`, everyMs: 200 })
}

await until(() => latencies.size > 0, { what: "the first record to reach the target", timeoutMs: 60_000 })
await awaitSent()
await delay(request.warmUpSeconds * 1000)
const sample = () => ({
  sent,
  clusters: request.localClusters.map(sampleBrokers),
  at: performance.now(),
  cpu: cpuSeconds(request.mirrorPid)
})
const first = sample()
await delay(request.seconds * 1000)
const last = sample()
await awaitSent()

const seconds = (last.at - first.at) / 1000
const records = last.sent - first.sent

const computeBrokerCost = (): { readonly brokers?: BrokerCost } => {
  const [sourceBefore, targetBefore, source, target] = [...first.clusters, ...last.clusters]
  if (!sourceBefore || !targetBefore || !source || !target) return {}
  const internalBytes = sumAppended(sourceBefore, source, (topic) => topic !== request.sourceTopic) +
    sumAppended(targetBefore, target, (topic) => topic !== request.targetTopic)
  return {
    brokers: {
      cores: (source.cpuSeconds - sourceBefore.cpuSeconds + target.cpuSeconds - targetBefore.cpuSeconds) / seconds,
      targetBytes: sumAppended(targetBefore, target, (topic) => topic === request.targetTopic) / records,
      internalBytes: internalBytes / records
    }
  }
}

const measured = Array.from({ length: records }, (_, n) => latencies.get(first.sent + n) as number)
const result: Latency = {
  medianMs: percentile(measured, 0.5),
  p99Ms: percentile(measured, 0.99),
  cores: (last.cpu - first.cpu) / seconds,
  peakMb: peakMb(request.mirrorPid),
  ...computeBrokerCost()
}
process.stdout.write(`latency ${JSON.stringify(result)}\n`)
