/** Each of these findings of `reverse` is gone, with no record lost, once its remedy is run as it is printed. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { listGroups } from "../../../../src/kafka/wire/messages/listGroups.ts"
import { UNKNOWN_SERVER_ERROR } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { truncate } from "../../../kit/embedded/model/partitionLog.ts"
import { makeRecoveryWorld } from "../recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

describe("reverse", () => {
  it("goes on once a waiting replay is cancelled", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      yield* run("replay --topic orders --from earliest --yes")
      yield* run("promote --force")
      west.write("orders", "x")
      yield* follow((yield* run("reverse", 1)).find("replay-waiting", "orders"))
      yield* run("reverse")
      yield* catchUp
      assert.deepStrictEqual([east.read("orders"), west.read("orders")], ["abcx", "abcx"])
    })))

  it("replaces a topic whose old primary has lost records", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld(["logs"])
      yield* catchUp
      yield* run("promote --force")
      truncate(east.log("orders", 0), 1)
      west.write("orders", "x")
      const finding = (yield* run("reverse", 1)).find("topic-truncated", "orders")
      assert.include(finding.remedies[0].text, "delete orders there")
      east.remove("orders")
      yield* follow(finding)
      yield* run("reverse")
      yield* catchUp
      assert.deepStrictEqual([east.read("orders"), east.read("logs")], ["abcx", "abc"])
    })))

  it("leaves stranded records, so that a stopped group reads nothing again", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      yield* run("promote --force")
      east.write("orders", "s")
      west.write("orders", "xy")
      yield* west.consumeThrough("app", "orders", "x")
      yield* follow((yield* run("reverse --stranded mirror", 1)).find("stranded-reread", "app"))
      yield* run("promote --to east")
      assert.deepStrictEqual([east.read("orders"), east.unread("app", "orders")], ["abcsxy", "y"])
    })))

  it("reports that it could not determine which groups have read the stranded records", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld()
      yield* catchUp
      yield* run("promote --force")
      east.write("orders", "s")
      const response = { throttleTimeMs: 0, errorCode: UNKNOWN_SERVER_ERROR, groups: [] }
      east.faults(({ apiKey }) => apiKey === listGroups.key ? { kind: "answer", response } : null)
      const { findings } = yield* run("reverse --stranded leave")
      assert.match(findings.find(({ code }) => code === "stranded-unread")!.message, /^could not check which groups/)
    })))

  it("continues a recreated target topic that has all that the old primary retains", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld([], { "group.protocol": "consumer" })
      east.grow("orders", 2)
      east.append("orders", 1, [{ value: "p" }])
      yield* catchUp
      east.deleteRecords("orders", 0, 3)
      east.deleteRecords("orders", 1, 1)
      west.remove("orders")
      east.write("orders", "d")
      yield* catchUp
      yield* run("promote")
      west.write("orders", "x")
      yield* run("reverse")
      yield* catchUp
      assert.deepStrictEqual([east.read("orders"), west.read("orders")], ["dx", "dx"])
    })))
})
