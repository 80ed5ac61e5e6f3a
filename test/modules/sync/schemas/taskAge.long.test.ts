/** The age of the task "schemas" decides whether the flow is ready to fail over. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { type FlowSchemasOptions, startFlowSchemas } from "../../../../src/sync/schemas/flowSchemas.ts"
import { FlowState } from "../../../../src/flow/status/flowState.ts"
import { Signal } from "../../../../src/util/signal.ts"
import { errorReply } from "../../../kit/registry.ts"
import { makeWorld, schema } from "./world.ts"
import { findTask } from "../../flow/status/flowStates.ts"

it.live.each(["a registry's error", "a bug"])(
  "a pass that meets %s is no success, and the task goes on",
  (fault) =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "schemas.sync.interval.seconds": 1 })
      const config = yield* world.config({})
      const state = new FlowState({
        name: "f",
        source: "e",
        target: "w",
        mode: "share",
        lanes: 1,
        wanted: "",
        wallMs: 0
      })
      let isFaulty = true
      world.from.add("a-value", schema("A"))
      world.from.intercept = () => isFaulty && fault !== "a bug" ? errorReply(40301, "broken") : undefined
      yield* startFlowSchemas(config, config.flows[0]!, {
        state,
        changed: new Signal(),
        onPass: () => {},
        onCopied: () => {
          if (isFaulty) throw new Error("broken")
        },
        topics: () => [{ source: "a", target: "east.a" }],
        leadership: { leads: () => true, whileLeading: (work) => work },
        isPaused: () => false
      } as Omit<FlowSchemasOptions, "controlLog"> as FlowSchemasOptions)
      const age = () => state.taskAges.tasks.get("schemas")
      yield* world.until("the problem", () => findTask(state, "schemas")?.state === "problem")
      assert.isNull(age()!.succeededAtMs)
      assert.match(age()!.failure!.message, /HTTP 403|internal error.*broken/)
      isFaulty = false
      yield* world.until("a success", () => age()!.succeededAtMs !== null)
    })
)
