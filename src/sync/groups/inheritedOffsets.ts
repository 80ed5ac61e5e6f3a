/**
 * Hands the synced offsets (syncedOffsets.ts) of a topic to the flow that continues it, after a move or a rename. That flow translates
 * the earlier copies only approximately, so a group that the earlier flow has synced would otherwise seem to be ahead on the target.
 */
import { Effect } from "effect"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { listWriters, readOtherFlows } from "../../topics/otherFlows.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { sum } from "../../util/sum.ts"
import { planSynced, readStoredGroups } from "../../flow/state/groups.ts"
import type { TargetRef } from "../../flow/state/topicRecords.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

/** Changes nothing, and sends no request unless a topic is new to the flow and its target topic exists. */
export const planInheritedOffsets = Effect.fnUntraced(function*(
  { clusters, controlLog, flow }: Pick<ConnectedFlow, "clusters" | "controlLog" | "flow">,
  topics: ReadonlyArray<MirroredTopic>,
  onTarget: ReadonlyMap<string, TargetRef>
): Effect.fn.Return<ReadonlyArray<ControlRecord>, WireError> {
  if (!flow.offsets.map || flow.reverses !== undefined) return []
  const added = topics.flatMap(({ source, sourceId, target }) => {
    const copy = onTarget.get(target)
    const isNew = isTopicId(sourceId) &&
      readHistory(controlLog.cached()).source({ source, sourceId }).identity === undefined
    return isNew && copy !== undefined ? [{ copy, sourceId }] : []
  })
  if (added.length === 0) return []
  const others = yield* readOtherFlows(clusters.target, { except: [flow.name] })
  const earlierRoutes = added.flatMap(({ copy, sourceId }) =>
    listWriters(others, copy).filter((route) => route.sourceId === sourceId && !route.isPromoted)
  )
  const own = readStoredGroups(controlLog.cached())
  const inherited = others.flows.flatMap(({ name, records }) => {
    const targets = new Set(earlierRoutes.filter((route) => route.flow === name).map(({ target }) => target))
    return readStoredGroups(records).listSynced()
      .filter(({ group, target }) => targets.has(target) && own.findSynced(group, target) === undefined)
      .map((synced) => ({ synced, progress: sum(synced.offsets.map(({ targetOffset }) => targetOffset)) }))
  })
  // Of several earlier flows, the one that has moved a group furthest counts.
  inherited.sort((a, b) => a.progress - b.progress)
  return [...new Map(inherited.map(({ synced }) => planSynced(synced)))]
})
