/** Finds out before the move whether the clusters will rule out `reverse`. Changes nothing. */
import { Effect } from "effect"
import { whyIrreversible } from "../../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { FAILBACK_GUIDE } from "../../../checks/failover/reversibility.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import { aboutFlow, type Finding, makeFinding } from "../../../flow/findings/finding.ts"
import { COORDINATORS, DEFAULT_REPLICAS } from "../../../kafka/admin/coordinatorFaults.ts"
import { describeBrokerConfigs } from "../../../kafka/admin/describeConfigs.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { metadata } from "../../../kafka/wire/messages/metadata.ts"
import { isTopicId } from "../../../kafka/wire/topicId.ts"
import { pluralize } from "../../../util/plural.ts"

const METADATA_WITH_TOPIC_IDS = 10

/** A recent broker has none either while its inter.broker.protocol.version is old. */
const lacksTopicIds = Effect.fnUntraced(function*(cluster: Cluster) {
  const version = yield* cluster.retrying(cluster.negotiate({ kind: "any" }, metadata))
  if (version < METADATA_WITH_TOPIC_IDS) return true
  const topics = yield* cluster.retrying(cluster.allTopics)
  return topics.length > 0 && !topics.some(({ id }) => isTopicId(id))
})

/** The aliases of the clusters that have no topic ids. */
export const listWithoutTopicIds = ({ source, target }: FlowClusters) =>
  Effect.map(Effect.filter([source, target], lacksTopicIds), (clusters) => clusters.map(({ name }) => name))

/** Only a flow that has the header from its first run can be mirrored back by a second one. Pure. */
export const reportMissingTopicIds = (
  flow: ResolvedFlow,
  aliases: ReadonlyArray<string>,
  hasHeader: boolean
): Finding => {
  const clusters = `${aliases.map((alias) => `"${alias}"`).join(" and ")} ${aliases.length === 1 ? "has" : "have"}`
  const message =
    `reverse will refuse flow ${flow.name} after the move, because ${clusters} no topic ids, which came with Kafka 2.8`
  const secondFlow = { text: `To fail back, use a second flow ${FAILBACK_GUIDE}` }
  if (hasHeader) {
    return {
      ...makeFinding("clusters-irreversible", aboutFlow(flow.name), message, { remedies: [secondFlow] }),
      severity: "note"
    }
  }
  const remedies = [
    { text: "If the flow has not run yet, set provenance.header.enabled: true, so that a second flow can mirror back" },
    {
      text:
        "Otherwise, start a second flow with auto.offset.reset: latest after the promotion and before the clients, " +
        "and reset the groups by time if they move back"
    }
  ]
  return makeFinding("clusters-irreversible", aboutFlow(flow.name), message, { remedies })
}

/** The reverse flow writes transactions to the source. A probe would create the coordinator's topic there, so the config decides. */
export const findSourceWithoutTransactions = Effect.fnUntraced(function*(flow: ResolvedFlow, source: Cluster) {
  const { minIsrConfig, replicasConfig, topic } = COORDINATORS.transaction
  const brokers = (yield* source.retrying(source.brokers)).length
  if (brokers >= DEFAULT_REPLICAS) return []
  const replicas = Number((yield* describeBrokerConfigs(source, [replicasConfig]))?.get(replicasConfig) ?? 0)
  if (replicas <= brokers || (yield* source.retrying(source.allTopics)).some(({ name }) => name === topic)) return []
  const message =
    `reverse will refuse flow ${flow.name} after the move, because "${flow.source}" cannot run transactions: ` +
    `it has ${pluralize(brokers, "live broker")}, but ${replicasConfig} is ${replicas}`
  const text =
    `Before a failback, set ${replicasConfig}=${brokers} and ${minIsrConfig}=1 on its brokers, and restart them`
  const finding = makeFinding("clusters-irreversible", aboutFlow(flow.name), message, { remedies: [{ text }] })
  return [{ ...finding, severity: "note" } satisfies Finding]
})

/** Empty for a flow whose settings rule it out already. */
export const findIrreversibleClusters = Effect.fnUntraced(function*(flow: ResolvedFlow, clusters: FlowClusters) {
  if (flow.reverses !== undefined || whyIrreversible(flow) !== null) return []
  const aliases = yield* listWithoutTopicIds(clusters)
  const findings: ReadonlyArray<Finding> = [
    ...aliases.length === 0 ? [] : [reportMissingTopicIds(flow, aliases, flow.control.provenance)],
    ...yield* findSourceWithoutTransactions(flow, clusters.source)
  ]
  return findings
})
