/**
 * The partitions in which a moving consumer group has no offset, although it reads their topic. librdkafka, for one, commits only
 * where it has read a record. The group starts there at its auto.offset.reset, which is latest by default. A share group starts
 * such a partition at its first record (sync/groups/sharePositions.ts). Pure.
 */
import { knownOr } from "../../flow/findings/observed.ts"
import {
  partitionIndexes,
  partitionName,
  partitionNameOf,
  type TopicPartition
} from "../../kafka/wire/partitionName.ts"
import { listFirst } from "../../util/text.ts"
import type { PromotionOutcome } from "./promotion.ts"

/** By group id: the names of target partitions. */
type MissingOffsets = ReadonlyMap<string, ReadonlyArray<string>>

/** By group id: the target partitions in which the moving consumer groups have offsets, or are about to get them. */
const listOffsets = (
  { snapshot, syncedGroups }: PromotionOutcome
): ReadonlyMap<string, ReadonlyArray<TopicPartition>> => {
  if (syncedGroups) {
    return new Map(syncedGroups.flatMap(({ id, kind, positions }) => kind === "share" ? [] : [[id, positions ?? []]]))
  }
  const { offsets = [], targetGroups = [] } = (snapshot && knownOr(snapshot.groups, null)) ?? {}
  const onTarget = new Map(targetGroups.map(({ id, positions }) => [id, positions]))
  const moving = Map.groupBy(offsets.filter(({ kind }) => kind === "consumer"), ({ group }) => group)
  return new Map([...moving].map(([group, rows]) => {
    const translated = rows.map(({ targetPartition, targetTopic }) => ({
      topic: targetTopic,
      partition: targetPartition
    }))
    const topics = new Set(translated.map(({ topic }) => topic))
    return [group, [...translated, ...onTarget.get(group)?.filter(({ topic }) => topics.has(topic)) ?? []]]
  }))
}

export const listMissingOffsets = (outcome: PromotionOutcome): MissingOffsets => {
  const { inventory, pending, scope } = outcome.topics
  const moving = scope.groups.size > 0 ? inventory.topics : pending
  const counts = new Map(
    moving.map(({ partitions, target, targetPartitions }) => [target, targetPartitions ?? partitions])
  )
  const missing = new Map<string, ReadonlyArray<string>>()
  for (const [group, offsets] of listOffsets(outcome)) {
    const present = new Set(offsets.map(partitionNameOf))
    const absent = [...new Set(offsets.map(({ topic }) => topic))].sort()
      .flatMap((topic) => partitionIndexes(counts.get(topic) ?? 0).map((partition) => partitionName(topic, partition)))
      .filter((name) => !present.has(name))
    if (absent.length > 0) missing.set(group, absent)
  }
  return missing
}

/** An item of the checklist, or none. `areProducersStopped`: nothing is written after what the groups have seen on the source. */
export const describeMissingOffsets = (
  missing: MissingOffsets,
  areProducersStopped: boolean
): ReadonlyArray<string> => {
  if (missing.size === 0) return []
  const groups = [...missing].map(([group, partitions]) => `${group} (${listFirst(partitions, 2)})`)
  const remedy = areProducersStopped
    ? "start these groups before the producers, and wait until they have their partitions"
    : "set auto.offset.reset=earliest for these groups"
  const why = "They have no offset there, so with auto.offset.reset=latest they skip what is written before they start"
  // The operator has to act on every group, and no other part of the report names them.
  return [`${remedy}: ${groups.join(", ")}. ${why}`]
}
