/**
 * Refuses a flow whose target has the id of another cluster that the file mirrors into the flow's source. The provenance header
 * would drop that cluster's records as having come from the target. If the source itself has that id, the header cannot stop a loop.
 */
import { Effect } from "effect"
import { sourceSettings } from "../../config/clients.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { areDifferentClusters, SET_CLUSTER_ID } from "../../kafka/admin/clusterIdentity.ts"
import { OpenCluster } from "../../flow/sharedClusters.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { needsProvenance } from "../../topics/provenance.ts"
import { listUpstreamFlows, loopsBack } from "../../topics/topology.ts"
import type { Facts } from "./facts.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"

const CONCURRENCY = 8
const TIMEOUT_MS = 5_000

/** Spares each flow out of a hub from connecting to every edge again. */
const knownSourceIds = new WeakMap<ResolvedFlow, string>()

/** A cluster that is down must not stop this flow. Its own flow reports it. */
const sharesTargetId = Effect.fnUntraced(
  function*({ clusters: { target, targetId }, config }: Facts, upstream: ResolvedFlow) {
    if ((knownSourceIds.get(upstream) ?? targetId) !== targetId) return false
    const cluster = yield* OpenCluster.use((open) => open(upstream.source, sourceSettings(config, upstream)))
    const id = yield* cluster.clusterId
    knownSourceIds.set(upstream, id)
    return id === targetId && (yield* areDifferentClusters(cluster, target))
  },
  Effect.scoped,
  Effect.timeout(TIMEOUT_MS),
  Effect.orElseSucceed(() => false)
)

const refuse = ({ clusters, flow }: Facts, other: string, effect: string, ...alternatives: ReadonlyArray<string>) => {
  const message =
    `"${other}" and "${flow.target}" are different clusters with the same id (${clusters.targetId}), so ${effect}`
  const remedies = [SET_CLUSTER_ID, ...alternatives].map((text) => ({ text }))
  return { findings: [makeFinding("cluster-id-shared", aboutFlow(flow.name), message, { remedies })] }
}

export const sharedClusterId: Guard = {
  task: "cluster ids",
  subject: "whether another cluster has the target's id",
  when: "start",
  run: Effect.fnUntraced(function*(facts) {
    const { clusters, config, flow, topics } = facts
    // The topics may not exist yet. The empty name stands for any that the replication policy names.
    const names = ["", ...flow.topicMapping.keys(), ...topics.map(({ source }) => source)]
    if (clusters.sharesId === true && names.some((name) => loopsBack(config, flow, name, "enabled flows"))) {
      return refuse(facts, flow.source, "records would loop between them")
    }
    if (!names.some((name) => needsProvenance(config, flow, clusters, name))) return NO_FINDINGS
    const upstream = listUpstreamFlows(config, flow).filter((other) =>
      names.some((name) => needsProvenance(config, other, clusters, name))
    )
    const [found] = yield* Effect.filter(upstream, (other) => sharesTargetId(facts, other), {
      concurrency: CONCURRENCY
    })
    if (found === undefined) return NO_FINDINGS
    return refuse(
      facts,
      found.source,
      `this flow would drop the records of "${found.source}" as having come from "${flow.target}"`,
      `If no flow mirrors these topics from "${flow.target}", set provenance.header.enabled: false on this flow`
    )
  })
}
