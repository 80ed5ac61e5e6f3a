/**
 * Implements `Cluster`. It routes each request to its broker, negotiates the version, honours throttling, and caches
 * leaders and coordinators.
 *
 * Connections are opened at first use. A request is sent at most once; another broker is tried only if the first could
 * not be reached, before anything was sent.
 */
import { Clock, Effect, type Scope } from "effect"
import { acquireAny } from "./anyBroker.ts"
import { type BrokerPool, makeBrokerPool, type PooledConnection, unsentWithin } from "./brokerPool.ts"
import { ProtocolError } from "../protocol/bytes.ts"
import type { BrokerNode, Cluster, Destination, PartitionMetadata, TopicMetadata } from "../cluster.ts"
import { LEADER_NOT_AVAILABLE, REBOOTSTRAP_REQUIRED, UNKNOWN_TOPIC_OR_PARTITION } from "../protocol/errorCodes.ts"
import { ConnectionError, type WireError, brokerError } from "../errors.ts"
import { explainDenial } from "../denied.ts"
import { findCoordinator } from "../messages/findCoordinator.ts"
import { metadata } from "../messages/metadata.ts"
import { type MetadataResponse, MetadataCache, withReliableEpochs } from "./metadataCache.ts"
import { requestApiVersions, negotiateVersion } from "./apiVersions.ts"
import { CONTROL, purposeOf } from "./connectionKeys.ts"
import { RequestSize } from "./requestSize.ts"
import { Quotas, awaitThrottleEnd } from "./throttle.ts"
import { monotonicMs, nowMs, retryWithin } from "../retry.ts"
import { ZERO_UUID, type RequestOf } from "../protocol/schema.ts"
import type { PackageUnavailable } from "../../util/lazyRequire.ts"
import { describePrincipal, UNNAMED_PRINCIPAL } from "../security/principal.ts"
import { parseSecurity, requireLoginPackage } from "../security/security.ts"
import {
  type ClientConfig,
  type ClientSettings,
  parseClientConfig,
  type SettingsError,
  showHostPort
} from "../settings.ts"
import { partitionName } from "../partitionName.ts"

/** Before version 4, a Metadata request cannot opt out of automatic topic creation. */
const METADATA_MIN_VERSION = 4

type Coordinator = Extract<Destination, { readonly kind: "group" | "transaction" }>

const isCoordinator = (to: Destination): to is Coordinator => to.kind === "group" || to.kind === "transaction"
const keyOf = ({ key, kind }: Coordinator): string => `${kind}:${key}`

type Connecting = Effect.Effect<PooledConnection, WireError>
type Topics = Effect.Effect<ReadonlyMap<string, TopicMetadata>, WireError>

/** Creates a client on any connection pool: real sockets, or the in-memory broker of the tests. */
export const clusterOn = (
  name: string,
  config: ClientConfig,
  pool: BrokerPool,
  principal = UNNAMED_PRINCIPAL
): Cluster => {
  const identity = { name, principal }
  const cache = new MetadataCache()
  const coordinators = new Map<string, BrokerNode>()
  /** The APIs whose malformed response has been logged. */
  const undecodable = new Set<string>()
  const quotas = new Quotas()
  let knownFeatures: { readonly levels: ReadonlyMap<string, number>; readonly atMs: number } | null = null
  /** Metadata from before this time has expired. */
  const oldestFreshMs = Effect.map(nowMs, (now) => now - config.metadataMaxAgeMs)
  const backoff = { backoffMs: config.retryBackoffMs, backoffMaxMs: config.retryBackoffMaxMs }

  // ---- connections

  const acquire = Effect.fnUntraced(function*(to: Destination, purpose: string, timeoutMs: number) {
    const node = yield* findNode(to, timeoutMs)
    if (node === undefined) return yield* acquireAny(pool, [...cache.brokers.values()], config, purpose)
    return yield* Effect.tapError(pool.acquire({ host: node.host, port: node.port }, purpose), () => {
      // The broker may have moved, so refresh its address at the next lookup.
      cache.brokersAtMs = -Infinity
      return invalidateCoordinator(to)
    })
  })

  /** Returns undefined if any broker may serve the request. */
  const findNode = Effect.fnUntraced(function*(to: Destination, timeoutMs: number) {
    if (to.kind === "any") return undefined
    if (to.kind === "controller") return (yield* freshBrokers).get(cache.controllerId)
    if (isCoordinator(to)) {
      return coordinators.get(keyOf(to)) ??
        (yield* retryWithin(requestCoordinator(to), { ...backoff, timeoutMs: timeoutMs * 0.9 }))
    }
    if (!(yield* freshBrokers).has(to.id)) yield* fetchMetadata([])
    const what = `the cluster ${name} currently has no broker ${to.id}`
    return cache.brokers.get(to.id) ??
      (yield* new ConnectionError({ address: `broker ${to.id}`, kind: "resolve", outcome: "unsent", what }))
  })

  const connect = (to: Destination, purpose: string, timeoutMs = config.requestTimeoutMs): Connecting =>
    unsentWithin(acquire(to, purpose, timeoutMs), timeoutMs, name, "no connection to a broker")

  /** The fast path of almost every request: an already open connection to a cached broker, or null. */
  const findOpen = (to: Destination, purpose: string, now: number): PooledConnection | null => {
    const isFresh = to.kind === "broker" && cache.brokersAtMs >= now - config.metadataMaxAgeMs
    const node = isFresh ? cache.brokers.get(to.id) : isCoordinator(to) ? coordinators.get(keyOf(to)) : undefined
    return node === undefined ? null : pool.open(node, purpose)
  }

  // ---- requests

  const request: Cluster["request"] = (to, api, value, options = {}) =>
    Clock.clockWith((clock) => {
      const send = (ready: PooledConnection, leftMs: number) => {
        const { link, versions } = ready
        return Effect.flatMap(negotiateVersion(link.address, versions, api, options), (version) => {
          const body = typeof value === "function" ? value(version) : value
          return Effect.matchEffect(link.send(api, version, body, Math.max(1, leftMs)), {
            onSuccess: (response) => {
              quotas.learn(ready, api.name, response as object, clock)
              return Effect.succeed(response)
            },
            onFailure: (error) => {
              // The broker may have moved, so refresh its address at the next lookup.
              if (error._tag === "ConnectionError" && error.kind === "timeout") cache.brokersAtMs = -Infinity
              return Effect.andThen(logUndecodable(link.address, api.name, error), Effect.fail(error))
            }
          })
        })
      }
      const timeoutMs = options.timeoutMs ?? config.requestTimeoutMs
      const startedMs = monotonicMs(clock)
      const purpose = purposeOf(api, options)
      const open = findOpen(to, purpose, startedMs)
      if (open !== null && open.throttledUntilMs <= startedMs) return send(open, timeoutMs)
      return Effect.gen(function*() {
        const ready = yield* connect(to, purpose, timeoutMs)
        const leftMs = timeoutMs - (monotonicMs(clock) - startedMs)
        return yield* send(ready, yield* awaitThrottleEnd(ready, leftMs, options.waitsForQuota === true))
      })
    })

  /** Logged here, once per API, because many callers retry until a timeout and would hide the cause. */
  const logUndecodable = (address: string, api: string, error: WireError): Effect.Effect<void> => {
    if (error._tag !== "ProtocolError" || error.own === true || undecodable.has(api)) return Effect.void
    undecodable.add(api)
    return Effect.logWarning(
      `Could not decode a response from ${address} ("${name}"): ${error.message}. ` +
        "The broker, or a proxy in between, does not follow the Kafka protocol as this client knows it."
    )
  }

  // ---- metadata

  const requestMetadata = Effect.fnUntraced(
    function*(topics: RequestOf<typeof metadata>["topics"], minVersion: number) {
      let version = minVersion
      const response = yield* request({ kind: "any" }, metadata, (negotiated) => {
        version = negotiated
        return { topics, allowAutoTopicCreation: false }
      }, { minVersion })
      if (response.errorCode === REBOOTSTRAP_REQUIRED) cache.brokers = new Map()
      if (response.errorCode !== 0) return yield* brokerError(metadata.name, response.errorCode, name)
      // A ZooKeeper-mode broker that has just started lists no brokers and reports every topic as missing.
      if (response.brokers.length === 0) {
        const detail = "the broker has just started and has no cluster metadata yet"
        return yield* brokerError(metadata.name, LEADER_NOT_AVAILABLE, name, detail)
      }
      const [before, now] = [cache.clusterId, response.clusterId]
      if (before !== null && now !== null && now !== before) {
        const what = `the addresses of ${name} now lead to another cluster: its id was ${before} and is ${now}`
        return yield* new ProtocolError({ what })
      }
      const atMs = yield* nowMs
      applyBrokers(response, atMs)
      const { found, refused } = cache.applyTopics(withReliableEpochs(response, version), atMs)
      // One unauthorized topic must not fail the others. Requesting it alone returns its error.
      const [first] = refused
      return first !== undefined && refused.length === response.topics.length
        ? yield* explainDenial(identity, first)
        : found
    }
  )

  /** After a failure, requests to addresses that the cluster no longer lists fail at once, not one timeout after another. */
  const applyBrokers = (response: MetadataResponse, atMs: number): void => {
    const before = [...cache.brokers.values()]
    cache.applyBrokers(response, atMs)
    const listed = new Set(response.brokers.map(showHostPort))
    const gone = before.filter((node) => !listed.has(showHostPort(node)))
    if (gone.length === 0) return
    for (const [key, node] of coordinators) if (!listed.has(showHostPort(node))) coordinators.delete(key)
    if (gone.some(pool.isFailing)) gone.forEach(pool.abandon)
  }

  const fetchMetadata = (names: ReadonlyArray<string> | null): Topics =>
    requestMetadata(names?.map((name) => ({ name })) ?? null, METADATA_MIN_VERSION)

  const freshBrokers = Effect.gen(function*() {
    if (cache.brokersAtMs < (yield* oldestFreshMs)) yield* fetchMetadata([])
    return cache.brokers
  })

  const topics: Cluster["topics"] = (names) => names.length === 0 ? Effect.succeed(new Map()) : fetchMetadata(names)

  const leader: Cluster["leader"] = (topic, partition) => {
    const led = (of: TopicMetadata | null | undefined) => of?.partitions.find((p) => p.partition === partition)
    const cachedOr = (otherwise: () => Effect.Effect<PartitionMetadata, WireError>) =>
      Effect.flatMap(oldestFreshMs, (oldest) => {
        const cached = led(cache.topic(topic, oldest))
        return cached !== undefined && cached.leader >= 0 ? Effect.succeed(cached) : otherwise()
      })
    const fetchLeader = () =>
      Effect.flatMap(fetchMetadata([topic]), (topics) => {
        const found = led(topics.get(topic))
        if (found !== undefined && found.leader >= 0) return Effect.succeed(found)
        const code = found === undefined ? UNKNOWN_TOPIC_OR_PARTITION : LEADER_NOT_AVAILABLE
        return brokerError(metadata.name, code, partitionName(topic, partition))
      })
    // A cache hit needs no timer. Each retry checks the cache again, because another caller may have filled it.
    return cachedOr(() => retryWithin(cachedOr(fetchLeader), { ...backoff, timeoutMs: config.apiTimeoutMs }))
  }

  const invalidate: Cluster["invalidate"] = (topic) => Effect.sync(() => cache.expire(topic))

  // ---- coordinators

  const requestCoordinator = Effect.fnUntraced(function*(to: Coordinator) {
    const [keyType, noun] = to.kind === "group" ? [0, "group"] : [1, "transactional id"]
    const response = yield* request(
      { kind: "any" },
      findCoordinator,
      (version) => version >= 4 ? { keyType, coordinatorKeys: [to.key] } : { keyType, key: to.key },
      { minVersion: 1 }
    )
    const found = response.coordinators.find((c) => c.key === to.key) ?? response
    const { errorCode, errorMessage, host, nodeId: id, port } = found
    if (errorCode !== 0) {
      return yield* explainDenial(
        identity,
        brokerError(findCoordinator.name, errorCode, `${noun} ${to.key}`, errorMessage)
      )
    }
    const node = { id, host, port, rack: cache.brokers.get(id)?.rack ?? null }
    coordinators.set(keyOf(to), node)
    return node
  })

  const invalidateCoordinator: Cluster["invalidateCoordinator"] = (to) =>
    Effect.sync(() => {
      if (isCoordinator(to)) coordinators.delete(keyOf(to))
      if (to.kind === "controller") cache.brokersAtMs = -Infinity
    })

  return {
    ...identity,
    quotas,
    requestSize: new RequestSize(),
    request,
    topics,
    leader,
    invalidate,
    invalidateCoordinator,
    release: (purpose) => pool.release(purpose),
    brokers: Effect.map(freshBrokers, (brokers) => [...brokers.values()]),
    clusterId: Effect.gen(function*() {
      if (cache.clusterId === null) yield* fetchMetadata([])
      return cache.clusterId ?? (yield* new ProtocolError({ what: `the cluster ${name} does not report a cluster id` }))
    }),
    features: Effect.gen(function*() {
      if (knownFeatures !== null && knownFeatures.atMs >= (yield* oldestFreshMs)) return knownFeatures.levels
      const { link } = yield* connect({ kind: "any" }, CONTROL)
      const { features } = yield* requestApiVersions(link, config.requestTimeoutMs)
      // A broker that has just started does not know the features yet, so its response is not cached.
      if (features.epoch >= 0) knownFeatures = { levels: features.levels, atMs: yield* nowMs }
      return features.levels
    }),
    negotiate: (to, api, options = {}) =>
      Effect.flatMap(
        connect(to, purposeOf(api, options), options.timeoutMs),
        ({ link, versions }) => negotiateVersion(link.address, versions, api, options)
      ),
    allTopics: Effect.map(fetchMetadata(null), (found) => {
      cache.retain(new Set(found.keys()))
      return [...found.values()]
    }),
    leaders: Effect.fnUntraced(function*(names) {
      const found = cache.topicsWithLeaders(names, yield* oldestFreshMs)
      for (const topic of (yield* topics(names.filter((name) => !found.has(name)))).values()) {
        found.set(topic.name, topic)
      }
      return found
    }),
    topicById: Effect.fnUntraced(function*(id) {
      const cached = cache.topicById(id, yield* oldestFreshMs)
      if (cached !== null || id === ZERO_UUID) return cached
      const found = yield* requestMetadata([{ name: null, topicId: id }], 12)
      return found.values().find((topic) => topic.id === id) ?? null
    }),
    learnLeader: (topic, partition, leader, endpoint) =>
      Effect.sync(() => {
        if (endpoint !== undefined) cache.addBroker(endpoint)
        cache.learnLeader(topic, partition, leader)
      }),
    retrying: (effect, { destination, timeoutMs = config.apiTimeoutMs, topic } = {}) => {
      const beforeRetry = Effect.fnUntraced(function*(error: WireError) {
        const isStale = error._tag === "ConnectionError" || (error._tag === "BrokerError" && error.class === "refresh")
        const hasMoved = isStale || (error._tag === "BrokerError" && error.class === "coordinator")
        if (destination !== undefined && hasMoved) yield* invalidateCoordinator(destination)
        if (topic !== undefined && isStale) yield* invalidate(topic)
      })
      const retried = retryWithin(effect, { ...backoff, timeoutMs, beforeRetry })
      return Effect.mapError(retried, (error) => explainDenial(identity, error))
    }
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
