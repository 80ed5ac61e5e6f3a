/**
 * ReadShareGroupState (KIP-932): the persisted state of a share partition. This is an inter-broker API, so a client
 * needs the CLUSTER_ACTION ACL on the cluster.
 *
 * Send it to the share coordinator (FindCoordinator, key type 2, `group:topicId:partition`). Note: it is read-only just
 * when its leader epoch equals the stored one, which DescribeShareGroupOffsets returns. A lower epoch is rejected; a
 * higher one is persisted and could fence the partition's leader.
 */
import { arr, defineApi, int16, int32, int64, int8, nstr, str, uuid } from "../protocol/schema.ts"

export const readShareGroupState = defineApi({
  key: 84,
  name: "ReadShareGroupState",
  versions: "0",
  flexible: 0,
  request: {
    groupId: str("0+"),
    topics: arr("0+", {
      topicId: uuid("0+"),
      partitions: arr("0+", { partition: int32("0+"), leaderEpoch: int32("0+") })
    })
  },
  response: {
    results: arr("0+", {
      topicId: uuid("0+"),
      partitions: arr("0+", {
        partition: int32("0+"),
        errorCode: int16("0+"),
        errorMessage: nstr("0+", "0+", { default: null }),
        stateEpoch: int32("0+"),
        startOffset: int64("0+"),
        stateBatches: arr("0+", {
          firstOffset: int64("0+"),
          lastOffset: int64("0+"),
          deliveryState: int8("0+"),
          deliveryCount: int16("0+")
        })
      })
    })
  }
})
