/**
 * The judge: reads whole topics through librdkafka in read_committed and compares what it saw. It shares no code
 * with what it judges.
 *
 * A read ends where the client says that a partition ends (partition.eof), so control records at the end, which are
 * never seen as records, do not matter, and with an open transaction it ends before it.
 *
 * Gotcha: this client shows a header's null value as an empty one; segments.ts sees the bytes themselves.
 */
import {
  call,
  type ClientProperties,
  connect,
  type Consumer,
  disconnect,
  type Message,
  TO_THE_END
} from "./rdkafkaCalls.ts"
import type { Bootstrap } from "./loader.ts"
import { unique } from "./names.ts"
import type { AuditRecord } from "./records.ts"
import { until, within } from "./until.ts"

export { type AuditRecord, identityOf } from "./records.ts"

export interface ReadOptions {
  /** Default read_committed. */
  readonly isolation?: "read_committed" | "read_uncommitted"
  /** Milliseconds in all. Default 120 000. */
  readonly timeoutMs?: number
  readonly properties?: ClientProperties
}

const partitionsOf = async (consumer: Consumer, topic: string): Promise<ReadonlyArray<number>> => {
  const metadata = await call<{ topics: ReadonlyArray<{ name: string; partitions: ReadonlyArray<{ id: number }> }> }>(
    `metadata of ${topic}`,
    (done) => consumer.getMetadata({ topic, timeout: 10_000 }, done as never)
  )
  return metadata.topics.find(({ name }) => name === topic)?.partitions.map(({ id }) => id) ?? []
}

export const toRecord = (message: Message): AuditRecord => ({
  topic: message.topic,
  partition: message.partition,
  offset: message.offset,
  timestamp: message.timestamp ?? -1,
  key: message.key === null || message.key === undefined ? null : Buffer.from(message.key),
  value: message.value,
  headers: (message.headers ?? []).flatMap((header) =>
    Object.entries(header).map(([name, value]) => [name, Buffer.from(value)] as const)
  )
})

/** A commit is confirmed before its markers are written: so long an end before an open transaction is not believed, milliseconds. */
const MARKER_MS = 1_000

const readPartitions = async (
  consumer: Consumer,
  parts: ReadonlyArray<{ readonly topic: string; readonly partition: number }>,
  timeoutMs: number
): Promise<ReadonlyArray<AuditRecord>> => {
  const records: Array<AuditRecord> = []
  /** From when on each counts as read. */
  const ends = new Map(parts.map(({ partition, topic }) => [`${topic}-${partition}`, Infinity]))
  const open = () => [...ends].flatMap(([name, atMs]) => atMs > performance.now() ? [name] : [])
  consumer.on("partition.eof", ({ offset, partition, topic }) => {
    const name = `${topic}-${partition}`
    const waitMs = offset < consumer.getWatermarkOffsets(topic, partition).highOffset ? MARKER_MS : 0
    ends.set(name, Math.min(ends.get(name) ?? Infinity, performance.now() + waitMs))
  })
  consumer.assign(parts.map((part) => ({ ...part, offset: -2 })))
  consumer.setDefaultConsumeTimeout(50)
  await until(async () => {
    if (open().length === 0) return true
    const messages = await call<ReadonlyArray<Message>>("consume", (done) => consumer.consume(5_000, done as never))
    for (const message of messages) records.push(toRecord(message))
    return open().length === 0
  }, { timeoutMs, everyMs: 1, what: () => `the end of ${open().join(", ")} after ${records.length} records` })
  return records
}

/** Every record of these topics from the beginning to the end they have now. A topic that does not exist fails. */
export const readTopics = async (
  cluster: Bootstrap,
  topics: ReadonlyArray<string>,
  options: ReadOptions = {}
): Promise<ReadonlyArray<AuditRecord>> => {
  const { KafkaConsumer } = await import("./rdkafka.ts")
  const consumer = new KafkaConsumer(
    {
      "bootstrap.servers": cluster.bootstrap,
      "group.id": unique("auditor"),
      "enable.auto.commit": false,
      ...TO_THE_END,
      "isolation.level": options.isolation ?? "read_committed",
      "fetch.message.max.bytes": 10_000_000,
      ...options.properties
    },
    { "auto.offset.reset": "error" }
  )
  await connect(consumer)
  try {
    const parts: Array<{ topic: string; partition: number }> = []
    for (const topic of topics) {
      const partitions = await partitionsOf(consumer, topic)
      if (partitions.length === 0) throw new Error(`topic ${topic} does not exist on ${cluster.bootstrap}`)
      for (const partition of partitions) parts.push({ topic, partition })
    }
    return await readPartitions(consumer, parts, options.timeoutMs ?? 120_000)
  } finally {
    await within(disconnect(consumer), { what: "the auditor to disconnect", timeoutMs: 30_000 })
  }
}

/** Names of topics that a pattern matches. */
export const topicNames = async (cluster: Bootstrap, pattern: RegExp): Promise<ReadonlyArray<string>> => {
  const { KafkaConsumer } = await import("./rdkafka.ts")
  const consumer = new KafkaConsumer({ "bootstrap.servers": cluster.bootstrap, "group.id": unique("auditor") }, {})
  await connect(consumer)
  try {
    const metadata = await call<{ topics: ReadonlyArray<{ name: string }> }>(
      "metadata",
      (done) => consumer.getMetadata({ allTopics: true, timeout: 10_000 }, done as never)
    )
    return metadata.topics.map(({ name }) => name).filter((name) => pattern.test(name)).sort()
  } finally {
    await disconnect(consumer)
  }
}
