/** Copies the schemas of the flow's topics. That code is loaded only by a flow that has `schemas.mode`. */
import { Effect } from "effect"
import { aboutFlow, makeFindings } from "../../flow/findings/finding.ts"
import type { Change } from "../../kafka/admin/changes.ts"
import { Control, Flow } from "../services.ts"
import type { FlowStep } from "./step.ts"

export const schemaSync: FlowStep = {
  plan: Effect.fnUntraced(function*({ clusters, config, flow, mapping }) {
    if (flow.schemas === null) return {}
    const { checkSchemas } = yield* Effect.promise(() => import("../../sync/schemas/checkSchemas.ts"))
    const { changes, problems, warnings } = yield* checkSchemas(config, flow, clusters, mapping.topics)
    return {
      changes: changes.map((message): Change => ({ kind: "copy-schemas", cluster: flow.target, message })),
      findings: [
        ...makeFindings("schemas-unusable", aboutFlow(flow.name), problems),
        ...makeFindings("schema-not-copied", aboutFlow(flow.name), warnings)
      ]
    }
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
