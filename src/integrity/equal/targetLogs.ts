/**
 * Reads how far the target partitions of a flow with `offsets: equal` have their source's offsets. Changes nothing.
 *
 * The log itself is the evidence: the flow writes every batch with its one producer id, and with the source offset as the sequence.
 * So a batch is equal if it has that id, and its sequence matches the offset that the broker gave it.
 */
import { Effect } from "effect"
import { failIfDeleted } from "../../kafka/admin/unknownTopics.ts"
import { listReachableHighWatermarks, listReachableStartOffsets, toTopicLogs } from "../../kafka/admin/listOffsets.ts"
import { tryDecode } from "../../kafka/admin/internalTopic.ts"
import { splitBatches } from "../../kafka/wire/batch/recordBatch.ts"
import { fetchOnePartition } from "../../kafka/wire/client/sendFetch.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { OperationFailed, type WireError } from "../../kafka/wire/errors.ts"
import { partitionIndexes, partitionName, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { ProducerId } from "../../kafka/wire/protocol/bytes.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { describeForeign, describeRecreatedSource, describeShared, describeShift } from "./messages.ts"
import { readEqualLogs } from "../../flow/state/equalLogs.ts"

/** A source partition and its target topic. */
export interface EqualPartition extends SourcePartition {
  readonly target: string
}

export interface TargetLog {
  readonly targetId: string
  readonly start: number
  readonly end: number
  /** Below this offset, the log has the source's offsets. Equals `end` unless there is a problem. */
  readonly equalEnd: number
  /** The offset of the first mirrored record. Those before it are padding. Null until a lane has stored it. */
  readonly firstOffset: number | null
  /** The timestamp by which the broker expires the producer's state. -1 if it may have no state. */
  readonly lastTimestampMs: number
  /** Why nothing may be appended, and the remedy. */
  readonly problem: string | null
}

export type LogReading =
  | { readonly kind: "read"; readonly log: TargetLog }
  /** The target has no such partition. */
  | { readonly kind: "missing"; readonly reason: string }
  | { readonly kind: "unreadable"; readonly reason: string }

export const toUnreadable = (reason: string): LogReading => ({ kind: "unreadable", reason })

const CONCURRENCY = 8
const REQUEST = { purpose: "equal-offsets" }
const MISSING: LogReading = { kind: "missing", reason: "the partition does not exist" }

/** A producer's sequence is a signed 32-bit number, which wraps around to 0. */
export const toSequence = (offset: number): number => offset % 2 ** 31

/** Whether the log still has the empty records that moved it to the source's log start offset (padding.ts). */
export const hasPadding = ({ firstOffset, start }: TargetLog): boolean => start < (firstOffset ?? 0)

/** Whether the log has no mirrored record, and consumers do not read it yet. */
export const isUnbegun = (log: TargetLog): boolean =>
  log.firstOffset === null || (hasPadding(log) && log.end <= log.firstOffset)

export const listPartitions = (topics: ReadonlyArray<MirroredTopic>): ReadonlyArray<EqualPartition> =>
  topics.flatMap(({ partitions, source: topic, sourceId: topicId, target }) =>
    partitionIndexes(partitions).map((partition) => ({ topic, topicId, partition, target }))
  )

export const findStoredProducerId = (records: ControlRecords): ProducerId | null => {
  const text = readEqualLogs(records).findProducerId()
  return text === undefined ? null : Number.isSafeInteger(Number(text)) ? Number(text) : BigInt(text)
}

/** Indexes the first offsets by target topic id and partition. The highest counts, because padding follows the source's log start. */
const indexStarts = (records: ControlRecords) =>
  new Map(
    readEqualLogs(records).listStarts()
      .map((start) => [`${start.targetId}/${start.partition}`, start] as const)
      .sort(([, a], [, b]) => a.offset - b.offset)
  )

/** Fetches the header of the batch that has this offset. A broker returns the first batch whole, even above `maxBytes`. */
const readHeader = Effect.fnUntraced(function*(cluster: Cluster, at: EqualPartition, topicId: string, offset: number) {
  const { partition, target: topic } = at
  const { leader: id } = yield* failIfDeleted(cluster, [topic], cluster.leader(topic, partition))
  const leader = { kind: "broker", id } as const
  const size = { maxBytes: 1, maxWaitMs: 0 }
  const { records } = yield* fetchOnePartition(cluster, leader, { topic, topicId, partition }, offset, size, REQUEST)
  const [batch] = yield* tryDecode(() => splitBatches(records ?? Buffer.alloc(0)))
  if (batch === undefined) {
    return yield* new OperationFailed("unreadable", `the leader returned no batch at offset ${offset}`)
  }
  const { baseOffset, baseSequence, lastOffset, maxTimestamp, producerId } = batch
  return { baseOffset, baseSequence, lastOffset, maxTimestamp, producerId }
})

type Header = Effect.Success<ReturnType<typeof readHeader>>

/** Finds where a log stops being equal, and why. `first` is the stored first offset, with the source topic that it is for. */
const inspectLog = Effect.fnUntraced(function*(
  cluster: Cluster,
  at: EqualPartition,
  offsets: Pick<TargetLog, "end" | "start" | "targetId">,
  records: ControlRecords,
  first: { readonly offset: number; readonly topic: string; readonly topicId: string } | undefined
): Effect.fn.Return<TargetLog, WireError> {
  const { end, start, targetId } = offsets
  const unused = { ...offsets, equalEnd: 0, firstOffset: null, lastTimestampMs: -1, problem: null }
  if (first === undefined) return end === 0 ? unused : { ...unused, problem: describeForeign(at, start) }
  if (first.topic !== at.topic) return { ...unused, problem: describeShared(at, first.topic) }
  if (first.topicId !== at.topicId) {
    const wasNeverWritten = end === 0 && first.offset === 0
    return wasNeverWritten ? unused : { ...unused, problem: describeRecreatedSource(at) }
  }
  const producerId = findStoredProducerId(records)
  const isEqual = (batch: Header): boolean =>
    batch.producerId === producerId && batch.baseSequence === toSequence(batch.baseOffset)
  const last = start < end ? yield* readHeader(cluster, at, targetId, end - 1) : null
  const log = { ...unused, equalEnd: end, firstOffset: first.offset, lastTimestampMs: Number(last?.maxTimestamp ?? -1) }
  const stored = readEqualLogs(records).findDivergence({ targetId, partition: at.partition })
  if (last === null || isEqual(last)) {
    return stored === undefined ? log : { ...log, equalEnd: Math.min(end, stored.offset), problem: stored.problem }
  }
  // The flow stops at the first batch that is not equal, so a binary search finds that batch.
  let low = start
  let unequal = last
  while (low < unequal.baseOffset) {
    const middle = Math.floor((low + unequal.baseOffset) / 2)
    const batch = yield* readHeader(cluster, at, targetId, middle)
    if (isEqual(batch)) low = batch.lastOffset + 1
    else if (batch.baseOffset > middle) low = batch.baseOffset
    else unequal = batch
  }
  const { baseOffset } = unequal
  const equalEnd = Math.min(baseOffset, stored?.offset ?? end)
  return {
    ...log,
    equalEnd,
    problem: unequal.producerId === producerId ? describeShift(at, equalEnd) : describeForeign(at, baseOffset)
  }
})

/**
 * Returns each partition's log, or why it could not be read. A log that still ends where `known` does is not read again.
 * `read` reads the flow's control topic.
 */
export const readTargetLogs = Effect.fnUntraced(function*<P extends EqualPartition>(
  cluster: Cluster,
  read: Effect.Effect<ControlRecords, WireError>,
  partitions: ReadonlyArray<P>,
  known: (at: P) => TargetLog | null = () => null
): Effect.fn.Return<ReadonlyArray<readonly [P, LogReading]>, WireError> {
  if (partitions.length === 0) return []
  const topics = yield* cluster.retrying(cluster.topics([...new Set(partitions.map(({ target }) => target))]))
  const logs = toTopicLogs(topics)
  const starts = yield* listReachableStartOffsets(cluster, logs)
  const ends = yield* listReachableHighWatermarks(cluster, logs)
  // The control topic is read after the offsets, because a lane stores a partition's first offset before it writes.
  const stored = yield* Effect.cached(Effect.map(read, (records) => ({ records, firsts: indexStarts(records) })))
  const readLog = Effect.fnUntraced(function*(at: P): Effect.fn.Return<LogReading, WireError> {
    const name = partitionName(at.target, at.partition)
    const targetId = topics.get(at.target)?.id
    const start = starts.found.get(name)
    const end = ends.found.get(name)
    if (targetId === undefined || start === undefined || end === undefined) {
      const error = ends.missing.get(name) ?? starts.missing.get(name)
      return error === undefined ? MISSING : toUnreadable(error.message)
    }
    const before = known(at)
    if (before?.targetId === targetId && before.end === end && start < end && !hasPadding(before)) {
      return { kind: "read", log: { ...before, start } }
    }
    const { firsts, records } = yield* stored
    const first = firsts.get(`${targetId}/${at.partition}`)
    return { kind: "read", log: yield* inspectLog(cluster, at, { targetId, start, end }, records, first) }
  })
  return yield* Effect.forEach(partitions, (at) =>
    readLog(at).pipe(
      Effect.catch(({ message }) => Effect.as(cluster.invalidate(at.target), toUnreadable(message))),
      Effect.map((reading) => [at, reading] as const)
    ), { concurrency: CONCURRENCY })
})
