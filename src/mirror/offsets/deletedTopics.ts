/** Finds the copies that a target topic retains of a deleted source topic, whose successor is appended to it. Pure. */
import { partitionNameOf } from "../../wire/partitionName.ts"
import { TargetIdRecord } from "../control/records.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { readIdentities } from "../topics/topicIds.ts"
import type { TranslationSnapshot } from "./snapshot.ts"

export interface DeletedTopicCopy extends Pick<MirroredTopic, "source" | "target"> {
  /** Another flow also writes to the target topic. */
  readonly isShared: boolean
}

export const listDeletedTopicCopies = (
  { isShared, map, records, target: bounds }: TranslationSnapshot,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<DeletedTopicCopy> => {
  const identities = readIdentities(records)
  const mapped = Map.groupBy(map.sources, ({ topicId }) => topicId)
  const retainsCopies = (target: string, topicId: string): boolean =>
    TargetIdRecord.get(records, [target, topicId]) === bounds.topics.get(target)?.id &&
    (mapped.get(topicId) ?? []).flatMap(({ targets }) => [...targets.values()]).some((at) =>
      at.topic === target && at.runs.targetEnd > (bounds.starts.get(partitionNameOf(at)) ?? Infinity)
    )
  return topics
    .filter(({ source, sourceId, target }) =>
      identities.get(source)?.keys().some((id) => id !== sourceId && retainsCopies(target, id))
    )
    .map(({ source, sourceId, target }) => ({ source, target, isShared: isShared(target, sourceId) }))
}
