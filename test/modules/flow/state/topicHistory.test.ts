/** Which facts outlast a topic, and that a history is of one moment. */
import { assert, describe, it } from "vitest"
import { ControlCache } from "../../../../src/flow/control/orderedRecords.ts"
import { planCut, planPassOver } from "../../../../src/flow/state/cuts.ts"
import { planClosing } from "../../../../src/flow/state/directions.ts"
import { planSkippedRecord } from "../../../../src/flow/state/flowCommands.ts"
import { planIdentity } from "../../../../src/flow/state/identities.ts"
import { planCreatedTarget } from "../../../../src/flow/state/ownership.ts"
import { planReplayRequest } from "../../../../src/flow/state/replays.ts"
import { planPairing, planTargetPeriods } from "../../../../src/flow/state/routes.ts"
import { planTopicStart } from "../../../../src/flow/state/starts.ts"
import { readHistory } from "../../../../src/flow/state/topicHistory.ts"
import { CreatedTopicRecord } from "../../../../src/flow/state/topicRecords.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { between } from "../../../../src/util/offsetRanges.ts"
import { assertFields } from "../../../kit/assertFields.ts"
import {
  command,
  COPY,
  cutAt,
  direction,
  NEW_COPY,
  NEW_ORDERS,
  ORDERS,
  ORDERS_0,
  request,
  ROUTE,
  store
} from "./records.ts"

describe("a recreated source topic", () => {
  const steps = [
    planIdentity(ORDERS, "", "east"),
    planPairing(ROUTE),
    planTopicStart(ORDERS.sourceId, [7]),
    planSkippedRecord(ORDERS_0, 12),
    planReplayRequest(ORDERS_0, request(), null),
    planClosing("orders", direction()),
    command("promote", 3)
  ]

  it("keeps the state, the promotion and the direction of its name", () => {
    const { promotedAt, state, turn, wasSeen } = readHistory(store(...steps)).source(NEW_ORDERS)
    assert.deepStrictEqual([state, promotedAt, turn, wasSeen], ["promoted", 3, 1, false])
  })

  it("has neither the start, the skips, the replay nor the opening of its predecessor", () => {
    const history = readHistory(store(...steps))
    const [before, now] = [history.source(ORDERS), history.source(NEW_ORDERS)]
    assertFields(before.partition(0), { otherCopies: between(0, 10), skipped: between(12, 13), replay: { from: 4 } })
    assert.deepStrictEqual(now.partition(0), { otherCopies: [], skipped: [], replay: null })
    assert.deepStrictEqual([before.start, now.start], [[7], undefined])
  })

  it.each([["", true], [".2", false]])("with the suffix '%s' follows the deleted topic: %s", (suffix, follows) => {
    const topic = readHistory(store(...steps, planIdentity(NEW_ORDERS, suffix, "east"))).source(NEW_ORDERS)
    assert.deepStrictEqual([topic.ids, topic.followsDeletedTopic], [["orders-1", "orders-2"], follows])
  })

  it("finds its predecessor's records only in the target topic that got them", () => {
    const history = readHistory(store(...steps))
    const topic = history.source(NEW_ORDERS)
    assert.deepStrictEqual([COPY, NEW_COPY].map(({ id }) => topic.listPredecessorsIn("orders", id)), [["orders-1"], []])
    assert.deepStrictEqual([COPY, NEW_COPY].map(({ id }) => topic.listInheritedEnds(id)), [[20], []])
    assert.isEmpty(history.source(ORDERS).listInheritedEnds(COPY.id))
  })
})

it("a recreated target topic has no owner, no cut, no accepted records and no opening", () => {
  const history = readHistory(
    store(
      planCreatedTarget(COPY),
      planPassOver(COPY, [5]),
      planClosing("orders", direction()),
      command("promote"),
      planCut(cutAt(1))
    )
  )
  const summarize = (target: typeof COPY) => {
    const topic = history.target(target)
    return [topic.ownership?.use, topic.cut, topic.passedOver, topic.listOpeningOffsets(ORDERS), topic.createdId]
  }
  assert.deepStrictEqual(summarize(COPY), ["owned", cutAt(1), [5], [20], "copy-1"])
  assert.deepStrictEqual(summarize(NEW_COPY), [undefined, undefined, [], [], "copy-1"])
})

it("a topic on brokers without topic ids counts as seen once its target topic is stored", () => {
  const topic = { source: "orders", sourceId: ZERO_UUID }
  assert.isFalse(readHistory(store()).source(topic).wasSeen)
  assert.isTrue(readHistory(store(planTargetPeriods(topic, [{ target: "orders", from: [] }]))).source(topic).wasSeen)
})

it("the former routes are those of the topics that the flow no longer has", () => {
  const history = readHistory(store(planIdentity(ORDERS, "", "east"), planPairing(ROUTE)))
  assert.isEmpty(history.listFormerRoutes(new Set(["orders"])))
  assert.deepStrictEqual(history.listFormerRoutes(new Set(["clicks"])), [{ ...ROUTE, source: "orders" }])
})

describe("a history", () => {
  it("shows no later change, also in the fields that are first used after it", () => {
    const cache = new ControlCache()
    cache.add(planCreatedTarget(COPY))
    const before = readHistory(cache.records)
    for (const record of store(planIdentity(ORDERS, "", "east"), command("promote"), planCut(cutAt(1)))) {
      cache.add(record)
    }
    cache.add(CreatedTopicRecord.tombstone(["orders"]))

    const summarize = (history: typeof before) => {
      const [source, target] = [history.source(ORDERS), history.target(COPY)]
      return [source.state, source.ids, target.cut, target.createdId]
    }
    assert.deepStrictEqual(summarize(before), ["mirroring", [], undefined, "copy-1"])
    assert.deepStrictEqual(summarize(readHistory(cache.records)), ["promoted", ["orders-1"], cutAt(1), undefined])
  })

  it("shows its own value of a key, although another history has decoded a different one", () => {
    const [first, second] = [COPY, NEW_COPY].map((target) => readHistory(store(planCreatedTarget(target))))
    assert.deepStrictEqual([first, second, first].map((one) => one!.targetName("orders").createdId), [
      "copy-1",
      "copy-2",
      "copy-1"
    ])
  })

  it("passes over the records no more often for a thousand topics than for one", () => {
    const countPasses = (topics: number): number => {
      const names = Array.from({ length: topics }, (_, n) => `topic-${n}`)
      const records = new Map(store(names.map((source) => planIdentity({ source, sourceId: source }, "", "east"))))
      let passes = 0
      records.forEach = (visit) => {
        passes++
        Map.prototype.forEach.call(records, visit)
      }
      const history = readHistory(records)
      for (const name of names) {
        assertFields(history.source({ source: name, sourceId: name }), { state: "mirroring", ids: [name] })
        const { cut, ownership } = history.target({ name, id: `copy of ${name}` })
        assert.deepStrictEqual([cut, ownership], [undefined, null])
      }
      return passes
    }
    assert.isAbove(countPasses(1), 0)
    assert.strictEqual(countPasses(1_000), countPasses(1))
  })
})
