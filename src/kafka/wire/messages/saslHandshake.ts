/**
 * SaslHandshake (KIP-43). After version 1, tokens are sent in SaslAuthenticate requests; after version 0, as raw bytes.
 *
 * Never flexible: its version cannot be raised (KAFKA-9577).
 */
import { arr, defineApi, int16, str } from "../protocol/schema.ts"

export const saslHandshake = defineApi({
  key: 17,
  name: "SaslHandshake",
  versions: "0-1",
  flexible: Infinity,
  request: { mechanism: str("0+") },
  response: { errorCode: int16("0+"), mechanisms: arr("0+", str("0+")) }
})
