import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeFlowMetrics } from "../../../../src/metrics/flowMetrics.ts"
import { makeFlowState } from "./flowStates.ts"
import { describeFlow } from "../../../../src/flow/status/statusDocument.ts"
import { makeBlockage } from "../../../kit/flowFindings.ts"

const makeFlow = Effect.gen(function*() {
  const state = makeFlowState()
  const metrics = yield* makeFlowMetrics("flow", "consumer")
  const statusAt = (wallMs: number) => describeFlow({ metrics, state }, wallMs)
  return { metrics, state, statusAt }
})

describe("/status", () => {
  it.effect("reports position and lag as unknown while the source does not respond", () =>
    Effect.gen(function*() {
      const { state, statusAt } = yield* makeFlow
      const progressAt = (wallMs: number) => {
        const { lagSeconds, partitions: [first] } = statusAt(wallMs)
        return [first?.position, first?.lag, first?.lagSeconds, lagSeconds]
      }
      const at = Object.assign(state.partition("orders", 0, "orders"), { position: 202, lag: 30, lagSeconds: 0.117 })
      at.polledAtMs = 0
      assert.deepStrictEqual(progressAt(5_000), [202, 30, 0.117, 0.117])
      assert.deepStrictEqual(progressAt(25_000), [null, null, null, null])
      at.polledAtMs = 30_000
      assert.deepStrictEqual(progressAt(30_000), [202, 30, 0.117, 0.117])
    }))

  it.effect("does not claim that a blocked flow has nothing at risk", () =>
    Effect.gen(function*() {
      const { state, statusAt } = yield* makeFlow
      state.setState("running", null, 0)
      Object.assign(state.partition("orders", 0, "orders"), { lag: 0, lagSeconds: 0, polledAtMs: 0 })
      assert.strictEqual(statusAt(5_000).secondsAtRisk, 0)
      state.problems.report({ name: "refresh" }, [makeBlockage("the source does not respond")])
      assert.deepInclude(statusAt(5_000), { state: "blocked", secondsAtRisk: null })
    }))
})
