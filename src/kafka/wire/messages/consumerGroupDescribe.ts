/** ConsumerGroupDescribe, for groups of the consumer protocol (KIP-848; v1: the type of each member). */
import { arr, bool, defineApi, int16, int32, int8, nstr, str, struct, uuid } from "../protocol/schema.ts"

const assignment = struct("0+", {
  topicPartitions: arr("0+", { topicId: uuid("0+"), topicName: str("0+"), partitions: arr("0+", int32("0+")) })
})

export const consumerGroupDescribe = defineApi({
  key: 69,
  name: "ConsumerGroupDescribe",
  versions: "0-1",
  flexible: 0,
  request: { groupIds: arr("0+", str("0+")), includeAuthorizedOperations: bool("0+") },
  response: {
    throttleTimeMs: int32("0+", { default: 0 }),
    groups: arr("0+", {
      errorCode: int16("0+"),
      errorMessage: nstr("0+", "0+", { default: null }),
      groupId: str("0+"),
      groupState: str("0+"),
      groupEpoch: int32("0+"),
      assignmentEpoch: int32("0+"),
      assignorName: str("0+"),
      members: arr("0+", {
        memberId: str("0+"),
        instanceId: nstr("0+", "0+", { default: null }),
        rackId: nstr("0+", "0+", { default: null }),
        memberEpoch: int32("0+"),
        clientId: str("0+"),
        clientHost: str("0+"),
        subscribedTopicNames: arr("0+", str("0+")),
        subscribedTopicRegex: nstr("0+", "0+", { default: null }),
        assignment,
        targetAssignment: assignment,
        memberType: int8("1+", { default: -1, ignorable: true })
      }),
      authorizedOperations: int32("0+", { default: -2147483648 })
    })
  }
})
