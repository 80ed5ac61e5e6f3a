/** Looks up brokers, topics and leaders, and keeps the client's metadata cache up to date. */
import { Effect } from "effect"
import type { PartitionMetadata, TopicMetadata } from "../cluster.ts"
import { explainDenial } from "../denied.ts"
import { brokerError, type WireError } from "../errors.ts"
import { metadata } from "../messages/metadata.ts"
import { partitionName } from "../partitionName.ts"
import { ProtocolError } from "../protocol/bytes.ts"
import { LEADER_NOT_AVAILABLE, REBOOTSTRAP_REQUIRED, UNKNOWN_TOPIC_OR_PARTITION } from "../protocol/errorCodes.ts"
import { type RequestOf, ZERO_UUID } from "../protocol/schema.ts"
import { nowMs, retryWithin } from "../retry.ts"
import { showHostPort } from "../settings.ts"
import type { ClientState } from "./clientState.ts"
import { type MetadataResponse, withReliableEpochs } from "./metadataCache.ts"

/** Before version 4, a Metadata request cannot opt out of automatic topic creation. */
export const METADATA_MIN_VERSION = 4
const METADATA_BY_ID_VERSION = 12

type Topics = Effect.Effect<ReadonlyMap<string, TopicMetadata>, WireError>

const requestMetadata = Effect.fnUntraced(
  function*(client: ClientState, topics: RequestOf<typeof metadata>["topics"], minVersion: number) {
    const { cache, name, request } = client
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
      const what = `the addresses of ${name} now lead to another cluster: its id was ${before} and is ${now}. ` +
        "Check bootstrap.servers and the brokers' advertised.listeners"
      return yield* new ProtocolError({ what })
    }
    const atMs = yield* nowMs
    applyBrokers(client, response, atMs)
    const { found, refused } = cache.applyTopics(withReliableEpochs(response, version), atMs)
    // One unauthorized topic must not fail the others. Requesting it alone returns its error.
    const [first] = refused
    return first !== undefined && refused.length === response.topics.length
      ? yield* explainDenial(client, first)
      : found
  }
)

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

export const fetchMetadata = (client: ClientState, names: ReadonlyArray<string> | null): Topics =>
  requestMetadata(client, names?.map((name) => ({ name })) ?? null, METADATA_MIN_VERSION)

export const readBrokers = Effect.fnUntraced(function*(client: ClientState) {
  const { cache, oldestFreshMs } = client
  if (cache.brokersAtMs < (yield* oldestFreshMs)) yield* fetchMetadata(client, [])
  return cache.brokers
})

export const fetchTopics = (client: ClientState, names: ReadonlyArray<string>): Topics =>
  names.length === 0 ? Effect.succeed(new Map()) : fetchMetadata(client, names)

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
  const fetched = yield* fetchTopics(client, names.filter((name) => !found.has(name)))
  for (const topic of fetched.values()) found.set(topic.name, topic)
  return found
})

export const findTopicById = Effect.fnUntraced(function*(client: ClientState, id: string) {
  const cached = client.cache.topicById(id, yield* client.oldestFreshMs)
  if (cached !== null || id === ZERO_UUID) return cached
  const found = yield* requestMetadata(client, [{ name: null, topicId: id }], METADATA_BY_ID_VERSION)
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
