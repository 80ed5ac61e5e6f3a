/** Lets the partitions that are compared at the same time share a Fetch, where each needs only a few records. */
import { Effect } from "effect"
import { fetchFromLeader } from "../../kafka/group/fetch/fetchFromLeader.ts"
import {
  decodeFetched,
  fetchPartition,
  type PartitionFetch,
  type PartitionFetchResult
} from "../../kafka/group/fetch/fetchPartition.ts"
import type { PartitionRange, RangeReadOptions } from "../../kafka/group/fetch/rangeReader.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { NONE } from "../../kafka/wire/protocol/errorCodes.ts"
import { batchCalls } from "../../util/batchCalls.ts"

/** For each partition. */
export const SMALL_FETCH_BYTES = 32 * 1024
/** A range of at most this many offsets is likely to fit. */
export const SMALL_RANGE = 100

/** Null after any error, or without a whole batch. */
type FetchSmall = (range: PartitionRange, readCommitted: boolean) => Effect.Effect<PartitionFetchResult | null>

export interface ComparedCluster extends RangeReadOptions {
  readonly fetchSmall?: FetchSmall
}

/** Fetches at the start of the range. If the shared Fetch has nothing for it, a Fetch of its own follows, with the usual retries. */
export const fetchSmallRange = Effect.fnUntraced(
  function*(options: ComparedCluster & PartitionFetch, range: PartitionRange) {
    const { cluster, fetchSmall, readCommitted } = options
    const shared = fetchSmall === undefined ? null : yield* fetchSmall(range, readCommitted)
    return shared ?? (yield* cluster.retrying(fetchPartition(options, range, range.from), range))
  }
)

type Connection = Pick<RangeReadOptions, "cluster" | "purpose">

const fetchRanges = Effect.fnUntraced(
  function*({ cluster, purpose }: Connection, readCommitted: boolean, ranges: ReadonlyArray<PartitionRange>) {
    const topics = yield* cluster.leaders([...new Set(ranges.map(({ topic }) => topic))])
    // A Fetch can name a partition only once.
    const distinct = new Map(ranges.map((range) => [partitionNameOf(range), range])).values()
    const byLeader = Map.groupBy(distinct, (at) => topics.get(at.topic)?.partitions[at.partition]?.leader ?? -1)
    byLeader.delete(-1)
    const options = { cluster, purpose, readCommitted, partitionBytes: SMALL_FETCH_BYTES }
    const fetchLed = (leader: number, led: ReadonlyArray<PartitionRange>) =>
      Effect.map(
        fetchFromLeader(options, leader, led),
        (found) => led.map((range) => [range, found.get(partitionNameOf(range))] as const)
      )
    const all = yield* Effect.forEach(byLeader, ([leader, led]) => fetchLed(leader, led), { concurrency: "unbounded" })
    return new Map(all.flat())
  }
)

/** It stops sharing after a request has failed, because on a thin link each further one could time out too. */
export const makeSmallFetch = (connection: Connection): FetchSmall => {
  const share = (readCommitted: boolean) =>
    batchCalls((ranges: ReadonlyArray<PartitionRange>) => fetchRanges(connection, readCommitted, ranges))
  const fetchCommitted = share(true)
  const fetchUncommitted = share(false)
  let hasFailed = false
  const fetchSmall = Effect.fnUntraced(function*(range: PartitionRange, readCommitted: boolean) {
    if (hasFailed) return null
    const found = (yield* readCommitted ? fetchCommitted(range) : fetchUncommitted(range)).get(range)
    if (found?.errorCode !== NONE) return null
    const fetched = yield* decodeFetched(found, range.from, readCommitted)
    return fetched.next > range.from ? fetched : null
  })
  return (range, readCommitted) =>
    Effect.orElseSucceed(fetchSmall(range, readCommitted), () => {
      hasFailed = true
      return null
    })
}
