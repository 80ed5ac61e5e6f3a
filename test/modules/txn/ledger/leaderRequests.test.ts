import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { brokerError } from "../../../../src/kafka/wire/errors.ts"
import * as Code from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { isPermanentRejection, lastStableOffsets, mayStillArrive } from "../../../../src/txn/ledger/leaderRequests.ts"
import { assertFields } from "../../../kit/assertFields.ts"
import {
  makeScriptedCluster,
  makeTopic,
  MALFORMED,
  NO_RESPONSE,
  UNSENT,
  UNSUPPORTED
} from "../../../kit/scriptedCluster.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { PARTITION, rejectPartition, reportStableOffset } from "./responses.ts"

const DENIED = brokerError("Metadata", Code.TOPIC_AUTHORIZATION_FAILED, "")

describe("a request to a partition's leader", () => {
  it.each([
    [UNSUPPORTED, true, false],
    [DENIED, true, false],
    [brokerError("Any", Code.UNKNOWN_SERVER_ERROR, ""), false, false],
    [brokerError("Any", Code.REQUEST_TIMED_OUT, ""), false, false],
    [brokerError("Any", Code.NOT_COORDINATOR, ""), false, false],
    [UNSENT, false, false],
    [NO_RESPONSE, false, true],
    [MALFORMED, false, true]
  ])("with %s is permanently rejected: %s, and may still arrive: %s", (error, isPermanent, mayArrive) => {
    assert.strictEqual(isPermanentRejection(error), isPermanent)
    assert.strictEqual(mayStillArrive(error), mayArrive)
  })

  it.effect.each([
    { after: "a denial", response: rejectPartition(DENIED.code), isRetried: false },
    { after: "an unsupported version", response: UNSUPPORTED, isRetried: false },
    { after: "a denied lookup", response: DENIED, isRetried: true },
    { after: "a leader change", response: rejectPartition(Code.NOT_LEADER_OR_FOLLOWER), isRetried: true },
    { after: "an empty response", response: { topics: [] }, isRetried: true },
    { after: "a timeout", response: NO_RESPONSE, isRetried: true, connectionError: NO_RESPONSE }
  ])(
    "is left for later after $after: $isRetried",
    ({ connectionError, isRetried, response }) =>
      Effect.gen(function*() {
        const { cluster, invalidated, sent } = makeScriptedCluster({ ListOffsets: [response] })
        assert.deepStrictEqual(yield* lastStableOffsets({ cluster, purpose: "lane" }, [PARTITION]), {
          found: [],
          later: isRetried ? [PARTITION] : [],
          connectionError
        })
        assert.deepStrictEqual(invalidated, isRetried ? ["t"] : [])
        assertFields(sent, [{ body: { isolationLevel: 1 }, options: { purpose: "lane", waitsForQuota: true } }])
      })
  )

  itVirtual.each([
    { does: "hangs", lookup: Effect.never, message: "within 3 s" },
    { does: "fails", lookup: Effect.fail(UNSENT), message: UNSENT.message }
  ])("is left for later if the metadata request $does", ({ lookup, message }) =>
    Effect.gen(function*() {
      const { cluster } = makeScriptedCluster({}, { leaders: () => lookup })
      const { connectionError, ...lists } = yield* lastStableOffsets({ cluster, purpose: "lane" }, [PARTITION])
      assert.deepStrictEqual(lists, { found: [], later: [PARTITION] })
      assert.include(connectionError?.message, message)
    }))

  it.effect("is sent although another topic is denied", () =>
    Effect.gen(function*() {
      const denied = { topic: "denied", partition: 0 }
      const leaders = (names: Array<string>) =>
        names.includes("denied") ? Effect.fail(DENIED) : Effect.succeed(new Map([["t", makeTopic("t", [1])]]))
      const { cluster } = makeScriptedCluster({ ListOffsets: [reportStableOffset(9)] }, { leaders })
      assert.deepStrictEqual(yield* lastStableOffsets({ cluster, purpose: "lane" }, [denied, PARTITION]), {
        found: [[PARTITION, 9]],
        later: [denied],
        connectionError: undefined
      })
    }))
})
