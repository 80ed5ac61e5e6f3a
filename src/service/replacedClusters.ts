/**
 * Reports that another cluster responds at the addresses of the source or the target. The flow's clients refuse it, which alone looks
 * like an outage. The flow keeps running, because a wrong DNS record may be corrected, and its status has the last known lag.
 */
import { Deferred, Effect } from "effect"
import { ClusterUnusable } from "../flow/errors.ts"
import { FLOW_ENDS, type FlowEnd, REPLACED_CLUSTER } from "../flow/status/brokerProblems.ts"
import { adviseOnNewTarget } from "../topics/freshStart.ts"
import { assertSameSource, findOtherSource } from "../topics/sourceCluster.ts"
import { Clusters, Control, Flow } from "./services.ts"
import { runCheck } from "../flow/status/periodicCheck.ts"
import { aboutFlow, type Finding, makeFinding } from "../flow/findings/finding.ts"

const INTERVAL_MS = 5_000

const describeReplacement = Effect.fnUntraced(function*(end: FlowEnd, id: string) {
  const { config, flow } = yield* Flow
  const clusters = yield* Clusters
  const records = (yield* Control).controlLog.cached()
  const refusal = end === "source"
    ? yield* findOtherSource({ config, flow, clusters: { ...clusters, sourceId: id } }, records)
    : null
  const startedWith = end === "source" ? clusters.sourceId : clusters.targetId
  const message = `"${flow[end]}" is now the cluster ${id}, but the flow has started with the cluster ${startedWith}`
  const problem = refusal ?? makeFinding(`${end}-cluster-changed`, aboutFlow(flow.name), message, {
    remedies: [
      { text: `If the address is wrong, correct the bootstrap.servers of "${flow[end]}"` },
      ...end === "target" && !flow.isFailoverEnabled
        ? adviseOnNewTarget(config, flow)
        : [{ text: `If "${flow[end]}" was replaced, run onceover check, and restart every process of the flow` }]
    ]
  })
  return { ...problem, cause: { cluster: end } }
})

const watchCluster = Effect.fnUntraced(function*(end: FlowEnd) {
  const { state } = yield* Flow
  const cluster = (yield* Clusters)[end]
  const report = (found: ReadonlyArray<Finding>) => state.problems.report(REPLACED_CLUSTER, found, end)
  // The description reads the end offsets of all target topics, so it is made once for each id.
  const described = new Map<string, Finding>()
  const check = Effect.gen(function*() {
    const id = yield* cluster.findOtherCluster
    if (id === null) return report([])
    const problem = described.get(id) ?? (yield* describeReplacement(end, id))
    described.set(id, problem)
    report([problem])
  })
  const purpose = `examine the cluster that has replaced the ${end}`
  const checks = runCheck(state, { owner: `${end} cluster`, purpose, check, wait: INTERVAL_MS, waitsFirst: true })
  return yield* Effect.ensuring(checks, Effect.sync(() => state.problems.withdraw(REPLACED_CLUSTER)))
})

/**
 * Refuses a first start with another source than the flow's own. A flow that has run in this process waits instead, as it would
 * without the restart: an older broker serves the clients of another cluster, and its errors may end the run.
 */
export const requireOwnSource = Effect.gen(function*() {
  const { catchUp, config, flow, started, state } = yield* Flow
  const bound = { config, flow, clusters: yield* Clusters }
  const records = (yield* Control).controlLog.cached()
  if (catchUp !== null || !Deferred.isDoneUnsafe(started)) return yield* assertSameSource(bound, records)
  const refusal = yield* findOtherSource(bound, records)
  state.problems.report(
    REPLACED_CLUSTER,
    refusal === null ? [] : [{ ...refusal, cause: { cluster: "source" } }],
    "source"
  )
  if (refusal === null) return
  return yield* new ClusterUnusable({ end: "source", alias: flow.source, what: refusal.message, isOutage: true })
})

export const watchForReplacedClusters = Effect.forEach(FLOW_ENDS, watchCluster, { concurrency: 2, discard: true })
