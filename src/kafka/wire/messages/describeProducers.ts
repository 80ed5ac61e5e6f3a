/** DescribeProducers (KIP-664): a partition's active producers and their open transactions. */
import { arr, defineApi, int16, int32, int64, nstr, producerId, str } from "../protocol/schema.ts"

export const describeProducers = defineApi({
  key: 61,
  name: "DescribeProducers",
  versions: "0",
  flexible: 0,
  request: { topics: arr("0+", { name: str("0+"), partitionIndexes: arr("0+", int32("0+")) }) },
  response: {
    throttleTimeMs: int32("0+", { default: 0 }),
    topics: arr("0+", {
      name: str("0+"),
      partitions: arr("0+", {
        partitionIndex: int32("0+"),
        errorCode: int16("0+"),
        errorMessage: nstr("0+", "0+", { default: null }),
        activeProducers: arr("0+", {
          producerId: producerId("0+"),
          producerEpoch: int32("0+"),
          lastSequence: int32("0+", { default: -1 }),
          // Producers choose record timestamps, so this may exceed 2^53.
          lastTimestamp: int64("0+", { default: -1, rounded: true }),
          coordinatorEpoch: int32("0+"),
          currentTxnStartOffset: int64("0+", { default: -1 })
        })
      })
    })
  }
})
