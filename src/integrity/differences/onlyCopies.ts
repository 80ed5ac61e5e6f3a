/**
 * Finds the target topics that have the only copy of some records. The flow neither shortens their retention nor deletes them.
 *
 * The control records show each cause. When the topic refresh finds a new one, it stores the target topic's end offsets. The topic
 * is an ordinary copy again once its log starts have passed those. Records that the source's own retention has deleted are no
 * cause, because the source's owner has decided that.
 *
 * The causes are:
 * - The source topic was recreated, or its log was truncated.
 * - With equal offsets, a partition has diverged from its source.
 * - Clients have written to the target topic after a cut, or before an operator gave it to the flow with `resume --pass-over`.
 * - An earlier flow has found one of these, and this flow has inherited the topic.
 */
import { Effect } from "effect"
import { listCutsWithRecords } from "../../flow/state/cuts.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { toTopicState } from "../../flow/state/topicStates.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listReachableHighWatermarks, listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { partitionNames } from "../../kafka/wire/partitionName.ts"
import { isTopicId, wasRecreated } from "../../kafka/wire/topicId.ts"
import { listOtherRoutes } from "../../mirror/transforms/routed.ts"
import { INHERITED_CAUSE, listGivenTargets, planOnlyCopy } from "../../flow/state/ownership.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listStoredRoutes } from "../../flow/state/routes.ts"
import { listStoredGaps, type StoredGap } from "../../flow/state/storedGaps.ts"
import { readEqualLogs } from "../../flow/state/equalLogs.ts"
import type { TargetRef } from "../../flow/state/topicRecords.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

/** "lost": the source had the records. "written": clients have written them on the target. */
export type OnlyCopyKind = "lost" | "written"

/** Checks the source's logs now, and returns the topics that have no truncation which the flow has yet to store. */
export type SelectIntact = (topics: ReadonlyArray<MirroredTopic>) => Effect.Effect<ReadonlyArray<MirroredTopic>>

/** Followed by the id of a deleted source topic, it is the key of a cause. */
const DELETED_TOPIC = "topic "

interface OnlyCopyCause {
  readonly kind: OnlyCopyKind
  /** Stored, to distinguish a new cause from those that the stored end offsets cover. */
  readonly key: string
  /** The id of the target topic that it applies to. Empty: any. */
  readonly targetId: string
}

/** The gaps in which the source has lost the end of a log, as in an unclean election or a restore from a backup. */
export const listTruncations = (records: ControlRecords): ReadonlyArray<StoredGap> =>
  listStoredGaps(records).filter(({ kind }) => kind === "truncated" || kind === "rewound")

/** A source topic in which the flow has found a truncation since this wall-clock time, with translated or with equal offsets. */
export const findTruncatedSince = (records: ControlRecords, sinceMs: number): string | undefined =>
  listTruncations(records).find(({ foundAtMs }) => foundAtMs > sinceMs)?.topic ??
    readEqualLogs(records).listDiverged().find(({ truncatedAtMs = -Infinity }) => truncatedAtMs > sinceMs)?.topic

/** By target topic, for those that have a cause. Pure. */
const listCauses = (records: ControlRecords, topics: ReadonlyArray<MirroredTopic>) => {
  const written = Map.groupBy(listStoredRoutes(records, ["target", "routed"]), ({ target }) => target)
  const truncations = Map.groupBy(listTruncations(records), ({ topic }) => topic)
  const diverged = Map.groupBy(readEqualLogs(records).listDiverged(), ({ target }) => target)
  const cuts = Map.groupBy(listCutsWithRecords(records), ({ target }) => target)
  const given = Map.groupBy(listGivenTargets(records), ({ name }) => name)
  const history = readHistory(records)
  const listOfTarget = (name: string, routes: ReadonlyArray<MirroredTopic>): ReadonlyArray<OnlyCopyCause> => {
    // `reverse` has paired the topics before the direction stores a route.
    const opened = routes.flatMap(({ source }) => history.topic(source).opened ?? [])
      .map(({ targetId, topicId }) => ({ sourceId: topicId, targetId }))
    const stored = [...written.get(name) ?? [], ...opened]
    const former = stored.filter(({ sourceId }) =>
      isTopicId(sourceId) && routes.every((one) => one.sourceId !== sourceId)
    )
    const truncated = routes.flatMap(({ source, sourceId }) =>
      truncations.get(source)?.filter(({ topicId }) => topicId === sourceId) ?? []
    )
    const known = history.targetName(name).onlyCopy
    // The deleted topic's route is missing if the control topic was emptied while a process still knew it.
    const routed = new Set(stored.map(({ sourceId }) => DELETED_TOPIC + sourceId))
    const remembered = (known?.causes ?? []).filter((key) =>
      key === INHERITED_CAUSE || (key.startsWith(DELETED_TOPIC) && !routed.has(key))
    )
    return [
      ...remembered.map((key) => ({ kind: "lost", key, targetId: known?.id ?? "" } as const)),
      ...former.map(({ sourceId, targetId }) => ({ kind: "lost", key: DELETED_TOPIC + sourceId, targetId } as const)),
      ...truncated.map(({ from, partition, to, topicId }) => ({
        kind: "lost",
        key: `log ${topicId} ${partition} ${from} ${to}`,
        targetId: ""
      } as const)),
      ...(diverged.get(name) ?? []).map(({ offset, partition, targetId, truncatedAtMs }) => ({
        kind: truncatedAtMs === undefined ? "written" : "lost",
        key: `diverged ${partition} ${offset}`,
        targetId
      } as const)),
      ...(cuts.get(name) ?? []).map((
        { targetId, version }
      ) => ({ kind: "written", key: `cut ${version}`, targetId } as const)),
      ...(given.get(name) ?? []).map(({ id }) => ({ kind: "written", key: "pass-over", targetId: id } as const))
    ]
  }
  const byTarget = Map.groupBy([...topics, ...listOtherRoutes(topics)], ({ target }) => target)
  return new Map(
    byTarget.entries().map(([name, routes]) => [name, listOfTarget(name, routes)] as const)
      .filter(([, causes]) => causes.length > 0)
  )
}

const selectCurrent = (causes: ReadonlyArray<OnlyCopyCause> = [], { id }: TargetRef) =>
  causes.filter(({ targetId }) => !wasRecreated(targetId, id))

/** Null unless the stored end offsets cover all of the causes. */
const findStoredEnds = (records: ControlRecords, { id, name }: TargetRef, causes: ReadonlyArray<OnlyCopyCause>) => {
  const stored = readHistory(records).targetName(name).onlyCopy
  if (stored === undefined || wasRecreated(stored.id, id)) return null
  const covered = new Set(stored.causes)
  return causes.every(({ key }) => covered.has(key)) ? stored.ends : null
}

/** Returns a function that gives a topic's end offsets by partition, with Infinity for one that has no leader. */
const readEnds = (target: Cluster, topics: ReadonlyArray<TopicMetadata>) =>
  Effect.map(
    listReachableHighWatermarks(
      target,
      topics.map(({ name, partitions }) => ({ source: name, partitions: partitions.length }))
    ),
    ({ found }) => ({ name, partitions }: TopicMetadata) =>
      partitionNames(name, partitions.length).map((at) => found.get(at) ?? Infinity)
  )

/**
 * The records that store the end offsets for the new causes. `onTarget` has the target topics that exist. Sends no request unless a
 * cause is new.
 */
export const planOnlyCopyRecords = Effect.fnUntraced(function*(
  target: Cluster,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>,
  onTarget: ReadonlyMap<string, TopicMetadata>
) {
  const { stateOf } = readCommands(records)
  // The clients of a promoted topic are still writing.
  const unpromoted = topics.filter(({ source }) => toTopicState(stateOf(source)) !== "promoted")
  const due = [...listCauses(records, unpromoted)].flatMap(([name, all]) => {
    const copy = onTarget.get(name)
    const causes = copy === undefined ? [] : selectCurrent(all, copy)
    return copy === undefined || causes.length === 0 || findStoredEnds(records, copy, causes) ? [] : [{ copy, causes }]
  })
  if (due.length === 0) return []
  const endsOf = yield* readEnds(target, due.map(({ copy }) => copy))
  return due.flatMap(({ causes, copy }): ReadonlyArray<ControlRecord> => {
    const ends = endsOf(copy)
    return ends.includes(Infinity) ? [] : [planOnlyCopy(copy, causes.map(({ key }) => key), ends)]
  })
})

/**
 * By target topic: why it has, or may have, records that the source lacks. `topics` must have all source topics of each target topic.
 * Sends no request for an ordinary copy.
 */
export const findOnlyCopies = Effect.fnUntraced(function*(
  target: Cluster,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
) {
  const all = listCauses(records, topics)
  const found = new Map<string, OnlyCopyKind>()
  if (all.size === 0) return found
  const copies = yield* findTopics(target, all.keys())
  const starts = (yield* listReachableStartOffsets(target, copies)).found
  const endsOf = yield* readEnds(target, [...copies.values()])
  for (const [name, copy] of copies) {
    const causes = selectCurrent(all.get(name), copy)
    const ends = causes.length === 0 ? [] : findStoredEnds(records, copy, causes) ?? endsOf(copy)
    if (partitionNames(name, ends.length).some((at, n) => (starts.get(at) ?? 0) < (ends[n] ?? 0))) {
      found.set(name, causes.some(({ kind }) => kind === "lost") ? "lost" : "written")
    }
  }
  return found
})
