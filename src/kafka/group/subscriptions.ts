/** Reads which topics the members of a group subscribe to, and which partitions they are assigned. */
import { Effect } from "effect"
import { describeClassicGroup, describeConsumerGroup, describeShareGroup, hostOf } from "../admin/describeGroups.ts"
import { tryDecode } from "../admin/internalTopic.ts"
import type { Cluster } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"
import { partitionName } from "../wire/partitionName.ts"
import { ByteReader } from "../wire/protocol/bytes.ts"
import { findGroup } from "./groupType.ts"

export interface MemberSubscription {
  readonly memberId: string
  readonly clientId: string
  readonly host: string
  readonly topics: ReadonlyArray<string>
  /** The names of its assigned partitions. */
  readonly partitions: ReadonlyArray<string>
}

type Subscriptions = ReadonlyArray<MemberSubscription>

/** Every version of a classic consumer's metadata begins with its version and its topics. It is empty during a rebalance. */
const decodeTopics = (metadata: Buffer): ReadonlyArray<string> => {
  if (metadata.length === 0) return []
  const reader = new ByteReader(metadata)
  reader.int16()
  const topics: Array<string> = []
  for (let left = reader.int32(); left > 0; left--) topics.push(reader.text(reader.int16()))
  return topics
}

/** Every version of a classic consumer's assignment begins with its version and its topics' partitions. */
const decodePartitions = (assignment: Buffer): ReadonlyArray<string> => {
  if (assignment.length === 0) return []
  const reader = new ByteReader(assignment)
  reader.int16()
  const names: Array<string> = []
  for (let topics = reader.int32(); topics > 0; topics--) {
    const topic = reader.text(reader.int16())
    for (let left = reader.int32(); left > 0; left--) names.push(partitionName(topic, reader.int32()))
  }
  return names
}

const requestSubscriptions = Effect.fnUntraced(
  function*(cluster: Cluster, groupId: string, type: string): Effect.fn.Return<Subscriptions, WireError> {
    const group = type === "share"
      ? yield* describeShareGroup(cluster, groupId)
      : type === "consumer"
      ? yield* describeConsumerGroup(cluster, groupId)
      : yield* describeClassicGroup(cluster, groupId)
    return yield* tryDecode(() =>
      group.members.map((member) => ({
        memberId: member.memberId,
        clientId: member.clientId,
        host: hostOf(member),
        topics: "memberMetadata" in member ? decodeTopics(member.memberMetadata) : member.subscribedTopicNames,
        partitions: "memberAssignment" in member
          ? decodePartitions(member.memberAssignment)
          : member.assignment.topicPartitions.flatMap(({ partitions, topicName }) =>
            partitions.map((partition) => partitionName(topicName, partition))
          )
      }))
    )
  }
)

/** One entry for each member. */
export const listSubscriptions = Effect.fnUntraced(
  function*(cluster: Cluster, groupId: string): Effect.fn.Return<Subscriptions, WireError> {
    const group = yield* findGroup(cluster, groupId)
    if (group === null || group.state === "Empty") return []
    const destination = { kind: "group", key: groupId } as const
    return yield* cluster.retrying(requestSubscriptions(cluster, groupId, group.type), { destination })
  }
)
