/** Topic-partitions, positions and their map keys. */
import { partitionNameOf, type TopicPartition } from "../wire/partitionName.ts"

/** The next offset to read (or to commit) of a partition. */
export interface Position extends TopicPartition {
  /** The offset after the last processed record. Never negative. */
  readonly offset: number
  /** The leader epoch of the last record before `offset` (KIP-320); -1 when unknown. */
  readonly leaderEpoch: number
}

/** Copies only the topic and partition fields. */
export const toTopicPartitions = (partitions: ReadonlyArray<TopicPartition>): ReadonlyArray<TopicPartition> =>
  partitions.map(({ partition, topic }) => ({ topic, partition }))

/** "orders-3". Used as a map key and in messages. */
export const partitionKey: (at: TopicPartition) => string = partitionNameOf
