/**
 * Rules out that the source was rebuilt under its old cluster id, which looks like the deletion of all its topics.
 *
 * The id of `__consumer_offsets` shows a rebuild, because that topic lasts as long as the cluster's storage. If the flow cannot see
 * it, a deleted topic needs a survivor: a topic of its cohort that still has its id. A new topic joins the cohort of the topics beside
 * it. If none of the flow's earlier topics is left, it begins a new one, so topics from before and after a rebuild never share one.
 */
import { Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import { type ControlLog } from "../../flow/control/controlLog.ts"
import {
  type ControlRecord,
  type ControlRecords,
  defineKind,
  withFlow,
  withTopic
} from "../../flow/control/recordKind.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { CONSUMER_OFFSETS } from "../../kafka/admin/clusterIdentity.ts"
import { metadata } from "../../kafka/wire/messages/metadata.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../kafka/wire/protocol/errorCodes.ts"
import { OnePart, Text } from "../../flow/control/fields.ts"
import { hasIdentities, readIdentities } from "../../flow/state/identities.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

/** [source cluster id]: the id that its topic `__consumer_offsets` had when the flow first saw it. */
export const SourceStorageRecord = defineKind("source-storage", OnePart, Text, withFlow("cluster"))

/** [source topic id]: the source was not rebuilt between the topics that have the same value. */
export const TopicCohortRecord = defineKind("cohort", OnePart, Text, withTopic("source topic id", 0))

export interface SourceStorage {
  /** Stores the id, unless one is stored. */
  readonly remember: Effect.Effect<void, WireError>
  /** False if the source has never shown the id, as without DESCRIBE on that topic. */
  readonly isKnown: () => boolean
  /** True if an id is stored, and the source no longer shows it. */
  readonly mayBeRebuilt: Effect.Effect<boolean, WireError>
}

export const makeSourceStorage = (source: Cluster, sourceId: string, controlLog: ControlLog): SourceStorage => {
  const request = { topics: [{ name: CONSUMER_OFFSETS }], allowAutoTopicCreation: false }
  const describe = () =>
    Effect.map(
      source.retrying(source.request({ kind: "any" }, metadata, request, { minVersion: 4 })),
      ({ topics }) => topics[0]
    )
  const readStored = (): string | undefined => SourceStorageRecord.get(controlLog.cached(), [sourceId])
  /** Brokers log each denied request. */
  let isDenied = false
  return {
    remember: Effect.gen(function*() {
      if (isDenied || readStored() !== undefined) return
      const { errorCode, topicId = "" } = (yield* describe()) ?? {}
      isDenied = errorCode === TOPIC_AUTHORIZATION_FAILED
      if (isTopicId(topicId)) yield* controlLog.write([SourceStorageRecord.make([sourceId], topicId)])
    }),
    isKnown: () => readStored() !== undefined,
    mayBeRebuilt: Effect.gen(function*() {
      const stored = readStored()
      return stored !== undefined && stored !== (yield* describe())?.topicId
    })
  }
}

/** Most flows never have another, so it is not stored. */
const FIRST_COHORT = "first"

const findCohort = (records: ControlRecords, topicId: string): string =>
  TopicCohortRecord.get(records, [topicId]) ?? FIRST_COHORT

/**
 * The records that put the topics of one topic refresh in one cohort. Store them before the topics' ids, and whatever
 * sync.topic.deletes is, because an operator may enable that after a rebuild.
 */
export const planCohort = (
  records: ControlRecords,
  selected: ReadonlyArray<MirroredTopic>
): ReadonlyArray<ControlRecord> => {
  const topics = selected.filter(({ sourceId }) => isTopicId(sourceId))
  const [first] = topics
  const known = topics.find((topic) => readHistory(records).source(topic).identity !== undefined)
  if (first === undefined || !hasIdentities(records)) return []
  const cohort = known === undefined ? first.sourceId : findCohort(records, known.sourceId)
  return topics.filter(({ sourceId }) => findCohort(records, sourceId) !== cohort)
    .map(({ sourceId }) => TopicCohortRecord.make([sourceId], cohort))
}

/** Returns a test for the ids of deleted topics that have a survivor among the `existing` ones. */
export const makeSurvivorTest = (records: ControlRecords, existing: ReadonlyArray<MirroredTopic>) => {
  const identities = readIdentities(records)
  // Earlier releases stored no cohorts, so a recreated topic may be in the wrong one.
  const survivors = existing.filter(({ source }) => identities.get(source)?.size === 1)
  const cohorts = new Set(survivors.map(({ sourceId }) => findCohort(records, sourceId)))
  return (topicId: string): boolean => cohorts.has(findCohort(records, topicId))
}
