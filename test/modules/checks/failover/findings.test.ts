/** The findings about topics and groups, and which of them stop a command, from plain data. */
import { assert, describe, it } from "@effect/vitest"
import { assessGroups, findUnsyncedGroups } from "../../../../src/checks/failover/groupFindings.ts"
import { BY_DEFAULT } from "../../../../src/checks/failover/groupInventory.ts"
import { WHOLE_FLOW } from "../../../../src/checks/failover/scope.ts"
import { applyScope } from "../../../../src/checks/failover/snapshot.ts"
import { aboutGroup, makeFinding } from "../../../../src/flow/findings/finding.ts"
import { judgeFindings } from "../../../../src/flow/findings/policy.ts"
import { summarize } from "./snapshots.ts"
import { CATALOG } from "../../../../src/catalog/catalog.ts"

const flow = { name: "flow", source: "east", target: "west", offsets: { map: true, syncGroups: true } }
const inventory = {
  topics: [{ source: "orders", target: "orders", partitions: 1, state: "mirroring", onSource: "present" }],
  others: [
    { name: "legacy", kind: "left-out", reason: "topics.exclude matches it" },
    { name: "clicks", kind: "other-flow", reason: "flow second mirrors it" }
  ]
}
const snapshotOf = (scope = {}) =>
  applyScope({ file: "a.yaml", flow, records: new Map(), inventory }, { ...WHOLE_FLOW, ...scope })
const reading = (...topics) => ({ positions: topics.map((topic) => ({ topic, partition: 0, offset: 5 })) })

const GROUP = { id: "app", kind: "consumer", empty: true, exclusion: null, ...reading("orders") }
const OFFSET = {
  group: "app",
  topic: "orders",
  partition: 0,
  position: 5,
  targetPosition: 7,
  state: "behind",
  reason: null,
  exact: true,
  readAgain: 0,
  ahead: null
}

describe("a group's findings", () => {
  it.each([
    ["it moves exactly", {}, []],
    ["it has members on the target", { offset: { state: "active" } }, ["group-not-movable app"]],
    ["the target lacks unread records", { offset: { missesRecords: true, missedRecords: 8 } }, [
      "unread-records app 8"
    ]],
    ["records are out of order", { offset: { readAgain: 3 } }, ["group-rereads app 3"]],
    ["its offset is early", { offset: { exact: false } }, ["group-rereads app"]],
    ["a test has used its id", { offset: { ahead: { records: 80, writer: "unknown" } } }, ["group-ahead app 80"]],
    ["it was reset after a sync", { offset: { ahead: { records: 80, writer: "onceover" } } }, []],
    ["its metadata may list offsets", { offset: { hasUnsafeMetadata: true } }, ["commit-metadata app"]],
    ["only the default excludes it", { group: { exclusion: BY_DEFAULT } }, ["groups-left-behind app"]],
    ["it may not be described", { group: { positions: null } }, ["group-hidden app"]],
    ["it may not be described, and is excluded", { group: { positions: null, exclusion: "not in groups" } }, []],
    ["the list may be incomplete", { isComplete: false }, ["group-hidden flow"]],
    ["it reads an excluded topic", { group: reading("orders", "legacy") }, ["group-split app"]],
    ["it reads the topic of a flow that moves too", { group: reading("orders", "clicks") }, []],
    [
      "it reads the topic of a flow that stays",
      { group: reading("orders", "clicks"), scope: { hasOtherFlows: false } },
      ["group-split app"]
    ]
  ])("if %s", (_, { group, isComplete = true, offset, scope }, expected) => {
    const groups = {
      groups: [{ ...GROUP, ...group }],
      offsets: [{ ...OFFSET, ...offset }],
      isComplete,
      overtakenOffsets: [],
      originMoves: [],
      differences: { purged: [], configs: new Map(), uncompared: [] },
      staleOffsets: []
    }
    assert.deepStrictEqual(summarize(assessGroups(snapshotOf(scope), groups)), expected)
  })
})

it("groups are at risk without the offset map, or without sync once the source is down", () => {
  const find = (offsets, sourceOutage) =>
    summarize(findUnsyncedGroups({ ...snapshotOf(), flow: { ...flow, offsets }, sourceOutage }))
  assert.deepStrictEqual(find({ map: false, syncGroups: true }, null), ["groups-not-synced flow"])
  assert.deepStrictEqual(find({ map: true, syncGroups: false }, "down"), ["groups-not-synced flow"])
  assert.deepStrictEqual(find({ map: true, syncGroups: false }, null), [])
})

it("padding is a problem, and unequal offsets are a risk", () => {
  assert.deepStrictEqual([CATALOG["padding-left"].severity, CATALOG["offsets-unequal"].severity], ["problem", "risk"])
})

it.each([
  ["unread-records", {}, "stops"],
  ["unread-records", { allowed: ["unread-records"] }, "allowed"],
  ["unread-records", { isForced: true }, "reported"],
  ["group-hidden", {}, "reported"],
  ["group-hidden", { isStrict: true }, "stops"],
  ["group-hidden", { isStrict: true, allowed: ["group-hidden"] }, "allowed"],
  ["group-hidden", { isStrict: true, allowed: ["groups-left-behind"] }, "stops"],
  ["copy-starts-later", { isStrict: true }, "reported"],
  ["consumers-active", { allowed: ["consumers-active"] }, "stops"],
  ["not-fenced", { isStrict: true }, "reported"],
  ["step-failed", { isForced: true }, "stops"]
])("%s under %j has the outcome %s", (code, policy, expected) => {
  const [{ outcome }] = judgeFindings({ isStrict: false, allowed: [], ...policy }, [
    makeFinding(code, aboutGroup("app"), "")
  ])
  assert.strictEqual(outcome, expected)
})
