/** What users delete on the primary stays on the standby. A failover names it before an application reads it. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { offsetKey } from "../../../kit/embedded/model/groupOffsets.ts"
import { listCodes, makeRecoveryWorld } from "../../commands/recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

describe("a topic that was recreated on the primary", () => {
  const recreate = Effect.fnUntraced(function*(protocol = "share") {
    const world = yield* makeRecoveryWorld(["logs"], { "group.protocol": protocol })
    yield* world.catchUp
    world.east.remove("logs")
    world.east.write("logs", "de")
    yield* world.catchUp
    return world
  })

  it.each(["share", "consumer"])(
    "stops promote until its copy is replaced, and can then be reversed (%s)",
    (protocol) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, east, run, west } = yield* recreate(protocol)
        const finding = (yield* run("promote", 1)).find("deleted-records-kept", "logs")
        // The deletion may have been an accident, so only the operator can decide to give up the only copy.
        assert.match(finding.remedies[0].text, /^If this was an accident, keep/)
        assert.match(finding.remedies[1].text, /^If this was intended.* delete logs on "west"/)
        west.remove("logs")
        assert.notInclude(listCodes(yield* run("promote")), "deleted-records-kept")
        west.write("logs", "x")
        yield* run("reverse")
        yield* catchUp
        assert.deepStrictEqual([east.read("logs"), west.read("logs")], ["dex", "dex"])
      }))
  )

  it("stops a failback to the cluster that has the deleted topic's original records", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, run, west } = yield* makeRecoveryWorld(["logs"])
      yield* catchUp
      for (const line of ["promote", "reverse"]) yield* run(line)
      west.remove("logs")
      west.write("logs", "x")
      assert.isDefined((yield* run("promote --to east", 1)).find("deleted-records-kept", "logs"))
    })))

  it("is no finding once the deleted topic's records have expired on the standby", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, west } = yield* recreate()
      west.expireBefore("logs", "c")
      yield* run("promote --dry-run", 1)
      west.expireBefore("logs", "d")
      assert.notInclude(listCodes(yield* run("promote")), "deleted-records-kept")
    })))
})

describe("offsets that were deleted on the primary", () => {
  const sync = Effect.fnUntraced(function*() {
    const world = yield* makeRecoveryWorld(["logs"])
    yield* world.east.consumeThrough("app", "logs", "b")
    yield* world.catchUp
    assert.strictEqual(world.west.unread("app", "logs"), "c")
    return world
  })

  it("stop promote until they are deleted on the standby too", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, run, west } = yield* sync()
      east.state.groups.get("app")!.offsets.delete(offsetKey("logs", 0))
      const [, { command }] = (yield* run("promote", 1)).find("offsets-only-on-target", "app").remedies
      const option = (name: string) => command[command.indexOf(name) + 1]
      assert.includeMembers(command, ["kafka-consumer-groups.sh", "--delete-offsets"])
      assert.strictEqual(option("--bootstrap-server"), west.bootstrap)
      west.state.groups.get(option("--group"))!.offsets.delete(offsetKey(option("--topic"), 0))
      assert.notInclude(listCodes(yield* run("promote")), "offsets-only-on-target")
      assert.deepStrictEqual([west.unread("app", "logs"), west.unread("app", "orders")], ["abc", ""])
    })))

  it("stop promote also if the group has an offset in another partition of the topic", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* sync()
      east.grow("logs", 2)
      east.append("logs", 1, [{ value: "x" }])
      yield* catchUp
      const position = { topic: "logs", partition: 1, offset: 1, metadata: "" }
      yield* alterGroupOffsets(yield* west.cluster("test"), "app", "consumer", [position])
      const { message, remedies } = (yield* run("promote", 1)).find("offsets-only-on-target", "app")
      assert.include(message, "logs-1")
      assert.include(remedies[1].command.join(" "), "--topic logs:1")
      west.state.groups.get("app")!.offsets.delete(offsetKey("logs", 1))
      assert.notInclude(listCodes(yield* run("promote")), "offsets-only-on-target")
    })))

  it("are named, but stop nothing, if the whole group is gone", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, run } = yield* sync()
      east.state.groups.delete("app")
      assert.include((yield* run("promote")).find("group-only-on-target", "app").message, "logs, orders")
    })))

  it("are not those of the flow's own group, which a failback finds on its target", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, run } = yield* makeRecoveryWorld(["logs"], { "group.id": "mirror" })
      yield* catchUp
      yield* run("promote")
      yield* run("reverse")
      assert.notInclude(listCodes(yield* run("promote --to east --dry-run")), "group-only-on-target")
    })))
})

describe("a topic that was deleted on the old primary", () => {
  it("stops a failback once clients have written to it on the new one", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld(["logs"])
      yield* catchUp
      yield* run("promote")
      east.remove("logs")
      yield* run("reverse")
      const unused = yield* run("promote --to east --dry-run")
      assert.isDefined(unused.find("deleted-topic-kept", "logs"))
      west.write("logs", "x")
      yield* follow((yield* run("promote --to east", 1)).find("topic-not-reversed", "logs"))
      yield* run("promote --to east")
      assert.strictEqual(east.read("logs"), "abcx")
      yield* run("reverse")
      yield* catchUp
      assert.notInclude(listCodes(yield* run("promote --to west --dry-run")), "deleted-records-kept")
    })))
})

describe("a topic that was deleted on the new primary", () => {
  it("stops no later failover, although the old primary still has its records", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, run, west } = yield* makeRecoveryWorld(["logs"])
      yield* catchUp
      yield* run("promote")
      west.remove("logs")
      for (const line of ["reverse", "promote --to east", "reverse"]) yield* run(line)
      assert.isDefined((yield* run("promote --to west")).find("deleted-topic-kept", "logs"))
    })))
})

describe("a new copy of a topic that the flow has mirrored before", () => {
  it("is not reported as a loss, whose replay would duplicate it", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, log, run, start, until, west } = yield* makeRecoveryWorld(["logs"])
      yield* (yield* start).started
      yield* until(() => west.read("logs") === "abc")
      for (const line of ["promote", "reverse", "promote --to east"]) yield* run(line)
      west.remove("logs")
      yield* run("reverse")
      yield* run("reverse --topic logs")
      east.write("logs", "d")
      yield* until(() => west.read("logs") === "abcd")
      assert.deepStrictEqual(log.filter((line) => line.includes("lacks the records")), [])
    })))
})

describe("records that the standby has deleted after a group was moved there", () => {
  it("stop promote only if the group has not read them, and the primary still has them", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, shortenCopyRetention, west } = yield* makeRecoveryWorld()
      for (const group of ["stopped", "started"]) yield* east.consumeThrough(group, "orders", "a")
      yield* catchUp
      yield* run("promote --group stopped --group started")
      yield* west.consumeThrough("started", "orders", "b")
      yield* shortenCopyRetention("orders")
      west.expireBefore("orders", "c")
      const unread = (yield* run("promote", 1)).findings.filter(({ code }) => code === "unread-records")
      assert.deepStrictEqual(unread.map(({ records, subject }) => [subject.name, records]), [["stopped", 1]])
      east.expireBefore("orders", "c")
      yield* run("promote")
    })))
})
