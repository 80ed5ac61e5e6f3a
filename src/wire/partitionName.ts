/** Names of partitions, as keys and for people, and those of a whole topic. */

/** Of so many topics the names are kept; then it begins anew. */
const TOPICS = 20_000
const known = new Map<string, Array<string | undefined>>()

/**
 * "topic-partition"; no other partition has the same. Each time the same string, because a mirror of ten thousand
 * partitions has them as keys in some twenty maps at once.
 */
export const partitionName = (topic: string, partition: number): string => {
  let names = known.get(topic)
  if (names === undefined) {
    if (known.size >= TOPICS) known.clear()
    known.set(topic, names = [])
  }
  // Joined, it is one piece of memory; a template's result would stay a pair of pieces.
  return names[partition] ??= [topic, partition].join("-")
}

/** 0 to `count` - 1: the partitions of a topic that has so many. */
export const partitionIndexes = (count: number): Array<number> => Array.from({ length: count }, (_, n) => n)

/** The names of all partitions of a topic that has `count`, by index. */
export const partitionNames = (topic: string, count: number): Array<string> =>
  partitionIndexes(count).map((partition) => partitionName(topic, partition))

/** The name of anything that says where it is. */
export const nameOfPlace = ({ partition, topic }: { readonly topic: string; readonly partition: number }): string =>
  partitionName(topic, partition)

/** The topic in the name of a partition. */
export const topicIn = (name: string): string => name.slice(0, name.lastIndexOf("-"))
