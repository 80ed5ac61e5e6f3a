/**
 * librdkafka applications that log in with SCRAM and outlast faults. A record's value is its index in its partition, so a
 * position can be compared between the clusters without onceover's offset map.
 */
import type { KafkaCluster } from "../kit/kafka.ts"
import { openLoader } from "../kit/loader.ts"
import { call, connect, type Consumer, disconnect, KafkaConsumer, type Message } from "../kit/rdkafka.ts"
import { login } from "../kit/scram.ts"
import { repeat } from "./journal.ts"

export const PARTITIONS = [0, 1, 2, 3]

/** The producer's name is its user and transactional id, and the group's name is its consumer's user. */
export const APPLICATIONS = [
  { topic: "orders", producer: "shop", isTransactional: false, group: "billing", protocol: "classic" },
  { topic: "payments", producer: "checkout", isTransactional: true, group: "accounts", protocol: "consumer" }
] as const

export type Application = typeof APPLICATIONS[number]
export type OnError = (error: unknown) => void

const PAUSE_MS = 500
const BATCH = [0, 1, 2, 3, 4]
const ABORT_EVERY = 10

/** `first` is the index of the next record, by partition. */
export const startProducer = async (
  cluster: KafkaCluster,
  { isTransactional, producer, topic }: Application,
  first: ReadonlyArray<number>,
  onError: OnError
) => {
  const transactions = isTransactional ? { transactionalId: producer } : {}
  const loader = await openLoader(cluster, { ...transactions, properties: login(cluster, producer) })
  let ends = first
  let batches = 0
  const writeBatch = async (): Promise<void> => {
    const isAborted = isTransactional && ++batches % ABORT_EVERY === 0
    if (isTransactional) await loader.begin()
    await loader.send(
      ends.flatMap((end, partition) =>
        BATCH.map((n) => ({ topic, partition, value: isAborted ? "aborted" : String(end + n) }))
      )
    )
    if (isAborted) return loader.abort()
    if (isTransactional) await loader.commit()
    ends = ends.map((end) => end + BATCH.length)
  }
  return { ...repeat(writeBatch, PAUSE_MS, onError), ends: () => ends }
}

export interface ReadRecord {
  readonly index: number
  readonly offset: number
  readonly readAtMs: number
}

/** By partition. */
export type ReadRecords = ReadonlyArray<ReadonlyArray<ReadRecord>>

const openConsumer = async (settings: object): Promise<Consumer> => {
  const consumer = new KafkaConsumer(
    { "isolation.level": "read_committed", ...settings },
    { "auto.offset.reset": "earliest" }
  )
  await connect(consumer)
  consumer.setDefaultConsumeTimeout(1)
  return consumer
}

const keepReading = (getConsumer: (read: ReadRecords) => Consumer | Promise<Consumer>, onError: OnError) => {
  const records = PARTITIONS.map((): Array<ReadRecord> => [])
  const poll = async (): Promise<void> => {
    const consumer = await getConsumer(records)
    const messages = await call<ReadonlyArray<Message>>("consume", (done) => consumer.consume(5_000, done as never))
    for (const { offset, partition, value } of messages) {
      records[partition]?.push({ index: Number(String(value)), offset, readAtMs: Date.now() })
    }
  }
  return { ...repeat(poll, PAUSE_MS, onError), records: records as ReadRecords }
}

interface PartitionOffset {
  readonly partition: number
  readonly offset?: number
}

export const startConsumer = async (
  cluster: KafkaCluster,
  { group, protocol, topic }: Application,
  onError: OnError
) => {
  const commits: Array<PartitionOffset & { readonly atMs: number }> = []
  const consumer = await openConsumer({
    ...login(cluster, group),
    "group.id": group,
    "group.protocol": protocol,
    "auto.commit.interval.ms": 1_000,
    offset_commit_cb: (error: unknown, offsets: ReadonlyArray<PartitionOffset>) => {
      if (error) return
      commits.push(...offsets.filter(({ offset = -1 }) => offset >= 0).map((at) => ({ ...at, atMs: Date.now() })))
    }
  })
  consumer.subscribe([topic])
  return {
    ...keepReading(() => consumer, onError),
    /** The offsets that the broker had confirmed by that time. */
    committedAt: (timeMs: number): ReadonlyArray<number> =>
      PARTITIONS.map((n) => commits.findLast(({ atMs, partition }) => partition === n && atMs <= timeMs)?.offset ?? 0)
  }
}

const MAX_SILENCE_MS = 30_000

/**
 * After the only broker was paused, librdkafka may be left with "no usable brokers", and read nothing more. So a silent consumer is
 * replaced by one that continues after its last records. A stall of the mirror would silence that one too.
 */
const replaceWhenSilent = (open: () => Promise<Consumer>, topic: string) => {
  let current: { readonly consumer: Consumer; readonly openedAtMs: number } | null = null
  return async (read: ReadRecords): Promise<Consumer> => {
    const last = read.map((own) => own.at(-1))
    const activeAtMs = Math.max(current?.openedAtMs ?? 0, ...last.map((record) => record?.readAtMs ?? 0))
    if (current !== null && Date.now() - activeAtMs < MAX_SILENCE_MS) return current.consumer
    const consumer = await open()
    if (current !== null) void disconnect(current.consumer).catch(() => {})
    consumer.assign(last.map((record, partition) => ({ topic, partition, offset: (record?.offset ?? -1) + 1 })))
    current = { consumer, openedAtMs: Date.now() }
    return consumer
  }
}

/** Reads the standby's copy of the topic, and the group's offsets there. It neither joins the group nor commits. */
export const watchCopy = ({ bootstrap }: KafkaCluster, { group, topic }: Application, onError: OnError) => {
  const open = () => openConsumer({ "bootstrap.servers": bootstrap, "group.id": group, "enable.auto.commit": false })
  const partitions = PARTITIONS.map((partition) => ({ topic, partition }))
  let offsetReader: Promise<Consumer> | null = null
  const fetchCommitted = async (): Promise<ReadonlyArray<PartitionOffset>> => {
    const reader = await (offsetReader ??= open())
    return call("committed", (done) => reader.committed(partitions, 5_000, done as never))
  }
  /** After a broker was paused, a librdkafka consumer that has not joined its group may time out on every OffsetFetch. */
  const dropReader = (error: unknown): never => {
    void offsetReader?.then(disconnect, () => {})
    offsetReader = null
    throw error
  }
  return {
    ...keepReading(replaceWhenSilent(open, topic), onError),
    readCommitted: async (): Promise<ReadonlyArray<number>> => {
      const found = await fetchCommitted().catch(dropReader)
      return PARTITIONS.map((n) => found.find(({ partition }) => partition === n)?.offset ?? 0)
    }
  }
}

/** The index of the record at which a consumer resumes from each of these offsets. */
export const toIndexes = (records: ReadRecords, offsets: ReadonlyArray<number>): ReadonlyArray<number> =>
  records.map((own, n) => (own.findLast(({ offset }) => offset < offsets[n]!)?.index ?? -1) + 1)

/** The index after the last record that was read by that time. */
export const findEnds = (records: ReadRecords, timeMs = Infinity): ReadonlyArray<number> =>
  records.map((own) => (own.findLast(({ readAtMs }) => readAtMs <= timeMs)?.index ?? -1) + 1)
