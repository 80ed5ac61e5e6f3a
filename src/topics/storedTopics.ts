/** The topics that a flow has stored in its control topic. It sends no request. */
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { makeDirectionFilter } from "../flow/state/directions.ts"
import { SourceTopicRecord } from "../flow/control/controlRecords.ts"
import type { ControlRecord, ControlRecords } from "../flow/control/recordKind.ts"
import { applyRouting, type RoutedTopic } from "../mirror/transforms/routed.ts"
import { TargetNamesRecord } from "../flow/state/topicRecords.ts"
import { namingOf, recallApplicationTopics } from "./naming.ts"
import { listStoredRoutes } from "./targetIds.ts"
import { readIdentities } from "./topicIds.ts"

/** A source topic as the control topic knows it. */
export interface StoredTopic {
  readonly source: string
  readonly sourceId: string
  /** The source cluster's id. Null if the source has no topic ids. */
  readonly clusterId: string | null
  /** The target topic's name. Null if the flow has not stored it. */
  readonly target: string | null
}

/** Lists the stored topics, even those that are mirrored the other way now. Of a recreated topic, only the newest is listed. */
export const listEverStoredTopics = (records: ControlRecords): ReadonlyArray<StoredTopic> => {
  const routes = new Map(listStoredRoutes(records).map(({ sourceId, target }) => [sourceId, target]))
  const topics = new Map<string, StoredTopic>()
  for (const [[source, sourceId], history] of TargetNamesRecord.list(records)) {
    topics.set(source, { source, sourceId, clusterId: null, target: history.at(-1)?.target ?? null })
  }
  for (const [source, ids] of readIdentities(records)) {
    for (const [sourceId, { cluster }] of ids) {
      const history = TargetNamesRecord.get(records, [source, sourceId])
      const target = history?.at(-1)?.target ?? routes.get(sourceId) ?? null
      topics.set(source, { source, sourceId, clusterId: cluster, target })
    }
  }
  return [...topics.values()]
}

/** The topics of this direction. */
export const listStoredTopics = (flow: ResolvedFlow, records: ControlRecords): ReadonlyArray<StoredTopic> => {
  const isOpen = makeDirectionFilter(flow, records)
  return listEverStoredTopics(records).filter(({ source }) => isOpen(source)).sort((a, b) =>
    a.source < b.source ? -1 : 1
  )
}

/**
 * Like `listStoredTopics`, with the file's name for a target topic that is not stored. A flow whose transforms may route records
 * elsewhere stores that name only once the topic has had records. It also keeps no history of names, so after a router was added,
 * the stored name is the one before routing, and both topics may have records.
 */
export const listNamedTopics = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  records: ControlRecords
): ReadonlyArray<StoredTopic & RoutedTopic> => {
  recallApplicationTopics(flow, records)
  const { targetName } = namingOf(config, flow, { sourceId: "source", targetId: "target" })
  const identities = readIdentities(records)
  return listStoredTopics(flow, records).map((stored) => {
    const suffix = identities.get(stored.source)?.get(stored.sourceId)?.suffix ?? ""
    const named = applyRouting(flow, { ...stored, target: targetName(stored.source) + suffix })
    const target = stored.target ?? named.target
    if (target === named.target) return named
    return target === named.beforeRouting ? { ...stored, target, otherTargets: [named.target] } : { ...stored, target }
  })
}

/** Makes the flow forget source topics, so that it does not take their successors for recreated ones. */
export const planForgetting = (
  records: ControlRecords,
  isObsolete: (topic: string, id: string) => boolean
): ReadonlyArray<ControlRecord> =>
  [SourceTopicRecord, TargetNamesRecord].flatMap((kind) =>
    kind.list(records).map(([key]) => key).filter((key) => isObsolete(...key)).map(kind.tombstone)
  )
