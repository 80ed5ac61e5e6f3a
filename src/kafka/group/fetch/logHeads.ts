/** Fetches the first bytes of many ranges, in few requests. */
import { Effect } from "effect"
import { splitIntoChunks } from "../../admin/chunkRequests.ts"
import { sendFetch } from "../../wire/client/sendFetch.ts"
import type { Cluster } from "../../wire/cluster.ts"
import { partitionName } from "../../wire/partitionName.ts"
import { isTopicId } from "../../wire/topicId.ts"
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
}

const fetchChunk = Effect.fnUntraced(
  function*({ cluster, committed, headBytes, purpose }: HeadOptions, leader: number, ranges: ReadonlyArray<LedRange>) {
    const names = new Map(ranges.map(({ topic, topicId }) => [topicId, topic]))
    const topics = [...Map.groupBy(ranges, ({ topic }) => topic)].map(([topic, same]) => ({
      topic,
      topicId: same[0]?.topicId ?? "",
      partitions: same.map(({ from, partition }) => ({ partition, fetchOffset: from, partitionMaxBytes: headBytes }))
    }))
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes: REQUEST_BYTES, isolationLevel: committed ? 1 : 0, topics }
    const { responses } = yield* sendFetch(cluster, { kind: "broker", id: leader }, request, { purpose })
    return responses.flatMap(({ partitions, topic, topicId }) => {
      const name = isTopicId(topicId) ? names.get(topicId) : topic
      return partitions.flatMap(({ abortedTransactions, partitionIndex, records }) =>
        name === undefined || !records
          ? []
          : [[partitionName(name, partitionIndex), { records, aborted: abortedTransactions ?? [] }] as const]
      )
    })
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
