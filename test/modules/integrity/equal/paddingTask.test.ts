import { assert } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { runFlow } from "../../../../src/service/flow.ts"
import { runService } from "../../../../src/service/service.ts"
import type { FlowState } from "../../../../src/flow/status/flowState.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { findTask } from "../../flow/status/flowStates.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeFailure } from "../../../kit/flowFindings.ts"

itVirtual(
  "a lane clears the padding that an earlier lane has reported, and another process has finished",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ offsets: "equal", "group.protocol": "consumer" }, {}, { kip848: true })
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      let state: FlowState | undefined
      yield* runService({ ...yield* world.config({}), http: null }, { untilCaughtUp: true }, (config, handle) => {
        state = handle.state
        state.problems.report({ name: "padding", isTask: true }, [makeFailure("orders-0 is being padded")])
        return runFlow(config, handle)
      }).pipe(Effect.provide(Logger.layer([])))
      assert.strictEqual(findTask(state!, "padding")?.state, "ok")
    })
)
