/** Topics that are created, deleted and recreated while the clients are on the other cluster. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "../recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { listReasons } from "../../../kit/taskReasons.ts"

describe("a round trip", () => {
  it(
    "brings new topics and their groups back, and the target's own only on request",
    () =>
      inVirtualTime(Effect.gen(function*() {
        const { east, follow, run, start, until, west } = yield* makeRecoveryWorld()
        for (const topic of ["local", "wanted"]) west.write(topic, "l")
        const service = yield* start
        yield* until(() => west.read("orders") === "abc")
        yield* until(() => west.unread("app", "orders") === "")
        yield* run("promote --force")
        west.write("early", "de")
        const reversed = yield* run("reverse")
        assert.deepStrictEqual(reversed.flows[0].adoptedTopics, ["early"])
        yield* follow(reversed.find("own-topic", "wanted"))
        west.write("later", "fg")
        yield* west.consumeThrough("new", "later", "f")
        yield* until(() => east.read("early") + east.read("later") + east.read("wanted") === "defgl")
        const { control } = (yield* service.status).flows[1]!
        assert.match(
          listReasons(control.find(({ task }) => task === "new topics")).join(),
          /early, later.*local is not mirrored/
        )

        const failback = yield* run("promote --to east")
        failback.find("own-topic", "local")
        assert.strictEqual(east.unread("new", "later"), "g")
        east.write("later", "h")
        yield* run("reverse")
        east.write("newest", "i")
        yield* until(() => west.read("later") === "fgh" && west.read("newest") === "i")
        assert.deepStrictEqual([east.has("local"), west.read("early"), west.read("wanted")], [false, "de", "l"])
      }))
  )

  it("is stopped by the target's own topic if the old primary has its name, until that is reversed", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, start, until, west } = yield* makeRecoveryWorld()
      west.write("local", "l")
      yield* catchUp
      yield* run("promote --force")
      east.write("local", "")
      yield* run("reverse")
      yield* start
      yield* follow((yield* run("promote --to east", 1)).find("topic-not-reversed", "local"))
      yield* until(() => east.read("local") === "l")
      yield* run("promote --to east")
    })))

  it("is refused for a topic that was promoted before the target had it, until that is mirrored", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, start, until, west } = yield* makeRecoveryWorld()
      yield* catchUp
      east.write("new", "de")
      west.faults(({ apiName }) => apiName === "CreateTopics" ? { kind: "loseRequest", then: "silence" } : null)
      yield* Effect.scoped(Effect.andThen(start, Effect.sleep("5 seconds")))
      west.faults(() => null)
      ;(yield* run("promote --force")).find("target-topic-missing", "new")
      yield* follow((yield* run("reverse", 1)).find("topic-irreversible", "new"))
      yield* start
      yield* until(() => west.read("new") === "de")
      yield* run("promote")
      yield* run("reverse")
    })))

  it("ends although the new primary has deleted every topic", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, start, until, west } = yield* makeRecoveryWorld()
      yield* catchUp
      yield* run("promote")
      west.remove("orders")
      yield* run("reverse")
      yield* start
      assert.include((yield* run("promote --to east", 1)).progress, `"west" has no selected topic left, create one`)
      west.write("any", "")
      yield* until(() => east.has("any"))
      yield* run("promote --to east")
      yield* run("reverse")
      east.write("newest", "i")
      yield* until(() => west.read("newest") === "i")
    })))

  it("is not held up by deleted topics, and brings none back unasked", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, follow, run, start, until, west } = yield* makeRecoveryWorld(["off-east", "off-west", "off-both"])
      yield* start
      yield* until(() => ["orders", "off-east", "off-west", "off-both"].every((topic) => west.read(topic) === "abc"))
      yield* until(() => west.unread("app", "orders") === "")
      yield* run("promote --force")
      for (const topic of ["off-east", "off-both"]) east.remove(topic)
      for (const topic of ["off-west", "off-both"]) west.remove(topic)
      const reversed = yield* run("reverse")
      for (const topic of ["off-east", "off-west"]) reversed.find("deleted-topic-kept", topic)
      yield* run("promote --to east")
      const restored = yield* run("reverse")
      east.write("off-both", "x")
      yield* until(() => west.read("off-both") === "x")
      assert.deepStrictEqual([east.has("off-east"), west.has("off-west"), west.read("off-east")], [false, false, "abc"])
      // The first attempt is interrupted after it has opened the topic, and before its replay.
      const mirrorAgain = follow(restored.find("deleted-topic-kept", "off-west"))
      const isOpen = () => west.read(controlTopicName(restored.flows[0].name)).includes(`"awaitsReplay":true`)
      yield* Effect.raceFirst(mirrorAgain, Effect.repeat(Effect.sleep(5), { until: isOpen }))
      assert.isFalse((yield* mirrorAgain).flows[0].repeated)
      assert.isTrue((yield* mirrorAgain).flows[0].repeated)
      yield* until(() => west.read("off-west") === "abc")
    })))

  it("protects a recreated topic again, once the standby's is deleted", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, follow, run, start, until, west } = yield* makeRecoveryWorld(["carts"])
      yield* start
      yield* until(() => west.read("orders") + west.read("carts") === "abcabc")
      yield* until(() => west.unread("app", "orders") === "")
      yield* run("promote --force")
      yield* run("reverse")
      west.remove("carts")
      west.write("carts", "xy")
      yield* until(() => east.read("carts") === "abcxy")
      yield* run("promote --to east --allow deleted-records-kept")
      const recreated = (yield* run("reverse", 1)).find("topic-recreated", "carts")
      west.remove("carts")
      const copied = yield* follow(recreated)
      yield* follow(copied.find("flow-partly-reversed", `${copied.flows[0].name}.reverse`))
      east.write("carts", "z")
      yield* east.consumeThrough("shop", "carts", "x")
      yield* run("promote --to west")
      assert.deepStrictEqual([west.read("carts"), west.unread("shop", "carts")], ["abcxyz", "yz"])
      yield* run("reverse --dry-run")
    })))

  it(
    "merges no name that has records on both clusters, and keeps a topic that missed the promotion",
    () =>
      inVirtualTime(Effect.gen(function*() {
        const { east, run, start, until, west } = yield* makeRecoveryWorld()
        yield* start
        yield* until(() => west.read("orders") === "abc")
        yield* until(() => west.unread("app", "orders") === "")
        yield* run("promote --force")
        west.write("twice", "w")
        for (const topic of ["twice", "missed"]) east.write(topic, "e")
        yield* until(() => west.has("missed"))
        const refused = yield* run("reverse", 1)
        refused.find("topic-stranded", "missed")
        yield* run("reverse --allow topic-stranded --allow topic-on-both-sides")
        const conflict = (yield* run("promote --to east", 1)).find("topic-on-both-sides", "twice")
        assert.includeMembers([...conflict.remedies[1]!.command!], ["--delete", "twice", east.bootstrap])
        yield* run("reverse --topic twice", 1)
        assert.deepStrictEqual([east.read("twice"), west.read("twice")], ["e", "w"])
        east.remove("twice")
        const failback = yield* run("promote --to east")
        failback.find("standby-only-topic", "missed")
        yield* run("reverse")
        yield* until(() => west.read("missed") === "e")
        assert.deepStrictEqual([east.read("twice"), west.read("twice")], ["w", "w"])
      }))
  )

  it("mirrors a topic that was created on the standby after the failback", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, start, until, west } = yield* makeRecoveryWorld()
      yield* catchUp
      for (const line of ["promote", "reverse"]) yield* run(line)
      east.write("refunds", "r")
      yield* start
      for (const line of ["promote --to east", "reverse"]) yield* run(line)
      yield* until(() => west.has("refunds") && west.read("refunds") === "r")
    })))

  it("names a new topic of the primary while only some topics have come back", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld(["carts"])
      yield* catchUp
      for (const line of ["promote", "reverse", "promote --to east --topic orders", "reverse"]) yield* run(line)
      east.write("refunds", "r")
      yield* follow((yield* run("promote --to west", 1)).find("topic-not-reversed", "refunds"))
      yield* run("promote --to west")
      assert.strictEqual(west.read("refunds"), "r")
    })))

  it("can take along a topic that missed the promotion, unless the clients have created its name", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      yield* run("promote --force")
      for (const topic of ["missed", "taken"]) east.write(topic, "e")
      west.createTopic("taken")
      const refused = yield* run("reverse", 1)
      refused.find("topic-on-both-sides", "taken")
      yield* follow(refused.find("topic-stranded", "missed"))
      yield* run("promote --topic missed")
      const { flows } = yield* run("reverse --allow topic-on-both-sides")
      assert.deepStrictEqual(
        [flows[0].topics, west.read("missed"), west.read("taken")],
        [["missed", "orders"], "e", ""]
      )
    })))
})
