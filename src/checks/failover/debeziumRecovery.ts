/**
 * Lets Debezium recover a mirrored schema history. Debezium reads until it gets a record at the log's last offset, and in a copy
 * that offset is a transaction marker. It skips a record without a value, so a failover appends one, outside a transaction.
 *
 * That record follows the cut, like those of the target's own producers. So the topic keeps its guarantee and its failback,
 * and the file need not name it. Everything here needs only the target.
 */
import { Clock, Effect, Option, Result, Schema } from "effect"
import { offsetModeOf } from "../../config/offsetMode.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { findUnreadableTopics } from "../../kafka/admin/authorizedOperations.ts"
import {
  listReachableHighWatermarks,
  listReachableStartOffsets,
  logEndOffset,
  toTopicLogs
} from "../../kafka/admin/listOffsets.ts"
import type { IdentifiedPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import { encodeBatch, iterateRecords, type Rec } from "../../kafka/wire/batch/records.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { makeProducer, produceWithin } from "../../txn/producer/producer.ts"
import { listTopics } from "../../util/plural.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { fetchLogHeads, type LedRange } from "../../kafka/group/fetch/logHeads.ts"
import { type PartitionRange, readRange } from "../../kafka/group/fetch/rangeReader.ts"
import { at, bit, splitBatches } from "../../kafka/wire/batch/recordBatch.ts"
import { isDenied } from "../../kafka/wire/denied.ts"
import { partitionName, partitionNames } from "../../kafka/wire/partitionName.ts"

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

type Routes = ReadonlyArray<Pick<MirroredTopic, "source" | "target">>

const WRITE_TIMEOUT_MS = 30_000

const toTargets = (topics: Routes): ReadonlyArray<string> => topics.map(({ target }) => target)

const endsWithMarker = Effect.fnUntraced(function*(cluster: Cluster, { id, name }: TopicMetadata) {
  const end = yield* logEndOffset(cluster, name, 0, { readCommitted: false })
  return (yield* readFirstRecord(cluster, { topic: name, topicId: id, partition: 0, from: end - 1, to: end })) === null
})

/** A source topic whose copy is a history that ends with a marker after a failover, or may be one. */
export interface UnrecoverableTopic {
  readonly source: string
  /** The mirror may not read the copy. */
  readonly isDenied: boolean
}

/** Other checks report a partition that is offline. */
export const readUnrecoverable = Effect.fnUntraced(
  function*(target: Cluster, flow: ResolvedFlow, pending: Routes, promoted: Routes) {
    if (!offsetModeOf(flow).isTransactional) return []
    const topics = [...pending, ...promoted]
    const mirroring = new Set(toTargets(pending))
    const { denied, histories } = flow.control.preparesDebezium
      ? { denied: yield* findUnreadableTopics(target, toTargets(pending)), histories: [] }
      : yield* findHistoryTopics(target, toTargets(topics))
    const names = new Set<string>()
    for (const history of histories) {
      if (mirroring.has(history.name) || (yield* endsWithMarker(target, history))) names.add(history.name)
    }
    const reported = names.union(new Set(denied))
    return topics.filter((topic) => reported.has(topic.target))
      .map((topic): UnrecoverableTopic => ({ source: topic.source, isDenied: !names.has(topic.target) }))
  }
)

/** Without the setting it is only a note, because a mirror that may only WRITE its target topics is a valid set-up. */
const reportDenied = (flow: ResolvedFlow, topics: ReadonlyArray<string>): ReadonlyArray<Finding> => {
  if (topics.length === 0) return []
  const code = flow.control.preparesDebezium ? "not-checked" : "debezium-not-checked"
  const message = `could not check ${
    listTopics(topics)
  } for Debezium's schema histories: the principal may not READ the copies on "${flow.target}"`
  const text = "If you use Debezium, grant that ACL. If you have promoted the topics already, then repeat that command"
  return [makeFinding(code, aboutFlow(flow.name), message, { remedies: [{ text }] })]
}

const reportHistories = (flow: ResolvedFlow, topics: ReadonlyArray<string>): ReadonlyArray<Finding> =>
  topics.map((topic) => {
    const message =
      `${topic} is a schema history that Debezium cannot recover on "${flow.target}", because its copy ends with a transaction marker`
    const text = `Set failover.debezium.enabled: true in flow ${(flow.reverses ?? flow).name}. ` +
      "If you have promoted the topic already, then repeat that command"
    return makeFinding("debezium-cannot-recover", aboutTopic(topic), message, { remedies: [{ text }] })
  })

export const findUnrecoverable = (
  flow: ResolvedFlow,
  topics: ReadonlyArray<UnrecoverableTopic>
): ReadonlyArray<Finding> => [
  ...reportHistories(flow, topics.filter(({ isDenied }) => !isDenied).map(({ source }) => source)),
  ...reportDenied(flow, topics.filter(({ isDenied }) => isDenied).map(({ source }) => source))
]

const appendEmptyRecord = Effect.fnUntraced(function*(cluster: Cluster, topic: string) {
  const producer = yield* makeProducer({ cluster, purpose: "debezium" })
  const record = { offset: 0, timestamp: BigInt(yield* Clock.currentTimeMillis), key: null, value: null, headers: [] }
  const batch = { topic, partition: 0, bytes: encodeBatch([record], { codec: "none" }) }
  const [outcome] = yield* produceWithin(producer, [batch], WRITE_TIMEOUT_MS)
  if (outcome?.ok === false) return yield* outcome.error
}, Effect.scoped)

/** Whether the topic is a history that has the empty record of a failover at this offset. */
export const isAppendedRecord = Effect.fnUntraced(function*(cluster: Cluster, at: IdentifiedPartition, offset: number) {
  if ((yield* findHistoryTopics(cluster, [at.topic])).histories.length === 0) return false
  const record = yield* readFirstRecord(cluster, { ...at, from: offset, to: offset + 1 })
  return record?.key === null && record.value === null
})

const REPEAT = { text: "Repeat this command before you start Debezium" }
const READ_COMMITTED = {
  text:
    "Set schema.history.internal.consumer.isolation.level=read_committed on the connector, so that it skips aborted copies"
}

const prepareHistory = (target: Cluster, flow: ResolvedFlow, history: TopicMetadata) => {
  const what = `an empty record to Debezium's schema history ${history.name} on "${flow.target}"`
  const subject = aboutFlow(flow.name)
  const done = makeFinding("debezium-prepared", subject, `onceover has appended ${what}`, {
    remedies: [READ_COMMITTED]
  })
  return Effect.match(Effect.when(appendEmptyRecord(target, history.name), endsWithMarker(target, history)), {
    onSuccess: (appended) => Option.isSome(appended) ? [done] : [],
    onFailure: (
      { message }
    ) => [makeFinding("step-failed", subject, `could not append ${what}: ${message}`, { remedies: [REPEAT] })]
  })
}

/** Call it once these target topics have their cuts. It can be repeated, and reports its errors as findings. */
export const prepareHistories = (
  target: Cluster,
  flow: ResolvedFlow,
  topics: ReadonlyArray<string>
): Effect.Effect<ReadonlyArray<Finding>> => {
  if (!flow.control.preparesDebezium || topics.length === 0) return Effect.succeed([])
  const reportUnread = (why: string): ReadonlyArray<Finding> => {
    const message = `could not check "${flow.target}" for Debezium's schema histories: ${why}`
    return [makeFinding("not-checked", aboutFlow(flow.name), message, { remedies: [REPEAT] })]
  }
  return Effect.matchEffect(findHistoryTopics(target, topics), {
    onFailure: ({ message }) => Effect.succeed(reportUnread(message)),
    onSuccess: ({ denied, histories, unread }) =>
      Effect.map(Effect.forEach(histories, (history) => prepareHistory(target, flow, history)), (findings) => [
        ...findings.flat(),
        ...reportDenied(flow, denied),
        ...unread.length === 0 ? [] : reportUnread(`${listTopics(unread)} could not be read`)
      ])
  })
}
