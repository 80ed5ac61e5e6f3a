/**
 * EndTxn (KIP-98; v4 and 5: KIP-890).
 *
 * From version 5, the response has the producer id and epoch for the next transaction. Version 5 requires
 * transaction.version 2; otherwise the caller must cap the version at 4.
 */
import { bool, defineApi, int16, int32, producerId, str } from "../protocol/schema.ts"

export const endTxn = defineApi({
  key: 26,
  name: "EndTxn",
  versions: "0-5",
  flexible: 3,
  request: {
    transactionalId: str("0+"),
    producerId: producerId("0+"),
    producerEpoch: int16("0+"),
    committed: bool("0+")
  },
  response: {
    throttleTimeMs: int32("0+", { default: 0 }),
    errorCode: int16("0+"),
    producerId: producerId("5+", { default: -1, ignorable: true }),
    producerEpoch: int16("5+", { default: -1, ignorable: true })
  }
})
