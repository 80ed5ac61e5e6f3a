/** Gives the flow's share group the configs that a mirror needs. A consumer group has none. */
import { Effect } from "effect"
import { aboutFlow, makeFindings } from "../../flow/findings/finding.ts"
import type { Change } from "../../kafka/admin/changes.ts"
import { prepareShareGroup, shareGroupConfigs } from "../../progress/start/group/prepareShareGroup.ts"
import { allowsAborted, prepareGroup } from "../../share/groupConfig.ts"
import type { FlowStep } from "./step.ts"

export const shareGroup: FlowStep = {
  plan: Effect.fnUntraced(function*({ clusters, flow }) {
    if (flow.groupProtocol.value !== "share") return {}
    const prepared = yield* prepareGroup({ cluster: clusters.source, ...shareGroupConfigs(flow), mode: "validate" })
    // An isolation level that cannot be set has refused the flow already.
    const warnings = prepared.warnings.filter((warning) => !allowsAborted(warning))
      .map(({ danger, key, why }) => `group ${flow.groupId}: ${key} cannot be set (${why}): ${danger}`)
    return {
      changes: prepared.changes.map(({ from, key, to }): Change => (
        { kind: "set-config", cluster: flow.source, resource: "group", name: flow.groupId, config: key, from, to }
      )),
      findings: makeFindings("group-config-not-set", aboutFlow(flow.name), warnings)
    }
  }),
  start: Effect.fnUntraced(function*({ clusters, flow, results, selection, usesLedger }) {
    results.deliveryLimit = yield* prepareShareGroup(clusters.source, flow, selection.topics, usesLedger)
  })
}
