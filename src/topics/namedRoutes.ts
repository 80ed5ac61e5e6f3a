/**
 * The routes that a user's transform has chosen from a record's content. Nothing predicts them, so a lane stores each one when it
 * first writes there. The leader then raises the target topic's limits, and protects it.
 */
import type { ControlRecords } from "../flow/control/recordKind.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { listChosenRoutes } from "../flow/state/routes.ts"

/** Lists each topic once for each target topic that a transform has named for it. */
export const listNamedRoutes = (
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<MirroredTopic> => {
  const byName = Map.groupBy(listChosenRoutes(records), ({ source }) => source)
  return topics.flatMap(({ partitions, source, sourceId, target: beforeRouting }) =>
    byName.get(source)?.map(({ target }) => ({ source, sourceId, partitions, target, beforeRouting })) ?? []
  )
}
