/** Where a copy with equal offsets has begun, and where it has diverged. */
import { assert, it } from "vitest"
import {
  planDivergence,
  planEqualProducer,
  planEqualStart,
  readEqualLogs
} from "../../../../src/flow/state/equalLogs.ts"
import { store } from "./records.ts"

const AT = { targetId: "copy-1", partition: 0 }

it("a divergence names its topics, and does not block a recreated copy", () => {
  const topics = { topic: "orders", topicId: "orders-1", target: "orders" }
  const divergence = { offset: 8, problem: "another producer has written to it" }
  const logs = readEqualLogs(store(planEqualStart({ ...AT, ...topics, offset: 3 }), planDivergence(AT, divergence)))
  assert.deepStrictEqual(logs.listDiverged(), [{ ...AT, ...topics, ...divergence }])
  assert.deepStrictEqual(["copy-1", "copy-2"].map((targetId) => logs.findDivergence({ ...AT, targetId })), [
    divergence,
    undefined
  ])
})

it("a producer id keeps all of its 63 bits", () => {
  assert.strictEqual(readEqualLogs(store(planEqualProducer(2n ** 63n - 1n))).findProducerId(), "9223372036854775807")
})
