/** Recognizes the topics in which Debezium keeps its schema history. Changes nothing. */
import { Effect, Option, Result, Schema } from "effect"
import { findUnreadableTopics } from "../kafka/admin/authorizedOperations.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import {
  listReachableHighWatermarks,
  listReachableStartOffsets,
  logEndOffset,
  toTopicLogs
} from "../kafka/admin/listOffsets.ts"
import type { IdentifiedPartition } from "../kafka/group/fetch/fetchPartition.ts"
import { fetchLogHeads, type LedRange } from "../kafka/group/fetch/logHeads.ts"
import { type PartitionRange, readRange } from "../kafka/group/fetch/rangeReader.ts"
import { at, bit, splitBatches } from "../kafka/wire/batch/recordBatch.ts"
import { iterateRecords, type Rec } from "../kafka/wire/batch/records.ts"
import type { Cluster, TopicMetadata } from "../kafka/wire/cluster.ts"
import { isDenied } from "../kafka/wire/denied.ts"
import { partitionName, partitionNames } from "../kafka/wire/partitionName.ts"

const HEAD_BYTES = 4 * 1024
const PURPOSE = "debezium"
const CONCURRENCY = 8
const LISTING_TIMEOUT = "10 seconds"

const JsonObject = Schema.Record(Schema.String, Schema.Unknown)
const ORIGIN = { source: JsonObject, position: JsonObject }

/** Debezium's schema change events, which applications read, have a key and no position. */
const decodeHistoryEntry = Schema.decodeUnknownOption(Schema.fromJsonString(Schema.Union([
  Schema.Struct({ ...ORIGIN, ddl: Schema.String }),
  Schema.Struct({ ...ORIGIN, tableChanges: Schema.Array(Schema.Unknown) })
])))

/**
 * Users choose the names of schema history topics, so a history is recognized by its first record. Debezium writes it to
 * partition 0 only, as JSON documents without keys.
 */
const isHistoryRecord = ({ key, value }: Rec): boolean =>
  key === null && value?.includes("\"position\"") === true && Option.isSome(decodeHistoryEntry(value.toString()))

/** A history's first field, "source", is within this many bytes of the start of an uncompressed batch. */
const FIRST_FIELD_BYTES = 256

/** Whether a log is a schema history. Returns null if its first bytes do not show that. */
const judgeHead = (head: Buffer): boolean | null => {
  const batch = splitBatches(head).find(({ isControl }) => !isControl)
  const [first] = batch === undefined ? [] : iterateRecords(batch)
  if (first !== undefined) return isHistoryRecord(first)
  const isPlain = head.length >= FIRST_FIELD_BYTES &&
    (head.readInt16BE(at.attributes) & (bit.codec | bit.control)) === 0
  return isPlain && !head.subarray(0, FIRST_FIELD_BYTES).includes("\"source\"") ? false : null
}

/** Fetches the first record in a range. Returns null if the range has only transaction markers. */
const readFirstRecord = (cluster: Cluster, range: PartitionRange) =>
  Effect.suspend(() => {
    let first: Rec | null = null
    const options = { cluster, committed: false, purpose: PURPOSE, maxBytes: 1024, onProgress: () => {} }
    const read = readRange(options, range, ([record = null]) => {
      first = record
      return false
    })
    return Effect.map(read, (): Rec | null => first)
  })

/** If the only topics left to judge are on a broker that is down, a listing would retry and hold up the whole check. */
const listInTime = (listing: ReturnType<typeof listReachableHighWatermarks>) =>
  Effect.match(Effect.timeout(listing, LISTING_TIMEOUT), {
    onSuccess: ({ found }) => found,
    onFailure: () => new Map<string, number>()
  })

/** By topic: whether it is a history, or why that is unknown. An empty topic is omitted. */
const judgeTopics = Effect.fnUntraced(function*(cluster: Cluster, topics: ReadonlyMap<string, TopicMetadata>) {
  const verdicts = new Map<string, boolean | "unread" | "denied">()
  if (topics.size === 0) return verdicts
  const logs = toTopicLogs(topics)
  const { ends, starts } = yield* Effect.all(
    {
      starts: listInTime(listReachableStartOffsets(cluster, logs.map((log) => ({ ...log, partitions: 1 })))),
      ends: listInTime(listReachableHighWatermarks(cluster, logs))
    },
    { concurrency: 2 }
  )
  const ranges: Array<LedRange> = []
  for (const { id: topicId, name: topic, partitions } of topics.values()) {
    const from = starts.get(partitionName(topic, 0))
    const [to, ...otherEnds] = partitionNames(topic, partitions.length).map((name) => ends.get(name))
    const leader = partitions.find(({ partition }) => partition === 0)?.leader ?? -1
    if (otherEnds.some((end = 0) => end > 0)) verdicts.set(topic, false)
    else if (from === undefined || to === undefined) verdicts.set(topic, "unread")
    else if (from < to) ranges.push({ topic, topicId, partition: 0, leader, from, to })
  }
  const heads = yield* fetchLogHeads({ cluster, purpose: PURPOSE, committed: false, headBytes: HEAD_BYTES }, ranges)
  const judge = (range: LedRange) => {
    const head = heads.get(partitionName(range.topic, 0))?.records ?? Buffer.alloc(0)
    const verdict = Result.getOrNull(Result.try(() => judgeHead(head)))
    if (verdict !== null) return Effect.sync(() => verdicts.set(range.topic, verdict))
    return Effect.match(readFirstRecord(cluster, range), {
      onSuccess: (first) => first === null ? verdicts : verdicts.set(range.topic, isHistoryRecord(first)),
      onFailure: (error) => verdicts.set(range.topic, isDenied(error) ? "denied" : "unread")
    })
  }
  yield* Effect.forEach(ranges, judge, { concurrency: CONCURRENCY, discard: true })
  return verdicts
})

interface KnownTopic {
  readonly id: string
  readonly verdict: boolean | "denied"
}

/** By client and topic name. The service checks all the time, but reads each topic only once. */
const remembered = new WeakMap<Cluster, Map<string, KnownTopic>>()

/** Returns the histories among these topics, and the names of the topics that could not or may not be read. */
export const findHistoryTopics = Effect.fnUntraced(function*(cluster: Cluster, names: ReadonlyArray<string>) {
  const known = remembered.getOrInsertComputed(cluster, () => new Map<string, KnownTopic>())
  const topics = yield* findTopics(cluster, names)
  const listDenied = () => [...topics.keys()].filter((name) => known.get(name)?.verdict === "denied")
  // A mirror may have been granted only WRITE on its target topics, and must not be denied again at every check.
  const stillDenied = new Set(yield* findUnreadableTopics(cluster, listDenied()))
  for (const name of listDenied()) if (!stillDenied.has(name)) known.delete(name)
  const unknown = new Map(topics.entries().filter(([name, { id }]) => known.get(name)?.id !== id))
  const verdicts = yield* judgeTopics(cluster, unknown)
  for (const [name, { id }] of unknown) {
    const verdict = verdicts.get(name) ?? "unread"
    if (verdict !== "unread") known.set(name, { id, verdict })
    else known.delete(name)
  }
  return {
    histories: [...topics.values()].filter(({ name }) => known.get(name)?.verdict === true),
    denied: listDenied(),
    unread: [...verdicts.keys()].filter((name) => verdicts.get(name) === "unread")
  }
})

export const endsWithMarker = Effect.fnUntraced(function*(cluster: Cluster, { id, name }: TopicMetadata) {
  const end = yield* logEndOffset(cluster, name, 0, { readCommitted: false })
  return (yield* readFirstRecord(cluster, { topic: name, topicId: id, partition: 0, from: end - 1, to: end })) === null
})

/** Whether the topic is a history that has the empty record of a failover at this offset. */
export const isAppendedRecord = Effect.fnUntraced(function*(cluster: Cluster, at: IdentifiedPartition, offset: number) {
  if ((yield* findHistoryTopics(cluster, [at.topic])).histories.length === 0) return false
  const record = yield* readFirstRecord(cluster, { ...at, from: offset, to: offset + 1 })
  return record?.key === null && record.value === null
})
