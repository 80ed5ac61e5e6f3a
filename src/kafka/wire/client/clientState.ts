/** What the parts of one cluster client share. */
import { Effect } from "effect"
import type { BrokerNode, Cluster } from "../cluster.ts"
import { nowMs, type RetryOptions } from "../retry.ts"
import type { ClientConfig } from "../settings.ts"
import type { BrokerHealth } from "./brokerHealth.ts"
import type { BrokerAddress, BrokerPool } from "./brokerPool.ts"
import { Interruptions } from "./interruptions.ts"
import { MetadataCache } from "./metadataCache.ts"
import { Quotas } from "./throttle.ts"
import type { Pace } from "../../../util/pace.ts"

export interface ClientState extends Pick<Cluster, "name" | "principal"> {
  readonly config: ClientConfig
  readonly pool: BrokerPool
  readonly health: BrokerHealth
  readonly cache: MetadataCache
  readonly interruptions: Interruptions
  /** Whether one broker's metadata is compared with that of others (staleBrokers.ts). */
  readonly comparesBrokers: boolean
  /** By `coordinatorKey`. */
  readonly coordinators: Map<string, BrokerNode>
  readonly quotas: Quotas
  /** That of the flow that owns the client. */
  readonly pace: Pace
  /** The APIs whose malformed response has been logged. */
  readonly undecodable: Set<string>
  /** Numbers the probes that get a connection of their own. */
  readonly counts: { newProbes: number }
  /** Metadata from before this time has expired. */
  readonly oldestFreshMs: Effect.Effect<number>
  readonly backoff: Pick<RetryOptions, "backoffMs" | "backoffMaxMs">
  /** Routing a request can take further requests, for metadata or a coordinator. */
  readonly request: Cluster["request"]
}

export const makeClientState = (
  given: Pick<ClientState, "comparesBrokers" | "config" | "health" | "name" | "pace" | "pool" | "principal" | "request">
): ClientState => {
  const cache = new MetadataCache()
  return {
    ...given,
    cache,
    interruptions: new Interruptions(() => cache.distrustEpochs()),
    coordinators: new Map(),
    quotas: new Quotas(),
    undecodable: new Set(),
    counts: { newProbes: 0 },
    oldestFreshMs: Effect.map(nowMs, (now) => now - given.config.metadataMaxAgeMs),
    backoff: { backoffMs: given.config.retryBackoffMs, backoffMaxMs: given.config.retryBackoffMaxMs }
  }
}

export const toBrokerAddress = (
  { cache: { clusterId }, config }: ClientState,
  { host, id, port }: BrokerNode
): BrokerAddress =>
  clusterId !== null && config.checksBrokerIds ? { host, port, expected: { clusterId, nodeId: id } } : { host, port }
