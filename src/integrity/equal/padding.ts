/**
 * Moves an empty target partition to the source's log start offset: appends records without key and value, then deletes them.
 * The log shows how far that has got, so any process can continue.
 */
import { Clock, Effect } from "effect"
import { internalTopic } from "../../kafka/admin/internalTopic.ts"
import { readFirstTimestamp } from "../../kafka/admin/listOffsets.ts"
import { classifyProduceError } from "../../txn/producer/errorActions.ts"
import { BatchView } from "../../kafka/wire/batch/recordBatch.ts"
import { encodeBatch } from "../../kafka/wire/batch/records.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { kafkaError } from "../../kafka/wire/protocol/kafkaErrors.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"
import type { Append, OffsetBatch } from "./append.ts"
import type { OwnedPartition, OwnedPartitions } from "./ownedPartitions.ts"
import { hasPadding } from "./targetLogs.ts"

/** Batches of this size are the cheapest for a broker. */
const BATCH_RECORDS = 65_536
const BATCHES_PER_STEP = 16
const OFFSETS_PER_SECOND = 8_400_000
const BYTES_PER_OFFSET = 0.87
/** Padding is sent with zstd. The broker encodes it again for a topic with one of these compression types. */
const RECOMPRESSED_BYTES: Readonly<Record<string, number>> = { gzip: 1.4, lz4: 4, snappy: 4, uncompressed: 8.9 }
const FETCHES_NOTHING = { purpose: "equal-offsets", maxWaitMs: 0, maxBytes: 0 }

export type PaddingFailure = { readonly reason: string; readonly isRetriable: boolean }

export const needsPadding = ({ log }: OwnedPartition): boolean => log?.problem === null && hasPadding(log)

/** The leader's CPU time, and the size of each replica. Recompressing takes further time. */
export const estimatePadding = (offsets: number, compressionType: string) => ({
  seconds: Math.ceil(offsets / OFFSETS_PER_SECOND),
  bytes: offsets * (RECOMPRESSED_BYTES[compressionType] ?? BYTES_PER_OFFSET),
  isRecompressed: compressionType in RECOMPRESSED_BYTES
})

const encodePadding = (length: number, timestampMs: number): BatchView => {
  const empty = { timestamp: BigInt(timestampMs), key: null, value: null, headers: [] }
  const records = Array.from({ length }, (_, n) => ({ offset: n, ...empty }))
  return new BatchView(encodeBatch(records, { codec: "zstd" }), 0)
}

/**
 * Padding gets the timestamp of the source's first record. Even when deleted, it shares a segment with the first records, and a
 * broker goes by a segment's newest timestamp to seek by time and to apply retention.
 */
const readPaddingTime = Effect.fnUntraced(function*(source: Cluster, { partition, topic }: OwnedPartition) {
  const wallMs = yield* Clock.currentTimeMillis
  const firstMs = yield* readFirstTimestamp(source, topic, partition)
  return Math.min(firstMs ?? Infinity, wallMs)
})

/** Whether all the padding is written, so that it can be deleted. */
const isFull = (at: OwnedPartition): boolean => needsPadding(at) && (at.log?.end ?? 0) >= (at.log?.firstOffset ?? 0)

interface Padder {
  readonly source: Cluster
  readonly target: Cluster
  readonly owned: OwnedPartitions
  readonly append: Append
  /** The records per batch, for a partition whose max.message.bytes is too low for BATCH_RECORDS. */
  readonly sizes: WeakMap<OwnedPartition, number>
  /** The last batch that was encoded. Most of a partition's batches are the same. */
  readonly encoded: WeakMap<OwnedPartition, BatchView>
}

/** Returns a function that does one step for each of the partitions, and returns why it failed for any of them. */
export const makePadder = (
  { source, target }: Pick<Padder, "source" | "target">,
  owned: OwnedPartitions,
  append: Append
) => {
  const padder: Padder = { source, target, owned, append, sizes: new WeakMap(), encoded: new WeakMap() }
  return Effect.fnUntraced(function*(partitions: ReadonlyArray<OwnedPartition>) {
    const failures = yield* writePadding(padder, partitions)
    // Retention may have moved the source's log start meanwhile, and the padding follows it.
    yield* owned.refresh(partitions.filter(isFull))
    for (const at of partitions.filter(isFull)) {
      const failure = yield* deletePadding(padder, at)
      if (failure !== null) failures.set(at, failure)
    }
    yield* owned.refresh(partitions.filter(({ log }) => log === null))
    return failures
  })
}

const buildBatches = (
  { encoded, sizes }: Padder,
  at: OwnedPartition,
  timestampMs: number
): ReadonlyArray<OffsetBatch> => {
  const end = at.log?.firstOffset ?? 0
  const size = sizes.get(at) ?? BATCH_RECORDS
  const batches: Array<OffsetBatch> = []
  for (let offset = at.log?.end ?? end; offset < end && batches.length < BATCHES_PER_STEP; offset += size) {
    const length = Math.min(size, end - offset)
    let batch = encoded.get(at)
    if (batch?.recordCount !== length || Number(batch.maxTimestamp) !== timestampMs) {
      batch = encodePadding(length, timestampMs)
      encoded.set(at, batch)
    }
    // Each batch gets its own header.
    batches.push({ offset, view: new BatchView(Buffer.from(batch.bytes), 0) })
  }
  return batches
}

const writePadding = Effect.fnUntraced(function*(padder: Padder, partitions: ReadonlyArray<OwnedPartition>) {
  const { append, sizes, source } = padder
  const failures = new Map<OwnedPartition, PaddingFailure>()
  const batches = new Map<OwnedPartition, ReadonlyArray<OffsetBatch>>()
  const prepare = (at: OwnedPartition) =>
    Effect.match(readPaddingTime(source, at), {
      onSuccess: (timestampMs) => batches.set(at, buildBatches(padder, at, timestampMs)),
      onFailure: (error) =>
        failures.set(at, {
          reason: `could not read the source's first timestamp: ${error.message}`,
          isRetriable: isRetriable(error)
        })
    })
  yield* Effect.forEach(partitions, prepare, { concurrency: "unbounded", discard: true })
  for (const [at, { failure }] of yield* append(batches)) {
    if (failure === null) continue
    const code = "code" in failure ? failure.code : 0
    const size = batches.get(at)?.[0]?.view.recordCount ?? 0
    const isRetriable = !["rejected", "blocked"].includes(classifyProduceError(code).kind)
    if (kafkaError(code).name.endsWith("TOO_LARGE") && size > 1) sizes.set(at, size >> 1)
    else failures.set(at, { reason: `could not write padding: ${failure.message}`, isRetriable })
  }
  return failures
})

const deletePadding = Effect.fnUntraced(function*({ encoded, owned, target: cluster }: Padder, at: OwnedPartition) {
  const { partition, target: name } = at
  const topic = internalTopic({ cluster, name, partition, ...FETCHES_NOTHING, run: (request) => request })
  const error = yield* Effect.match(topic.deleteBelow(at.log?.firstOffset ?? 0), {
    onFailure: (failure) => failure,
    onSuccess: () => null
  })
  owned.setLog(at, null)
  encoded.delete(at)
  if (error === null) return null
  const acl = error._tag === "BrokerError" && error.class === "authorization" ? ", which needs the DELETE ACL" : ""
  const reason = `could not delete the padding of ${partitionName(name, partition)}${acl}: ${error.message}`
  yield* cluster.invalidate(name)
  return { reason, isRetriable: isRetriable(error) } satisfies PaddingFailure
})
