/** Implements `Cluster` from its parts: request routing, metadata and coordinators. */
import { Effect, type Scope } from "effect"
import type { PackageUnavailable } from "../../util/lazyRequire.ts"
import type { Cluster } from "../cluster.ts"
import { explainDenial } from "../denied.ts"
import type { WireError } from "../errors.ts"
import { nowMs, retryWithin } from "../retry.ts"
import { describePrincipal, UNNAMED_PRINCIPAL } from "../security/principal.ts"
import { parseSecurity, requireLoginPackage } from "../security/security.ts"
import { type ClientConfig, type ClientSettings, parseClientConfig, type SettingsError } from "../settings.ts"
import { negotiateVersion, requestApiVersions } from "./apiVersions.ts"
import { type BrokerPool, makeBrokerPool } from "./brokerPool.ts"
import { type ClientState, makeClientState } from "./clientState.ts"
import { CONTROL, purposeOf } from "./connectionKeys.ts"
import { invalidateCoordinator } from "./coordinators.ts"
import {
  fetchAllTopics,
  fetchTopics,
  findLeader,
  findLeaders,
  findTopicById,
  readBrokers,
  readClusterId
} from "./metadataRequests.ts"
import { RequestSize } from "./requestSize.ts"
import { connect, makeRequest } from "./routeRequest.ts"

/** Caches the features for as long as metadata. */
const makeFeatureReader = (client: ClientState): Cluster["features"] => {
  let known: { readonly levels: ReadonlyMap<string, number>; readonly atMs: number } | null = null
  return Effect.gen(function*() {
    if (known !== null && known.atMs >= (yield* client.oldestFreshMs)) return known.levels
    const { link } = yield* connect(client, { kind: "any" }, CONTROL)
    const { features } = yield* requestApiVersions(link, client.config.requestTimeoutMs)
    // A broker that has just started does not know the features yet, so its response is not cached.
    if (features.epoch >= 0) known = { levels: features.levels, atMs: yield* nowMs }
    return features.levels
  })
}

const makeRetrying =
  (client: ClientState): Cluster["retrying"] =>
  (effect, { destination, timeoutMs = client.config.apiTimeoutMs, topic } = {}) => {
    const beforeRetry = Effect.fnUntraced(function*(error: WireError) {
      const isStale = error._tag === "ConnectionError" || (error._tag === "BrokerError" && error.class === "refresh")
      const hasMoved = isStale || (error._tag === "BrokerError" && error.class === "coordinator")
      if (destination !== undefined && hasMoved) yield* invalidateCoordinator(client, destination)
      if (topic !== undefined && isStale) client.cache.expire(topic)
    })
    const retried = retryWithin(effect, { ...client.backoff, timeoutMs, beforeRetry })
    return Effect.mapError(retried, (error) => explainDenial(client, error))
  }

/** Creates a client on any connection pool: real sockets, or the in-memory broker of the tests. */
export const clusterOn = (
  name: string,
  config: ClientConfig,
  pool: BrokerPool,
  principal = UNNAMED_PRINCIPAL
): Cluster => {
  const client = makeClientState({ name, principal, config, pool, request: (...args) => request(...args) })
  const request: Cluster["request"] = makeRequest(client)
  const { cache, quotas } = client
  return {
    name,
    principal,
    quotas,
    requestSize: new RequestSize(),
    request,
    retrying: makeRetrying(client),
    negotiate: (to, api, options = {}) =>
      Effect.flatMap(
        connect(client, to, purposeOf(api, options), options.timeoutMs),
        ({ link, versions }) => negotiateVersion(link.address, versions, api, options)
      ),
    release: (purpose) => pool.release(purpose),
    features: makeFeatureReader(client),
    clusterId: readClusterId(client),
    brokers: Effect.map(readBrokers(client), (brokers) => [...brokers.values()]),
    allTopics: fetchAllTopics(client),
    topics: (names) => fetchTopics(client, names),
    topicById: (id) => findTopicById(client, id),
    leader: (topic, partition) => findLeader(client, topic, partition),
    leaders: (names) => findLeaders(client, names),
    learnLeader: (topic, partition, leader, endpoint) =>
      Effect.sync(() => {
        if (endpoint !== undefined) cache.addBroker(endpoint)
        cache.learnLeader(topic, partition, leader)
      }),
    invalidate: (topic) => Effect.sync(() => cache.expire(topic)),
    invalidateCoordinator: (to) => invalidateCoordinator(client, to)
  }
}

/**
 * Creates a client from Kafka client settings. Connections open at first use and close with the scope. An invalid
 * setting fails with a SettingsError that names the key.
 */
export const makeCluster = Effect.fnUntraced(function*(
  name: string,
  settings: ClientSettings
): Effect.fn.Return<Cluster, SettingsError | PackageUnavailable | WireError, Scope.Scope> {
  const config = yield* parseClientConfig(settings)
  yield* requireLoginPackage(settings)
  return clusterOn(name, config, yield* makeBrokerPool(config, parseSecurity(settings)), describePrincipal(settings))
})
