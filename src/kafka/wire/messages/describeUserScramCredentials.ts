/** DescribeUserScramCredentials (KIP-554). The response has no secrets. */
import { arr, defineApi, int16, int32, int8, narr, nstr, str } from "../protocol/schema.ts"

export const describeUserScramCredentials = defineApi({
  key: 50,
  name: "DescribeUserScramCredentials",
  versions: "0",
  flexible: 0,
  request: {
    users: narr("0+", "0+", { name: str("0+") })
  },
  response: {
    throttleTimeMs: int32("0+", { default: 0 }),
    errorCode: int16("0+"),
    errorMessage: nstr("0+", "0+"),
    results: arr("0+", {
      user: str("0+"),
      errorCode: int16("0+"),
      errorMessage: nstr("0+", "0+"),
      credentialInfos: arr("0+", { mechanism: int8("0+"), iterations: int32("0+") })
    })
  }
})
