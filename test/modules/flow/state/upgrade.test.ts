/** What the records of earlier releases mean. test/compatibility has their bytes. */
import { assert, describe, it } from "vitest"
import { findVersion, proposeVersion } from "../../../../src/flow/control/orderedRecords.ts"
import { PauseRecord } from "../../../../src/flow/state/commandRecords.ts"
import {
  indexOwnership,
  OWNED,
  planCreatedTarget,
  planPreexistingTopics
} from "../../../../src/flow/state/ownership.ts"
import { planCheckedOffsets } from "../../../../src/flow/state/repair.ts"
import { planRaises, readRetentions } from "../../../../src/flow/state/retentions.ts"
import { planPairing, planTargetPeriods } from "../../../../src/flow/state/routes.ts"
import {
  acceptsGroup,
  ExpiredEndsRecord,
  findEarlierPauses,
  findPreexistingTopics,
  findUnsharedEnds,
  indexTargetPeriods,
  listReplayHistory,
  planEvidenceRemovals,
  ProcessedRecord,
  readProcessed
} from "../../../../src/flow/state/upgrade.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { between } from "../../../../src/util/offsetRanges.ts"
import { COPY, NEW_COPY, ORDERS, ORDERS_0, request, ROUTE, store } from "./records.ts"

it("a pause that no version has ordered may be an earlier release's promotion", () => {
  const pause = PauseRecord.make(["orders"], true)
  assert.isTrue(findEarlierPauses(store(pause))("orders"))
  assert.isFalse(findEarlierPauses(store(pause))("clicks"))
  assert.isFalse(
    findEarlierPauses(store(pause, (records) => proposeVersion(findVersion(records), "id", [pause])))("orders")
  )
})

it("such a pause of the whole flow covers the topics that were not resumed", () => {
  const records = store(PauseRecord.make([], true), PauseRecord.make(["clicks"], false))
  assert.deepStrictEqual(["orders", "clicks"].map(findEarlierPauses(records)), [true, false])
})

it("the replays before the latest began at an unknown offset, unless they are stored", () => {
  const latest = { generation: 3, from: 4 }
  assert.deepStrictEqual(listReplayHistory(request()), [{ generation: 1, from: 4 }])
  assert.deepStrictEqual(listReplayHistory(request(latest)), [{ generation: 2, from: null }, latest])
  const earlier = [{ generation: 2, from: 1 }]
  assert.deepStrictEqual(listReplayHistory(request({ ...latest, earlier })), [...earlier, latest])
})

it("every record from before an opening may exist only once, unless the opening says otherwise", () => {
  const opening = { done: between(0, 10), targetOffset: 20 }
  assert.deepStrictEqual(findUnsharedEnds(opening), { source: 10, target: 20 })
  assert.deepStrictEqual(findUnsharedEnds({ ...opening, unshared: { source: 0, target: 0 } }), { source: 0, target: 0 })
})

it("a ledger without a stored group accepts any", () => {
  assert.deepStrictEqual([[], ["flow"], ["other"]].map((known) => acceptsGroup(known, "flow")), [true, true, false])
})

describe("a route without other records", () => {
  it("gives the source topic its target topic, but only if it has an id", () => {
    const find = (sourceId: string) =>
      indexTargetPeriods(store(planPairing({ ...ROUTE, sourceId })))({ source: "orders", sourceId, target: "renamed" })
    assert.deepStrictEqual(find("orders-1"), [{ target: "orders", from: [] }])
    assert.isNull(find(ZERO_UUID))
  })

  it("proves that the flow owns that target topic, and not its successor", () => {
    assert.deepStrictEqual([COPY, NEW_COPY].map(indexOwnership(store(planPairing(ROUTE)))), [OWNED, null])
  })
})

it("a target topic's name alone proves ownership only while nothing else is stored about that name", () => {
  const named = planTargetPeriods(ORDERS, [{ target: "orders", from: [] }])
  assert.deepStrictEqual(indexOwnership(store(named))(NEW_COPY), OWNED)
  assert.isNull(indexOwnership(store(named, planCreatedTarget(COPY)))(NEW_COPY))
})

it("the target's own topics are unknown, and not none, if no promotion has stored them", () => {
  assert.isNull(findPreexistingTopics(store()))
  const onTarget = [COPY, { name: "local", id: "local-1" }, { name: "__consumer_offsets", id: "internal" }]
  const records = store(planPairing(ROUTE), (before) => planPreexistingTopics(before, onTarget))
  assert.deepStrictEqual(findPreexistingTopics(records), new Set(["local"]))
})

it("a raise of a retention without bounds counts until a sync has bounded it", () => {
  const unbounded = ExpiredEndsRecord.make(["orders", "orders-1"], [10])
  assert.deepStrictEqual(readRetentions(store(unbounded), ROUTE).unboundedEnds, [10])
  assert.isUndefined(readRetentions(store(unbounded, planRaises(ROUTE, [])), ROUTE).unboundedEnds)
})

describe("the offsets that processes without an offset map have stored", () => {
  const steps = [between(0, 5), between(5, 9)].map((ranges, n) =>
    ProcessedRecord.make(["orders-1", `process-${n}`], [{ partition: 0, generation: 0, ranges }])
  )

  it("are merged, without those that a later replay mirrors again", () => {
    assert.deepStrictEqual(readProcessed(store(steps), () => ({}))(ORDERS_0), between(0, 9))
    const replay = { generation: 1, keptBelow: 3 }
    assert.deepStrictEqual(readProcessed(store(steps), () => ({ replay }))(ORDERS_0), between(0, 3))
  })

  it("are deleted once repair has checked all of a process's", () => {
    const checked = planCheckedOffsets("flow", "orders-1", { offsets: [8], generations: [0] })
    const records = store(steps, checked, (before) => planEvidenceRemovals(before, "flow"))
    assert.deepStrictEqual(readProcessed(records, () => ({}))(ORDERS_0), between(5, 9))
  })
})
