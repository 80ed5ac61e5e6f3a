/** Keeps a flow from changing `partitioning` for a topic that has copies. A key's new records would go to another partition than its old ones. */
import { Effect } from "effect"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { findPartitioning } from "../../flow/state/placement.ts"
import { findTargetId } from "../../flow/state/routes.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { checkHasHadRecords } from "../../kafka/admin/hasHadRecords.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { listPlacedRoutes } from "../../topics/placement.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"

/** One finding for each target topic for whose sake a topic must be left out. */
export const findSwitchedTopics = Effect.fnUntraced(function*(
  { clusters, controlLog, flow }: Pick<ConnectedFlow, "clusters" | "controlLog" | "flow">,
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<ReadonlyArray<Finding>, WireError> {
  const records = controlLog.cached()
  const { partitioning = "source" } = flow
  const switched = listPlacedRoutes(flow, records, topics).filter(({ sourceId, target }) =>
    findPartitioning(records, target) !== partitioning && findTargetId(records, target, sourceId) !== undefined
  )
  if (switched.length === 0) return []
  const found = yield* findTopics(clusters.target, switched.map(({ target }) => target))
  const hasHadRecords = yield* checkHasHadRecords(clusters.target, [...found.keys()])
  return switched.flatMap(({ source, sourceId, target }) => {
    const id = found.get(target)?.id
    const isGone = id === undefined || wasRecreated(findTargetId(records, target, sourceId) ?? id, id)
    if (isGone || hasHadRecords(target) === "never") return []
    const earlier = findPartitioning(records, target)
    const message = `${target} has records that were placed by partitioning: ${earlier}. ` +
      `With partitioning: ${partitioning}, a key would be in two partitions`
    const remedies = [
      { text: `To continue as before, set partitioning: ${earlier}` },
      { text: `To mirror the topic again, save any records that only ${target} has, and delete it on "${flow.target}"` }
    ]
    return [makeFinding("partitioning-changed", aboutTopic(source), message, { remedies })]
  })
})
