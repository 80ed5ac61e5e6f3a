/** Reads all of one topic on one cluster, as Kafka's own tools show it. */
import { Effect } from "effect"
import type { Client } from "../client.ts"
import type { Entry } from "../view.ts"

export interface PartitionImage {
  readonly end: number
  readonly entries: ReadonlyArray<Entry>
  /** The offset of the topic's group. */
  readonly committed: number | undefined
}

export interface TopicImage {
  readonly topicId: string
  readonly partitions: ReadonlyArray<PartitionImage>
  readonly configs: ReadonlyMap<string, string | null>
}

/** Each of these topics has one group, which appears with its first commit. */
export const toGroup = (topic: string) => ({ name: `${topic}-reader`, kind: "consumer" }) as const

/** Returns null if the topic does not exist. */
export const readImage = Effect.fnUntraced(
  function*(client: Client, topic: string): Effect.fn.Return<TopicImage | null> {
    const [found] = yield* client.describeTopics([topic])
    if (found === undefined) return null
    const { topicId } = found
    const offsets = yield* client.committed(toGroup(topic))
    const partitions: Array<PartitionImage> = []
    for (const partition of found.partitions.keys()) {
      const [log] = yield* client.fetch([{ topicId, partition, next: yield* client.logStart({ topic, partition }) }])
      const committed = offsets.find((one) => one.partition === partition)?.offset
      partitions.push({ end: log?.next ?? 0, entries: log?.messages ?? [], committed })
    }
    return { topicId, partitions, configs: yield* client.describeConfigs(topic) }
  }
)

export const listEntries = (image: TopicImage | null): ReadonlyArray<Entry> =>
  image?.partitions.flatMap(({ entries }) => entries) ?? []
