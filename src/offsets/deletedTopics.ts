/**
 * Finds the records that a target topic retains of a deleted source topic, whose successor is appended to it. Pure.
 *
 * If `orders` is deleted and recreated on the source, its copy still begins with the old topic's records, and a group would read
 * them after a failover. The control topic has every id that the name has had, and the offset map shows where each id's copies end.
 */
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import type { TranslationSnapshot } from "./snapshot.ts"
import { readHistory } from "../flow/state/topicHistory.ts"

export type DeletedTopicCopy = Pick<MirroredTopic, "source" | "target">

export const listDeletedTopicCopies = (
  { map, records, target: bounds }: TranslationSnapshot,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<DeletedTopicCopy> => {
  const history = readHistory(records)
  const mapped = Map.groupBy(map.sources, ({ topicId }) => topicId)
  const retainsBelow = (at: TopicPartition, end: number): boolean =>
    end > (bounds.starts.get(partitionNameOf(at)) ?? Infinity)

  const retainsCopies = ({ source, sourceId, target }: MirroredTopic): boolean =>
    history.source({ source, sourceId }).listPredecessorsIn(target, bounds.topics.get(target)?.id)
      .flatMap((id) => mapped.get(id) ?? [])
      .flatMap(({ targets }) => [...targets.values()])
      .some((at) => at.topic === target && retainsBelow(at, at.runs.targetEnd))

  /** The map lacks the records that the target had when `reverse` opened the direction. */
  const retainsOriginals = ({ source, sourceId, target }: MirroredTopic): boolean =>
    history.source({ source, sourceId }).listInheritedEnds(bounds.topics.get(target)?.id)
      .some((end, partition) => retainsBelow({ topic: target, partition }, end))

  return topics.filter((topic) => retainsCopies(topic) || retainsOriginals(topic))
    .map(({ source, target }) => ({ source, target }))
}
