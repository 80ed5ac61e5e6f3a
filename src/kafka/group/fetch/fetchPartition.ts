/** Fetches one partition at an offset, without a group, and returns the batches that a consumer would see. */
import { Effect } from "effect"
import { failIfDeleted } from "../../admin/unknownTopics.ts"
import { confirmCompacted } from "../../admin/emptyFetch.ts"
import { tryDecode } from "../../admin/internalTopic.ts"
import { type RangeSet, rangeSet } from "../../../util/offsetRanges.ts"
import { splitBatches } from "../../wire/batch/recordBatch.ts"
import type { Cluster } from "../../wire/cluster.ts"
import type { WireError } from "../../wire/errors.ts"
import type { TopicPartition } from "../../wire/partitionName.ts"
import { nowMs } from "../../wire/retry.ts"
import { fetchOnePartition } from "../../wire/client/sendFetch.ts"
import type { FetchSizeOnTimeout } from "../../wire/client/fetchSize.ts"
import { visibleBatches } from "./readCommitted.ts"

export interface IdentifiedPartition extends TopicPartition {
  /** ZERO_UUID where the broker is older than topic ids. */
  readonly topicId: string
}

interface FetchOptions {
  readonly cluster: Cluster
  /** A label for the broker connections. Requests with different labels use different connections. */
  readonly purpose: string
  readonly readCommitted: boolean
  /** A larger batch is still returned whole. */
  readonly maxBytes: number
}

export interface PartitionFetch extends FetchOptions {
  /** Adapts the fetch size to a slow network. Reuse it across fetches. */
  readonly line: FetchSizeOnTimeout
}

export interface PartitionFetchResult extends ReturnType<typeof visibleBatches> {
  /** The offsets that the response's non-empty batches span, aborted and control batches included. */
  readonly stored: RangeSet
  /** Size of the response's record batches, as stored. */
  readonly bytes: number
  /** The last stable offset with read_committed, else the high watermark. */
  readonly end: number
}

/** Decodes a partition's part of a response to a Fetch at `offset`. */
export const decodeFetched = Effect.fnUntraced(function*(
  found: Effect.Success<ReturnType<typeof fetchOnePartition>>,
  offset: number,
  readCommitted: boolean
): Effect.fn.Return<PartitionFetchResult, WireError> {
  const records = found.records ?? Buffer.alloc(0)
  const visible = yield* tryDecode(() => {
    const views = splitBatches(records)
    const spans = views.filter((view) => view.recordCount > 0).map((view) => ({
      first: view.baseOffset,
      last: view.lastOffset
    }))
    return { ...visibleBatches(views, found.abortedTransactions ?? [], offset, readCommitted), stored: rangeSet(spans) }
  })
  return { ...visible, bytes: records.length, end: readCommitted ? found.lastStableOffset : found.highWatermark }
})

/** Fetches once from the given broker. Fails on any error code, including OFFSET_OUT_OF_RANGE, and on corrupt batches. */
export const fetchAt = Effect.fnUntraced(function*(
  options: FetchOptions & { readonly maxWaitMs: number },
  broker: number,
  at: IdentifiedPartition,
  offset: number
): Effect.fn.Return<PartitionFetchResult, WireError> {
  const { cluster, purpose, readCommitted } = options
  const found = yield* fetchOnePartition(cluster, { kind: "broker", id: broker }, at, offset, options, { purpose })
    .pipe(
      Effect.tapError(() => cluster.invalidate(at.topic))
    )
  return yield* decodeFetched(found, offset, readCommitted)
})

const MAX_WAIT_MS = 500

/**
 * Fetches from the partition's leader, waiting for one if needed. Lowers the fetch size on a slow network. A result
 * without a batch, below its `end`, means that compaction has removed the offsets up to there.
 */
export const fetchPartition = Effect.fnUntraced(function*(
  { line, ...options }: PartitionFetch,
  at: IdentifiedPartition,
  offset: number
): Effect.fn.Return<PartitionFetchResult, WireError> {
  const { leader } = yield* failIfDeleted(options.cluster, [at.topic], options.cluster.leader(at.topic, at.partition))
  const maxBytes = line.of(options.maxBytes)
  const sentMs = yield* nowMs
  const fetched = yield* Effect.tapError(
    fetchAt({ ...options, maxBytes, maxWaitMs: MAX_WAIT_MS }, leader, at, offset),
    (error) => Effect.map(nowMs, (now) => line.failed(error, now - sentMs))
  )
  line.succeeded(maxBytes, fetched.bytes, (yield* nowMs) - sentMs)
  if (fetched.next <= offset && offset < fetched.end) yield* confirmCompacted(options.cluster, at, offset)
  return fetched
})

export type FetchRetrying = (
  options: PartitionFetch,
  at: IdentifiedPartition,
  offset: number
) => Effect.Effect<PartitionFetchResult, WireError>

export const fetchRetrying: FetchRetrying = (options, at, offset) =>
  options.cluster.retrying(fetchPartition(options, at, offset), { topic: at.topic })
