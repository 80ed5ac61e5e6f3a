/** The producer and auditors of the demo and of `npm test`. None shares code with onceover, and none needs an add-on that must be compiled. */
import { Connection, FetchIsolationLevels, fetchV12, IS_CONTROL, IS_TRANSACTIONAL, Producer } from "@platformatic/kafka"
import { execFile } from "node:child_process"
import { readdirSync } from "node:fs"
import { delimiter, join } from "node:path"
import { promisify } from "node:util"
import { listTopics } from "./admin.ts"
import type { Bootstrap } from "./loader.ts"
import { projectRoot, versions } from "./paths.ts"
import type { AuditRecord, LoadRecord } from "./records.ts"

const toMessages = (records: Iterable<LoadRecord>) =>
  [...records].map(({ headers = [], key, partition, topic, value }) => ({
    topic,
    partition,
    key: Buffer.from(key ?? ""),
    value: Buffer.from(value ?? ""),
    headers: new Map(headers.map(([name, content]) => [Buffer.from(name), Buffer.from(content)]))
  }))

const toOptions = ({ bootstrap }: Bootstrap) =>
  ({ clientId: "demo", bootstrapBrokers: bootstrap.split(","), idempotent: true, compression: "lz4" }) as const

export const openProducer = (cluster: Bootstrap) => {
  const producer = new Producer(toOptions(cluster))
  return {
    send: async (records: Iterable<LoadRecord>): Promise<void> =>
      void await producer.send({ messages: toMessages(records) }),
    close: (): Promise<void> => producer.close()
  }
}

/** Writes the records in a transaction, and aborts it. */
export const produceAborted = async (cluster: Bootstrap, records: Iterable<LoadRecord>): Promise<void> => {
  // A new broker needs some seconds to start its transaction coordinator.
  const producer = new Producer({ ...toOptions(cluster), transactionalId: "demo", retries: 240, retryDelay: 250 })
  try {
    const transaction = await producer.beginTransaction()
    await transaction.send({ messages: toMessages(records) })
    await transaction.abort()
  } finally {
    await producer.close()
  }
}

export interface Auditor {
  readonly name: string
  /** The committed records of these topics, up to their last stable offsets. */
  readonly readTopics: (cluster: Bootstrap, topics: ReadonlyArray<string>) => Promise<ReadonlyArray<AuditRecord>>
}

const decode = (text = "-"): Buffer | null => text === "-" ? null : Buffer.from(text, "base64")

/** Parses a line of ReadTopics.java. */
const parseLine = (line: string): AuditRecord => {
  const [topic = "", partition, offset, timestamp, key, value, ...rest] = line.split(" ")
  const headers = rest.flatMap((name, n) =>
    n % 2 === 0 ? [[String(decode(name)), decode(rest[n + 1]) ?? Buffer.alloc(0)] as const] : []
  )
  const numbers = { partition: Number(partition), offset: Number(offset), timestamp: Number(timestamp) }
  return { topic, ...numbers, key: decode(key), value: decode(value), headers }
}

/** Java would open each of the broker's jars at its start. */
const CLIENT_JARS = /^(kafka-clients|slf4j-api|lz4-java|snappy-java|zstd-jni)-/

export const JAVA_AUDITOR: Auditor = {
  name: "Kafka's Java consumer",
  readTopics: async ({ bootstrap }, topics) => {
    const java = process.env["JAVA_HOME"] ? join(process.env["JAVA_HOME"], "bin/java") : "java"
    const flags = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
    const libs = join(projectRoot, ".tools/kafka", versions.kafka, "libs")
    const classPath = readdirSync(libs).filter((jar) => CLIENT_JARS.test(jar)).map((jar) => join(libs, jar)).join(
      delimiter
    )
    const args = [...flags, "-cp", classPath, join(import.meta.dirname, "java/ReadTopics.java"), bootstrap, ...topics]
    const { stdout } = await promisify(execFile)(java, args, { maxBuffer: 2 ** 28, timeout: 300_000 })
    return stdout.split("\n").filter((line) => line !== "").map(parseLine)
  }
}

const FETCH_BYTES = 2 ** 20

/**
 * The library's consumer returns aborted records if their abort marker is not in the same response, or if a producer has aborted
 * twice. So this function only lets the library fetch and decode, and skips the transactions that the broker lists as aborted.
 */
const fetchCommitted = async (connection: Connection, topic: string, partition: number) => {
  const records: Array<AuditRecord> = []
  for (let fetchOffset = 0n;;) {
    const at = { partition, fetchOffset, currentLeaderEpoch: -1, lastFetchedEpoch: -1, partitionMaxBytes: FETCH_BYTES }
    // Version 12 takes a topic's name as its id.
    const wanted = [{ topicId: topic, partitions: [at] }]
    const { responses } = await fetchV12.api.async(
      connection,
      50,
      1,
      FETCH_BYTES,
      FetchIsolationLevels.READ_COMMITTED,
      0,
      -1,
      wanted,
      [],
      ""
    )
    const response = responses[0]?.partitions[0]
    if (response === undefined) throw new Error(`the broker's response lacks ${topic}-${partition}`)
    if (fetchOffset >= response.lastStableOffset) return records
    let aborted = response.abortedTransactions ?? []
    for (const batch of response.records ?? []) {
      fetchOffset = batch.firstOffset + BigInt(batch.lastOffsetDelta + 1)
      const current = aborted.find((one) => one.producerId === batch.producerId && one.firstOffset <= batch.firstOffset)
      if (batch.attributes & IS_CONTROL) aborted = aborted.filter((one) => one !== current)
      if (batch.attributes & IS_CONTROL || (batch.attributes & IS_TRANSACTIONAL && current !== undefined)) continue
      for (const { headers, key, offsetDelta, timestampDelta, value } of batch.records) {
        records.push({
          topic,
          partition,
          offset: Number(batch.firstOffset) + offsetDelta,
          timestamp: Number(batch.firstTimestamp + timestampDelta),
          key,
          value,
          headers: headers.map(([name, content]) => [String(name), content ?? Buffer.alloc(0)])
        })
      }
    }
  }
}

/** For a machine without Java. The cluster must have only one broker. */
export const JAVASCRIPT_AUDITOR: Auditor = {
  name: "@platformatic/kafka's fetch requests",
  readTopics: async (cluster, topics) => {
    const counts = await listTopics(cluster)
    const { hostname, port } = new URL(`kafka://${cluster.bootstrap}`)
    const connection = new Connection("demo")
    await connection.connect(hostname, Number(port))
    try {
      const parts = topics.flatMap((topic) =>
        Array.from({ length: counts.get(topic) ?? 0 }, (_, n) => [topic, n] as const)
      )
      return (await Promise.all(parts.map(([topic, partition]) => fetchCommitted(connection, topic, partition)))).flat()
    } finally {
      await connection.close()
    }
  }
}
