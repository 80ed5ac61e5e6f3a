/** DescribeClientQuotas (KIP-546). */
import { arr, bool, defineApi, float64, int16, int32, int8, narr, nstr, str } from "../protocol/schema.ts"

export const describeClientQuotas = defineApi({
  key: 48,
  name: "DescribeClientQuotas",
  versions: "0-1",
  flexible: 1,
  request: {
    components: arr("0+", { entityType: str("0+"), matchType: int8("0+"), match: nstr("0+", "0+") }),
    strict: bool("0+")
  },
  response: {
    throttleTimeMs: int32("0+", { default: 0 }),
    errorCode: int16("0+"),
    errorMessage: nstr("0+", "0+"),
    entries: narr("0+", "0+", {
      entity: arr("0+", { entityType: str("0+"), entityName: nstr("0+", "0+") }),
      values: arr("0+", { key: str("0+"), value: float64("0+") })
    })
  }
})
