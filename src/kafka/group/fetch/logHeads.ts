/** Fetches the first bytes of many ranges, in few requests. */
import { Effect } from "effect"
import { splitIntoChunks } from "../../admin/chunkRequests.ts"
import type { Cluster } from "../../wire/cluster.ts"
import { fetchFromLeader } from "./fetchFromLeader.ts"
import type { PartitionRange } from "./rangeReader.ts"

const REQUEST_BYTES = 1024 * 1024

export interface LedRange extends PartitionRange {
  readonly leader: number
}

export interface HeadOptions {
  readonly cluster: Cluster
  readonly purpose: string
  readonly committed: boolean
  /** For each range. */
  readonly headBytes: number
  /** Of each response. By default, 1 MiB. */
  readonly maxBytes?: number
}

const fetchChunk = Effect.fnUntraced(
  function*(options: HeadOptions, leader: number, ranges: ReadonlyArray<LedRange>) {
    const { cluster, committed, headBytes, maxBytes = REQUEST_BYTES, purpose } = options
    const fetching = { cluster, purpose, readCommitted: committed, partitionBytes: headBytes, maxBytes }
    const results = yield* fetchFromLeader(fetching, leader, ranges)
    return [...results].flatMap(([name, { abortedTransactions, records }]) =>
      records ? [[name, { records, aborted: abortedTransactions ?? [] }] as const] : []
    )
  }
)

/**
 * Takes one range of each partition, and returns its stored bytes by partition name. They may end inside a batch. Nothing is
 * retried, so the caller reads a partition by itself if it has no bytes here.
 */
export const fetchLogHeads = Effect.fnUntraced(function*(options: HeadOptions, ranges: ReadonlyArray<LedRange>) {
  const requests = [...Map.groupBy(ranges, ({ leader }) => leader)].flatMap(([leader, led]) =>
    splitIntoChunks(led, () => options.headBytes, REQUEST_BYTES).map((chunk) =>
      Effect.orElseSucceed(fetchChunk(options, leader, chunk), () => [])
    )
  )
  return new Map((yield* Effect.all(requests, { concurrency: 4 })).flat())
})
