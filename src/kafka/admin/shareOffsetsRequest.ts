/**
 * Asks for a share group's offsets in named partitions. If one of them does not exist, or its topic is deleted meanwhile,
 * Kafka 4.4.0 keeps asking the share coordinator for half a minute, and all later requests on that connection wait.
 */
import { Duration, Effect } from "effect"
import type { Cluster, TopicMetadata } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"
import { describeShareGroupOffsets } from "../wire/messages/describeShareGroupOffsets.ts"
import type { ResponseOf } from "../wire/protocol/schema.ts"
import { listRequested, type TopicLogs } from "./listOffsets.ts"

const FIRST_CONNECTION = "share-offsets"
const SECOND_CONNECTION = "share-offsets-again"
const REPEAT_AFTER = Duration.seconds(3)

interface NamedPartitions {
  readonly topicName: string
  readonly partitions: ReadonlyArray<number>
}

const listExisting = (
  topics: ReadonlyArray<TopicLogs>,
  metadata: ReadonlyMap<string, TopicMetadata>
): ReadonlyArray<NamedPartitions> =>
  topics.flatMap((topic) => {
    const count = metadata.get(topic.source)?.partitions.length ?? 0
    const partitions = listRequested(topic).filter((partition) => partition < count)
    return partitions.length === 0 ? [] : [{ topicName: topic.source, partitions }]
  })

/** If the response is late, asks again on another connection for the partitions that still exist. The first response counts. */
export const describeNamedShareOffsets = (
  cluster: Cluster,
  groupId: string,
  topics: ReadonlyArray<TopicLogs>
): Effect.Effect<ResponseOf<typeof describeShareGroupOffsets>, WireError> => {
  const send = (purpose: string, asked: ReadonlyArray<NamedPartitions>) =>
    cluster.request(
      { kind: "group", key: groupId },
      describeShareGroupOffsets,
      { groups: [{ groupId, topics: asked }] },
      { purpose }
    )
  const first = send(
    FIRST_CONNECTION,
    topics.map((topic) => ({ topicName: topic.source, partitions: listRequested(topic) }))
  )
  const second = Effect.sleep(REPEAT_AFTER).pipe(
    Effect.flatMap(() => cluster.topics(topics.map(({ source }) => source))),
    Effect.flatMap((metadata) => send(SECOND_CONNECTION, listExisting(topics, metadata))),
    // If this request fails, keep waiting for the first one, which may still succeed.
    Effect.catch(() => Effect.never)
  )
  const raced = Effect.raceFirst(
    Effect.map(first, (response) => ({ response, isBlocked: false })),
    Effect.map(second, (response) => ({ response, isBlocked: true }))
  )
  return Effect.flatMap(
    raced,
    ({ isBlocked, response }) => Effect.as(isBlocked ? cluster.release(FIRST_CONNECTION) : Effect.void, response)
  )
}
