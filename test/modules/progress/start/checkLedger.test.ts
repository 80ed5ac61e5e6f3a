/** What `check` reports about a bypassed or deleted ledger, on two in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { deleteTopics } from "../../../../src/kafka/wire/messages/deleteTopics.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const WITHOUT = { "delivery.guarantee": "at-least-once" }
const NOTHING = { warnings: [], problems: [] }

describe("checking a ledger", () => {
  itVirtual(
    "reports a bypass period and its remedy until the period ends, and reports a deleted ledger",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "sync.topic.acls.enabled": false })
        const said = (settings: Readonly<Record<string, string>>) =>
          Effect.map(world.check(settings), ({ flows: [flow] }) => ({
            warnings: flow?.warnings.filter((warning) => warning.includes("ledger")) ?? [],
            problems: flow?.problems ?? []
          }))
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        assert.deepStrictEqual(yield* said({}), NOTHING)
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(yield* said({}), NOTHING)
        const before = yield* said(WITHOUT)
        assert.match(before.warnings.join(), /the flow has a ledger from an earlier run, __onceover_ledger_flow/)

        world.append("orders", 0, "b")
        yield* world.runAs(WITHOUT, { untilCaughtUp: true })
        const away = yield* said({})
        assert.strictEqual(away.warnings.length, 1)
        assert.match(
          away.warnings.join(),
          /workers of this flow run without it.*\(at-least-once\).*No member of group flow .*Start the flow with the ledger/
        )
        assert.match(
          (yield* said(WITHOUT)).warnings.join(),
          /workers of this flow run without it.*would run without it too/
        )
        assert.deepStrictEqual((yield* said({})).warnings, away.warnings)

        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(yield* said({}), NOTHING)

        const admin = yield* Effect.orDie(world.west.cluster("admin"))
        const name = "__onceover_ledger_flow"
        yield* Effect.orDie(
          admin.request({ kind: "controller" }, deleteTopics, {
            topics: [{ name, topicId: ZERO_UUID }],
            timeoutMs: 1_000
          })
        )
        assert.match((yield* said({})).problems.join(), /does not exist, but this flow has run with one before/)
        const adopting = yield* said({ "on.ledger.lost": "adopt" })
        assert.deepStrictEqual(adopting.problems, [])
        assert.match(adopting.warnings.join(), /on.ledger.lost is adopt/)
      })
  )
})
