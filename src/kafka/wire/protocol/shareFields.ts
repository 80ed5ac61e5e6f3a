/** The structures that ShareFetch and ShareAcknowledge have in common. */
import { arr, int32, int64, int8, nstr, str, uuid } from "./schema.ts"

export const acknowledgedTopics = arr("0+", {
  topicId: uuid("0+"),
  partitions: arr("0+", {
    partitionIndex: int32("0+"),
    acknowledgementBatches: arr("0+", {
      firstOffset: int64("0+"),
      lastOffset: int64("0+"),
      acknowledgeTypes: arr("0+", int8("0+"))
    })
  })
})

export const nodeEndpoints = arr("0+", {
  nodeId: int32("0+"),
  host: str("0+"),
  port: int32("0+"),
  rack: nstr("0+", "0+", { default: null })
})
