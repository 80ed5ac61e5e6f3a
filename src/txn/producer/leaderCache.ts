/**
 * Caches the leaders of the target's partitions, and the topic ids that Produce version 13 needs. No I/O.
 *
 * An update with an older leader epoch never replaces a newer one. Without epochs (brokers before 2.4), the last update wins.
 */
import type { TopicMetadata } from "../../kafka/wire/cluster.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"

export interface PartitionLeader {
  readonly leader: number
  readonly leaderEpoch: number
  readonly topicId: string
}

interface KnownTopic {
  readonly id: string
  readonly partitions: Map<number, { leader: number; epoch: number }>
}

export class LeaderCache {
  /** Null for a topic that was requested and does not exist. */
  readonly #topics = new Map<string, KnownTopic | null>()
  readonly #stale = new Set<string>()

  /** Returns null if no leader is known. */
  find(topic: string, partition: number): PartitionLeader | null {
    const known = this.#topics.get(topic)
    const leader = known?.partitions.get(partition)
    if (known === undefined || known === null || leader === undefined || leader.leader < 0) return null
    return { leader: leader.leader, leaderEpoch: leader.epoch, topicId: known.id }
  }

  /** True if the topic's metadata was never fetched or is out of date. */
  isStale(topic: string): boolean {
    return this.#stale.has(topic) || !this.#topics.has(topic)
  }

  /** True if this producer has neither fetched the topic's metadata nor found it out of date. */
  isNew(topic: string): boolean {
    return !this.#stale.has(topic) && !this.#topics.has(topic)
  }

  markStale(topic: string): void {
    this.#stale.add(topic)
  }

  /** Applies a Metadata response. A requested topic that is absent from it does not exist. */
  apply(requested: ReadonlyArray<string>, response: ReadonlyMap<string, TopicMetadata>): void {
    for (const name of requested) {
      this.#stale.delete(name)
      const topic = response.get(name)
      if (topic === undefined) {
        this.#topics.set(name, null)
        continue
      }
      const old = this.#topics.get(name)
      const partitions = new Map<number, { leader: number; epoch: number }>()
      for (const p of topic.partitions) {
        const before = old?.id === topic.id ? old.partitions.get(p.partition) : undefined
        partitions.set(
          p.partition,
          before !== undefined && p.leaderEpoch >= 0 && before.epoch > p.leaderEpoch
            ? before
            : { leader: p.leader, epoch: p.leaderEpoch }
        )
      }
      this.#topics.set(name, { id: topic.id, partitions })
    }
  }

  /** Applies a leader hint from a Produce response (KIP-951). Returns true if it is newer than the cached leader. */
  learn(topic: string, partition: number, leader: number, epoch: number): boolean {
    const known = this.#topics.get(topic)?.partitions.get(partition)
    if (leader < 0 || known === undefined || epoch <= known.epoch) return false
    known.leader = leader
    known.epoch = epoch
    return true
  }

  /** True if the topic or the partition does not exist on the target. */
  isMissing(topic: string, partition: number): boolean {
    return this.#topics.get(topic)?.partitions.has(partition) !== true
  }

  /** Explains why a partition has no known leader. */
  explainMissingLeader(topic: string, partition: number): string {
    const known = this.#topics.get(topic)
    if (known === undefined || known === null) return `the target has no topic ${topic}`
    if (!known.partitions.has(partition)) {
      return `the target's topic ${topic} has no partition ${partition} (it has ${known.partitions.size})`
    }
    return `${partitionName(topic, partition)} has no leader on the target`
  }
}
