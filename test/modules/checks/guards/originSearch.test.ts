import { assert, it } from "vitest"
import { chooseSearch } from "../../../../src/checks/guards/deletedOrigin.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"

const USED = { id: "now", hasHadRecords: true }
const EMPTY = { id: "now", hasHadRecords: false }

it.each([
  [USED, [], false, "none"],
  [USED, ["now"], true, "none"],
  [USED, ["now", "earlier"], true, "all headers"],
  [EMPTY, ["now"], true, "sealed headers"],
  [EMPTY, ["earlier"], true, "all headers"],
  [{ ...EMPTY, id: ZERO_UUID }, [ZERO_UUID], true, "all headers"],
  [null, [], true, "sealed headers"],
  [null, [], false, "all headers"],
  [null, ["earlier"], true, "all headers"]
])(
  "with the target topic %j and the origins %j (known: %s), the guard searches %s",
  (target, originIds, areOriginsKnown, kind) => {
    assert.strictEqual(chooseSearch({ target, originIds, areOriginsKnown }).kind, kind)
  }
)
