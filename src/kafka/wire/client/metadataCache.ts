/**
 * Caches a cluster's brokers, topics and leaders. It does no I/O; the caller sends the Metadata requests.
 *
 * The rules are those of the Java client (Metadata.updateLatestMetadata):
 * 1. A partition's leader epoch never decreases. Brokers learn of an election at different times, so a response with an
 *    older epoch is ignored for that partition.
 * 2. A new topic id means that the topic was recreated, and its epochs start over.
 * 3. If either epoch is unknown (-1, brokers before 2.4), the latest response wins.
 *
 * Unlike there, the first response after an interruption wins too, because a cluster that is restored from a backup has lower epochs.
 */
import type { BrokerNode, PartitionMetadata, TopicMetadata } from "../cluster.ts"
import {
  INVALID_TOPIC_EXCEPTION,
  LEADER_NOT_AVAILABLE,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION
} from "../protocol/errorCodes.ts"
import { BrokerError } from "../errors.ts"
import { metadata } from "../messages/metadata.ts"
import { sameList } from "../../../util/sameList.ts"
import { type ResponseOf, ZERO_UUID } from "../protocol/schema.ts"
import { wasRecreated } from "../topicId.ts"

/** The errors that mean a topic does not exist. */
const MISSING_TOPIC_CODES: ReadonlySet<number> = new Set([
  UNKNOWN_TOPIC_OR_PARTITION,
  UNKNOWN_TOPIC_ID,
  INVALID_TOPIC_EXCEPTION
])

/** Before version 4, a Metadata request cannot opt out of automatic topic creation. */
export const METADATA_MIN_VERSION = 4

export type MetadataResponse = ResponseOf<typeof metadata>

export const listBrokers = ({ brokers }: MetadataResponse): ReadonlyArray<BrokerNode> =>
  brokers.map(({ host, nodeId, port, rack }) => ({ id: nodeId, host, port, rack }))

interface CachedTopic {
  readonly topic: TopicMetadata
  readonly atMs: number
  /** The number of interruptions before it was cached. */
  readonly era: number
}

const isSame = (a: PartitionMetadata, b: PartitionMetadata): boolean =>
  a.leader === b.leader && a.leaderEpoch === b.leaderEpoch && sameList(a.replicas, b.replicas) &&
  sameList(a.isr, b.isr)

/** Keeps the cached object if nothing changed, so that refreshing thousands of partitions creates no long-lived garbage. */
const newer = ({ partitions }: TopicMetadata, now: PartitionMetadata): PartitionMetadata => {
  const atIndex = partitions[now.partition]
  const before = atIndex?.partition === now.partition ? atIndex : partitions.find((p) => p.partition === now.partition)
  if (before === undefined) return now
  return (now.leaderEpoch >= 0 && now.leaderEpoch < before.leaderEpoch) || isSame(before, now) ? before : now
}

/** Converts a response's topic entry, whatever its error code. */
const topicOf = (response: MetadataResponse["topics"][number]): TopicMetadata => ({
  name: response.name ?? "",
  id: response.topicId,
  internal: response.isInternal,
  partitions: response.partitions
    .map((p) => ({
      partition: p.partitionIndex,
      leader: p.leaderId,
      leaderEpoch: p.leaderEpoch,
      replicas: p.replicaNodes,
      isr: p.isrNodes
    }))
    .sort((a, b) => a.partition - b.partition)
})

/** Before Metadata version 9 (Kafka 2.4), brokers report stale leader epochs during a reassignment. */
const RELIABLE_EPOCHS = 9

/** Replaces unreliable epochs with -1 (unknown), because a leader rejects requests with a stale one. */
export const withReliableEpochs = (response: MetadataResponse, version: number): MetadataResponse =>
  version >= RELIABLE_EPOCHS ? response : {
    ...response,
    topics: response.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((partition) => ({ ...partition, leaderEpoch: -1 }))
    }))
  }

export class MetadataCache {
  brokers: ReadonlyMap<number, BrokerNode> = new Map()
  /** The ids of the brokers that have been listed ever since a comparison (staleBrokers.ts). */
  compared: ReadonlySet<number> = new Set()
  brokersAtMs = -Infinity
  clusterId: string | null = null
  /** The id in the last Metadata response, if that came from another cluster. */
  otherClusterId: string | null = null
  controllerId = -1
  readonly #topics = new Map<string, CachedTopic>()
  readonly #names = new Map<string, string>()
  /** The cached topics that have been looked up. */
  readonly #used = new Set<string>()
  #era = 0

  /** Lets the next response about each topic replace its leaders, whatever their epochs. */
  distrustEpochs(): void {
    this.#era++
  }

  /** Caches a response's topics. Returns those that exist, and the errors for those that the broker rejected. */
  applyTopics(response: MetadataResponse, atMs: number): {
    readonly found: ReadonlyMap<string, TopicMetadata>
    readonly refused: ReadonlyArray<BrokerError>
  } {
    const found = new Map<string, TopicMetadata>()
    const refused: Array<BrokerError> = []
    for (const entry of response.topics) {
      const topic = topicOf(entry)
      // The topic exists even if some partitions have no leader (-1).
      if (entry.errorCode === 0 || (entry.errorCode === LEADER_NOT_AVAILABLE && topic.partitions.length > 0)) {
        found.set(topic.name, this.applyTopic(topic, atMs))
      } else if (MISSING_TOPIC_CODES.has(entry.errorCode)) {
        this.remove(topic.name)
      } else {
        const subject = `topic ${topic.name || topic.id}`
        refused.push(new BrokerError({ api: metadata.name, code: entry.errorCode, subject, detail: null }))
      }
    }
    return { found, refused }
  }

  /** Caches a response's brokers, controller and cluster id. Topics with a leader that has left the cluster expire. */
  applyBrokers(response: MetadataResponse, atMs: number): void {
    const brokers = new Map(listBrokers(response).map((node) => [node.id, node]))
    const gone = new Set(this.brokers.keys()).difference(brokers)
    for (const [name, { topic }] of gone.size === 0 ? [] : this.#topics) {
      if (topic.partitions.some(({ leader }) => gone.has(leader))) this.expire(name)
    }
    this.brokers = brokers
    this.compared = this.compared.intersection(brokers)
    this.brokersAtMs = atMs
    this.controllerId = response.controllerId
    this.clusterId = response.clusterId ?? this.clusterId
  }

  /** Merges a topic by the rules in the file header and returns the result. */
  applyTopic(topic: TopicMetadata, atMs: number): TopicMetadata {
    const { era, topic: before } = this.#topics.get(topic.name) ?? {}
    const kept = before === undefined || wasRecreated(before.id, topic.id) ? topic : {
      ...topic,
      id: topic.id === ZERO_UUID ? before.id : topic.id,
      partitions: era === this.#era ? topic.partitions.map((p) => newer(before, p)) : topic.partitions
    }
    if (before !== undefined && before.id !== kept.id) this.#names.delete(before.id)
    this.#topics.set(kept.name, { topic: kept, atMs, era: this.#era })
    if (kept.id !== ZERO_UUID) this.#names.set(kept.id, kept.name)
    return kept
  }

  topic(name: string, notBeforeMs: number): TopicMetadata | null {
    const cached = this.#topics.get(name)
    if (cached !== undefined) this.#used.add(name)
    return cached === undefined || cached.atMs < notBeforeMs ? null : cached.topic
  }

  /** The cached topics whose partitions all have a leader. */
  topicsWithLeaders(names: ReadonlyArray<string>, notBeforeMs: number): Map<string, TopicMetadata> {
    const found = new Map<string, TopicMetadata>()
    for (const name of names) {
      const topic = this.topic(name, notBeforeMs)
      if (topic?.partitions.every((p) => p.leader >= 0) === true) found.set(name, topic)
    }
    return found
  }

  topicById(id: string, notBeforeMs: number): TopicMetadata | null {
    const name = this.#names.get(id)
    return name === undefined ? null : this.topic(name, notBeforeMs)
  }

  remove(name: string): void {
    const id = this.#topics.get(name)?.topic.id
    if (id !== undefined) this.#names.delete(id)
    this.#topics.delete(name)
    this.#used.delete(name)
  }

  /** Forces a refresh at the next lookup. The epochs are kept, so that a stale response is still ignored. */
  expire(name: string): void {
    const cached = this.#topics.get(name)
    if (cached !== undefined) this.#topics.set(name, { ...cached, atMs: -Infinity })
  }

  /** Removes all other topics. */
  retain(names: ReadonlySet<string>): void {
    for (const name of [...this.#topics.keys()]) if (!names.has(name)) this.remove(name)
  }

  /** Frees the topics that have only been listed, such as those of a centre's other sites. */
  dropUnused(): void {
    this.retain(this.#used)
  }

  addBroker(node: BrokerNode): void {
    const known = this.brokers.get(node.id)
    if (known !== undefined && known.host === node.host && known.port === node.port) return
    this.brokers = new Map(this.brokers).set(node.id, { ...node, rack: node.rack ?? known?.rack ?? null })
  }

  /** Applies a leader hint from a Produce or Fetch response (KIP-951) if its epoch is newer. */
  learnLeader(name: string, partition: number, leader: { readonly id: number; readonly epoch: number }): void {
    const cached = this.#topics.get(name)
    const before = cached?.topic.partitions.find((p) => p.partition === partition)
    if (cached === undefined || before === undefined || leader.id < 0 || leader.epoch <= before.leaderEpoch) return
    const moved = { ...before, leader: leader.id, leaderEpoch: leader.epoch }
    const partitions = cached.topic.partitions.map((p) => p === before ? moved : p)
    this.#topics.set(name, { ...cached, topic: { ...cached.topic, partitions } })
  }
}
