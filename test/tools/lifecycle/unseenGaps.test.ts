/** Records expire in a partition from which the flow has mirrored nothing, so its group may have no offset there. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "./recoveryWorld.ts"
import { inVirtualTime } from "./virtualTime.ts"

const LOSS = /logs-0.* before (the flow had read them|they were mirrored)/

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
        const refused = yield* run("promote", 1)
        assert.include(refused.find("drain-incomplete", refused.flows[0].name).message, gap)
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

  describe.each(["exactly-once", "at-least-once"])("in a partition that was empty (%s)", (guarantee) => {
    const makeWorld = Effect.tap(
      makeRecoveryWorld([], { ...settings, "delivery.guarantee": guarantee }),
      ({ east }) => Effect.sync(() => east.createTopic("logs"))
    )

    it.each([2, 3])(
      "refuses to start after %i of its 3 records have expired",
      (expired) =>
        inVirtualTime(Effect.gen(function*() {
          const { catchUp, configure, east, west } = yield* makeWorld
          yield* catchUp
          east.write("logs", "xyz")
          east.deleteRecords("logs", 0, expired)
          for (let start = 0; start < 2; start++) assert.match((yield* Effect.flip(catchUp)).message, LOSS)
          yield* configure({ "on.source.gap": "continue" })
          yield* catchUp
          yield* configure(settings)
          yield* catchUp
          assert.strictEqual(west.read("logs"), "xyz".slice(expired))
        }))
    )

    it("stops when it is resumed after a loss", () =>
      inVirtualTime(Effect.gen(function*() {
        const { east, run, start, until, west } = yield* makeWorld
        yield* run("pause --topic logs")
        const { ended } = yield* start
        yield* until(() => west.read("orders") === "abc")
        east.write("logs", "xyz")
        east.expireBefore("logs", "z")
        yield* run("resume")
        assert.match((yield* Effect.flip(ended)).message, LOSS)
        assert.strictEqual(west.read("logs"), "")
      })))

    it("does not stop a new group for records that an earlier one has mirrored", () =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, configure, east, log } = yield* makeWorld
        yield* catchUp
        east.write("logs", "xyz")
        yield* catchUp
        east.expireBefore("logs", "z")
        yield* configure({ "group.id": "another", "on.already.mirrored": "continue" })
        yield* catchUp
        assert.notMatch(log.join("\n"), LOSS)
      })))
  })

  it("reports a loss in a partition that was empty at the failover", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, log, run, west } = yield* makeRecoveryWorld([], settings)
      east.createTopic("logs")
      yield* catchUp
      yield* run("promote")
      west.write("logs", "xyz")
      yield* run("reverse")
      west.expireBefore("logs", "z")
      for (let start = 0; start < 2; start++) yield* catchUp
      assert.lengthOf(log.filter((line) => LOSS.test(line)), 1)
      assert.strictEqual(east.read("logs"), "z")
    })))
})
