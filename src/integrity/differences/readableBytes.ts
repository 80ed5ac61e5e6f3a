/**
 * Finds out how much of a log's size on disk a consumer can still read.
 *
 * A size limit deletes whole segments. DeleteRecords can end inside a segment, whose deleted records then stay on the disk, and no
 * request shows where a segment begins. So this divides the log into windows of offsets, reads the start of each, and extrapolates.
 * A log that fits into the windows is measured exactly. For a larger one the size on disk stands, unless even the finest sample
 * finds less than `TOLERANCE` of it. The result is then unknown, because a sample may also have missed the largest records.
 */
import { Effect } from "effect"
import { tryDecode } from "../../kafka/admin/internalTopic.ts"
import { listHighWatermarks, listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { IdentifiedPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import { splitBatches } from "../../kafka/wire/batch/recordBatch.ts"
import { fetchOnePartition } from "../../kafka/wire/client/sendFetch.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isOutOfRange, type WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { sum } from "../../util/sum.ts"

/** The next sample is taken only if the previous one has found too little. */
const SAMPLES = [
  { windows: 4, bytes: 16 * 1024 },
  { windows: 16, bytes: 64 * 1024 },
  { windows: 128, bytes: 256 * 1024 },
  { windows: 128, bytes: 1024 * 1024 }
]
const MAX_FETCH_BYTES = 256 * 1024
const TOLERANCE = 0.9
const CONCURRENCY = 4

interface Estimate {
  readonly bytes: number
  readonly isExact: boolean
}

const fetchBatches = Effect.fnUntraced(
  function*(cluster: Cluster, at: IdentifiedPartition, offset: number, maxBytes: number) {
    const { leader } = yield* cluster.leader(at.topic, at.partition)
    const [to, limits] = [{ kind: "broker", id: leader } as const, { maxBytes, maxWaitMs: 0 }]
    const { records } = yield* fetchOnePartition(cluster, to, at, offset, limits, { purpose: "own-records" })
    return yield* tryDecode(() => splitBatches(records ?? Buffer.alloc(0)))
  }
)

/** Markers and aborted records count, as they do for the limit. A batch counts with the share of its offsets that are in the window. */
const measureWindow = Effect.fnUntraced(function*(
  cluster: Cluster,
  at: IdentifiedPartition,
  [from, to]: readonly [number, number],
  maxBytes: number
): Effect.fn.Return<Estimate, WireError> {
  let [next, bytes] = [from, 0]
  while (next < to && bytes < maxBytes) {
    const fetched = yield* cluster.retrying(fetchBatches(cluster, at, next, Math.min(maxBytes, MAX_FETCH_BYTES)), at)
    const batches = fetched.filter(({ baseOffset, lastOffset }) => lastOffset >= next && baseOffset < to)
    for (const { baseOffset, lastOffset, sizeInBytes } of batches) {
      const offsets = Math.min(lastOffset + 1, to) - Math.max(baseOffset, from)
      bytes += sizeInBytes * offsets / (lastOffset + 1 - baseOffset)
    }
    // Without a batch, compaction has removed the rest of the window.
    next = Math.min(to, (batches.at(-1)?.lastOffset ?? to) + 1)
  }
  return { bytes: next === from ? 0 : bytes * (to - from) / (next - from), isExact: next === to }
})

const measure = Effect.fnUntraced(
  function*(cluster: Cluster, at: IdentifiedPartition, onDisk: number) {
    const logs = [{ source: at.topic, partitions: at.partition + 1, only: [at.partition] }]
    const start = (yield* listStartOffsets(cluster, logs)).get(partitionNameOf(at)) ?? 0
    const end = (yield* listHighWatermarks(cluster, logs)).get(partitionNameOf(at)) ?? start
    for (const sample of SAMPLES) {
      const boundOf = (n: number): number => start + Math.floor((end - start) * n / sample.windows)
      const windows = Array.from({ length: sample.windows }, (_, n) => [boundOf(n), boundOf(n + 1)] as const)
      const measured = yield* Effect.forEach(windows, (window) => measureWindow(cluster, at, window, sample.bytes), {
        concurrency: CONCURRENCY
      })
      const bytes = Math.round(sum(measured.map((one) => one.bytes)))
      if (measured.every(({ isExact }) => isExact)) return bytes
      if (bytes >= TOLERANCE * onDisk) return onDisk
    }
    return null
  },
  // Retention may overtake the reads.
  Effect.retry({ while: isOutOfRange, times: 2 })
)

interface Measured {
  readonly topicId: string
  readonly start: number
  readonly onDisk: number
  readonly readable: number | null
}

/** By partition name. While a log keeps its start offset, all that it gains is readable, so most checks send no request. */
const measuredByClient = new WeakMap<Cluster, Map<string, Measured>>()

/** Returns null if that could not be determined. */
export const measureReadableBytes = Effect.fnUntraced(function*(
  cluster: Cluster,
  log: IdentifiedPartition & { readonly start: number },
  onDisk: number
): Effect.fn.Return<number | null, WireError> {
  const { start, topicId } = log
  if (start === 0) return onDisk
  const kept = measuredByClient.getOrInsertComputed(cluster, () => new Map<string, Measured>())
  const earlier = kept.get(partitionNameOf(log))
  if (earlier?.topicId === topicId && earlier.start === start && earlier.onDisk <= onDisk) {
    return earlier.readable === null ? null : earlier.readable + onDisk - earlier.onDisk
  }
  const readable = yield* measure(cluster, log, onDisk)
  kept.set(partitionNameOf(log), { topicId, start, onDisk, readable })
  return readable
})
