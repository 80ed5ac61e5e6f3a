/**
 * Detects a source log that was truncated, as after an unclean leader election. New records then reuse offsets that the
 * ledger and a share group count as done, and are skipped. That cannot be repaired, only reported.
 *
 * The signs are a high watermark that falls, a previous leader epoch that ends below the last high watermark (KIP-320),
 * and a group offset above the end offset. A log that was truncated and grew past the group's offset while no process
 * ran goes unnoticed (docs/reference/limits.md).
 */
import { Effect } from "effect"
import { reachableEnds } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { offsetForLeaderEpoch } from "../../kafka/wire/messages/offsetForLeaderEpoch.ts"
import {
  partitionName,
  partitionNameOf,
  type SourcePartition,
  type TopicPartition
} from "../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { START_OVER } from "../../flow/errors.ts"
import type { FoundGap } from "../gaps/sourceGaps.ts"

export interface Truncation extends TopicPartition {
  /** The offset that the log was truncated to. */
  readonly at: number
  /** The end offset before the truncation. */
  readonly before: number
}

/** A partition's high watermark as its leader reports it. */
export interface HighWatermarkSample extends SourcePartition {
  readonly highWatermark: number
  /** -1 if the broker does not report it. */
  readonly leaderEpoch: number
}

/**
 * The end offset of a leader epoch. Infinity if the leader no longer has the epoch, or supports only request versions
 * below 3, which need a cluster ACL (KAFKA-8422). Null if the request failed.
 */
const endOfEpoch = (
  cluster: Cluster,
  { partition, topic }: HighWatermarkSample,
  epoch: number
): Effect.Effect<number | null> =>
  Effect.gen(function*() {
    const leader = (yield* cluster.leaders([topic])).get(topic)?.partitions[partition]?.leader ?? -1
    const response = yield* cluster.request({ kind: "broker", id: leader }, offsetForLeaderEpoch, {
      topics: [{ topic, partitions: [{ partition, leaderEpoch: epoch }] }]
    }, { minVersion: 3 })
    const found = response.topics[0]?.partitions[0]
    if (found === undefined || found.errorCode !== 0) return null
    return found.leaderEpoch < 0 || found.endOffset < 0 ? Infinity : found.endOffset
  }).pipe(Effect.catch((error) => Effect.succeed(error._tag === "UnsupportedError" ? Infinity : null)))

/**
 * Whether the topic still has this id; null if the request failed. ListOffsets goes by name, so a recreated topic would
 * otherwise seem truncated.
 */
export const hasSameTopicId = (
  cluster: Cluster,
  { topic, topicId }: Pick<HighWatermarkSample, "topic" | "topicId">
): Effect.Effect<boolean | null> =>
  cluster.topics([topic]).pipe(
    Effect.map((found) => {
      const now = found.get(topic)
      return now !== undefined && !wasRecreated(topicId, now.id)
    }),
    Effect.catch(() => Effect.succeed(null))
  )

/**
 * Whether a sample is from this topic's current leader; null if that could not be determined. A deposed leader that is cut off
 * from the controller keeps reporting its old end offset, with its old epoch. The result is also null if the log now reaches
 * `lostEnd`, the offset that it seemed to have lost. The sample was then only outdated: a slow poll can end after a later one.
 */
const isCurrentSample = Effect.fnUntraced(function*(cluster: Cluster, sample: HighWatermarkSample, lostEnd: number) {
  yield* cluster.confirmBrokers
  const isSameTopic = yield* hasSameTopicId(cluster, sample)
  if (isSameTopic !== true) return isSameTopic
  const { partition, topic } = sample
  const { epochs, found } = yield* reachableEnds(
    cluster,
    [{ source: topic, partitions: partition + 1, only: [partition] }],
    false
  )
  const name = partitionNameOf(sample)
  if ((found.get(name) ?? Infinity) >= lostEnd) return null
  return sample.leaderEpoch < 0 || (epochs.get(name) ?? Infinity) <= sample.leaderEpoch ? true : null
}, (checking) => Effect.orElseSucceed(checking, () => null))

export class TruncationWatch {
  readonly #cluster: Cluster
  readonly #seen = new Map<string, HighWatermarkSample>()
  readonly #reported = new Map<string, number>()
  readonly #above = new Map<string, number>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** Returns the truncations since the previous check. */
  check(ends: ReadonlyArray<HighWatermarkSample>): Effect.Effect<ReadonlyArray<Truncation>> {
    return Effect.gen({ self: this }, function*() {
      const truncations: Array<Truncation> = []
      for (const now of ends) {
        const name = partitionNameOf(now)
        const before = this.#seen.get(name)
        const known = before !== undefined && !wasRecreated(before.topicId, now.topicId)
        const changed = known && before.leaderEpoch >= 0 && now.leaderEpoch > before.leaderEpoch
        const end = changed ? yield* endOfEpoch(this.#cluster, now, before.leaderEpoch) : null
        // The next check repeats the failed request.
        if (changed && end === null && now.highWatermark >= before.highWatermark) continue
        this.#seen.set(name, now)
        if (!known) continue
        // Before KIP-207 a new leader's high watermark can briefly lag. The epoch's end offset cannot.
        const at = end === null || end === Infinity ? now.highWatermark : end
        if (at >= before.highWatermark) continue
        // After a change of leader, the log may have grown back since its truncation.
        const isCurrent = yield* isCurrentSample(this.#cluster, now, changed ? Infinity : before.highWatermark)
        // Keep the old sample, so that the next check tries again.
        if (isCurrent === null) this.#seen.set(name, before)
        if (isCurrent !== true) continue
        this.#reported.set(name, before.highWatermark)
        truncations.push({ topic: now.topic, partition: now.partition, at, before: before.highWatermark })
      }
      return truncations
    })
  }

  /**
   * Returns a truncation, once, if the group's position is above the end offset in two consecutive checks. `end` must have
   * been read after `position`.
   */
  above(end: HighWatermarkSample, position: number): Effect.Effect<Truncation | null> {
    return Effect.gen({ self: this }, function*() {
      const { highWatermark, partition, topic } = end
      const name = partitionNameOf(end)
      if (position <= highWatermark || (this.#reported.get(name) ?? -1) >= position) return null
      const again = this.#above.get(name) === position
      this.#above.set(name, position)
      if (!again || (yield* isCurrentSample(this.#cluster, end, position)) !== true) return null
      this.#reported.set(name, position)
      return { topic, partition, at: highWatermark, before: position }
    })
  }
}

export const describeTruncation = ({ at, before, partition, topic }: Truncation): string =>
  `${
    partitionName(topic, partition)
  }: the source's log was truncated from offset ${before} to ${at}, as after an unclean leader election. New records at offsets ${at} to ${
    before - 1
  } count as already mirrored and are skipped. Run verify to see what the target lacks. ${START_OVER}`

export const toTruncationGap = (truncation: Truncation, topicId: string): FoundGap => {
  const { at: from, before: to, partition, topic } = truncation
  const message = describeTruncation(truncation)
  return { topic, topicId, partition, kind: "truncated", from, to, records: to - from, message, isAccepted: false }
}
