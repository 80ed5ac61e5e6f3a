/** When a flow resets its share group. test/integration/mirror/stuckShareGroup.release.test.ts shows the broker's side. */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { StuckPartitions } from "../../../../src/progress/lag/stuckPartitions.ts"
import { alterShareGroupOffsets } from "../../../../src/kafka/wire/messages/alterShareGroupOffsets.ts"
import { describeShareGroupOffsets } from "../../../../src/kafka/wire/messages/describeShareGroupOffsets.ts"
import { readShareGroupState } from "../../../../src/kafka/wire/messages/readShareGroupState.ts"
import { GROUP_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { punchHole } from "../../../kit/embedded/model/partitionLog.ts"
import { watchFlowState } from "../../flow/status/flowStates.ts"

const [START, END] = [2, 10]
const ACKNOWLEDGED = 2

/** The group starts at offset 2, and compaction has removed offsets 2 and 3. The source rejects every reset. */
const makeWorld = Effect.fnUntraced(function*(mayRedeliver = true) {
  const east = yield* makeEmbedded()
  const { id: topicId } = east.createTopic("orders")
  for (let offset = 0; offset < END; offset++) east.append("orders", 0, [{ value: `${offset}` }])
  punchHole(east.log("orders", 0), 2, 3)
  const { lines, state } = yield* watchFlowState
  const shown = Object.assign(state.partition("orders", 0, "orders"), { position: START, end: END, lag: END - START })
  const stateBatches = []
  east.faults(({ apiKey }) => {
    const partitions = [{ partition: 0, partitionIndex: 0, startOffset: START, lag: shown.lag, stateBatches }]
    const response = {
      [describeShareGroupOffsets.key]: {
        groups: [{ groupId: "g", topics: [{ topicName: "orders", topicId, partitions }] }]
      },
      [readShareGroupState.key]: { results: [{ topicId, partitions }] },
      [alterShareGroupOffsets.key]: { errorCode: GROUP_AUTHORIZATION_FAILED, responses: [] }
    }[apiKey]
    return response === undefined ? null : { kind: "answer", response }
  })
  const stuck = new StuckPartitions({
    cluster: yield* east.cluster("test"),
    groupId: "g",
    state,
    mayRedeliver,
    committed: true,
    log: (_, line) => lines.push(line),
    topics: () => [{ source: "orders", sourceId: topicId, target: "orders", partitions: 1 }]
  })
  yield* Effect.forkChild(stuck.watch)
  const acknowledge = (firstOffset: number, lastOffset: number) => {
    stateBatches.push({ firstOffset, lastOffset, deliveryState: ACKNOWLEDGED, deliveryCount: 1 })
    shown.lag -= lastOffset - firstOffset + 1
    return TestClock.adjust("1 minute")
  }
  return { acknowledge, lines, stuck }
})

it.effect("a partition is stuck once offsets after a hole are acknowledged, even if it has not grown", () =>
  Effect.gen(function*() {
    const { acknowledge, stuck } = yield* makeWorld()
    yield* TestClock.adjust("1 minute")
    assert.isFalse(stuck.isDue)
    yield* acknowledge(4, 6)
    assert.isTrue(stuck.isDue)
  }))

it.effect("a partition is not stuck if its compacted offsets are acknowledged", () =>
  Effect.gen(function*() {
    const { acknowledge, stuck } = yield* makeWorld()
    yield* acknowledge(2, 6)
    assert.isFalse(stuck.isDue)
  }))

it.effect("a flow that would duplicate redelivered records reports the stall, and does not reset", () =>
  Effect.gen(function*() {
    const { acknowledge, lines, stuck } = yield* makeWorld(false)
    yield* acknowledge(4, 6)
    assert.isFalse(stuck.isDue)
    assert.lengthOf(lines, 1)
    assert.include(lines[0], "share group g is stalled in orders-0")
  }))

it.effect("a rejected reset is reported, and lets the lanes run until the next attempt", () =>
  Effect.gen(function*() {
    const { acknowledge, lines, stuck } = yield* makeWorld()
    yield* acknowledge(4, 6)
    const resetting = yield* Effect.forkChild(stuck.reset(() => false))
    yield* TestClock.adjust("2 minutes")
    yield* Fiber.join(resetting)
    assert.match(lines.join(), /could not reset it: .*GROUP_AUTHORIZATION_FAILED/)
    assert.isFalse(stuck.isDue)
    yield* TestClock.adjust("10 minutes")
    assert.isTrue(stuck.isDue)
  }))
