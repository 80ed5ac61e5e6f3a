/** Determines by its records whether a topic that is named like a heartbeat topic is one. An application may use such a name too. */
import { Effect } from "effect"
import type { ResolvedFlow } from "../config/types.ts"
import type { TransformChain } from "../mirror/transforms/chain.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { decodeConnectJson } from "./connectEncoding.ts"
import { openLogs, type PartitionLog, readFrom, SEARCH_CONCURRENCY } from "./copies.ts"
import { HEARTBEATS, isHeartbeatCopy, isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import type { MirroredTopic } from "./selectTopics.ts"

/** "unknown": the principal may not read the topic, or a broker has not responded. */
export type HeartbeatContents = "heartbeats" | "empty" | "other" | "unknown"

interface NamedTopic {
  readonly name: string
  readonly id: string
}

interface BothClusters {
  readonly source: Cluster
  readonly target: Cluster
}

const FETCH_BYTES = 4 * 1024
/** A silent broker must not delay the failover check for long. */
const TIMEOUT_MS = 10_000

/** The names and ids of the topics that had heartbeats. They are not read again, so that an outage cannot change the result. */
const confirmed = new WeakMap<Cluster, Set<string>>()

/** The key has two strings, and the value has version 0 and a time (sync/mirrormaker/formats.ts). */
const isHeartbeat = (key: Buffer | null, value: Buffer | null): boolean => {
  if (key === null || key.length < 4 || value?.length !== 10 || value.readInt16BE(0) !== 0) return false
  const sourceEnd = 2 + key.readUInt16BE(0)
  return key.length >= sourceEnd + 2 && key.length === sourceEnd + 2 + key.readUInt16BE(sourceEnd)
}

/** MirrorMaker 2 on a Connect cluster may have written the record through JsonConverter. */
const decode = (bytes: Buffer | null): Buffer | null => decodeConnectJson(bytes) ?? bytes

/**
 * The chain for the records of a target topic, by its name before transforms. Heartbeats pass it unchanged, because the user's
 * transforms are written for the applications' records. Any other record in a heartbeat topic is transformed, so that none escapes a mask.
 */
export const spareHeartbeats = (
  flow: ResolvedFlow,
  target: string,
  chain: TransformChain | null
): TransformChain | null =>
  chain === null || !isHeartbeatCopy(flow, target) ? chain : {
    apply: (record) =>
      isHeartbeat(decode(record.key), decode(record.value)) ? { kind: "keep", record } : chain.apply(record)
  }

const samplePartitions = Effect.fnUntraced(function*(logs: ReadonlyArray<PartitionLog>) {
  let contents: HeartbeatContents = "empty"
  for (const log of logs) {
    const records = yield* readFrom(log, log.start, { maxBytes: FETCH_BYTES })
    if (!records.every(({ key, value }) => isHeartbeat(decode(key), decode(value)))) return "other"
    if (records.length > 0) contents = "heartbeats"
  }
  return contents
})

const readContents = Effect.fnUntraced(
  function*(cluster: Cluster, { id, name }: NamedTopic) {
    const known = confirmed.getOrInsertComputed(cluster, () => new Set())
    const key = `${name} ${id}`
    if (known.has(key)) return "heartbeats"
    const logs = (yield* openLogs(cluster, [name])).get(name)
    const contents = logs === undefined ? "unknown" : yield* samplePartitions(logs)
    if (contents === "heartbeats") known.add(key)
    return contents
  },
  Effect.timeout(TIMEOUT_MS),
  Effect.orElseSucceed((): HeartbeatContents => "unknown")
)

/** By topic name. Reads the first records of each partition. */
export const readHeartbeatContents = (
  cluster: Cluster,
  topics: ReadonlyArray<NamedTopic>
): Effect.Effect<ReadonlyMap<string, HeartbeatContents>> =>
  Effect.forEach(
    topics,
    (topic) => Effect.map(readContents(cluster, topic), (contents) => [topic.name, contents] as const),
    { concurrency: SEARCH_CONCURRENCY }
  ).pipe(Effect.map((entries) => new Map(entries)), Effect.scoped)

/** The topics in which heartbeats were found. */
export const confirmHeartbeats = (cluster: Cluster, topics: ReadonlyArray<NamedTopic>) =>
  topics.length === 0 ? Effect.succeed<ReadonlySet<string>>(new Set()) : Effect.map(
    readHeartbeatContents(cluster, topics),
    (found): ReadonlySet<string> => new Set(found.keys().filter((name) => found.get(name) === "heartbeats"))
  )

/** Likewise, among the topics whose names end in "heartbeats", after any separator. `topic.mapping` exempts a topic. */
export const findAnyMirrorsHeartbeats = (flow: ResolvedFlow, cluster: Cluster, topics: ReadonlyArray<NamedTopic>) =>
  confirmHeartbeats(cluster, topics.filter(({ name }) => name.endsWith(HEARTBEATS) && !flow.topicMapping.has(name)))

/** The source topics that are named like heartbeat topics, and have no record of an application. */
export const findHeartbeatTopics = Effect.fnUntraced(
  function*(flow: ResolvedFlow, { source, target }: BothClusters, topics: ReadonlyArray<MirroredTopic>) {
    const named = topics.filter((topic) => isHeartbeatTopic(flow, topic.source))
    const found = yield* readHeartbeatContents(source, named.map((one) => ({ name: one.source, id: one.sourceId })))
    // The source may have deleted an application's records, of which the target still has copies.
    const empty = named.filter((one) => found.get(one.source) === "empty")
    const copies = yield* readHeartbeatContents(target, empty.map((one) => ({ name: one.target, id: one.sourceId })))
    return new Set([
      ...named.filter((one) => found.get(one.source) === "heartbeats"),
      ...empty.filter((one) => copies.get(one.target) !== "other")
    ].map((one) => one.source))
  }
)
