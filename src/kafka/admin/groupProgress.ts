/**
 * Reads the progress of a flow's group from the source cluster. With the end offsets (endOffsets.ts) it gives the lag
 * and decides when the flow has caught up. The brokers report it, so it covers members in other processes too.
 */
import { Effect } from "effect"
import { parseCommitMetadata } from "./commitMetadata.ts"
import { isAvoidedBroker } from "../wire/avoidedBrokers.ts"
import type { Cluster } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"
import { wasRecreated } from "../wire/topicId.ts"
import { type GroupKind, NOT_STARTED, readGroupOffsets } from "./groupOffsets.ts"
import type { TopicLogs } from "./listOffsets.ts"

interface ConsumedTopic extends TopicLogs {
  readonly sourceId: string
}

/** A group's progress in one partition. */
export interface Progress {
  /** Every record below this offset is processed. */
  readonly position: number
  /** The lag of a share group (KIP-1226). Null if the broker does not report it. */
  readonly lag: number | null
}
export type ProgressMap = ReadonlyMap<string, Progress>

/**
 * Returns the committed offsets of a consumer group, or the start offsets of a share group. Omits partitions that the
 * group has not started, those with an error, and offsets that belong to a deleted topic of the same name.
 */
export const readGroupProgress = (
  kind: GroupKind,
  source: Cluster,
  groupId: string,
  topics: ReadonlyArray<ConsumedTopic>
): Effect.Effect<ProgressMap, WireError> =>
  Effect.map(
    readGroupOffsets(source, groupId, kind, { topics, requireStable: false, isRequired: () => false }),
    (found) => {
      const ids = new Map(topics.map(({ source, sourceId }) => [source, sourceId]))
      const progress = new Map<string, Progress>()
      for (const [name, { metadata, offset, share, topic }] of found) {
        const id = share?.topicId ?? parseCommitMetadata(metadata).topicId
        const currentId = ids.get(topic)
        if (offset === NOT_STARTED || (id !== null && currentId !== undefined && wasRecreated(id, currentId))) continue
        progress.set(name, { position: offset, lag: share === undefined || share.lag < 0 ? null : share.lag })
      }
      return progress
    }
  )

/** Empty if the group's coordinator is avoided. Only for callers to which no progress is the safe assumption. */
export const readReachableProgress: typeof readGroupProgress = (...args) =>
  Effect.catchIf(readGroupProgress(...args), isAvoidedBroker, () => Effect.succeed<ProgressMap>(new Map()))
