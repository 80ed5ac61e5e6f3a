/** After a failback, the first flow's source is full of the reverse flow's copies. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { Effect } from "effect"
import { assert, it } from "vitest"
import { shareStartOffsets } from "../../../../src/kafka/admin/groupOffsets.ts"
import { makeRecoveryWorld } from "../recoveryWorld.ts"

it("reverse starts a share group after the records that were written during the stay on the other cluster", () =>
  inVirtualTime(Effect.gen(function*() {
    const { catchUp, east, run, west } = yield* makeRecoveryWorld([], { "group.protocol": "share", "group.id": "flow" })
    yield* catchUp
    yield* run("promote")
    yield* run("reverse")
    west.write("orders", "VWXYZ")
    yield* catchUp
    yield* run("promote --to east")
    east.write("orders", "d")
    yield* run("reverse")
    const [position] = yield* shareStartOffsets(yield* east.cluster("test"), "flow")
    assert.strictEqual(east.read("orders", position?.startOffset), "d")
    yield* catchUp
    assert.strictEqual(west.read("orders"), "abcVWXYZd")
  })))
