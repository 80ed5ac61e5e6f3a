/** Reads a few batches at an offset. Concurrent reads share one Fetch for each leader, because a start checks every partition. */
import { Effect, Exit, Request, RequestResolver, Semaphore } from "effect"
import { tryDecode } from "../../kafka/admin/internalTopic.ts"
import { fetchFromLeader } from "../../kafka/group/fetch/fetchFromLeader.ts"
import { fetchPartition, type IdentifiedPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import { visibleBatches } from "../../kafka/group/fetch/readCommitted.ts"
import { type BatchView, splitBatches } from "../../kafka/wire/batch/recordBatch.ts"
import { FetchSizeOnTimeout } from "../../kafka/wire/client/fetchSize.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isOutOfRange, type WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { NONE, OFFSET_OUT_OF_RANGE } from "../../kafka/wire/protocol/errorCodes.ts"

export interface LogExcerpt {
  /** Without markers and, with read_committed, without aborted batches. */
  readonly batches: ReadonlyArray<BatchView>
  /** The offset after the fetched ones. */
  readonly next: number
  /** The offset of the first marker, or Infinity. */
  readonly firstMarker: number
}

/** Null if the log does not have the offset. */
export type ReadLog = (at: IdentifiedPartition, offset: number) => Effect.Effect<LogExcerpt | null, WireError>

/** "alone": the shared Fetch had no whole batch of the partition, or has failed. */
class SharedRead
  extends Request.Class<{ readonly at: IdentifiedPartition; readonly offset: number }, LogExcerpt | null | "alone">
{}

/** "idle": no records wait for the result. Such reads have their own connections, and leave most of a thin link to the lanes. */
export type Urgency = "waiting" | "idle"

export const purposeOf = (urgency: Urgency = "waiting"): string => urgency === "idle" ? "truncation-idle" : "truncation"

interface SamplerOptions {
  readonly cluster: Cluster
  readonly purpose: string
  readonly readCommitted: boolean
}

/** Holds a batch of a producer with the default batch.size. */
const PARTITION_BYTES = 20 * 1024
/** Bounds the memory that large batches take. */
const MAX_SINGLE_READS = 8

const readShared = Effect.fnUntraced(function*(
  { cluster, purpose, readCommitted }: SamplerOptions,
  leader: number,
  reads: ReadonlyArray<SharedRead>
) {
  const options = { cluster, purpose, readCommitted, partitionBytes: PARTITION_BYTES }
  const found = yield* fetchFromLeader(options, leader, reads.map(({ at, offset }) => ({ ...at, from: offset })))
  return yield* tryDecode(() =>
    new Map(reads.map((read): readonly [SharedRead, Request.Success<SharedRead>] => {
      const response = found.get(partitionNameOf(read.at))
      if (response?.errorCode !== NONE) return [read, response?.errorCode === OFFSET_OUT_OF_RANGE ? null : "alone"]
      if (response.highWatermark <= read.offset) return [read, null]
      const views = splitBatches(response.records ?? Buffer.alloc(0))
      const excerpt = visibleBatches(views, response.abortedTransactions ?? [], read.offset, readCommitted)
      return [read, excerpt.next > read.offset ? excerpt : "alone"]
    }))
  )
})

const makeResolver = (options: SamplerOptions) =>
  RequestResolver.make<SharedRead>(Effect.fnUntraced(function*(entries) {
    const { cluster } = options
    const topics = yield* Effect.option(cluster.leaders([...new Set(entries.map(({ request }) => request.at.topic))]))
    const byLeader = Map.groupBy(
      entries,
      ({ request: { at } }) =>
        topics._tag === "Some" ? topics.value.get(at.topic)?.partitions[at.partition]?.leader ?? -1 : -1
    )
    const readFrom = Effect.fnUntraced(function*(leader: number, own: ReadonlyArray<typeof entries[number]>) {
      // A Fetch can name a partition only once.
      const reads = [...new Map(own.map(({ request }) => [partitionNameOf(request.at), request])).values()]
      const found = leader < 0 ? null : yield* Effect.orElseSucceed(
        readShared(options, leader, reads),
        () => null
      )
      for (const entry of own) {
        const result = found?.get(entry.request)
        entry.completeUnsafe(Exit.succeed(result === undefined ? "alone" : result))
      }
    })
    yield* Effect.forEach(byLeader, ([leader, own]) => readFrom(leader, own), { concurrency: "unbounded" })
  }))

export const makeLogSampler = (cluster: Cluster, readCommitted: boolean, urgency: Urgency = "waiting"): ReadLog => {
  const permits = Semaphore.makeUnsafe(urgency === "idle" ? 1 : MAX_SINGLE_READS)
  const options = {
    cluster,
    purpose: purposeOf(urgency),
    readCommitted,
    maxBytes: PARTITION_BYTES,
    line: new FetchSizeOnTimeout()
  }
  const resolver = makeResolver(options)
  return Effect.fnUntraced(function*(at, offset) {
    const shared = yield* Effect.request(new SharedRead({ at, offset }), resolver)
    if (shared !== "alone") return shared
    return yield* permits.withPermit(fetchPartition(options, at, offset)).pipe(
      Effect.catchIf(isOutOfRange, () => Effect.succeed(null))
    )
  })
}
