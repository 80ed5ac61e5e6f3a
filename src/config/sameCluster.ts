/**
 * Determines whether two aliases of a file name one cluster, as for a flow within a cluster, or for a second login.
 *
 * A process learns an alias's cluster id and brokers when one of its flows connects. It contacts no other cluster for that, because
 * one that is down must not delay a command. Until then, only bootstrap.servers is known.
 */
import { splitList } from "../util/text.ts"
import type { ResolvedCluster, ResolvedConfig } from "./types.ts"

export interface ClusterIdentity {
  readonly id: string
  /** The advertised addresses of its brokers. */
  readonly brokers: ReadonlyArray<string>
}

type Clusters = Pick<ResolvedConfig, "clusters">

interface KnownCluster {
  readonly id: string | null
  readonly addresses: ReadonlySet<string>
}

const known = new WeakMap<ResolvedCluster, KnownCluster>()
let revision = 0

/** Changes whenever a comparison may have another result. */
export const getIdentitiesRevision = (): number => revision

const listBootstrap = ({ settings }: ResolvedCluster) => splitList(settings["bootstrap.servers"] ?? "")

const findCluster = ({ clusters }: Clusters, alias: string): KnownCluster => {
  const cluster = clusters.get(alias)
  if (cluster === undefined) return { id: null, addresses: new Set() }
  return known.getOrInsertComputed(cluster, () => ({ id: null, addresses: new Set(listBootstrap(cluster)) }))
}

export const rememberCluster = (config: Clusters, alias: string, { brokers, id }: ClusterIdentity): void => {
  const cluster = config.clusters.get(alias)
  if (cluster === undefined) return
  const before = findCluster(config, alias)
  const addresses = new Set([...listBootstrap(cluster), ...brokers])
  if (before.id === id && addresses.isSubsetOf(before.addresses)) return
  known.set(cluster, { id, addresses })
  revision++
}

/** For a reload: a flow that keeps running does not connect again, so the new file would never learn its clusters' ids. */
export const inheritIdentities = (before: Clusters, after: Clusters): void => {
  for (const [alias, cluster] of after.clusters) {
    const old = before.clusters.get(alias)
    const isUnchanged = old !== undefined && listBootstrap(old).join() === listBootstrap(cluster).join()
    if (isUnchanged) known.set(cluster, findCluster(before, alias))
  }
  revision++
}

/** "same id": two listeners of one cluster, or else two clusters that were created with one id. */
const compareClusters = (config: Clusters, a: string, b: string): "same" | "same id" | "different" | "unknown" => {
  if (a === b) return "same"
  const [first, second] = [findCluster(config, a), findCluster(config, b)]
  const hasIds = first.id !== null && second.id !== null
  if (hasIds && first.id !== second.id) return "different"
  if (!first.addresses.isDisjointFrom(second.addresses)) return "same"
  return hasIds ? "same id" : "unknown"
}

/** For a decision that does no harm if two clusters only share their id. */
export const isSameCluster = (config: Clusters, a: string, b: string): boolean =>
  ["same", "same id"].includes(compareClusters(config, a, b))

/** The aliases have a broker in common too. */
export const isCertainlySameCluster = (config: Clusters, a: string, b: string): boolean =>
  compareClusters(config, a, b) === "same"

/** For a caller that has further evidence from the cluster itself. */
export const mayBeSameCluster = (config: Clusters, a: string, b: string): boolean =>
  compareClusters(config, a, b) !== "different"

type Topology = Pick<ResolvedConfig, "clusters" | "flows">

const hasFlowWithinCluster = (config: Topology, alias: string): boolean =>
  config.flows.some(({ source, target }) =>
    (source === alias || target === alias) && isCertainlySameCluster(config, source, target)
  )

/**
 * For following records from flow to flow. The ends of flows within one cluster stay apart, or one such flow would look like a
 * loop, and two like opposite flows.
 */
export const isSameNode = (config: Topology, a: string, b: string): boolean =>
  a === b || (isCertainlySameCluster(config, a, b) &&
    !(hasFlowWithinCluster(config, a) && hasFlowWithinCluster(config, b)))
