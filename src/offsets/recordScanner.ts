/** Finds out which offsets of a log hold a record that a read_committed consumer gets, by fetching them. */
import { Effect } from "effect"
import { tryDecode } from "../kafka/admin/internalTopic.ts"
import { fetchAt, type IdentifiedPartition } from "../kafka/group/fetch/fetchPartition.ts"
import {
  between,
  EMPTY,
  intersect,
  type OffsetRange,
  type RangeSet,
  rangeSet,
  subtract,
  union
} from "../util/offsetRanges.ts"
import type { BatchView } from "../kafka/wire/batch/recordBatch.ts"
import { iterateRecords } from "../kafka/wire/batch/records.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"

/** "first" stops at the first record. It and "bounded" also stop at a limit, and the next scan continues there. */
export type ScanDepth = "first" | "bounded" | "all"

export interface ScanResult {
  readonly records: RangeSet
  /** The scan stopped before these offsets, or could not fetch them. */
  readonly unread: RangeSet
}

/** Selects the batches whose records count. */
type BatchFilter = (batch: BatchView) => boolean

const SMALL_FETCH_BYTES = 16 * 1024
const LARGE_FETCH_BYTES = 512 * 1024
/** A range of more offsets than this is counted with large fetches. */
const WIDE_RANGE = 100
const MAX_FETCHES = 200
const MAX_BYTES = 16 * 1024 * 1024
/** Per partition. */
const REMEMBERED_RANGES = 1_024

/** Only a batch from which compaction has removed records needs decoding. */
const listOffsets = (batch: BatchView): ReadonlyArray<OffsetRange> =>
  batch.recordCount > batch.lastOffset - batch.baseOffset
    ? [{ first: batch.baseOffset, last: batch.lastOffset }]
    : Array.from(iterateRecords(batch), ({ offset }) => ({ first: offset, last: offset }))

/** Fetches which offsets hold a record, or returns null if that fails. It waits for no leader, so as not to hold up other partitions. */
const fetchOffsets = Effect.fnUntraced(
  function*(cluster: Cluster, at: IdentifiedPartition, offset: number, maxBytes: number, counts: BatchFilter) {
    const leader = (yield* cluster.leaders([at.topic])).get(at.topic)?.partitions[at.partition]?.leader ?? -1
    const reading = { cluster, purpose: "own-records", readCommitted: true, maxBytes, maxWaitMs: 0 }
    const { batches, bytes, next } = yield* fetchAt(reading, leader, at, offset)
    return { bytes, next, records: yield* tryDecode(() => rangeSet(batches.filter(counts).flatMap(listOffsets))) }
  },
  Effect.orElseSucceed(() => null)
)

/** Fetches the `ranges` in order, as far as `depth` allows. Unlike `RecordScanner`, it keeps no result for later calls. */
export const scanRanges = Effect.fnUntraced(function*(
  cluster: Cluster,
  at: IdentifiedPartition,
  ranges: RangeSet,
  depth: ScanDepth,
  counts: BatchFilter = () => true
): Effect.fn.Return<ScanResult> {
  const found: Array<RangeSet> = []
  let offset = 0
  let fetches = 0
  let bytes = 0
  const isDone = () => depth === "first" ? found.length > 0 : bytes >= MAX_BYTES
  const toResult = () => ({ records: rangeSet(found.flat()), unread: subtract(ranges, between(0, offset)) })
  for (const { first, last } of ranges) {
    for (offset = Math.max(offset, first); offset <= last; fetches++) {
      if (depth !== "all" && (isDone() || fetches >= MAX_FETCHES)) return toResult()
      const maxBytes = depth !== "first" && last - offset > WIDE_RANGE ? LARGE_FETCH_BYTES : SMALL_FETCH_BYTES
      const fetched = yield* fetchOffsets(cluster, at, offset, maxBytes, counts)
      if (fetched === null || fetched.next <= offset) return toResult()
      const records = intersect(fetched.records, ranges)
      if (records.length > 0) found.push(records)
      bytes += fetched.bytes
      offset = fetched.next
    }
  }
  return toResult()
})

const toKey = ({ partition, topic, topicId }: IdentifiedPartition): string =>
  JSON.stringify([topic, topicId, partition])

/** Remembers its scans, so that an offset is fetched once for all groups and passes. */
export class RecordScanner {
  readonly #cluster: Cluster
  /** By partition. `clear` has the offsets that hold no record, or that a caller's `select` has left out. */
  readonly #scanned = new Map<string, { readonly clear: RangeSet; readonly records: RangeSet }>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** The offsets at which earlier scans have found no record. */
  listEmpty(at: IdentifiedPartition): RangeSet {
    return this.#scanned.get(toKey(at))?.clear ?? EMPTY
  }

  /**
   * Like `scanRanges`, but skips what earlier scans have decided. `select` gets the offsets that may still hold a record, and returns
   * those that matter to the caller. What it leaves out is left out of later scans too.
   */
  scan(
    at: IdentifiedPartition,
    offsets: RangeSet,
    depth: ScanDepth,
    select: (offsets: RangeSet) => RangeSet = (all) => all
  ): Effect.Effect<ScanResult> {
    return Effect.gen({ self: this }, function*() {
      const key = toKey(at)
      const recall = () => this.#scanned.get(key) ?? { clear: EMPTY, records: EMPTY }
      const open = subtract(offsets, recall().clear)
      if (open.length === 0) return { records: EMPTY, unread: EMPTY }
      const selected = select(open)
      const known = intersect(selected, recall().records)
      const pending = subtract(selected, known)
      // "first" needs no offset past a record that is already known.
      const needed = depth === "first" ? intersect(pending, between(0, known[0]?.first ?? Infinity)) : pending
      const scanned = yield* scanRanges(this.#cluster, at, needed, depth)
      const records = union(known, scanned.records)
      const unread = union(scanned.unread, subtract(pending, needed))
      // Offsets are remembered as `clear` only below the first unread one.
      const reached = intersect(open, between(0, unread[0]?.first ?? Infinity))
      this.#scanned.set(key, {
        clear: union(recall().clear, subtract(reached, records)).slice(-REMEMBERED_RANGES),
        records: union(recall().records, records).slice(-REMEMBERED_RANGES)
      })
      return { records, unread }
    })
  }
}
