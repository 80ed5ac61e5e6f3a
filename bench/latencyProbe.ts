/**
 * A child process that produces to the source at a steady rate and consumes from the target in read_committed, so that one
 * clock times both. Its argument is a `ProbeRequest` as JSON. It fails if a record is lost, duplicated or changed.
 */
import { setTimeout as delay } from "node:timers/promises"
import { connect, KafkaConsumer, Producer } from "../test/kit/rdkafka.ts"
import { until } from "../test/kit/until.ts"
import { type Latency, percentile } from "./figures.ts"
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
}

const KEY_PREFIX = "order-"
const request = JSON.parse(process.argv[2] ?? "") as ProbeRequest
const values = makeValues()
const valueOf = (n: number) => values[n % values.length] as Buffer

// linger.ms keeps its default of 5, which is also the Java producer's. Java's clients disable Nagle's algorithm too.
const producer = new Producer({
  "bootstrap.servers": request.source,
  "compression.codec": request.codec,
  "socket.nagle.disable": true
}, {})
const consumer = new KafkaConsumer({
  "bootstrap.servers": request.target,
  "group.id": `bench-latency-${process.pid}`,
  "enable.auto.commit": false,
  "isolation.level": "read_committed",
  "socket.nagle.disable": true
}, {})
await connect(producer)
await connect(consumer)
producer.setPollInterval(50)

const sentAt: Array<number> = []
const latencies = new Map<number, number>()

consumer.setDefaultConsumeLoopTimeoutDelay(1)
consumer.on("data", ({ key, value }) => {
  const n = Number(String(key).slice(KEY_PREFIX.length))
  if (latencies.has(n)) throw new Error(`record ${n} is duplicated on the target`)
  if (value?.equals(valueOf(n)) !== true) throw new Error(`record ${n} has a different value on the target`)
  latencies.set(n, performance.now() - (sentAt[n] as number))
})
consumer.assign(
  Array.from({ length: request.partitions }, (_, partition) => ({ topic: request.targetTopic, partition, offset: 0 }))
)
consumer.consume()

const start = performance.now()
setInterval(() => {
  const due = (performance.now() - start) / 1000 * request.recordsPerSecond
  for (let n = sentAt.length; n < due; n++) {
    sentAt.push(performance.now())
    producer.produce(request.sourceTopic, null, valueOf(n), `${KEY_PREFIX}${n}`)
  }
}, 1)

/** Waits for all records that were sent so far. The load continues, so that the last ones are treated like all others. */
const awaitSent = async (): Promise<void> => {
  const numbers = [...sentAt.keys()]
  const missing = () => numbers.filter((n) => !latencies.has(n)).length
  await until(() => missing() === 0, { what: () => `${missing()} records to reach the target`, everyMs: 200 })
}

await until(() => latencies.size > 0, { what: "the first record to reach the target", timeoutMs: 120_000 })
await awaitSent()
await delay(request.warmUpSeconds * 1000)
const sample = () => ({ sent: sentAt.length, at: performance.now(), cpu: cpuSeconds(request.mirrorPid) })
const first = sample()
await delay(request.seconds * 1000)
const last = sample()
await awaitSent()

const measured = Array.from({ length: last.sent - first.sent }, (_, n) => latencies.get(first.sent + n) as number)
const result: Latency = {
  medianMs: percentile(measured, 0.5),
  p99Ms: percentile(measured, 0.99),
  cores: (last.cpu - first.cpu) / ((last.at - first.at) / 1000),
  peakMb: peakMb(request.mirrorPid)
}
process.stdout.write(`latency ${JSON.stringify(result)}\n`)
