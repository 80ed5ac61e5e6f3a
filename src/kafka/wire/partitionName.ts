/** "topic-partition" strings, used as map keys and in messages. */

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

/** A partition of one incarnation of a topic. */
export interface SourcePartition extends TopicPartition {
  /** ZERO_UUID where the broker is older than topic ids. */
  readonly topicId: string
}

export type PartitionById = Omit<SourcePartition, "topic">

/** The cache is cleared when it reaches this many topics. A mirrored topic has up to two names and an id. */
const MAX_CACHED_TOPICS = 30_000
const cache = new Map<string, Array<string | undefined>>()

/**
 * Returns the unique name "topic-partition". Names are interned, because each of perhaps ten thousand partitions is a
 * key in about twenty maps.
 */
export const partitionName = (topic: string, partition: number): string => {
  let names = cache.get(topic)
  if (names === undefined) {
    if (cache.size >= MAX_CACHED_TOPICS) cache.clear()
    cache.set(topic, names = [])
  }
  // join creates a flat string; a template literal would keep a rope of its parts.
  return names[partition] ??= [topic, partition].join("-")
}

/** The partition numbers 0 to `count` - 1. */
export const partitionIndexes = (count: number): Array<number> => {
  // Periodic tasks call this for every topic, and `Array.from` is much slower than a loop.
  const indexes: Array<number> = []
  while (indexes.length < count) indexes.push(indexes.length)
  return indexes
}

/** The names of a topic's `count` partitions, indexed by partition number. */
export const partitionNames = (topic: string, count: number): Array<string> =>
  partitionIndexes(count).map((partition) => partitionName(topic, partition))

/** The partition name of any object with `topic` and `partition` fields. */
export const partitionNameOf = ({ partition, topic }: TopicPartition): string => partitionName(topic, partition)

/** Extracts the topic from a partition name. */
export const topicIn = (name: string): string => name.slice(0, name.lastIndexOf("-"))
