/**
 * KIP-1289, transactional acknowledgements for share groups: the wire format of the draft in apache/kafka c9fa0aa8. No released
 * broker implements the KIP. When one does, this is the file to change.
 *
 * The API key is not allocated. An earlier draft has key 93, which Kafka 4.4 uses for another API, so onceover never sends it. A later
 * draft (Shekharrajak/kafka b0d01f90) has key 95 too, but with the share session epoch and acquisition ids in place of the member epoch
 * and a list of acknowledge types. Another API may also get the key, so a broker that lists it must pass the probe in
 * src/txn/kip1289Probe.ts.
 */
import { arr, defineApi, int16, int32, int64, int8, nstr, producerId, str, uuid } from "./schema.ts"

export const SHARE_FEATURE = "share.version"
export const SHARE_VERSION = 3
export const TRANSACTION_FEATURE = "transaction.version"
/**
 * The share coordinator finds a transaction's acknowledgements by the marker's epoch. Under version 1, the marker of a
 * transaction that has timed out or was fenced has another epoch, so its records would never be released.
 */
export const TRANSACTION_VERSION = 2

/** In UTF-16 code units, as for every request of a share group member. */
export const MAX_MEMBER_ID_LENGTH = 36

/** The acknowledge types (KIP-932) that a transaction may hold. Release is not one of them. */
export const ACKNOWLEDGE_TYPES = { gap: 0, accept: 1, reject: 3 } as const

export const txnShareAcknowledge = defineApi({
  key: 95,
  name: "TxnShareAcknowledge",
  versions: "0",
  flexible: 0,
  request: {
    transactionalId: nstr("0+", "0+"),
    groupId: str("0+"),
    producerId: producerId("0+"),
    producerEpoch: int16("0+"),
    memberId: str("0+"),
    memberEpoch: int32("0+"),
    topics: arr("0+", {
      topicId: uuid("0+"),
      partitions: arr("0+", {
        partitionIndex: int32("0+"),
        acknowledgementBatches: arr("0+", {
          firstOffset: int64("0+"),
          lastOffset: int64("0+"),
          /** A single type covers the whole range. */
          acknowledgeTypes: arr("0+", int8("0+"))
        })
      })
    })
  },
  response: {
    throttleTimeMs: int32("0+", { default: 0 }),
    errorCode: int16("0+"),
    responses: arr("0+", {
      topicId: uuid("0+"),
      partitions: arr("0+", {
        partitionIndex: int32("0+"),
        errorCode: int16("0+"),
        errorMessage: nstr("0+", "0+", { default: null })
      })
    })
  }
})
