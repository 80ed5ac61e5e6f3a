/** What has changed in the new primary's topics besides their records: configs, partitions and deleted keys. */
import { Effect } from "effect"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import type { ControlRecord } from "../../mirror/state/controlTopic/recordKind.ts"
import { findConfigDifferences } from "../../mirror/tasks/failover/configFindings.ts"
import { applyPendingConfigs, readConfigs } from "../../mirror/tasks/failover/configs.ts"
import { compareDoubtfulKeys } from "../../mirror/session/keys/compareKeys.ts"
import type { ReversalPlan } from "./plan.ts"
import type { Reversal } from "./reversal.ts"

/** The opposite direction, as it will see these topics once it is open. */
const previewOpposite = Effect.fnUntraced(
  function*({ config, onStep, opposite }: Reversal, names: ReadonlyArray<string>) {
    const { clusters, flow, sender } = opposite
    const topics = [...(yield* findTopics(clusters.source, names)).values()]
      .map(({ id, name, partitions }) => ({ source: name, sourceId: id, target: name, partitions: partitions.length }))
    return { config, clusters, flow: { ...flow, opensTopics: names }, onStep, records: yield* sender.read, topics }
  }
)

/** `keyChecks`: the results of the key comparisons, for the opposite direction's control topic. */
export const checkTopicChanges = Effect.fnUntraced(function*(reversal: Reversal, { continued }: ReversalPlan) {
  const opposite = yield* previewOpposite(reversal, continued.map(({ source }) => source))
  const ofConfigs = findConfigDifferences(opposite.flow, yield* readConfigs(opposite, opposite.clusters))
    .filter(({ code }) => reversal.request.dryRun || code !== "config-pending")
  const { checks, findings } = yield* compareDoubtfulKeys(opposite, opposite.records, opposite.topics)
  return { findings: [...ofConfigs, ...findings], keyChecks: checks }
})

/** Precedes the opening, because the standby's old limits could reject or expire the first copies. */
export const carryChangesBack = Effect.fnUntraced(
  function*(reversal: Reversal, { continued, unopened }: ReversalPlan, keyChecks: ReadonlyArray<ControlRecord> = []) {
    const { onStep, opposite: { sender } } = reversal
    const opposite = yield* previewOpposite(reversal, [...continued.map(({ source }) => source), ...unopened])
    yield* applyPendingConfigs(opposite, opposite.clusters, { store: sender.write, onChange: onStep })
    yield* sender.write(keyChecks)
  }
)
