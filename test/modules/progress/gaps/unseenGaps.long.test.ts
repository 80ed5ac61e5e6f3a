/** Records expire in a partition from which the flow has mirrored nothing, so its group may have no offset there. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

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
    "fails every run after a loss in %s, until that is accepted",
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

  describe.each(["exactly-once", "at-least-once"])("in a partition that was empty (%s)", (guarantee) => {
    const makeWorld = Effect.tap(
      makeRecoveryWorld([], { ...settings, "delivery.guarantee": guarantee }),
      ({ east }) => Effect.sync(() => east.createTopic("logs"))
    )

    it.each([2, 3])(
      "blocks it after %i of its 3 records have expired",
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

    it.each([0, 20_000])(
      "blocks it when it is resumed after a loss, and the source responds after %i ms",
      (delayMs) =>
        inVirtualTime(Effect.gen(function*() {
          const { east, log, run, start, until, west } = yield* makeWorld
          yield* run("pause --topic logs")
          yield* start
          yield* until(() => west.read("orders") === "abc")
          east.write("logs", "xyz")
          east.expireBefore("logs", "z")
          if (delayMs > 0) east.freezeBroker(1)
          yield* run("resume")
          yield* Effect.sleep(delayMs)
          east.thawBroker(1)
          yield* until(() => log.some((line) => line.startsWith("logs-0 is blocked")))
          assert.match(log.join("\n"), LOSS)
          assert.strictEqual(west.read("logs"), "")
        }))
    )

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

  it("refuses to promote after a loss that has left no backlog", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld(["logs"], settings)
      yield* catchUp
      east.grow("logs", 2)
      east.append("logs", 1, [{ value: "x" }])
      east.deleteRecords("logs", 1, 1)
      assert.include((yield* run("promote", 1)).flows[0].problems.join(), "logs-1: the source no longer has")
    })))

  it("warns about a topic that was recreated during a pause", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, log, run, start, until, west } = yield* makeRecoveryWorld(["logs"], settings)
      yield* start
      yield* until(() => west.read("logs") === "abc")
      yield* run("pause")
      east.remove("logs")
      east.write("logs", "xyz")
      yield* until(() => log.some((line) => line.includes("recreated")))
      east.expireBefore("logs", "z")
      yield* run("resume")
      yield* until(() => west.read("logs") === "abcz")
      assert.include(log.join(), "logs-0: the source no longer has offsets 0 to 1")
    })))

  it("takes no records for lost that expire while the first start creates the topics", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, west } = yield* makeRecoveryWorld([], settings)
      west.faults(({ apiName, request }) => {
        const isCreating = apiName === "CreateTopics" && !request.validateOnly
        if (isCreating && request.topics.some(({ name }) => name === "orders")) east.deleteRecords("orders", 0, 1)
        return { kind: "delay", requestMs: 2, responseMs: 0 }
      })
      yield* catchUp
      assert.strictEqual(west.read("orders"), "bc")
    })))

  it("does not stop a new group for records that a transform has dropped", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, configure, east, log } = yield* makeRecoveryWorld(["logs"], {
        ...settings,
        "delivery.guarantee": "at-least-once",
        transforms: ["drop"],
        "transforms.drop.type": "Filter",
        "transforms.drop.predicate": "wanted",
        "transforms.drop.negate": true,
        predicates: ["wanted"],
        "predicates.wanted.type": "HasHeaderKey",
        "predicates.wanted.name": "wanted"
      })
      yield* catchUp
      east.expireBefore("logs", "c")
      yield* configure({ "group.id": "another" })
      yield* catchUp
      assert.notMatch(log.join("\n"), LOSS)
    })))
})
