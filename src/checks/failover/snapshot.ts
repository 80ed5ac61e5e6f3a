/**
 * One account of both clusters of a flow, as immutable data. assess.ts derives the findings from it. A part that could not be
 * read is unknown, with the reason, and a source that is down only makes more parts unknown.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { findUnequal, listBegun } from "../../integrity/equal/equalFlow.ts"
import { knownOr, observe, type Observed, observeFrom, toKnown, toUnknown } from "../../flow/findings/observed.ts"
import { type CompactedTopic, readCompactedTopics } from "../../sync/configs/tombstones.ts"
import { type ConfigComparison, readConfigs } from "./configs.ts"
import type { SnapshotContext } from "./context.ts"
import { type GroupInventory, listTopicsOf, type MovingOffsets, readGroupInventory } from "./groupInventory.ts"
import { readUnrecoverable, type UnrecoverableTopic } from "./debeziumRecovery.ts"
import { type MirrorDenials, readDenials } from "./denials.ts"
import type { FlowReader } from "./reader.ts"
import { type FailoverScope, isInScope } from "./scope.ts"
import { readStrandedTails, type StrandedTail } from "./stranded.ts"
import { type FlowTopic, isComparable, isPromoted, toNames, type TopicInventory } from "./topicInventory.ts"
import { previewTopicInventory, readTopicInventory } from "./readTopicInventory.ts"
import { type AccessSnapshot, readAccess } from "./access.ts"
import { readUnsafeConfigs, type UnsafeConfigs } from "../guards/internalTopics.ts"
import type { Finding } from "../../flow/findings/finding.ts"

/** The first part of a snapshot, which determines what the others cover. */
export interface TopicSnapshot {
  /** The path of the configuration file, for remedies. */
  readonly file: string
  readonly flow: ResolvedFlow
  readonly scope: FailoverScope
  readonly records: ControlRecords
  readonly inventory: TopicInventory
  /** The topics in scope that a failover would move. */
  readonly pending: ReadonlyArray<FlowTopic>
  /** The topics in scope that were promoted earlier. */
  readonly promoted: ReadonlyArray<FlowTopic>
}

export interface FailoverSnapshot extends TopicSnapshot {
  /** Why the source was not read, or null if it was. */
  readonly sourceOutage: string | null
  readonly groups: Observed<GroupInventory>
  readonly access: AccessSnapshot | null
  readonly denials: Observed<MirrorDenials | null>
  readonly configs: Observed<ConfigComparison>
  readonly compacted: Observed<ReadonlyArray<CompactedTopic>>
  readonly stranded: Observed<ReadonlyArray<StrandedTail>>
  /** The schema histories that Debezium could not recover on the target. */
  readonly unrecoverable: Observed<ReadonlyArray<UnrecoverableTopic>>
  /** Null before the flow or direction has run, because its start corrects or refuses them. */
  readonly internalTopics: Observed<UnsafeConfigs> | null
  /** With `offsets: equal`: the target partitions that do not have the source's offsets. */
  readonly unequal: Readonly<Record<"differing" | "padded", ReadonlyArray<Finding>>>
}

export const applyScope = (
  { file, flow, inventory, records }: Pick<TopicSnapshot, "file" | "flow" | "inventory" | "records">,
  scope: FailoverScope
): TopicSnapshot => {
  const inScope = inventory.topics.filter(({ source }) => isInScope(flow, scope, source))
  const wasPromoted = (topic: FlowTopic): boolean => scope.promoted?.has(topic.source) ?? isPromoted(topic)
  const pending = inScope.filter((topic) => !wasPromoted(topic))
  return { file, flow, scope, records, inventory, pending, promoted: inScope.filter(wasPromoted) }
}

export const readTopicSnapshot = Effect.fnUntraced(function*(reader: FlowReader, scope: FailoverScope) {
  const { config, controlLog, flow } = reader
  const records: ControlRecords = yield* controlLog.read
  if (scope.isOpening && reader.clusters.isKnown) {
    const opensTopics = [...scope.topics ?? []]
    const inventory = yield* previewTopicInventory(reader.clusters.value, opensTopics)
    return applyScope({ file: config.path, flow: { ...flow, opensTopics }, records, inventory }, scope)
  }
  return applyScope({ file: config.path, flow, records, inventory: yield* readTopicInventory(reader, records) }, scope)
})

export const listScopeTopics = ({ pending, promoted }: TopicSnapshot): ReadonlyArray<string> =>
  toNames([...pending, ...promoted]).toSorted()

export const movesAnything = ({ pending, scope }: TopicSnapshot): boolean => pending.length > 0 || scope.groups.size > 0

export const listMovingOffsets = ({ inventory, pending, scope }: TopicSnapshot): MovingOffsets => ({
  topics: new Set(toNames(pending.filter(isComparable))),
  groups: scope.groups,
  groupTopics: new Set(toNames(inventory.topics.filter((topic) => isComparable(topic) && !isPromoted(topic)))),
  isWholeFlow: scope.topics === null,
  compared: {
    groups: scope.groups.union(scope.movedGroups ?? new Set()),
    topics: new Set(toNames(inventory.topics.filter((topic) => isComparable(topic) && isPromoted(topic))))
  }
})

/** The topics that clients will use on the target: those that move, and those that the moving groups read. */
export const listUsedTopics = ({ inventory, pending, scope }: TopicSnapshot): ReadonlyArray<FlowTopic> => {
  if (scope.groups.size === 0) return pending
  // The source also hides a group's offsets in a topic that it hides.
  const mayBeRead = ({ onSource, source }: FlowTopic): boolean =>
    onSource === "hidden" || scope.readTopics?.has(source) === true
  return [...new Set([...pending, ...inventory.topics.filter((topic) => mayBeRead(topic) && !isPromoted(topic))])]
}

/** The topics that the moving groups read, and whose producers stay on the source. */
export const listStayingTopics = (snapshot: TopicSnapshot): ReadonlyArray<FlowTopic> => [
  ...new Set(listUsedTopics(snapshot)).difference(new Set(snapshot.pending))
]

const listReadingGroups = (inventory: FailoverSnapshot["groups"]): AccessSnapshot["groups"] => {
  const { groups, offsets } = knownOr(inventory, { groups: [], offsets: [] })
  const moving = new Set(offsets.map(({ group }) => group))
  return groups.filter(({ id }) => moving.has(id)).map((group) => ({ id: group.id, topics: listTopicsOf(group) }))
}

export const readUnequal = ({ clusters, flow, target }: FlowReader, snapshot: TopicSnapshot) => {
  const { records } = snapshot
  const partitions = listBegun(records, listUsedTopics(snapshot))
  return findUnequal(flow, target, Effect.succeed(records), partitions, clusters.isKnown)
}

/** Changes nothing. Fails only if the topics or the control records cannot be listed. */
export const readSnapshot = Effect.fnUntraced(function*(reader: FlowReader, scope: FailoverScope) {
  const { clusters } = reader
  const listed = yield* readTopicSnapshot(reader, scope)
  const groups = scope.isOpening ? toUnknown("no group moves") : yield* observeFrom(
    clusters,
    ({ source }) =>
      readGroupInventory(reader, source, listMovingOffsets(listed), scope.validatesCommits ? "validate" : false)
  )
  const topics = listUsedTopics(listed).filter(isComparable)
  const context: SnapshotContext = { ...reader, flow: listed.flow, records: listed.records, topics }
  const parts = yield* Effect.all(
    {
      configs: observeFrom(clusters, (both) => readConfigs(context, both)),
      compacted: observeFrom(
        clusters,
        (both) =>
          readCompactedTopics({ ...reader, clusters: both }, context.records, scope.areKeysCompared ? [] : topics)
      ),
      stranded: observeFrom(
        clusters,
        ({ source }) => readStrandedTails(source, listed.promoted.filter(isComparable), context.records)
      ),
      unrecoverable: scope.isOpening
        ? Effect.succeed(toUnknown("no client moves"))
        : observe(readUnrecoverable(reader.target, reader.flow, listed.pending, listed.promoted)),
      access: scope.isOpening ? Effect.succeed(null) : readAccess(reader, context, listReadingGroups(groups)),
      internalTopics: scope.isOpening || listed.records.size === 0
        ? Effect.succeed(null)
        : observe(readUnsafeConfigs(reader.targetAdmin, reader.flow)),
      unequal: readUnequal(reader, listed)
    },
    { concurrency: "unbounded" }
  )
  const denials = scope.isOpening
    ? toKnown(null)
    : yield* observeFrom(
      clusters,
      (both) => readDenials(reader, both, { ...listed, used: listUsedTopics(listed), access: parts.access, groups })
    )
  const snapshot: FailoverSnapshot = {
    ...listed,
    ...parts,
    groups,
    denials,
    sourceOutage: clusters.isKnown ? null : clusters.reason
  }
  return snapshot
})
