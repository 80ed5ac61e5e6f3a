/** Sends one request to each leader of some partitions, concurrently and once. Callers decide what to retry. */
import { Effect } from "effect"
import type { Destination, TopicMetadata } from "../wire/cluster.ts"
import { BrokerError, type WireError } from "../wire/errors.ts"
import { type ClientIdentity, explainDenial } from "../wire/denied.ts"
import { partitionName } from "../wire/partitionName.ts"
import { LEADER_NOT_AVAILABLE, NONE, UNKNOWN_TOPIC_OR_PARTITION } from "../wire/protocol/errorCodes.ts"

/** Partition indexes by topic. Plain numbers, because ten thousand partitions may be polled every few seconds. */
export type PartitionsByTopic = ReadonlyMap<string, ReadonlyArray<number>>

export interface PartitionErrorCode {
  readonly partitionIndex: number
  readonly errorCode: number
}

export type PartitionsResponse<R> = Effect.Effect<
  { readonly topics: ReadonlyArray<{ readonly name: string; readonly partitions: ReadonlyArray<R> }> },
  WireError
>

const findPartition = (topic: TopicMetadata | undefined, n: number) =>
  topic?.partitions[n]?.partition === n ? topic.partitions[n] : topic?.partitions.find((p) => p.partition === n)

/**
 * Passes each partition's successful response to `onFound`, and returns the errors of the others by partition name. A
 * partition that its leader's response omits is in neither.
 */
export const sendToLeaders = <R extends PartitionErrorCode>(
  cluster: ClientIdentity,
  api: string,
  metadata: ReadonlyMap<string, TopicMetadata>,
  partitions: PartitionsByTopic,
  send: (leader: Destination, led: PartitionsByTopic) => PartitionsResponse<R>,
  onFound: (name: string, response: R) => void
): Effect.Effect<ReadonlyMap<string, WireError>> =>
  Effect.suspend(() => {
    const errors = new Map<string, WireError>()
    const reject = (api: string, name: string, code: number) =>
      errors.set(name, explainDenial(cluster, new BrokerError({ api, code, subject: name, detail: null })))
    const byLeader = new Map<number, Map<string, ReadonlyArray<number>>>()
    for (const [topic, numbers] of partitions) {
      const find = (n: number) => findPartition(metadata.get(topic), n)
      for (const [id, led] of Map.groupBy(numbers, (n) => find(n)?.leader ?? -1)) {
        if (id >= 0) byLeader.set(id, (byLeader.get(id) ?? new Map<string, ReadonlyArray<number>>()).set(topic, led))
        else {
          for (const n of led) {
            reject("Metadata", partitionName(topic, n), find(n) ? LEADER_NOT_AVAILABLE : UNKNOWN_TOPIC_OR_PARTITION)
          }
        }
      }
    }
    return Effect.forEach(byLeader, ([id, led]) =>
      Effect.match(send({ kind: "broker", id }, led), {
        onSuccess: ({ topics }) => {
          for (const topic of topics) {
            for (const part of topic.partitions) {
              const name = partitionName(topic.name, part.partitionIndex)
              if (part.errorCode === NONE) {
                onFound(name, part)
              } else reject(api, name, part.errorCode)
            }
          }
        },
        onFailure: (error) => {
          for (const [topic, numbers] of led) {
            for (const n of numbers) errors.set(partitionName(topic, n), error)
          }
        }
      }), { concurrency: byLeader.size, discard: true }).pipe(Effect.as(errors))
  })
