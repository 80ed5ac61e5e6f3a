/** A replay from its request to its start, and which earlier copies still count. */
import { assert, describe, it } from "vitest"
import { findGeneration } from "../../../../src/flow/state/repair.ts"
import {
  describeExpired,
  findClaimedGeneration,
  findReplay,
  findReplayRequest,
  isClaimed,
  keptBelow,
  mirroredBefore,
  planCancellation,
  planReplayClaim,
  planReplayRequest,
  planReplayStart
} from "../../../../src/flow/state/replays.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { between } from "../../../../src/util/offsetRanges.ts"
import { assertFields } from "../../../kit/assertFields.ts"
import { ORDERS_0, request, store } from "./records.ts"

type Records = ReturnType<typeof store>

const REQUESTED = planReplayRequest(ORDERS_0, request(), null)

const find = (records: Records) => findReplay(records, ORDERS_0)!
const claim = (records: Records) => planReplayClaim(find(records))
const cancel = (records: Records) => planCancellation(ORDERS_0, find(records))
const startIn = (targetId: string) => (records: Records) =>
  planReplayStart(find(records), { targetId, targetOffset: 12 })

it("lanes may write in a generation from its claim on, and the group is in it from its start on", () => {
  const stages = [store(), store(REQUESTED), store(REQUESTED, claim), store(REQUESTED, claim, startIn("copy-1"))]
  assert.deepStrictEqual(stages.map((records) => findClaimedGeneration(records, ORDERS_0)), [0, 0, 1, 1])
  assert.deepStrictEqual(stages.map((records) => findGeneration(records, ORDERS_0)), [0, 0, 0, 1])
})

it("the earlier copies count only if the replay writes to their topic", () => {
  const summarize = (records: Records) => [keptBelow(find(records)), mirroredBefore(find(records))]
  assert.deepStrictEqual(summarize(store(REQUESTED, startIn("copy-1"))), [4, between(0, 10)])
  assert.deepStrictEqual(summarize(store(REQUESTED, startIn("copy-2"))), [0, []])
})

describe("a second request", () => {
  const second = request({ generation: 2, from: 6, mirrored: between(6, 10), replaced: request() })
  const steps = [REQUESTED, claim, startIn("copy-1"), planReplayRequest(ORDERS_0, second, null)]

  it("has neither the claim nor the start of the first", () => {
    const records = store(...steps)
    assertFields(find(records), { generation: 2, start: null })
    assert.isFalse(isClaimed(records, find(records)))
    assert.strictEqual(findReplayRequest(records, { ...ORDERS_0, generation: 1 })?.from, 4)
  })

  it("counts the copies from before the first until it starts", () => {
    assert.deepStrictEqual(mirroredBefore(find(store(...steps))), between(0, 10))
    assert.deepStrictEqual(mirroredBefore(find(store(...steps, startIn("copy-1")))), between(6, 10))
  })

  it("is cancelled back to the first, with its start", () => {
    assertFields(find(store(...steps, cancel)), { generation: 1, from: 4, start: { targetOffset: 12 } })
  })
})

it("a cancelled first request leaves no record", () => {
  assert.isEmpty(store(REQUESTED, cancel))
})

it("topics without ids have their own replays", () => {
  const at = { ...ORDERS_0, topicId: ZERO_UUID }
  const records = store(planReplayRequest(at, request(), null))
  assert.strictEqual(findReplay(records, at)?.topicId, "orders")
  assert.isNull(findReplay(records, { ...at, topic: "clicks" }))
})

it("records that expire before a replay starts are reported only if the target lacks them", () => {
  const replay = find(store(REQUESTED))
  assert.isEmpty(describeExpired("orders-0", replay, 10))
  assert.match(describeExpired("orders-0", replay, 12).join(), /deleted offsets 10 to 11 .* up to 2 records/)
})
