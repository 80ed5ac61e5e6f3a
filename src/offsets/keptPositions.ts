/**
 * Lists the source offsets at which the applications' groups are. A compaction of the offset map merges old runs into approximate
 * ones, but spares the runs at these offsets, so that a stopped group still translates exactly. Pure.
 */
import type { TopicPartition } from "../kafka/wire/partitionName.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import type { ArchiveOptions } from "./archiving.ts"
import { topicIdOf } from "./laneRecords.ts"
import { readStoredGroups } from "../flow/state/groups.ts"

/** `latest` is from this process's last group sync. A new leader has had none, so the stored offsets count too. */
export const indexPositions = (
  topics: ReadonlyArray<MirroredTopic>,
  latest: ReadonlyArray<TopicPartition & { readonly position: number | null }>,
  records: ControlRecords
): ArchiveOptions["positionsOf"] => {
  const sourceOf = new Map(topics.map(({ source, target }) => [target, source]))
  const idOf = new Map(topics.map(({ source, sourceId }) => [source, topicIdOf(source, sourceId)]))
  const stored = readStoredGroups(records).listSynced().flatMap(({ offsets, target }) =>
    offsets.map(({ partition, sourceOffset: position }) => ({ topic: sourceOf.get(target) ?? "", partition, position }))
  )
  const byPartition = Map.groupBy([...latest, ...stored], ({ partition, topic }) => `${idOf.get(topic)}/${partition}`)
  return (topicId, partition) =>
    byPartition.get(`${topicId}/${partition}`)?.flatMap(({ position }) => position ?? []) ?? []
}
