/** Reads which topics the members of a group subscribe to. */
import { Effect } from "effect"
import { tryDecode } from "../admin/internalTopic.ts"
import type { Cluster } from "../wire/cluster.ts"
import { brokerError, type WireError } from "../wire/errors.ts"
import { consumerGroupDescribe } from "../wire/messages/consumerGroupDescribe.ts"
import { describeGroups } from "../wire/messages/describeGroups.ts"
import { shareGroupDescribe } from "../wire/messages/shareGroupDescribe.ts"
import { ByteReader } from "../wire/protocol/bytes.ts"
import { NONE } from "../wire/protocol/errorCodes.ts"
import { findGroup } from "./groupType.ts"

type Subscriptions = ReadonlyArray<ReadonlyArray<string>>

/** Every version of a classic consumer's metadata begins with its version and its topics. It is empty during a rebalance. */
const decodeTopics = (metadata: Buffer): ReadonlyArray<string> => {
  if (metadata.length === 0) return []
  const reader = new ByteReader(metadata)
  reader.int16()
  const topics: Array<string> = []
  for (let left = reader.int32(); left > 0; left--) topics.push(reader.text(reader.int16()))
  return topics
}

const requestSubscriptions = Effect.fnUntraced(
  function*(cluster: Cluster, groupId: string, type: string): Effect.fn.Return<Subscriptions, WireError> {
    const to = { kind: "group", key: groupId } as const
    const request = { groupIds: [groupId], includeAuthorizedOperations: false }
    const { groups: [group] } = type === "share"
      ? yield* cluster.request(to, shareGroupDescribe, request)
      : type === "consumer"
      ? yield* cluster.request(to, consumerGroupDescribe, request)
      : yield* cluster.request(to, describeGroups, { groups: [groupId] })
    if (group === undefined) return []
    if (group.errorCode !== NONE) return yield* brokerError(describeGroups.name, group.errorCode, `group ${groupId}`)
    return yield* tryDecode(() =>
      group.members.map((member) =>
        "memberMetadata" in member ? decodeTopics(member.memberMetadata) : member.subscribedTopicNames
      )
    )
  }
)

/** One list of topics for each member. */
export const listSubscriptions = Effect.fnUntraced(
  function*(cluster: Cluster, groupId: string): Effect.fn.Return<Subscriptions, WireError> {
    const group = yield* findGroup(cluster, groupId)
    if (group === null || group.state === "Empty") return []
    const destination = { kind: "group", key: groupId } as const
    return yield* cluster.retrying(requestSubscriptions(cluster, groupId, group.type), { destination })
  }
)
