/** ShareGroupHeartbeat (KIP-932): membership of a share group. Version 0 (early access) was removed from Kafka. */
import { defineApi, int32, narr, nstr, str } from "../protocol/schema.ts"
import { heartbeatResponse } from "./consumerGroupHeartbeat.ts"

export const shareGroupHeartbeat = defineApi({
  key: 76,
  name: "ShareGroupHeartbeat",
  versions: "1",
  flexible: 0,
  request: {
    groupId: str("0+"),
    memberId: str("0+"),
    memberEpoch: int32("0+"),
    rackId: nstr("0+", "0+", { default: null }),
    subscribedTopicNames: narr("0+", "0+", str("0+"), { default: null })
  },
  response: heartbeatResponse
})
