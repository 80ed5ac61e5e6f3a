/** What `reverse` decides, from plain data. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { oppositeOf } from "../../../../src/config/reverseFlow.ts"
import * as Kinds from "../../../kit/controlRecords.ts"
import type { Finding } from "../../../../src/flow/findings/finding.ts"
import { findWaitingReplays, judgeOppositeFlow } from "../../../../src/commands/reverse/checks.ts"
import type { ReversalInventory } from "../../../../src/commands/session/read/reversalInventory.ts"
import { planReversal } from "../../../../src/commands/reverse/plan.ts"
import { load, minimal } from "../../../kit/configFile.ts"
import { toOtherFlows } from "../../../../src/topics/otherFlows.ts"

const flow = (await Effect.runPromise(load(minimal({}, { name: "flow", "replication.policy": "identity" })))).config!
  .flows[0]!

const listOn = (side: string, ...names: ReadonlyArray<string>) =>
  new Map(names.map((name) => [name, { id: `${side}-${name}`, partitions: 1, hasHadRecords: "maybe" as const }]))

const PROMOTED = Kinds.PromotedRecord.make(["orders"], 1)
const CUT = { topic: "orders", topicId: "east-orders", target: "orders", targetId: "west-orders", version: 1 }

/** "orders" is promoted, and "refunds" was created on west since then. */
const plan = (changes: Partial<ReversalInventory> = {}, named: ReadonlyArray<string> | null = null) => {
  const there: ReversalInventory = {
    file: "/onceover.yaml",
    flow,
    records: new Map([PROMOTED, Kinds.OwnTopicsRecord.make([], [])]),
    oppositeRecords: new Map(),
    otherFlows: toOtherFlows({ flows: [], unread: [] }),
    onSource: listOn("east", "orders"),
    onTarget: listOn("west", "orders", "refunds"),
    stored: [{ source: "orders", sourceId: "east-orders", clusterId: "east", target: "orders" }],
    current: ["orders"],
    begun: new Set(),
    cuts: new Map([["orders", { ...CUT, sourceOffsets: [5], targetOffsets: [6] }]]),
    ends: { high: new Map([["orders-0", 5]]), stable: new Map() },
    incomplete: new Set(),
    ...changes
  }
  const swapped = {
    records: there.oppositeRecords,
    oppositeRecords: there.records,
    onSource: there.onTarget,
    onTarget: there.onSource
  }
  return planReversal(there, { ...there, ...swapped, flow: oppositeOf(flow), stored: [], current: [] }, named)
}

const summarize = (findings: ReadonlyArray<Finding>) => findings.map(({ code, subject }) => `${code} ${subject.name}`)

const writing = (topic: string) => ({
  otherFlows: toOtherFlows({
    flows: [{ name: "hub", records: new Map([Kinds.TargetIdRecord.make([topic, "north"], `west-${topic}`)]) }],
    unread: []
  })
})

describe("the plan of a reversal", () => {
  it("moves the selection only without --topic, and once every topic is promoted", () => {
    assert.deepInclude(plan(), { movesSelection: true, adopted: ["refunds"], findings: [] })
    for (const partial of [plan({}, ["orders"]), plan({ current: ["orders", "staying"] })]) {
      assert.deepInclude(partial, { movesSelection: false, adopted: [] })
      assert.deepStrictEqual(summarize(partial.findings), ["flow-partly-reversed flow"])
    }
  })

  it("takes every topic of the target for its own if the promotion did not list them", () => {
    const records = new Map([PROMOTED])
    assert.deepStrictEqual(summarize(plan({ records }).findings), ["own-topic refunds"])
    assert.deepStrictEqual(plan({ records }, ["refunds"]).fresh, ["refunds"])
  })

  it("takes the target's own topic for a risk if the clients would find its name on the other cluster", () => {
    const records = new Map([PROMOTED, Kinds.OwnTopicsRecord.make([], ["refunds"])])
    const empty = { id: "east-refunds", partitions: 1, hasHadRecords: "never" as const }
    const onSource = new Map([...listOn("east", "orders"), ["refunds", empty]])
    assert.deepStrictEqual(summarize(plan({ records, onSource }).findings), ["topic-not-reversed refunds"])
    assert.deepStrictEqual(plan({ records, onSource }, ["refunds"]).fresh, ["refunds"])
  })

  it("never takes a topic that another flow writes, or may write", () => {
    assert.deepStrictEqual(summarize(plan(writing("refunds")).findings), ["other-flow-topic refunds"])
    assert.isEmpty(plan(writing("refunds"), ["refunds"]).fresh)
    assert.include(summarize(plan(writing("orders")).findings), "topic-irreversible orders")
    const otherFlows = toOtherFlows({ flows: [], unread: [{ name: "hub", cause: "denied", reason: "denied" }] })
    assert.deepStrictEqual(summarize(plan({ otherFlows }).findings), ["topic-not-reversed refunds"])
  })

  it("does not continue a topic whose old primary has lost records", () => {
    const truncated = plan({ ends: { high: new Map([["orders-0", 4]]), stable: new Map() } })
    assert.deepInclude(truncated, { continued: [], dropped: ["orders"] })
    assert.deepStrictEqual(summarize(truncated.findings), ["topic-truncated orders"])
  })

  it("finishes a command that was interrupted between closing and opening", () => {
    const closed = { turn: 1, isOpen: false }
    const records = new Map([
      Kinds.SelectionRecord.make([], closed),
      Kinds.DirectionRecord.make(["orders"], {
        ...closed,
        topicId: "west-orders",
        targetId: "east-orders",
        partitions: []
      })
    ])
    assert.deepInclude(plan({ records, stored: [], current: [] }), { movesSelection: true, unopened: ["orders"] })
  })

  it("is stopped by a replay that has not started", () => {
    const replay = { generation: 1, requested: "earliest", from: 0, to: 5, earlierTargetId: null }
    const records = new Map([PROMOTED, Kinds.ReplayRecord.make(["east-orders", "0"], replay)])
    assert.deepStrictEqual(summarize(findWaitingReplays(plan({ records }))), ["replay-waiting orders"])
  })
})

describe("a missing ACL of the opposite direction", () => {
  it.each(
    [
      ["WRITE", "TOPIC", "orders", "reverse-flow-blocked"],
      ["CREATE", "TOPIC", "__onceover_ledger_back", "reverse-flow-blocked"],
      ["WRITE", "TRANSACTIONAL_ID", "onceover.*", "reverse-flow-blocked"],
      ["ALTER_CONFIGS", "TOPIC", "orders", "reverse-flow-limited"],
      ["WRITE", "TOPIC", "__onceover_history_back", "reverse-flow-limited"],
      ["READ", "GROUP", "app", "reverse-flow-limited"]
    ] as const
  )("%s on %s %s is %s", (operation, resource, name, code) => {
    const rights = [{
      feature: "a task",
      principal: "User:mirror",
      cluster: "east",
      operation,
      resource,
      names: [name]
    }]
    const findings = judgeOppositeFlow("/onceover.yaml", { name: "back", rights, runFindings: [] }, ["orders"])
    assert.deepStrictEqual(summarize(findings), [`${code} back`])
  })
})
