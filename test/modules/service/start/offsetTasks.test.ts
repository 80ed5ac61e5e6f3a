import { assert, it } from "@effect/vitest"
import { brokerError, OperationFailed } from "../../../../src/kafka/wire/errors.ts"
import { ProtocolError } from "../../../../src/kafka/wire/protocol/bytes.ts"
import { REQUEST_TIMED_OUT, TOPIC_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { isMapUnusable } from "../../../../src/service/offsetTasks.ts"

it.each([
  ["a rejected record", true, new OperationFailed("rejected", "")],
  ["a corrupt record", true, new ProtocolError({ what: "" })],
  ["a missing ACL", true, brokerError("Fetch", TOPIC_AUTHORIZATION_FAILED, "")],
  ["a slow broker", false, brokerError("Produce", REQUEST_TIMED_OUT, "")],
  ["an unacknowledged control record", false, new OperationFailed("unacknowledged", "")],
  ["a ledger that cannot be read now", false, new OperationFailed("unreadable", "")]
])("after %s, a flow runs without its offset map: %s", (_, expected, error) => {
  assert.strictEqual(isMapUnusable(error), expected)
})

it("a failed operation has the tag by which programs catch it", () => {
  assert.strictEqual(new OperationFailed("timeout", "")._tag, "ProtocolError")
})
