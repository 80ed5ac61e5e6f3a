/** Looks up brokers, topics and leaders, and keeps the client's metadata cache up to date. */
import { Effect } from "effect"
import type { Destination, PartitionMetadata, TopicMetadata } from "../cluster.ts"
import { explainDenial, isDenied } from "../denied.ts"
import { type BrokerError, brokerError, ConnectionError, type WireError } from "../errors.ts"
import { metadata } from "../messages/metadata.ts"
import { partitionName } from "../partitionName.ts"
import { ProtocolError } from "../protocol/bytes.ts"
import { LEADER_NOT_AVAILABLE, REBOOTSTRAP_REQUIRED, UNKNOWN_TOPIC_OR_PARTITION } from "../protocol/errorCodes.ts"
import { type RequestOf, ZERO_UUID } from "../protocol/schema.ts"
import { nowMs, retryWithin } from "../retry.ts"
import { showHostPort } from "../settings.ts"
import type { ClientState } from "./clientState.ts"
import { METADATA_MIN_VERSION, type MetadataResponse, withReliableEpochs } from "./metadataCache.ts"
import { compareBrokers } from "./staleBrokers.ts"

const METADATA_BY_ID_VERSION = 12
const ANY: Destination = { kind: "any" }

type Topics = Effect.Effect<ReadonlyMap<string, TopicMetadata>, WireError>
type RequestedTopics = RequestOf<typeof metadata>["topics"]

/** Fails unless the response describes this cluster. */
const sendMetadata = Effect.fnUntraced(
  function*({ cache, name, request }: ClientState, to: Destination, topics: RequestedTopics, minVersion: number) {
    let version = minVersion
    const response = yield* request(to, metadata, (negotiated) => {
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
    cache.otherClusterId = before === null || now === before ? null : now
    if (cache.otherClusterId !== null) {
      const what = `the addresses of ${name} now lead to another cluster: its id was ${before} and is ${now}. ` +
        "Check bootstrap.servers and the brokers' advertised.listeners"
      return yield* new ProtocolError({ what })
    }
    return withReliableEpochs(response, version)
  }
)

/**
 * A stale broker lists itself after the others have dropped it, so a response is compared whenever it adds a broker. The first
 * list of brokers is exempt until topics are requested, because its addresses have yet to be checked (advertised.ts).
 */
const needsComparison = (
  { cache, comparesBrokers }: ClientState,
  topics: RequestedTopics,
  response: MetadataResponse
) =>
  comparesBrokers && (cache.clusterId !== null || topics?.length !== 0) &&
  response.brokers.some(({ nodeId }) => !cache.compared.has(nodeId))

/** Caches the brokers of the response, or of a fresher broker. */
const applyComparison = Effect.fnUntraced(function*(client: ClientState, response: MetadataResponse) {
  const comparison = yield* compareBrokers(client, response)
  applyBrokers(client, comparison.fresher?.response ?? response, yield* nowMs)
  client.cache.compared = new Set(client.cache.brokers.keys())
  return comparison
})

interface MetadataOptions {
  readonly minVersion?: number
  readonly to?: Destination
  /** Selects the errors that only leave their topic out of the result. Any other fails the request, or its topic would look deleted. */
  readonly isTolerated?: (error: BrokerError) => boolean
}

const requestMetadata = Effect.fnUntraced(
  function*(client: ClientState, topics: RequestedTopics, options: MetadataOptions = {}) {
    const { isTolerated = isDenied, minVersion = METADATA_MIN_VERSION, to = ANY } = options
    let response = yield* sendMetadata(client, to, topics, minVersion)
    if (needsComparison(client, topics, response)) {
      const { fresher } = yield* applyComparison(client, response)
      if (fresher !== null) {
        response = yield* sendMetadata(client, { kind: "broker", id: fresher.id }, topics, minVersion)
      }
    } else applyBrokers(client, response, yield* nowMs)
    const { found, refused } = client.cache.applyTopics(response, yield* nowMs)
    // One unauthorized topic must not fail the others. Requesting it alone returns its error.
    const error = refused.find((one) => !isTolerated(one)) ??
      (refused.length === response.topics.length ? refused[0] : undefined)
    return error === undefined ? found : yield* explainDenial(client, error)
  }
)

/** Refreshes the list of brokers from one of them. */
export const fetchBrokersFrom = (client: ClientState, id: number): Effect.Effect<unknown, WireError> =>
  requestMetadata(client, [], { to: { kind: "broker", id } })

/** Implements `Cluster.confirmBrokers`. */
export const confirmBrokers = Effect.fnUntraced(function*(client: ClientState): Effect.fn.Return<void, WireError> {
  const { missing } = yield* applyComparison(client, yield* sendMetadata(client, ANY, [], METADATA_MIN_VERSION))
  if (missing.length === 0) return
  const what =
    `no response, and without a second broker of "${client.name}" it cannot be determined whether the first is cut off ` +
    "from its controller and reports old end offsets"
  return yield* new ConnectionError({
    address: missing.map(showHostPort).join(", "),
    kind: "timeout",
    outcome: "unsent",
    what
  })
})

/** After a failure, requests to addresses that the cluster no longer lists fail at once, not one timeout after another. */
const applyBrokers = ({ cache, coordinators, pool }: ClientState, response: MetadataResponse, atMs: number): void => {
  const before = [...cache.brokers.values()]
  cache.applyBrokers(response, atMs)
  const listed = new Set(response.brokers.map(showHostPort))
  const gone = before.filter((node) => !listed.has(showHostPort(node)))
  if (gone.length === 0) return
  for (const [key, node] of coordinators) if (!listed.has(showHostPort(node))) coordinators.delete(key)
  if (gone.some(pool.isFailing)) gone.forEach(pool.abandon)
}

export const fetchMetadata = (
  client: ClientState,
  names: ReadonlyArray<string> | null,
  options?: MetadataOptions
): Topics => requestMetadata(client, names?.map((name) => ({ name })) ?? null, options)

export const readBrokers = Effect.fnUntraced(function*(client: ClientState) {
  const { cache, oldestFreshMs } = client
  if (cache.brokersAtMs < (yield* oldestFreshMs)) yield* fetchMetadata(client, [])
  return cache.brokers
})

export const fetchTopics = (client: ClientState, names: ReadonlyArray<string>, options?: MetadataOptions): Topics =>
  names.length === 0 ? Effect.succeed(new Map()) : fetchMetadata(client, names, options)

export const findLeader = (
  client: ClientState,
  topic: string,
  partition: number
): Effect.Effect<PartitionMetadata, WireError> => {
  const { backoff, cache, config, oldestFreshMs } = client
  const led = (of: TopicMetadata | null | undefined) => of?.partitions.find((p) => p.partition === partition)
  const cachedOr = (otherwise: () => Effect.Effect<PartitionMetadata, WireError>) =>
    Effect.flatMap(oldestFreshMs, (oldest) => {
      const cached = led(cache.topic(topic, oldest))
      return cached !== undefined && cached.leader >= 0 ? Effect.succeed(cached) : otherwise()
    })
  const fetchLeader = () =>
    Effect.flatMap(fetchMetadata(client, [topic]), (topics) => {
      const found = led(topics.get(topic))
      if (found !== undefined && found.leader >= 0) return Effect.succeed(found)
      const code = found === undefined ? UNKNOWN_TOPIC_OR_PARTITION : LEADER_NOT_AVAILABLE
      return brokerError(metadata.name, code, partitionName(topic, partition))
    })
  // A cache hit needs no timer. Each retry checks the cache again, because another caller may have filled it.
  return cachedOr(() => retryWithin(cachedOr(fetchLeader), { ...backoff, timeoutMs: config.apiTimeoutMs }))
}

export const findLeaders = Effect.fnUntraced(function*(client: ClientState, names: ReadonlyArray<string>) {
  const found = client.cache.topicsWithLeaders(names, yield* client.oldestFreshMs)
  // Records must reach the other topics, and a topic that is left out has no leader.
  const fetched = yield* fetchTopics(client, names.filter((name) => !found.has(name)), { isTolerated: () => true })
  for (const topic of fetched.values()) found.set(topic.name, topic)
  return found
})

export const findTopicById = Effect.fnUntraced(function*(client: ClientState, id: string) {
  const cached = client.cache.topicById(id, yield* client.oldestFreshMs)
  if (cached !== null || id === ZERO_UUID) return cached
  const found = yield* requestMetadata(client, [{ name: null, topicId: id }], { minVersion: METADATA_BY_ID_VERSION })
  return found.values().find((topic) => topic.id === id) ?? null
})

export const fetchAllTopics = (client: ClientState): Effect.Effect<ReadonlyArray<TopicMetadata>, WireError> =>
  Effect.map(fetchMetadata(client, null), (found) => {
    client.cache.retain(new Set(found.keys()))
    return [...found.values()]
  })

export const readClusterId = Effect.fnUntraced(function*(client: ClientState) {
  const { cache, name } = client
  if (cache.clusterId === null) yield* fetchMetadata(client, [])
  return cache.clusterId ?? (yield* new ProtocolError({ what: `the cluster ${name} does not report a cluster id` }))
})

/** Implements `Cluster.findOtherCluster`. */
export const findOtherCluster = Effect.fnUntraced(function*(client: ClientState) {
  // One wrong address among right ones is no replacement, and the next response shows that.
  if (client.cache.otherClusterId !== null) yield* Effect.ignore(fetchMetadata(client, []))
  return client.cache.otherClusterId
})
