/** Reports the brokers that a flow cannot use, with the cause, in /status, the log and the metrics. */
import { Effect, type Scope } from "effect"
import type { ClusterState, FlowMetrics } from "../../metrics/flowMetrics.ts"
import type { BrokerProblem, Cluster } from "../../kafka/wire/cluster.ts"
import { OpenCluster } from "../sharedClusters.ts"
import type { FlowState } from "./flowState.ts"
import { aboutFlow, type Finding, makeFinding } from "../findings/finding.ts"
import type { ProblemOwner } from "./problems.ts"
import { repeatAfterRest } from "../../util/pace.ts"

const INTERVAL_MS = 1_000
/** A broker that restarts is unreachable until the metadata drops it, which is not worth a warning. */
export const BROKER_RESTART_MS = 5_000

export const FLOW_ENDS = ["source", "target"] as const
export type FlowEnd = (typeof FLOW_ENDS)[number]

/** Another cluster responds at the addresses of the one in `cause.cluster`. */
export const REPLACED_CLUSTER: ProblemOwner = {
  name: "cluster id",
  describeEnd: (_subjects, _count, { cause }) => `the addresses of the ${cause?.cluster} lead to its cluster again`
}

type ProblemsByCluster = ReadonlyMap<string, ReadonlyArray<BrokerProblem>>

/** A flow with admin.override.* has two clients of its target. */
const listProblems = (clients: ReadonlyArray<Cluster>): ProblemsByCluster =>
  new Map([...Map.groupBy(clients, ({ name }) => name)].map(([name, same]) => {
    const byAddress = new Map(same.flatMap((client) => client.problems()).map((one) => [one.address, one]))
    return [name, [...byAddress.values()]]
  }))

export const makeBrokerOwner = (alias: string): ProblemOwner => ({
  name: `brokers of ${alias}`,
  quietMs: BROKER_RESTART_MS,
  describeStart: ({ message }) => `a broker of "${alias}" cannot be used: ${message}`,
  describeEnd: (_subjects, _count, { id }) => `broker ${id} of "${alias}" can be used again, or has left the cluster`
})

/** A cluster that is both the source and the target of a flow counts as its target. */
const toFinding = ({ name, target }: FlowState, alias: string, { address, cause, message }: BrokerProblem): Finding =>
  makeFinding("broker-unusable", aboutFlow(name), message, {
    id: address,
    cause: { cluster: alias === target ? "target" : "source", broker: address, failure: cause }
  })

export const listUnusableBrokers = (state: FlowState, end: FlowEnd) =>
  state.problems.listOf(makeBrokerOwner(state[end]))

/** Whether no broker responds. A broker that rejects a login is up. */
export const isUnreachable = (problems: ReadonlyArray<Pick<Finding, "cause">>, brokers: number): boolean =>
  problems.length > 0 && problems.filter(({ cause }) => cause?.failure !== "login").length >= brokers

/** Before the flow has connected, a cluster without problems may not have been tried yet. */
const listClusterStates = (state: FlowState, isConnected: boolean): ReadonlyArray<ClusterState> =>
  FLOW_ENDS.flatMap((role) => {
    const cluster = state[role]
    const problems = listUnusableBrokers(state, role)
    if (problems.length === 0 && !isConnected) return []
    const isDown = !state.reach.isReachedElsewhere && isUnreachable(problems, state.brokerCounts[role])
    return [{ cluster, role, isDown }]
  })

/**
 * Reports the problems of the clients that `connect` opens, until the scope closes. The gauges keep their values until the next
 * `connect` has ended, so that a flow that keeps failing to start keeps its alert.
 */
export const reportBrokerProblems = Effect.fnUntraced(function*<A, E, R>(
  connect: Effect.Effect<A, E, R>,
  { metrics, state }: {
    readonly metrics: Pick<FlowMetrics, "brokerProblems" | "clusterStates">
    readonly state: FlowState
  }
): Effect.fn.Return<A, E, R | Scope.Scope> {
  const clients: Array<Cluster> = []
  let isConnected = false
  const open = yield* OpenCluster
  const openAndWatch: typeof open = (...args) =>
    Effect.tap(open(...args), (client) => {
      clients.push(client)
      state.contacts.watch(client)
      return Effect.addFinalizer(() => Effect.sync(() => state.contacts.release(client)))
    })
  const update = Effect.sync(() => {
    const problems = listProblems(clients)
    for (const end of FLOW_ENDS) {
      const alias = state[end]
      const counts = clients.filter(({ name }) => name === alias).map((client) => client.countBrokers())
      state.brokerCounts[end] = Math.max(0, ...counts)
      const unusable = problems.get(alias) ?? []
      state.problems.report(makeBrokerOwner(alias), unusable.map((one) => toFinding(state, alias, one)))
    }
    metrics.brokerProblems(problems)
    metrics.clusterStates(listClusterStates(state, isConnected))
  })
  const connected = yield* Effect.ensuring(Effect.provideService(connect, OpenCluster, openAndWatch), update)
  isConnected = true
  yield* Effect.forkScoped(Effect.ensuring(repeatAfterRest(update, INTERVAL_MS), update))
  return connected
})
