/** No refusal comes after the clients have stopped if it could have come before, and harmless leftovers cause none. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { makeRecoveryWorld } from "../recoveryWorld.ts"
import { incrementalAlterConfigs } from "../../../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import { POLICY_VIOLATION } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { metadata } from "../../../../src/kafka/wire/messages/metadata.ts"
import { denyTopics } from "../../../kit/embedded/denyTopics.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"

const test = (name: string, body) => it(name, () => inVirtualTime(Effect.gen(body)))

const WAITING = "waiting for the clients"
/** The bits of READ and DESCRIBE in a topic's authorized operations. */
const READ_ONLY = 1 << 3 | 1 << 8

describe("promote --wait", () => {
  test("refuses before the wait if the target has deleted an abandoned group's unread records", function*() {
    const { catchUp, east, run, shortenCopyRetention, west } = yield* makeRecoveryWorld()
    yield* east.consumeThrough("abandoned", "orders", "a")
    yield* catchUp
    yield* shortenCopyRetention("orders")
    west.expireBefore("orders", "c")
    const refused = yield* run("promote --wait", 1)
    assert.strictEqual(refused.find("unread-records", "abandoned").outcome, "stops")
    assert.notInclude(refused.progress, WAITING)
    yield* run("promote --wait --allow unread-records")
  })

  test("refuses before the wait if a stopped group has commit metadata", function*() {
    const { catchUp, east, run } = yield* makeRecoveryWorld()
    yield* catchUp
    east.write("orders", "de")
    const position = { topic: "orders", partition: 0, offset: 4, metadata: "done: 5, 7" }
    yield* alterGroupOffsets(yield* east.cluster("app"), "parallel", "consumer", [position])
    const refused = yield* run("promote --wait", 1)
    assert.strictEqual(refused.find("commit-metadata", "parallel").outcome, "stops")
    assert.notInclude(refused.progress, WAITING)
  })

  test("refuses before the wait if a group has read past the mirror in a paused topic", function*() {
    const { catchUp, east, run } = yield* makeRecoveryWorld()
    yield* catchUp
    yield* run("pause")
    east.write("orders", "d")
    yield* east.consumeThrough("app", "orders", "d")
    const refused = yield* run("promote --group app --wait", 1)
    assert.strictEqual(refused.find("group-ahead-of-mirror", "app").outcome, "stops")
    assert.notInclude(refused.progress, WAITING)
  })

  test("refuses before the wait if the target would reject LogAppendTime", function*() {
    const { catchUp, east, run, west } = yield* makeRecoveryWorld()
    east.configure("topic", "orders", { "message.timestamp.type": "LogAppendTime" })
    yield* catchUp
    const responses = [{ resourceType: 2, resourceName: "orders", errorCode: POLICY_VIOLATION, errorMessage: "no" }]
    west.faults(({ apiKey }) =>
      apiKey === incrementalAlterConfigs.key ? { kind: "answer", response: { throttleTimeMs: 0, responses } } : null
    )
    const refused = yield* run("promote --wait", 1)
    assert.include(refused.find("config-not-synced", "orders").message, "LogAppendTime")
    assert.notInclude(refused.progress, WAITING)
  })

  test("refuses before the wait if the mirror may not write the control topic", function*() {
    const { catchUp, run, west } = yield* makeRecoveryWorld()
    yield* catchUp
    editResponses(west, metadata, (response) => ({
      ...response,
      topics: response.topics.map((one) =>
        one.name.startsWith("__onceover_control") ? { ...one, topicAuthorizedOperations: READ_ONLY } : one
      )
    }))
    const refused = yield* run("promote --wait", 1)
    assert.include(refused.flows[0].problems.join(), "may not WRITE __onceover_control")
    assert.notInclude(refused.progress, WAITING)
  })

  test("refuses before the wait if a topic that has moved earlier has stranded records", function*() {
    const { catchUp, east, run } = yield* makeRecoveryWorld(["logs"])
    yield* catchUp
    yield* run("promote --topic logs")
    east.write("logs", "d")
    const refused = yield* run("promote --wait", 1)
    assert.strictEqual(refused.find("records-past-cut", "logs").outcome, "stops")
    assert.notInclude(refused.progress, WAITING)
  })

  test("warns once of a cause that arises during the wait, and promotes if it ends in time", function*() {
    const { east, run, start, until, west } = yield* makeRecoveryWorld()
    yield* east.consumeThrough("slow", "orders", "a")
    // Their members have left, so the wait begins at once.
    for (const id of ["app", "slow"]) east.state.groups.get(id)!.protocolType = "consumer"
    yield* start
    yield* until(() => west.unread("slow", "orders") === "bc")
    yield* Effect.forkScoped(Effect.gen(function*() {
      for (let seconds = 0; seconds < 80; seconds += 2) {
        east.write("orders", "x")
        if (seconds === 20) yield* west.consumeThrough("slow", "orders", "c")
        yield* Effect.sleep("2 seconds")
      }
      yield* east.consumeThrough("slow", "orders", "c")
    }))
    const { progress } = yield* run("promote --wait")
    assert.deepStrictEqual(progress.match(/(problem|risk|warning): \S+/g), ["risk: [group-ahead]"])
    assert.include(progress, "--rewind")
  })

  test("only warns before the wait if the group still commits, and promotes once it has caught up", function*() {
    const { catchUp, east, run, shortenCopyRetention, west } = yield* makeRecoveryWorld()
    east.write("orders", "defghijk")
    yield* catchUp
    yield* shortenCopyRetention("orders")
    west.expireBefore("orders", "k")
    const consume = (letter: string) =>
      Effect.andThen(east.consumeThrough("app", "orders", letter), Effect.sleep(1_500))
    yield* Effect.forkScoped(Effect.forEach([..."defghijk"], consume))
    const { progress } = yield* run("promote --wait")
    assert.match(progress, /problem: .*group app has unread records[^]*waiting for the clients/)
  })
})

describe("a topic that the old primary has deleted, and that a group has read", () => {
  const MOVES = [
    ["delete", "promote", "reverse"],
    ["delete", "promote --topic orders", "reverse --topic orders"],
    ["delete", "promote --topic orders", "reverse"],
    ["delete", "promote", "reverse --topic orders"],
    ["promote --topic orders --topic old", "delete", "reverse --topic orders"]
  ]

  const moveWithout = Effect.fnUntraced(function*(steps: ReadonlyArray<string>) {
    const world = yield* makeRecoveryWorld(["old"])
    const { east, run, start, until, west } = world
    yield* east.consumeThrough("app", "old", "c")
    yield* start
    yield* until(() => west.read("old") === "abc" && west.unread("app", "old") === "")
    for (const step of steps) yield* step === "delete" ? Effect.sync(() => east.remove("old")) : run(step)
    return world
  })

  for (const steps of MOVES) {
    test(`is at most a note at the failback after: ${steps.join(", ")}`, function*() {
      const { east, run } = yield* moveWithout(steps)
      const { findings } = yield* run("promote --to east")
      assert.isEmpty(findings.filter(({ severity }) => severity !== "note"))
      assert.isFalse(east.has("old"))
    })
  }

  for (const reverse of ["reverse", "reverse --topic orders"]) {
    test(`stops the failback if clients have written to its copy after ${reverse}`, function*() {
      const { run, west } = yield* moveWithout(["delete", "promote", reverse])
      west.write("old", "x")
      const refused = yield* run("promote --to east", 1)
      assert.strictEqual(refused.find("group-split", "app").outcome, "stops")
    })
  }
})

describe.each(["west", "east"])("a promoted topic that %s denies to the mirror", (alias) => {
  const refuse = Effect.fnUntraced(function*() {
    const world = yield* makeRecoveryWorld(["logs"])
    yield* world.catchUp
    yield* world.run("promote")
    const denied = denyTopics(world[alias]).add("logs")
    const { progress } = yield* world.run("reverse", 1)
    assert.include(progress, `may not DESCRIBE logs on "${alias}"`, progress)
    return { ...world, denied }
  })

  test("stops reverse, which continues it after the grant", function*() {
    const { catchUp, denied, east, run, west } = yield* refuse()
    denied.clear()
    yield* run("reverse")
    west.write("logs", "d")
    yield* catchUp
    assert.strictEqual(east.read("logs"), "abcd")
  })

  test("no longer stops reverse once the file excludes it", function*() {
    const { configure, run } = yield* refuse()
    yield* configure({ "topics.exclude": ["logs", "__.*"] })
    yield* run("reverse")
  })
})
