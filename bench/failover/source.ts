/** Prepares the source cluster of a scenario: records, groups, ACLs and a running producer. */
import { setTimeout as delay } from "node:timers/promises"
import { allow, deny, type Permission } from "../../test/kit/acls.ts"
import { commitOffsets } from "../../test/kit/groups.ts"
import { openLoader } from "../../test/kit/loader.ts"
import type { Fill } from "../fill.ts"
import { VALUE_BYTES } from "../records.ts"
import type { Session } from "../session.ts"
import { createTopics, withAdmin } from "../topics.ts"

export interface SourceShape {
  readonly topics: number
  readonly partitions: number
  readonly gb: number
}

export interface FilledPartition {
  readonly topic: string
  readonly partition: number
  readonly end: number
}

export interface FilledTopics {
  readonly prefix: string
  readonly topics: ReadonlyArray<string>
  readonly partitions: ReadonlyArray<FilledPartition>
}

const CONCURRENT_COMMITS = 10
export const ACLS_PER_TOPIC = 5

export const groupOf = (topic: string): string => `app-${topic}`

/** Every partition gets at least one record. */
export const createBacklog = async (session: Session, fill: Fill, shape: SourceShape): Promise<FilledTopics> => {
  const { gb, partitions, topics } = shape
  const prefix = `${session.uniqueName()}-`
  const records = Math.max(topics * partitions, Math.round(gb * 1e9 / VALUE_BYTES))
  const load = { kind: "backlog", records, batchSize: 16_384 } as const
  const workload = { name: prefix, codec: "lz4", topics, partitions, load } as const
  await createTopics(session.source, prefix, workload)
  const digests = await fill(prefix, workload, load)
  return {
    prefix,
    topics: Array.from({ length: topics }, (_, n) => `${prefix}${n}`),
    partitions: digests.map(({ count }, n) => ({
      topic: `${prefix}${Math.floor(n / partitions)}`,
      partition: n % partitions,
      end: count
    }))
  }
}

/** Deletes all records, which leaves a partition as retention does. */
export const emptyPartitions = async (
  { source }: Session,
  partitions: ReadonlyArray<FilledPartition>
): Promise<void> => {
  const topics = [...Map.groupBy(partitions, ({ topic }) => topic)].map(([name, own]) => ({
    name,
    partitions: own.map(({ end, partition }) => ({ partition, offset: BigInt(end) }))
  }))
  if (topics.length > 0) await withAdmin(source, (admin) => admin.deleteRecords({ topics }))
}

/** Commits the offsets of each topic in that topic's own group. */
export const createGroups = async (
  { source }: Session,
  offsets: Parameters<typeof commitOffsets>[2]
): Promise<void> => {
  const pending = [...Map.groupBy(offsets, ({ topic }) => groupOf(topic))]
  while (pending.length > 0) {
    await Promise.all(pending.splice(0, CONCURRENT_COMMITS).map(([group, own]) => commitOffsets(source, group, own)))
  }
}

/** Each topic gets a writer, a reader with a group, and a user who is denied. */
export const createAcls = async ({ source }: Session, topics: ReadonlyArray<string>): Promise<void> => {
  const onTopics = (operation: Permission[0]) => topics.map((topic): Permission => [operation, "TOPIC", topic])
  await allow(source, "writer", [...onTopics("WRITE"), ...onTopics("DESCRIBE")])
  await allow(source, "reader", [
    ...onTopics("READ"),
    ...topics.map((topic): Permission => ["READ", "GROUP", groupOf(topic)])
  ])
  await deny(source, "guest", onTopics("READ"))
}

/** Writes to each partition once a second. Returns the function that stops the producer right after a write. */
export const startProducer = async (
  session: Session,
  partitions: ReadonlyArray<FilledPartition>,
  isTransactional: boolean
) => {
  const producer = await openLoader(session.source, isTransactional ? { transactionalId: session.uniqueName() } : {})
  const records = partitions.map(({ partition, topic }) => ({
    topic,
    partition,
    key: null,
    value: Buffer.alloc(VALUE_BYTES)
  }))
  const stop = new AbortController()
  const produce = async (): Promise<void> => {
    while (true) {
      const second = delay(1000)
      if (isTransactional) await producer.begin()
      await producer.send(records)
      if (isTransactional) await producer.commit()
      if (stop.signal.aborted) return producer.close()
      await second
    }
  }
  const producing = produce()
  return (): Promise<void> => {
    stop.abort()
    return producing
  }
}
