/**
 * Selects the source topics that a flow mirrors.
 *
 * The file's patterns select them (naming.ts). A selected topic is still left out if it is "remote", which means a copy of one of
 * the target's topics, or if the flow itself writes it. Mirroring either would be a loop.
 */
import type { FindingCode } from "../catalog/catalog.ts"
import { Effect } from "effect"
import { findTopics } from "../kafka/admin/findTopics.ts"
import type { Cluster, TopicMetadata } from "../kafka/wire/cluster.ts"
import type { RoutedTopic } from "../mirror/transforms/routed.ts"
import { type Naming, OWN_OUTPUT } from "./naming.ts"
import { partitionIndexes, type SourcePartition } from "../kafka/wire/partitionName.ts"
import type { TargetUse } from "../flow/state/topicStates.ts"

/** `source` and `target` are topic names, and `sourceId` is a topic id. */
export interface MirroredTopic extends RoutedTopic {
  readonly source: string
  readonly sourceId: string
  readonly partitions: number
  /** Present if the flow does not own the target topic (flow/state/ownership.ts). */
  readonly use?: TargetUse
  /** The flow has found the target topic unused, and has yet to write to it. */
  readonly isUnused?: boolean
}

export interface TopicProblem {
  readonly topic: string
  readonly reason: string
  /** The code with which `check` announces it, unless a guard or a task reports that code. */
  readonly code?: FindingCode
}

const REMOTE = "it was a copy from the target when this flow first saw it; name it in topic.mapping to mirror it anyway"

/** The topics that the flow has stored, by name and id (flow/state/identities.ts). */
type StoredSuffixes = ReadonlyMap<string, ReadonlyMap<string, { readonly suffix: string }>>

/** The topics that the flow writes, or has written, within one cluster. Copying them too would never end. */
const findOwnOutputs = (
  all: ReadonlyArray<TopicMetadata>,
  naming: Naming,
  identities: StoredSuffixes
): ReadonlySet<string> =>
  new Set([
    ...all.flatMap(({ name }) => naming.listOwnOutputs(name).filter(() => naming.verdict(name).mirrored)),
    ...[...identities].flatMap(([name, byId]) =>
      [...byId.values()].flatMap(({ suffix }) =>
        naming.listOwnOutputs(name, suffix).filter(() => naming.verdict(name).mirrored)
      )
    )
  ])

/**
 * Selects the flow's source topics. `isRemote` reports a topic that is already known to be a copy from the target, which
 * holds even if the cluster aliases have changed since. Returns the copies that are new in `remote`, and all topics that
 * match but are skipped to prevent a loop in `leftOut`.
 */
export const selectTopics = Effect.fnUntraced(function*(
  target: Cluster,
  all: ReadonlyArray<TopicMetadata>,
  naming: Naming,
  identities: StoredSuffixes,
  isRemote: (topic: string) => boolean
) {
  const topics: Array<MirroredTopic> = []
  const leftOut: Array<TopicProblem> = []
  const remote: Array<string> = []
  /** Topics that are copies from the target if it has a topic `origin`, and local topics otherwise. */
  const possibleCopies: Array<{ topic: MirroredTopic; origin: string; reason: string }> = []
  const ownOutputs = findOwnOutputs(all, naming, identities)
  for (const { id, internal, name, partitions } of all) {
    if (internal) continue
    const verdict = naming.verdict(name)
    const topic = { source: name, sourceId: id, target: naming.targetName(name), partitions: partitions.length }
    if (verdict.mirrored && ownOutputs.has(name)) {
      leftOut.push({ topic: name, reason: OWN_OUTPUT })
      // Stored, so that the copy stays left out after its original is deleted.
      if (!isRemote(name)) remote.push(name)
    } else if (isRemote(name) && !naming.maps(name) && (verdict.mirrored || verdict.loop)) {
      leftOut.push({ topic: name, reason: verdict.mirrored ? REMOTE : verdict.reason })
    } else if (verdict.mirrored) topics.push(topic)
    else if (verdict.origin !== undefined) {
      possibleCopies.push({ topic, origin: verdict.origin, reason: verdict.reason })
    } else if (verdict.loop) leftOut.push({ topic: name, reason: verdict.reason })
  }
  const origins = yield* findTopics(target, possibleCopies.map(({ origin }) => origin))
  for (const { origin, reason, topic } of possibleCopies) {
    if (origins.has(origin)) {
      leftOut.push({ topic: topic.source, reason })
      remote.push(topic.source)
    } else topics.push(topic)
  }
  return { topics, leftOut, remote }
})

export const listSourcePartitions = (topic: MirroredTopic): ReadonlyArray<SourcePartition> =>
  partitionIndexes(topic.partitions).map((partition) => ({ topic: topic.source, topicId: topic.sourceId, partition }))
