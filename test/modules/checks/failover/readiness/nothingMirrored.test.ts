/** A flow that has not run, has no topics, or can mirror none of them. */
import { inVirtualTime } from "../../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { renderCheck } from "../../../../../src/cli/checkCommand.ts"
import { createTopics } from "../../../../../src/kafka/wire/messages/createTopics.ts"
import { POLICY_VIOLATION } from "../../../../../src/kafka/wire/protocol/errorCodes.ts"
import { intercept } from "../../../../kit/embedded/intercept.ts"
import { listCodes, makeRecoveryWorld } from "../../../commands/recoveryWorld.ts"

const PROMOTIONS = ["promote --dry-run", "promote", "promote --force"]

it.each(["orders", "empty"])(
  "check calls a flow of the topic %s ready only once promote would accept it",
  (topic) =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld([], { topics: [topic] })
      east.createTopic("empty")
      const before = yield* run("check")
      assert.deepStrictEqual(listCodes(before), ["flow-not-started"])
      assert.match(renderCheck(before.json), /failover +not ready before the flow has run$/m)
      assert.match(renderCheck(before.json), /^Every flow would run\.$/m)
      yield* run("promote --dry-run", 1)
      yield* catchUp
      assert.match(renderCheck((yield* run("check")).json), /failover +ready$/m)
      yield* run("promote --dry-run")
    }))
)

it.each([["has run before", true], ["has never had a topic", false]])(
  "promote fails and blames the patterns if they match nothing, and the flow %s",
  (_, hasRun) =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, configure, run, start } = yield* makeRecoveryWorld()
      if (hasRun) yield* catchUp
      yield* configure({ topics: ["later.*"] })
      yield* start
      for (const line of PROMOTIONS) {
        const { json, progress } = yield* run(line, 1)
        assert.include(JSON.stringify(json) + progress, "topics and topics.exclude", line)
      }
    }))
)

it("a flow that can mirror none of its topics has their records at risk, and is not ready", () =>
  inVirtualTime(Effect.gen(function*() {
    const { start, west } = yield* makeRecoveryWorld()
    const rejection = { name: "orders", errorCode: POLICY_VIOLATION, errorMessage: null }
    intercept(
      west,
      createTopics,
      (call, handle) => call.request.topics[0]?.name === "orders" ? { topics: [rejection] } : handle(call)
    )
    const { status } = yield* start
    yield* Effect.sleep("30 seconds")
    const { failover, loss } = (yield* status).flows[0]!.summary!
    assert.deepStrictEqual([loss.severity, failover.severity], ["problem", "problem"])
    assert.include(failover.verdict, "NOT ready")
  })))
