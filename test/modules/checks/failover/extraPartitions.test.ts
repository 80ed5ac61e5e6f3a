/** A copy that has more partitions than its source stops `promote`. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

it("a copy with extra partitions is replaced by its first remedy", () =>
  inVirtualTime(Effect.gen(function*() {
    const { catchUp, configure, run, west } = yield* makeRecoveryWorld()
    yield* catchUp
    west.grow("orders", 3)
    const { remedies } = (yield* run("promote", 1)).find("partitions-differ", "orders")
    assert.match(remedies[0]!.text, /refill.*delete orders on "west"/)
    yield* configure({ "on.target.recreated": "refill" })
    west.remove("orders")
    yield* catchUp
    yield* run("promote")
    assert.deepStrictEqual([west.read("orders"), west.unread("app", "orders")], ["abc", ""])
  })))
