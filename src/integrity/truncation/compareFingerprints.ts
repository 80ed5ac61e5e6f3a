/**
 * Determines whether a source log still has the batches that the flow has read there. It needs no copy.
 *
 * A batch's fingerprint is its last offset, highest timestamp, checksum and record count. Other records at its offsets
 * show that the log has lost its end and has grown again, as after a restore from a backup.
 */
import { Effect } from "effect"
import { tryDecode } from "../../kafka/admin/internalTopic.ts"
import { requestOffsets } from "../../kafka/admin/listOffsets.ts"
import { type PartitionsByTopic, sendToLeaders } from "../../kafka/admin/sendToLeaders.ts"
import { fetchLogHeads } from "../../kafka/group/fetch/logHeads.ts"
import { at as field, type BatchView } from "../../kafka/wire/batch/recordBatch.ts"
import { iterateRecords } from "../../kafka/wire/batch/records.ts"
import type { Cluster, Destination } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { listOffsets } from "../../kafka/wire/messages/listOffsets.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { isUncompacted, isUsableTimestamp, startOfBatch } from "../../offsets/batchFingerprint.ts"
import type { BatchFingerprint } from "../../offsets/record.ts"
import { type MirroredPartition, toSourcePartition } from "../../offsets/snapshot.ts"
import { nameOf, toRequestedLogs } from "./logEnds.ts"
import { purposeOf, type ReadLog, type Urgency } from "./logSampler.ts"

export interface KnownBatch extends MirroredPartition {
  readonly fingerprint: BatchFingerprint
}

/** "unknown": retention or compaction may have removed the batch, which is no reason for suspicion. */
export type BatchPresence = "present" | "replaced" | "unknown"

/** By partition name: how many lookups in a row have got no response. */
export type LostLookups = Map<string, number>

/**
 * A lookup may never get its response, as with slow remote storage. Its lost connection looks like a broker's restart, so the log
 * would need check after check. After this many, the flow fetches that partition's batch instead.
 */
const MAX_LOST_LOOKUPS = 2

/**
 * Returns the batches that a lookup of their highest timestamp finds, which transfers no records. Any other response proves
 * nothing, because timestamps may repeat or be out of order. Takes at most one batch of each partition.
 */
export const findByTimestamp = Effect.fnUntraced(function*(
  source: Cluster,
  batches: ReadonlyArray<KnownBatch>,
  lostLookups: LostLookups
): Effect.fn.Return<ReadonlyArray<BatchFingerprint>, WireError> {
  const countLost = (name: string): number => lostLookups.get(name) ?? 0
  const dated = batches.filter((at) =>
    isUsableTimestamp(at.fingerprint.maxTimestamp) && countLost(nameOf(at)) < MAX_LOST_LOOKUPS
  )
  if (dated.length === 0) return []
  const fingerprints = new Map(dated.map((at) => [nameOf(at), at.fingerprint]))
  const logs = new Map(toRequestedLogs(dated).map(({ only = [], source: name }) => [name, only]))
  const toQuery = (topic: string, partitionIndex: number) => ({
    partitionIndex,
    timestamp: fingerprints.get(partitionName(topic, partitionIndex))?.maxTimestamp ?? 0
  })
  const send = (leader: Destination, led: PartitionsByTopic) => {
    const topics = () => [...led].map(([name, numbers]) => ({ name, partitions: numbers.map((n) => toQuery(name, n)) }))
    return requestOffsets(source, leader, topics, false)
  }
  const found: Array<BatchFingerprint> = []
  const metadata = yield* source.leaders([...logs.keys()])
  const errors = yield* sendToLeaders(source, listOffsets.name, metadata, logs, send, (name, { offset, timestamp }) => {
    lostLookups.delete(name)
    const fingerprint = fingerprints.get(name)
    if (fingerprint?.maxTimestamp !== timestamp || offset > fingerprint.lastOffset) return
    if (fingerprint.count === undefined || offset >= startOfBatch(fingerprint)) found.push(fingerprint)
  })
  for (const [name, error] of errors) {
    if (error._tag === "ConnectionError") lostLookups.set(name, countLost(name) + 1)
  }
  return found
})

/** `headBytes` has room for a marker and the header of the next batch. A large first batch must leave room for the other partitions. */
const HEADER_FETCH = { headBytes: 256, maxBytes: 16 * 1024 * 1024, committed: false }

/** Whether these bytes of a log, whose last batch may be cut short, have the header of the fingerprint's batch. */
const hasHeader = (bytes: Buffer, { crc, lastOffset }: BatchFingerprint): boolean => {
  for (let start = 0; start + field.records <= bytes.length;) {
    const length = bytes.readInt32BE(start + field.length)
    if (length <= 0 || bytes[start + field.magic] !== 2) return false
    const last = Number(bytes.readBigInt64BE(start)) + bytes.readInt32BE(start + field.lastOffsetDelta)
    if (last === lastOffset) return bytes.readUInt32BE(start + field.crc) === crc
    start += field.partitionLeaderEpoch + length
  }
  return false
}

/**
 * Returns the batches whose header follows a marker or another tiny batch. In a transactional job that keeps event time, that marker is
 * newer than the batch, and so answers its lookup by timestamp.
 *
 * A broker returns a partition's first batch whole or not at all, but it cuts the next one off at the size limit. So a Fetch from the
 * offset before a batch brings its checksum without its records. Takes at most one batch of each partition.
 */
export const findByHeader = Effect.fnUntraced(function*(
  source: Cluster,
  batches: ReadonlyArray<KnownBatch>,
  urgency?: Urgency
): Effect.fn.Return<ReadonlyArray<BatchFingerprint>, WireError> {
  const preceded = batches.filter(({ fingerprint }) => fingerprint.count !== undefined && startOfBatch(fingerprint) > 0)
  if (preceded.length === 0) return []
  const topics = yield* source.leaders([...new Set(preceded.map(({ topic }) => topic.source))])
  const ranges = preceded.flatMap((at) => {
    const leader = topics.get(at.topic.source)?.partitions[at.partition]?.leader ?? -1
    const [from, to] = [startOfBatch(at.fingerprint) - 1, at.fingerprint.lastOffset + 1]
    return leader < 0 ? [] : [{ ...toSourcePartition(at), leader, from, to }]
  })
  const heads = yield* fetchLogHeads({ ...HEADER_FETCH, cluster: source, purpose: purposeOf(urgency) }, ranges)
  return preceded.flatMap((at) => {
    const bytes = heads.get(nameOf(at))?.records
    return bytes !== undefined && hasHeader(bytes, at.fingerprint) ? [at.fingerprint] : []
  })
})

const listTimestamps = (batches: ReadonlyArray<BatchView>, first: number, last: number): ReadonlyArray<number> =>
  batches.values().filter(({ baseOffset }) => baseOffset <= last)
    .flatMap((batch) => iterateRecords(batch, undefined, first))
    .filter(({ offset }) => offset <= last)
    .map(({ timestamp }) => Number(timestamp))
    .toArray()

/**
 * Fetches the batch's offsets. A checksum counts only for a whole batch with the same offsets, because compaction changes it, and
 * the protocol lets a broker return the same records in other batches. Neither adds a marker or changes a record's timestamp.
 */
export const fetchAndCompare = Effect.fnUntraced(function*(
  read: ReadLog,
  { fingerprint, ...at }: KnownBatch,
  logStart: number
): Effect.fn.Return<BatchPresence, WireError> {
  const { count, crc, lastOffset, maxTimestamp } = fingerprint
  const isDated = isUsableTimestamp(maxTimestamp)
  let olderRecords = 0
  for (let offset = Math.max(logStart, startOfBatch(fingerprint)); offset <= lastOffset;) {
    const first = offset
    const excerpt = yield* read(toSourcePartition(at), first)
    if (excerpt === null || excerpt.next <= first) break
    const batch = excerpt.batches.find((one) => one.lastOffset === lastOffset)
    if (batch?.crc === crc) return "present"
    if (batch !== undefined && isUncompacted(batch) && batch.recordCount === count) return "replaced"
    if (excerpt.firstMarker <= lastOffset) return "replaced"
    const timestamps = yield* tryDecode(() => listTimestamps(excerpt.batches, first, lastOffset))
    if (isDated && timestamps.some((timestamp) => timestamp > maxTimestamp)) return "replaced"
    olderRecords += timestamps.filter((timestamp) => timestamp < maxTimestamp).length
    offset = excerpt.next
  }
  return isDated && olderRecords === count ? "replaced" : "unknown"
})
