/** Reads the topic configs that can explain a difference, such as retention and compaction. */
import { Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { type ConfigValues, describeTopicConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import { countTurns } from "../../sync/configs/configHistory.ts"
import { makeConfigRules } from "../../topics/configs.ts"
import { findManagedTargets } from "../../topics/managedTargets.ts"
import { deletesMore, TOPIC_LIMITS } from "../../topics/topicLimits.ts"
import { toRetention } from "../../integrity/differences/retention.ts"
import type { PlanRequest } from "./planRequest.ts"

export type ConfigsByTopic = ReadonlyMap<string, ConfigValues>

/** Topics whose configs cannot be read are added to `unreadable`. */
export const readConfigs = (cluster: Cluster, topics: ReadonlyArray<string>, unreadable: Set<string>) =>
  Effect.map(describeTopicConfigs(cluster, topics), (all): ConfigsByTopic => {
    for (const topic of topics) if (all.get(topic)?.ok !== true) unreadable.add(topic)
    return new Map([...all].flatMap(([topic, found]) => found.ok ? [[topic, valuesOf(found.settings)]] : []))
  })

/** What a topic's configs mean for a comparison. */
export const interpretConfigs = (values: ConfigValues | undefined) => {
  const value = (key: string) => values?.get(key)
  const compacted = (value("cleanup.policy") ?? "").includes("compact")
  return {
    compacted,
    tombstoneMs: compacted ? Number(value("delete.retention.ms") ?? 0) : undefined,
    retention: values === undefined ? undefined : toRetention(value),
    hashing: { timestamps: value("message.timestamp.type") !== "LogAppendTime" }
  }
}

/**
 * Finds the configs with which a target topic deletes more than its sources, and that the flow would revert. They explain no
 * missing record, so the comparison uses the source's values, which this returns. A reversed topic may keep such a difference.
 */
export const findRevertedConfigs = Effect.fnUntraced(
  function*(request: PlanRequest, onSource: ConfigsByTopic, onTarget: ConfigsByTopic) {
    const { allTopics, controlRecords, flow } = request
    const reverted = new Map<string, ConfigValues>()
    if (!flow.control.syncSettings || controlRecords.size === 0) return reverted
    const { copies } = makeConfigRules(flow.control)
    const routes = Map.groupBy(allTopics, ({ target }) => target)
    for (const [target, values] of onTarget) {
      const sources = routes.get(target) ?? []
      if (sources.length === 0 || sources.some(({ source }) => countTurns(flow, controlRecords, source) > 0)) continue
      const kept = [...TOPIC_LIMITS.keys()].flatMap((name) => {
        const ofSources = sources.map(({ source }) => onSource.get(source)?.get(name) ?? null)
        const isReverted = ofSources.every((one) => deletesMore(name, values.get(name) ?? null, one))
        return isReverted && copies(target, name) ? [[name, ofSources[0] as string] as const] : []
      })
      if (kept.length === 0) continue
      const managed = yield* findManagedTargets(request, sources)
      if (managed.topics.length + managed.routed.length > 0) reverted.set(target, new Map(kept))
    }
    return reverted
  }
)
