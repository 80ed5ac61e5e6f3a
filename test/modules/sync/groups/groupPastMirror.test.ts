/** A group may read records on the source before the flow has mirrored them. */
import { assert, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

it.each([
  { "group.protocol": "share" },
  { "group.protocol": "consumer" },
  { "group.protocol": "consumer", offsets: "equal", "on.source.gap": "fail" }
])(
  "counts them as records to read again, until the group is synced past them (%o)",
  (settings) =>
    inVirtualTime(Effect.gen(function*() {
      const { east, start, until, west } = yield* makeRecoveryWorld([], settings)
      const { status } = yield* start
      const readBehind = Effect.map(status, ({ flows }) => flows[0]?.groups?.[0]?.behindRecords)
      yield* until(() => west.read("orders") === "abc" && west.unread("app", "orders") === "")
      let isSlow = true
      east.faults(({ apiName }) =>
        isSlow && ["Fetch", "ShareFetch"].includes(apiName) ? { kind: "delay", requestMs: 9_000, responseMs: 0 } : null
      )
      yield* Effect.sleep("1 second")
      east.write("orders", "def")
      yield* east.consumeThrough("app", "orders", "e")
      yield* Effect.sleep("5 seconds")
      assert.deepStrictEqual([west.read("orders"), yield* readBehind], ["abc", 2])
      isSlow = false
      yield* until(() => west.unread("app", "orders") === "f")
      assert.strictEqual(yield* readBehind, 0)
    }))
)
