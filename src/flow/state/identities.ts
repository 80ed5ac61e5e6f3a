/**
 * The source topics that a flow has seen. Pure.
 *
 * Each id gets a control record when it is first seen. A name has several ids once its topic was recreated. An id's target topic is
 * the name from topics/naming.ts plus the record's suffix ("" or ".2"). The record also holds the source cluster's id: if the
 * alias later points to another cluster, topics that are absent there must not count as deleted.
 */
import type { ResolvedFlow } from "../../config/types.ts"
import type { ControlRecord, ControlRecords } from "../control/recordKind.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import { DirectionRecord } from "./commandRecords.ts"
import { makeDirectionFilter } from "./directions.ts"
import { listStoredRoutes } from "./routes.ts"
import {
  ApplicationTopicRecord,
  LogStartsRecord,
  RemoteTopicRecord,
  RoutedTargetIdRecord,
  SourceClusterRecord,
  type SourceRef,
  SourceTopicRecord,
  TargetIdRecord,
  TargetNamesRecord
} from "./topicRecords.ts"
import { listSourceClusters } from "./upgrade.ts"

export interface TopicIdentity {
  readonly suffix: string
  /** The source cluster's id. Null in records of older releases. */
  readonly cluster: string | null
}

/** Source topic name -> topic id -> stored identity. */
export type Identities = ReadonlyMap<string, ReadonlyMap<string, TopicIdentity>>

const indexIdentities = (stored: ReturnType<typeof SourceTopicRecord.list>): Identities => {
  const found = new Map<string, Map<string, TopicIdentity>>()
  for (const [[topic, id], { cluster = null, suffix }] of stored) {
    found.set(topic, (found.get(topic) ?? new Map<string, TopicIdentity>()).set(id, { suffix, cluster }))
  }
  return found
}

export const readIdentities = (records: ControlRecords): Identities => indexIdentities(SourceTopicRecord.list(records))

/** Leaves out the deleted topics whose copies the flow has decided to keep (sync/configs/deletions.ts). */
export const readUndecided = (records: ControlRecords): Identities =>
  indexIdentities(SourceTopicRecord.list(records).filter(([, { isKept }]) => isKept !== true))

/** Decodes no record. */
export const hasIdentities = (records: ControlRecords): boolean => records.keys().some(SourceTopicRecord.isKey)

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

/** Every source topic that has left a trace, some more than once. Deletion sync may have removed its identity. */
export const listTracedTopics = (records: ControlRecords): ReadonlyArray<SourceRef> =>
  [SourceTopicRecord, TargetNamesRecord, LogStartsRecord]
    .flatMap((kind) => kind.list(records).map(([[source, sourceId]]) => ({ source, sourceId })))

/** The topics that are no heartbeat topics, whatever their names: those that the flow has recognized, and those that were reversed. */
export const listRecognizedTopics = (records: ControlRecords): ReadonlyArray<string> =>
  [...ApplicationTopicRecord.list(records), ...DirectionRecord.list(records)].map(([[topic]]) => topic)

/** Stores those of the applications' topics that are not stored yet. */
export const planRecognition = (records: ControlRecords, topics: ReadonlyArray<string>): ReadonlyArray<ControlRecord> =>
  topics.filter((topic) => ApplicationTopicRecord.get(records, [topic]) !== true).map((topic) =>
    ApplicationTopicRecord.make([topic], true)
  )

/** The source topic is a copy of a topic on the target. */
export const planRemoteTopic = (topic: string): ControlRecord => RemoteTopicRecord.make([topic], true)

export const planIdentity = ({ source, sourceId }: SourceRef, suffix: string, cluster: string): ControlRecord =>
  SourceTopicRecord.make([source, sourceId], { suffix, cluster })

/** The source topic was deleted. Its identity stays only if its copy does. */
export const planSourceDeletion = (
  { source, sourceId }: SourceRef,
  kept: { readonly suffix: string; readonly cluster: string } | null
): ControlRecord =>
  kept === null
    ? SourceTopicRecord.tombstone([source, sourceId])
    : SourceTopicRecord.make([source, sourceId], { ...kept, isKept: true })

/** Makes the flow forget source topics, so that it does not take their successors for recreated ones. */
export const planForgetting = (
  records: ControlRecords,
  isObsolete: (topic: string, id: string) => boolean
): ReadonlyArray<ControlRecord> =>
  [SourceTopicRecord, TargetNamesRecord].flatMap((kind) => kind.tombstonesWhere(records, (key) => isObsolete(...key)))

export const isOtherCluster = (records: ControlRecords, sourceId: string): boolean => {
  const stored = listSourceClusters(records)
  return stored.size > 0 && !stored.has(sourceId)
}

/** Forgets an earlier source cluster, so that no topic counts as recreated. Call it only after `assertSameSource` has passed. */
export const planSourceChange = (records: ControlRecords, sourceId: string): ReadonlyArray<ControlRecord> =>
  !isOtherCluster(records, sourceId) ? [] : [
    ...[TargetIdRecord, RoutedTargetIdRecord].flatMap((kind) => kind.list(records).map(([key]) => kind.tombstone(key))),
    ...planForgetting(records, () => true),
    SourceClusterRecord.tombstone([])
  ]

/** Stores the source's cluster id if its brokers have no topic ids. Otherwise each topic's SourceTopicRecord has it. */
export const planSourceCluster = (
  records: ControlRecords,
  sourceId: string,
  topics: ReadonlyArray<SourceRef>
): ReadonlyArray<ControlRecord> =>
  topics.some((topic) => !isTopicId(topic.sourceId)) && !listSourceClusters(records).has(sourceId)
    ? [SourceClusterRecord.make([], sourceId)]
    : []
