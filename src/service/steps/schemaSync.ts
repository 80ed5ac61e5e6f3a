/** Copies the schemas of the flow's topics. That code is loaded only by a flow that has `schemas.mode`. */
import { Effect } from "effect"
import { Control, Flow } from "../services.ts"
import type { FlowStep } from "./step.ts"

export const schemaSync: FlowStep = {
  plan: Effect.fnUntraced(function*({ clusters, config, flow, mapping }) {
    if (flow.schemas === null) return {}
    const { checkSchemas } = yield* Effect.promise(() => import("../../sync/schemas/checkSchemas.ts"))
    return yield* checkSchemas(config, flow, clusters, mapping.topics)
  }),
  start: Effect.fnUntraced(function*({ clusters, config, flow, results, topics }) {
    if (flow.schemas === null) return
    const { metrics, state } = yield* Flow
    const { controlLog, follower, leadership } = yield* Control
    yield* follower.refresh
    const { startFlowSchemas } = yield* Effect.promise(() => import("../../sync/schemas/flowSchemas.ts"))
    results.schemas = yield* startFlowSchemas(config, flow, {
      controlLog,
      leadership,
      state,
      clusters,
      topics: () => topics.list,
      changed: topics.changed,
      isPaused: (topic) => follower.isUnreadable || !follower.commands.may("schemas", topic),
      onCopied: () => metrics.schemasCopied(1),
      onPass: metrics.controlChanges
    })
  })
}
