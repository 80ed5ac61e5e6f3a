/** The findings of a whole snapshot. Each row changes a healthy one. */
import { assert, it } from "vitest"
import { MovedGroupRecord } from "../../../../src/flow/state/commandRecords.ts"
import { toKnown, toUnknown } from "../../../../src/flow/findings/observed.ts"
import { planChosenRoute } from "../../../../src/flow/state/routes.ts"
import { planGap } from "../../../../src/flow/state/storedGaps.ts"
import { findActiveClients, findNewTopics } from "../../../../src/checks/failover/activity.ts"
import { listFindings } from "../../../../src/checks/failover/assess.ts"
import { listLeftBehind } from "../../../../src/checks/failover/groupFindings.ts"
import { findLastKnownAhead } from "../../../../src/checks/failover/unsyncedGroups.ts"
import { ADDRESS, makeGroup, makeSnapshot, summarize } from "./snapshots.ts"
import { AheadGroupRecord, SyncedOffsetsRecord } from "../../../../src/flow/state/groups.ts"

const assertFindings = (changes: object, expected: ReadonlyArray<string>): void =>
  assert.deepStrictEqual(summarize(listFindings(makeSnapshot(changes))), expected)

const ONLY_ORDERS = { topics: new Set(["orders"]) }
const ONLY_REFUNDS = { topics: new Set(["refunds"]) }
const ONLY_APP = { topics: new Set(), groups: new Set(["app"]) }

it.each(["groups", "configs", "compacted", "stranded", "unrecoverable"])(
  "the unreadable part %s is a finding",
  (part) => {
    const find = (reason: string, sourceOutage: string | null) =>
      summarize(listFindings({ ...makeSnapshot(), [part]: toUnknown(reason), sourceOutage }))
    assert.deepStrictEqual(find("denied", null), ["not-checked flow"])
    assert.deepStrictEqual(find("down", "down"), ["source-not-read flow"])
    assert.deepStrictEqual(find("denied", "down"), ["source-not-read flow", "not-checked flow"])
  }
)

const UNCREATED = { targetPartitions: null, isStored: false }

it.each([
  ["is on both clusters", {}, {}, []],
  ["has lost its copy", { targetPartitions: null }, {}, ["target-topic-missing orders"]],
  ["is new", UNCREATED, {}, []],
  ["is new and paused", { ...UNCREATED, state: "paused" }, {}, ["target-topic-missing orders"]],
  ["is new in a disabled flow", UNCREATED, { enabled: false }, ["target-topic-missing orders"]],
  ["was deleted on the source", { onSource: "deleted" }, {}, ["source-topic-gone orders"]],
  ["was deleted on both clusters", { onSource: "deleted", targetPartitions: null }, {}, []]
])(
  "the findings of a topic that %s",
  (_, orders, flow, expected) => assertFindings({ topics: { orders }, flow }, expected)
)

const GAP = {
  topic: "orders",
  topicId: "id",
  kind: "deleted",
  message: "",
  records: 5,
  earlierRecords: 2,
  foundAtMs: 0,
  turn: 0,
  from: 0,
  to: 5
}

it.each([
  ["are open", [false, false], {}, ["source-gap orders 14"]],
  ["are partly accepted", [false, true], {}, ["source-gap orders 7", "source-gap-passed orders 7"]],
  ["the file accepts", [false], { flow: { onSourceGap: "continue" } }, ["source-gap-passed orders 7"]],
  ["are in a topic that stays", [false], { scope: ONLY_REFUNDS }, []]
])("the findings of source gaps that %s", (_, accepted, changes, expected) => {
  const records = accepted.map((isAccepted, partition) => planGap({ ...GAP, partition, isAccepted }))
  assertFindings({ records, ...changes }, expected)
})

it.each([
  ["is recent", {}, []],
  ["has expired", { atMs: 0 }, ["keys-not-compared orders"]],
  ["has expired under an earlier delete.retention.ms", { tombstoneMs: 5 }, ["keys-not-compared orders"]],
  ["found deleted keys", { deletedKeys: 3 }, ["deleted-keys orders 3"]]
])("the findings of a tombstone check that %s", (_, changes, expected) => {
  const check = { atMs: 90, ends: [1], deletedKeys: 0, ...changes }
  assertFindings(
    { compacted: toKnown([{ source: "orders", keys: "same", tombstoneMs: 50, readAtMs: 100, ends: [2], check }]) },
    expected
  )
})

const MOVE = MovedGroupRecord.make(["app", "orders"], { turn: 0, offsets: [5, 0] })

it.each([
  ["has not committed since", [5, 0], {}, []],
  ["has committed in partition 0", [0, 0], {}, ["group-on-both-sides app"]],
  ["has committed partition 0's offset in partition 1", [5, 5], {}, ["group-on-both-sides app"]],
  ["has lost an offset on the source", [5, -1], {}, []],
  ["has committed in a topic that stays", [6, 0], ONLY_REFUNDS, []],
  ["has committed, and is named again", [6, 0], { ...ONLY_REFUNDS, movedGroups: new Set(["app"]) }, [
    "group-on-both-sides app"
  ]]
])(
  "the findings of a moved group that %s",
  (_, orders, scope, expected) =>
    assertFindings({ records: [MOVE], scope, groups: { groups: [makeGroup({ orders })] } }, expected)
)

it.each([
  [["orders-0", "orders-1"], [], []],
  [["orders-0"], [], ["moved-offsets-gone app"]],
  [["routed-0"], ["routed"], []],
  [[], ["routed"], ["moved-offsets-gone app"]]
])("the findings of a moved group with target offsets in %j, if a module has chosen %j", (names, chosen, expected) => {
  const records = [MOVE, ...chosen.flatMap((target) => planChosenRoute(new Map(), "orders", target))]
  const movedOffsets = new Map([["app", new Map(names.map((name) => [name, 1]))]])
  assertFindings({ records, flow: { transforms: [{ type: "module" }] }, groups: { movedOffsets } }, expected)
})

it.each([
  ["stays", { topics: { "app-sums-changelog": {} } }, ["streams-state-left app"]],
  ["is not mirrored", { others: [{ name: "app-a-repartition", kind: "left-out" }] }, ["streams-state-left app"]],
  ["is another flow's", { others: [{ name: "app-a-repartition", kind: "other-flow" }] }, []],
  ["was promoted", { topics: { "app-sums-changelog": { state: "promoted" } } }, []],
  ["moves too", { topics: { "app-sums-changelog": {} }, scope: { ...ONLY_APP, topics: null } }, []],
  ["belongs to a longer group id", { topics: { "app-eu-sums-changelog": {} } }, []],
  ["only has the application's prefix", { topics: { "app-changelog-archive": {} } }, []]
])(
  "the findings of a Streams topic that %s",
  (_, changes, expected) =>
    assertFindings({
      scope: ONLY_APP,
      groups: { groups: [makeGroup({}), makeGroup({}, { id: "app-eu" })] },
      ...changes
    }, expected)
)

const EXACT = {
  group: "app",
  topic: "orders",
  targetTopic: "orders",
  position: 5,
  targetPosition: 7,
  state: "behind",
  reason: null,
  exact: true,
  readAgain: 0,
  ahead: null,
  isMirrored: true,
  unmirroredRecords: 0
}
const makeOffsets = (...changes: ReadonlyArray<object>) =>
  changes.map((change, partition) => ({ ...EXACT, partition, targetPartition: partition, ...change }))
const missing = (missedRecords: number | null) => ({ missesRecords: true, missedRecords })

it.each([
  [[missing(2), missing(3), {}], ["unread-records app 5"]],
  [[missing(2), missing(null)], ["unread-records app"]],
  [[{ readAgain: 2 }, { readAgain: 3 }, {}], ["group-rereads app 5"]],
  [[{ readAgain: 2 }, { exact: false }], ["group-rereads app"]],
  [[{ state: "unmapped", exact: false, targetPosition: null }], ["group-not-movable app"]],
  [[{ state: "failed" }, { state: "unbegun" }], ["group-not-movable app", "group-not-movable app"]],
  [[{ unmirroredRecords: 4 }, { unmirroredRecords: 1 }], ["unread-before-start app 5"]],
  [[{ isMirrored: false }], ["group-ahead-of-mirror app"]],
  [[{ isMirrored: false, group: "unnamed" }], []]
])(
  "the offsets %j give %j",
  (changes, expected) => assertFindings({ scope: ONLY_APP, groups: { offsets: makeOffsets(...changes) } }, expected)
)

it.each([
  [[[1, 9, 9], [0, 5, 7]], []],
  [[[0, 4, 6]], ["group-rereads app"]],
  [[[1, 5, 7]], ["group-rereads app"]]
])(
  "an offset in a promoted topic, after the sync of %j, gives %j",
  (synced, expected) =>
    assertFindings({
      records: [SyncedOffsetsRecord.make(["app", "orders"], synced)],
      groups: { staleOffsets: makeOffsets({}) }
    }, expected)
)

it("records that only one cluster has deleted are findings", () => {
  assertFindings({ groups: { overtakenOffsets: makeOffsets(missing(4)) } }, ["unread-records app 4"])
  assertFindings({ groups: { deletedTopicCopies: [{ source: "orders", target: "orders" }] } }, [
    "deleted-records-kept orders"
  ])
})

it("a group that was ahead at the last sync is a finding if its topic moves", () => {
  const records = [AheadGroupRecord.make(["app", "orders"], [["orders-0", 4]])]
  assert.deepStrictEqual(summarize(findLastKnownAhead(makeSnapshot({ records }))), ["group-ahead app"])
  assert.isEmpty(findLastKnownAhead(makeSnapshot({ records, scope: ONLY_REFUNDS })))
})

it.each([
  ["moves too", {}, []],
  ["stays", { scope: ONLY_ORDERS }, ["group-split app"]],
  ["stays, while the group is named", { scope: { ...ONLY_APP, ...ONLY_ORDERS } }, []],
  ["was promoted", { scope: ONLY_ORDERS, topics: { refunds: { state: "promoted" } } }, []]
])(
  "the findings of a group whose second topic %s",
  (_, changes, expected) =>
    assertFindings({
      groups: { groups: [makeGroup({ orders: [1], refunds: [1] })], offsets: makeOffsets({}) },
      ...changes
    }, expected)
)

const READER = makeGroup({ orders: [1] })

it.each([
  ["has the source's partitions", READER, [READER], []],
  ["is not on the source", READER, [], ["group-only-on-target app"]],
  ["has another topic", makeGroup({ refunds: [0] }), [READER], ["offsets-only-on-target app"]],
  ["has another partition", makeGroup({ orders: [1, 1] }), [READER], ["offsets-only-on-target app"]],
  ["is at 0, or in a partition that the source lacks", makeGroup({ orders: [1, 0, 1] }), [READER], []],
  ["reads a local topic", makeGroup({ local: [1] }), [], []],
  ["has members", { ...READER, empty: false }, [], []],
  ["is excluded", { ...READER, exclusion: "not in groups" }, [], []],
  ["is hidden on the source", READER, [{ ...READER, positions: null }], ["group-hidden app"]]
])(
  "the findings of a target group that %s",
  (_, onTarget, groups, expected) => assertFindings({ groups: { groups, targetGroups: [onTarget] } }, expected)
)

const CHANGE = { name: "retention.ms", from: "2", to: "1" }
const makePlan = (changes = {}, { isOverride = true, name = CHANGE.name, onTarget = "2" } = {}) => {
  const pair = { source: { value: "1", isOverride }, target: { value: onTarget, isOverride } }
  return {
    plan: toKnown({ pairs: new Map([[name, pair]]), changes: [], held: [], destructive: [], floored: [], ...changes })
  }
}
const REJECTED = { ...CHANGE }

it.each([
  ["an equal config", {}, []],
  ["unreadable configs", { plan: toUnknown("denied") }, ["not-checked orders"]],
  ["a config that is not synced", makePlan(), ["config-differs orders"]],
  ["another broker default", makePlan({}, { isOverride: false }), ["config-differs flow"]],
  ["a default that the target does not know", makePlan({}, { isOverride: false, onTarget: null }), []],
  ["a throttle", makePlan({}, { name: "leader.replication.throttled.replicas" }), []],
  ["a pending change", makePlan({ changes: [CHANGE] }), ["config-pending orders"]],
  ["a change without effect", makePlan({ changes: [{ ...CHANGE, from: "1" }] }, { onTarget: "1" }), []],
  ["a paused change", { ...makePlan({ changes: [CHANGE] }), isPaused: true }, ["config-not-synced orders"]],
  ["a rejected change", makePlan({ changes: [REJECTED] }), ["config-not-synced orders"]],
  ["a destructive change", makePlan({ held: [{ ...CHANGE, cause: "deletes records" }] }), [
    "config-deletes-records orders"
  ]],
  ["more target partitions", { targetPartitions: 3 }, ["partitions-differ orders"]],
  ["fewer target partitions", { targetPartitions: 1 }, ["config-pending orders"]],
  ["partitions that cannot be added", { targetPartitions: 1, growthError: "denied" }, ["partitions-differ orders"]]
])("the findings of a topic with %s", (_, changes, expected) => {
  const topic = { ...makeSnapshot().pending[0], growthError: null, ...makePlan({}, { onTarget: "1" }), ...changes }
  const addresses = { source: ADDRESS, target: ADDRESS }
  assertFindings(
    { configs: toKnown({ topics: [topic], addresses, rejections: new Map([[REJECTED, "denied"]]) }) },
    expected
  )
})

const makeActivity = ({ high = 5, stable = high, orders = [1], refunds = [1], ...group }) => ({
  ends: { high: new Map([["orders-0", high]]), stable: new Map([["orders-0", stable]]) },
  groups: [makeGroup({ orders, refunds }, group)]
})

it.each([
  ["nothing changes", {}, {}, []],
  ["the topic grows", { high: 6 }, {}, ["producers-active orders"]],
  ["a transaction is open", { stable: 4 }, {}, ["producers-active orders"]],
  ["a group has members", { empty: false }, {}, ["consumers-active app"]],
  ["an excluded group has members", { empty: false, exclusion: "not in groups" }, {}, []],
  ["a group commits without members", { orders: [2] }, {}, ["consumers-active app"]],
  ["a share group's start offset moves", { orders: [2], kind: "share" }, {}, []],
  ["a group commits in a topic that stays", { refunds: [2] }, ONLY_ORDERS, []],
  ["a named group commits in any topic", { refunds: [2] }, ONLY_APP, ["consumers-active app"]]
])(
  "the active clients if %s",
  (_, now, scope, expected) =>
    assert.deepStrictEqual(
      summarize(findActiveClients(makeSnapshot({ scope }), makeActivity({}), makeActivity(now))),
      expected
    )
)

it("a topic that appears between two snapshots has an active producer", () =>
  assert.deepStrictEqual(summarize(findNewTopics(makeSnapshot(), makeSnapshot({ topics: { late: {} } }))), [
    "producers-active late"
  ]))

it("a group is left behind if it reads a moving topic, and is excluded or stuck", () => {
  const exclusion = "not in groups"
  const groups = [
    READER,
    { ...READER, id: "excluded", exclusion },
    makeGroup({ local: [1] }, { id: "unrelated", exclusion })
  ]
  const offsets = makeOffsets({}, { group: "stuck", state: "active" })
  assert.deepStrictEqual(listLeftBehind(makeSnapshot(), { groups, offsets }).map(({ id }) => id), ["excluded", "stuck"])
})

it("a group that also reads a reversed topic is not split", () =>
  assertFindings({
    others: [{ name: "back", kind: "opposite", reason: "reversed" }],
    groups: { groups: [makeGroup({ orders: [1], back: [1] })], offsets: makeOffsets({}) }
  }, []))

it.each([
  ["consumer", "kafka-consumer-groups.sh", "orders:1"],
  ["share", "kafka-share-groups.sh", "orders"]
])("the command for a %s group's extra offset deletes as little as Kafka allows", (kind, tool, topic) => {
  const groups = { groups: [READER], targetGroups: [makeGroup({ orders: [1, 1] }, { kind })] }
  const [{ remedies }] = listFindings(makeSnapshot({ groups }))
  assert.isUndefined(remedies[0].command, "keeping the offsets comes first")
  assert.includeMembers(remedies[1].command, [tool, "--delete-offsets", "app", topic])
})
