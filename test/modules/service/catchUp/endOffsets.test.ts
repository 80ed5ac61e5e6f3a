/** A run until caught up over logs that end in offsets without a record, between two clusters of this process. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { makeFlowWorld } from "../flowWorld.ts"
import { transaction } from "../../mirror/transaction.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const ENDS: Readonly<
  Record<string, { readonly make: (east: Embedded) => Effect.Effect<void>; readonly more: ReadonlyArray<string> }>
> = {
  "the marker of a committed transaction": {
    make: (east) => Effect.orDie(transaction(east, "orders", "c", true)),
    more: ["c"]
  },
  "an aborted transaction": { make: (east) => Effect.orDie(transaction(east, "orders", "c", false)), more: [] },
  "offsets that compaction has taken out": {
    make: (east) =>
      Effect.sync(() => {
        east.configure("topic", "orders", { "cleanup.policy": "compact" })
        east.append("orders", 0, [{ value: "c" }])
        east.punchHole("orders", 0, 2, 2)
      }),
    more: []
  }
}

const MODES = [
  ["consumer", "at-least-once"],
  ["consumer", "exactly-once"],
  ["share", "at-least-once"],
  ["share", "exactly-once"]
] as const

for (const [mode, guarantee] of MODES) {
  // Without the ledger, a share group mirrors a compacted topic only if the file gives up its order.
  const ordering = mode === "share" && guarantee === "at-least-once" ? { ordering: "none" } : {}
  describe(`a run until caught up (${mode}, ${guarantee})`, () => {
    for (const [what, { make, more }] of Object.entries(ENDS)) {
      // Markers are given out like records; what compaction has taken out is not.
      if (!what.includes("compaction") && mode === "share") continue
      itVirtual(`ends where the log ends in ${what}`, () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode, "delivery.guarantee": guarantee })
          world.east.createTopic("orders")
          // The records have no keys.
          world.west.createTopic("east.orders")
          world.append("orders", 0, "a", "b")
          yield* make(world.east)
          yield* world.runAs({ "sync.topic.configs.enabled": false, ...ordering }, { untilCaughtUp: true })
          assert.deepStrictEqual(world.values("east.orders"), ["a", "b", ...more])
        }))
    }
  })
}
