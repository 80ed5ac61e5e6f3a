/** Fetches the first bytes of many partitions, in few requests. */
import { Effect } from "effect"
import { splitIntoChunks } from "../../admin/chunkRequests.ts"
import { sendFetch } from "../../wire/client/sendFetch.ts"
import type { Cluster } from "../../wire/cluster.ts"
import { isTopicId } from "../../wire/topicId.ts"
import type { PartitionRange } from "./rangeReader.ts"

const HEAD_BYTES = 4 * 1024
const REQUEST_BYTES = 1024 * 1024

export interface LedRange extends PartitionRange {
  readonly leader: number
}

const fetchChunk = Effect.fnUntraced(
  function*(cluster: Cluster, purpose: string, leader: number, ranges: ReadonlyArray<LedRange>) {
    const topics = ranges.map(({ from, partition, topic, topicId }) => ({
      topic,
      topicId,
      partitions: [{ partition, fetchOffset: from, partitionMaxBytes: HEAD_BYTES }]
    }))
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes: REQUEST_BYTES, isolationLevel: 0, topics }
    const { responses } = yield* sendFetch(cluster, { kind: "broker", id: leader }, request, { purpose })
    const names = new Map(ranges.map(({ topic, topicId }) => [topicId, topic]))
    return responses.flatMap(({ partitions: [found], topic, topicId }) => {
      const name = isTopicId(topicId) ? names.get(topicId) : topic
      return name === undefined || !found?.records ? [] : [[name, found.records] as const]
    })
  }
)

/**
 * Takes one range of each topic, and returns its stored bytes by topic. They may end inside a batch. Nothing is retried, so
 * the caller reads a topic by itself if it has no bytes here.
 */
export const fetchLogHeads = Effect.fnUntraced(
  function*(cluster: Cluster, purpose: string, ranges: ReadonlyArray<LedRange>) {
    const requests = [...Map.groupBy(ranges, ({ leader }) => leader)].flatMap(([leader, led]) =>
      splitIntoChunks(led, () => HEAD_BYTES, REQUEST_BYTES).map((chunk) =>
        Effect.orElseSucceed(fetchChunk(cluster, purpose, leader, chunk), () => [])
      )
    )
    return new Map((yield* Effect.all(requests, { concurrency: 4 })).flat())
  }
)
