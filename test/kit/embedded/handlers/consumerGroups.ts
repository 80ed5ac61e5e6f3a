/** The heartbeat of KIP-848. */
import { consumerGroupHeartbeat } from "../../../../src/kafka/wire/messages/consumerGroupHeartbeat.ts"
import { code } from "../model/codes.ts"
import { addConsumer, reconcile } from "../model/consumerGroup.ts"
import { groupOf } from "../model/group.ts"
import { numberOf } from "../model/settings.ts"
import { coordinatorOf } from "../model/state.ts"
import { handler } from "./handler.ts"

const failed = (errorCode: number) => ({ errorCode, memberEpoch: 0, heartbeatIntervalMs: 0 })

const toAssignment = (keys: ReadonlySet<string>) => ({
  topicPartitions: [...Map.groupBy([...keys].map((key) => key.split(":")), ([topicId = ""]) => topicId)].map((
    [topicId, partitions]
  ) => ({ topicId, partitions: partitions.map(([, index]) => Number(index)) }))
})

export const consumerGroupHeartbeatHandler = handler(consumerGroupHeartbeat, ({ brokerId, nowMs, request, state }) => {
  const { groupId, memberEpoch, memberId, subscribedTopicNames, topicPartitions } = request
  if (coordinatorOf(state, "group", groupId) !== brokerId) return failed(code.NOT_COORDINATOR)
  if (state.shareGroups.has(groupId) || (state.groups.get(groupId)?.members.size ?? 0) > 0) {
    return failed(code.GROUP_ID_NOT_FOUND)
  }
  const group = groupOf(state, groupId).consumers ??= { epoch: 0, owners: new Map(), members: new Map() }
  const member = memberEpoch === 0 ? addConsumer(state, groupId, group, memberId, nowMs) : group.members.get(memberId)
  if (member === undefined) return failed(code.UNKNOWN_MEMBER_ID)
  if (memberEpoch < 0) {
    group.members.delete(memberId)
    return { errorCode: code.NONE, memberId, memberEpoch, heartbeatIntervalMs: 0 }
  }
  if (memberEpoch !== member.epoch && memberEpoch !== member.previousEpoch) return failed(code.FENCED_MEMBER_EPOCH)
  member.lastSeenMs = nowMs
  member.topics = subscribedTopicNames ?? member.topics
  if (request.rebalanceTimeoutMs >= 0) member.rebalanceTimeoutMs = request.rebalanceTimeoutMs
  const before = member.assigned
  const owned = topicPartitions?.flatMap(({ partitions, topicId }) => partitions.map((index) => `${topicId}:${index}`))
  reconcile(state, group, member, owned === undefined ? null : new Set(owned), nowMs)
  const isFull = subscribedTopicNames !== null && owned !== undefined
  return {
    errorCode: code.NONE,
    memberId,
    memberEpoch: member.epoch,
    heartbeatIntervalMs: numberOf(state, "group", groupId, "consumer.heartbeat.interval.ms"),
    assignment: isFull || before.symmetricDifference(member.assigned).size > 0 ? toAssignment(member.assigned) : null
  }
})
