/** A comparison over a slow link: it sizes its fetches in bytes, and takes nothing that it could not read for a difference. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld } from "../recoveryWorld.ts"

const PARTITIONS = 24
const RECORD_BYTES = 3_000_000
const REQUEST_TIMEOUT_MS = 30_000

const isComparing = ({ apiName, purpose }): boolean => apiName === "Fetch" && purpose.startsWith("verify-")

itVirtual.each([2_000, 12_000])(
  "compares large records of which each takes %i ms to arrive",
  (transferMs) =>
    Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld()
      east.createTopic("scans", { partitions: PARTITIONS, settings: { "max.message.bytes": `${2 * RECORD_BYTES}` } })
      for (let n = 0; n < PARTITIONS; n++) east.append("scans", n, [{ value: `${n}`.padEnd(RECORD_BYTES, "x") }])
      yield* catchUp
      // A response has one of those records whole, and waits for the responses before it.
      let [freeAtMs, longestQueue] = [0, 0]
      east.faults((one) => {
        if (!isComparing(one)) return null
        const responseMs = Math.max(freeAtMs - one.nowMs, 0) + transferMs
        // A timeout closes the connection, which frees the link.
        freeAtMs = one.nowMs + Math.min(responseMs, REQUEST_TIMEOUT_MS)
        longestQueue = Math.max(longestQueue, Math.ceil(responseMs / transferMs))
        return { kind: "delay", requestMs: 0, responseMs }
      })
      assert.isEmpty(listCodes(yield* run("promote --dry-run")))
      assert.isAtMost(longestQueue, 6)
    })
)

itVirtual("advises no deletion of a copy that it could not read", () =>
  Effect.gen(function*() {
    const { catchUp, east, run } = yield* makeRecoveryWorld()
    yield* catchUp
    east.faults((one) => isComparing(one) ? { kind: "loseAnswer", then: "silence" } : null)
    const refused = yield* run("promote --dry-run", 1)
    assert.deepStrictEqual(listCodes(refused), ["not-compared"])
    const { records, remedies } = refused.find("not-compared", "orders")
    assert.isNull(records)
    assert.deepStrictEqual(remedies.map(({ command }) => command?.[1]), ["verify"])
  }))
