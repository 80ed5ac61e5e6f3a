/** Reads where leader epochs end in their partitions' current logs (KIP-320). */
import { Effect } from "effect"
import type { Cluster, Destination } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"
import { offsetForLeaderEpoch } from "../wire/messages/offsetForLeaderEpoch.ts"
import { partitionName, partitionNameOf, type TopicPartition } from "../wire/partitionName.ts"
import { isRetriable } from "../wire/retry.ts"
import { type PartitionsByTopic, sendToLeaders } from "./sendToLeaders.ts"

export interface EpochEnd {
  readonly epoch: number
  /** The offset after the epoch's last record. */
  readonly end: number
}

/** Before Kafka 2.3, OffsetForLeaderEpoch requires a cluster ACL (KAFKA-8422). */
export const TOPIC_ACL_VERSION = 3

/**
 * By partition name: the latest epoch that the leader has had up to the requested one. Null if the leader cannot determine it.
 * Omits a partition for which the request should be repeated.
 */
export const readEpochEnds = Effect.fnUntraced(function*(
  cluster: Cluster,
  requested: ReadonlyArray<TopicPartition & { readonly epoch: number }>
): Effect.fn.Return<ReadonlyMap<string, EpochEnd | null>, WireError> {
  const ends = new Map<string, EpochEnd | null>()
  if (requested.length === 0) return ends
  const epochs = new Map(requested.map((at) => [partitionNameOf(at), at.epoch]))
  const byTopic = Map.groupBy(requested, ({ topic }) => topic)
  const logs = new Map([...byTopic].map(([topic, own]) => [topic, own.map(({ partition }) => partition)]))
  const send = (leader: Destination, led: PartitionsByTopic) => {
    const topics = [...led].map(([topic, numbers]) => ({
      topic,
      partitions: numbers.map((n) => ({ partition: n, leaderEpoch: epochs.get(partitionName(topic, n)) ?? -1 }))
    }))
    const request = cluster.request(
      leader,
      offsetForLeaderEpoch,
      { replicaId: -1, topics },
      { minVersion: TOPIC_ACL_VERSION }
    )
    return Effect.map(request, (response) => ({
      topics: response.topics.map(({ partitions, topic }) => ({
        name: topic,
        partitions: partitions.map((one) => ({ ...one, partitionIndex: one.partition }))
      }))
    }))
  }
  const metadata = yield* cluster.leaders([...logs.keys()])
  const errors = yield* sendToLeaders(cluster, offsetForLeaderEpoch.name, metadata, logs, send, (name, found) => {
    const { endOffset: end, leaderEpoch: epoch } = found
    ends.set(name, epoch < 0 || end < 0 ? null : { epoch, end })
  })
  for (const [name, error] of errors) if (!isRetriable(error)) ends.set(name, null)
  return ends
})
