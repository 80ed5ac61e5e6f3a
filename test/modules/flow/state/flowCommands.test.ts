/** Skips, moved groups and reversed topics. topicStates.test.ts has `pause`, `resume` and `promote`. */
import { assert, describe, it } from "vitest"
import { planClosing, planEndOfWait } from "../../../../src/flow/state/directions.ts"
import {
  hasMoveEnded,
  listAwaitingReplay,
  planAbandonment,
  planGroupMove,
  planGroupReturn,
  planOpenTopics,
  planSkippedRecord,
  planStates,
  planUnpausing,
  readCommands,
  readMovedGroups
} from "../../../../src/flow/state/flowCommands.ts"
import { planIdentity } from "../../../../src/flow/state/identities.ts"
import { readHistory } from "../../../../src/flow/state/topicHistory.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { between } from "../../../../src/util/offsetRanges.ts"
import { assertFields } from "../../../kit/assertFields.ts"
import { command, direction, ORDERS_0, store } from "./records.ts"

const stateAfter = (...steps: Parameters<typeof store>) => readCommands(store(...steps)).stateOf("orders")

it("a skip covers one offset of one partition, also after an upgrade has given the topic an id", () => {
  const { skipCount, skippedIn } = readCommands(
    store([3, 4].map((offset) => planSkippedRecord({ ...ORDERS_0, topicId: ZERO_UUID }, offset)))
  )
  assert.strictEqual(skipCount, 2)
  assert.deepStrictEqual(skippedIn(ORDERS_0), between(3, 5))
  assert.isEmpty(skippedIn({ ...ORDERS_0, partition: 1 }))
  assert.isEmpty(skippedIn({ ...ORDERS_0, topic: "clicks" }))
})

describe("a group's move", () => {
  const move = (records: ReturnType<typeof store>) => planGroupMove(records, "app", "orders", [3, null])
  const summarize = (...steps: Parameters<typeof store>) => {
    const records = store(...steps)
    return {
      hasMoved: readCommands(records).hasMoved("app", "orders"),
      hasEnded: hasMoveEnded(records, "app", "orders")
    }
  }

  it("keeps the group's last offsets on the source", () => {
    assert.deepStrictEqual(readMovedGroups(store(move)), new Map([["app", new Map([["orders", [3, null]]])]]))
  })

  it("ends when the topic is reversed, and can then be repeated", () => {
    const reversal = planClosing("orders", direction({ turn: 2 }))
    assert.deepStrictEqual(summarize(move, reversal), { hasMoved: false, hasEnded: true })
    assert.deepStrictEqual(summarize(move, reversal, move), { hasMoved: true, hasEnded: false })
  })

  it("leaves no trace once that group has returned", () => {
    const back = (group: string) => (records: ReturnType<typeof store>) => planGroupReturn(records, new Set([group]))
    assert.deepStrictEqual(summarize(move, back("other")), { hasMoved: true, hasEnded: false })
    assert.deepStrictEqual(summarize(move, back("app")), { hasMoved: false, hasEnded: false })
  })
})

it("stranded records are copied only for a promoted topic, and nothing else is synced meanwhile", () => {
  assert.strictEqual(stateAfter(command("copy stranded")), "mirroring")
  const { may } = readCommands(store(command("promote"), command("copy stranded", 2)))
  assert.deepStrictEqual(
    (["records", "groups", "configs", "deletion"] as const).filter((action) => may(action, "orders")),
    ["records"]
  )
})

describe("a topic that the opposite direction has", () => {
  const closing = [command("promote"), planClosing("orders", direction({ isOpen: false }))]
  const open = (awaitsReplay: boolean) => (records: ReturnType<typeof store>) =>
    planOpenTopics(records, [{ topic: "orders", direction: direction({ isOpen: false, turn: 2 }), awaitsReplay }], 2)

  it.each(["pause", "resume", "promote"] as const)("stays closed after %s", (name) => {
    assert.strictEqual(stateAfter(...closing, command(name, 2)), "closed")
  })

  it("is mirrored again once it is opened, and is no longer promoted", () => {
    assertFields(readHistory(store(...closing, open(false))).topic("orders"), {
      state: "mirroring",
      promotedAt: undefined,
      turn: 2
    })
  })

  it("opens paused if it needs a replay, which it awaits until that has started", () => {
    assert.strictEqual(stateAfter(...closing, open(true)), "paused")
    assert.deepStrictEqual(listAwaitingReplay({ oppositeRecords: store(...closing, open(true)) }), ["orders"])
    const started = store(...closing, open(true), (records) => planEndOfWait(records, "orders"))
    assert.isEmpty(listAwaitingReplay({ oppositeRecords: started }))
  })

  it("leaves no record once it is abandoned", () => {
    assert.isEmpty(store(...closing, planAbandonment("orders")))
  })
})

it("ending the pause of new topics leaves the chosen known ones paused", () => {
  const { stateOf } = readCommands(store(
    ["orders", "clicks"].map((source) => planIdentity({ source, sourceId: source }, "", "east")),
    (records) => planStates(records, { command: "pause", topics: [], isWholeFlow: true }, 1),
    (records) => planUnpausing(records, (topic) => topic === "orders")
  ))
  assert.deepStrictEqual(["orders", "clicks", "new"].map(stateOf), ["paused", "mirroring", "mirroring"])
})
