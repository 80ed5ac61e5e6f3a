/** Records expire in a partition that appeared while the flow was stopped, so the flow's group has no offset there. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "./recoveryWorld.ts"
import { inVirtualTime } from "./virtualTime.ts"

const CHANGES = {
  "an added partition": (east) => {
    east.grow("orders", 2)
    return 1
  },
  "a recreated topic": (east) => {
    east.remove("orders")
    east.createTopic("orders")
    return 0
  }
}

describe.each(["share", "consumer"])("on.source.gap: fail (%s)", (protocol) => {
  const settings = { "group.protocol": protocol, "on.source.gap": "fail" }

  it.each(Object.keys(CHANGES))(
    "refuses every start after a loss in %s, until that is accepted",
    (change) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, configure, east, log, run } = yield* makeRecoveryWorld([], settings)
        yield* catchUp
        const partition = CHANGES[change](east)
        for (const value of "xyz") east.append("orders", partition, [{ value }])
        east.deleteRecords("orders", partition, 2)
        const gap = `orders-${partition}: the source no longer has offsets 0 to 1`
        assert.include((yield* run("check", 1)).flows[0].problems.join(), gap)
        assert.include((yield* run("promote", 1)).flows[0].problems.join(), gap)
        for (let start = 0; start < 2; start++) assert.include((yield* Effect.flip(catchUp)).message, gap)
        log.length = 0
        yield* configure({ "on.source.gap": "continue" })
        yield* catchUp
        yield* configure(settings)
        yield* catchUp
        assert.lengthOf(log.filter((line) => line.includes(gap)), 1)
        assert.strictEqual((yield* run("verify")).flows[0].partitions[partition].lost, 0)
      }))
  )

  it("takes no records for lost that expired before the first start", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, log, west } = yield* makeRecoveryWorld([], settings)
      west.createTopic("orders")
      east.grow("orders", 2)
      east.append("orders", 1, [{ value: "x" }])
      east.deleteRecords("orders", 1, 1)
      for (let start = 0; start < 2; start++) yield* catchUp
      assert.notInclude(log.join(), "no longer has")
    })))
})
