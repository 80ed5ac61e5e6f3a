/**
 * With prefixed flows both ways, a group on east reads `west.orders`, and must resume in `orders` when it fails over to west. That
 * offset is its origin offset. Only the flow from west can translate it, and that flow's offset map is on east. So its leader keeps
 * the translations on west, in one group of its own for each application's group, where `promote --force` finds them.
 *
 * They are not committed under the application's id before a failover, because west may have its own group of that name.
 */
import { Clock, Effect, Option, Schema } from "effect"
import { isSameNode } from "../../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { fetchOffsetsOfGroups, type GroupKind, type GroupPosition } from "../../kafka/admin/groupOffsets.ts"
import { type Group, listAllGroups, listReachableGroups } from "../../kafka/admin/groups.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import { skipAvoidedBrokers } from "../../kafka/wire/avoidedBrokers.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { findSourceStart, toSourcePartition } from "../../offsets/snapshot.ts"
import { controlTopicName } from "../../flow/control/controlLog.ts"
import type { ControlTask } from "../../flow/control/tasks.ts"
import { mayMirrorTopic, mayWriteTo, writesRenamedCopy } from "../../topics/topology.ts"
import { commitGroup } from "./groupCommit.ts"
import { GROUP_CONCURRENCY } from "./groupPositions.ts"
import { translateGroupsBack, type TranslatingFlow } from "./groupsBack.ts"
import { groupFilter, KEPT_GROUP_PREFIX } from "./selectGroups.ts"
import { firstOffsetToMirror } from "../../flow/state/starts.ts"
import { type Finding, makeTaskFailure } from "../../flow/findings/finding.ts"

/** A group's offset in an original topic. */
export interface OriginOffset extends TopicPartition {
  readonly group: string
  readonly kind: GroupKind
  /** The topic that the group reads. */
  readonly copy: string
  /** Null if it is unknown. */
  readonly offset: number | null
  /** Why the offset is unknown or makes the group read records again. Null if it is exact. */
  readonly reason: string | null
}

/** A group with its offsets in all topics. */
export type PositionedGroup = Group & { readonly positions: ReadonlyArray<GroupPosition> | null }

export const ORIGIN_TASK = "origin-offsets"

/** The commit metadata of a kept offset. It is a stored format. */
const KeptMetadata = Schema.fromJsonString(
  Schema.Struct({
    kind: Schema.Literals(["consumer", "share"]),
    copy: Schema.String,
    atMs: Schema.Number,
    isExact: Schema.Boolean
  })
)
const encodeMetadata = Schema.encodeSync(KeptMetadata)
const decodeMetadata = Schema.decodeUnknownOption(KeptMetadata)

const APPROXIMATE = "its offset could not be translated exactly"

/** `flow` is the one whose groups would fail over. Every file gives it the same alias, because that is its topics' prefix. */
export const toKeptPrefix = ({ sourceAlias }: ResolvedFlow): string => `${KEPT_GROUP_PREFIX}${sourceAlias}:`

/** The flows of the file that run in the other direction. A reverse flow keeps topic names, and so has no copies. */
export const listOppositeFlows = (config: ResolvedConfig, flow: ResolvedFlow): ReadonlyArray<ResolvedFlow> =>
  config.flows.filter(({ reverses, source, target }) =>
    isSameNode(config, source, flow.target) && isSameNode(config, target, flow.source) &&
    (reverses ?? flow.reverses) === undefined
  )

/** Whether the flow's target has this topic of its own, and the file mirrors it to the flow's source. */
const isOriginalOnTarget = (config: ResolvedConfig, flow: ResolvedFlow, topic: string): boolean =>
  listOppositeFlows(config, flow).some((other) => mayMirrorTopic(config, other, topic)) &&
  !mayWriteTo(config, flow, topic)

/**
 * Whether the group runs on the other cluster, and has its offsets in the copies only from group sync. `hasOriginOffsets`: it
 * has offsets in the originals. Kafka does not show whether a share group has ever had members.
 */
export const isOnlySynced = (
  { empty, kind, positions, protocolType }: PositionedGroup,
  isCopy: (topic: string) => boolean,
  hasOriginOffsets: boolean
): boolean =>
  hasOriginOffsets && empty !== false && (kind === "share" || protocolType === "") &&
  (positions ?? []).every(({ topic }) => isCopy(topic))

/**
 * Whether a group of the flow's target belongs to an application that runs there. With flows both ways, such an application reads
 * the copies beside the originals. `onSource` is the source's group of that id, which group sync may have created.
 */
export const runsOnTarget = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  group: PositionedGroup,
  onSource: PositionedGroup | undefined
): boolean => {
  const opposite = listOppositeFlows(config, flow)
  if (opposite.length === 0) return false
  const hasOriginOffsets = group.positions?.some(({ topic }) => isOriginalOnTarget(config, flow, topic)) === true
  if (onSource === undefined) return hasOriginOffsets || (group.kind === "consumer" && group.protocolType !== "")
  const isCopy = (topic: string): boolean => opposite.some((other) => writesRenamedCopy(config, other, topic))
  return isOnlySynced(onSource, isCopy, hasOriginOffsets)
}

/** `opened` is the flow that has written the copies, and `groups` are on its target. Changes nothing. */
export const translateOrigins = Effect.fnUntraced(
  function*(config: ResolvedConfig, opened: TranslatingFlow, groups: ReadonlyArray<PositionedGroup>) {
    const rows = yield* translateGroupsBack(opened, new Set(groups.map(({ id }) => id)), { commit: false })
    const byGroup = Map.groupBy(rows, ({ group }) => group)
    const topics = new Map(opened.topics.map((topic) => [topic.target, topic]))
    const { latest } = opened.translator
    return groups.flatMap(({ id: group, kind, positions }) => {
      const mapped = (byGroup.get(group) ?? []).map((row): OriginOffset => ({
        group,
        kind,
        copy: row.targetTopic,
        topic: row.sourceTopic,
        partition: row.sourcePartition,
        offset: row.sourceOffset,
        reason: row.sourceOffset !== null && row.exact && row.readAgain === 0 ? null : row.reason ?? APPROXIMATE
      }))
      // The group has read nothing in a partition that has no copies yet.
      const unbegun = (positions ?? []).flatMap(({ partition, topic: copy }): ReadonlyArray<OriginOffset> => {
        const topic = topics.get(copy)
        if (topic === undefined || partition >= topic.partitions) return []
        if (latest === null || latest.origins.has(partitionNameOf({ topic: copy, partition }))) return []
        const flowStart = firstOffsetToMirror(latest.records, "earliest", toSourcePartition({ topic, partition }))
        const offset = Math.max(flowStart ?? 0, findSourceStart(latest, { topic, partition }) ?? 0)
        return [{ group, kind, copy, topic: topic.source, partition, offset, reason: null }]
      })
      return [...mapped, ...unbegun].filter(({ copy }) => writesRenamedCopy(config, opened.flow, copy))
    })
  }
)

/** The offsets that are kept on the target of `flow` for the groups of its source, each with the time of its translation. */
export const readKeptOffsets = Effect.fnUntraced(function*(target: Cluster, flow: ResolvedFlow) {
  const prefix = toKeptPrefix(flow)
  const kept = [...(yield* listAllGroups(target)).values()].filter(({ id }) => id.startsWith(prefix))
  const offsets: Array<OriginOffset & { readonly atMs: number }> = []
  for (const [id, positions] of yield* fetchOffsetsOfGroups(target, kept, false)) {
    if ("_tag" in positions) return yield* Effect.fail(positions)
    for (const { metadata, offset, partition, topic } of positions.values()) {
      const stored = Option.getOrUndefined(decodeMetadata(metadata))
      if (stored === undefined) continue
      const { isExact, ...rest } = stored
      offsets.push({
        ...rest,
        group: id.slice(prefix.length),
        topic,
        partition,
        offset,
        reason: isExact ? null : APPROXIMATE
      })
    }
  }
  return offsets
})

/** The groups of the flow's target that read its copies there. */
const listReaders = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  { clusters: { source, target }, flow, topics }: TranslatingFlow,
  isSelected: (group: string) => boolean
) {
  const copied = topics.filter((topic) => writesRenamedCopy(config, flow, topic.target))
  const copies = new Set(copied.map((one) => one.target))
  const originals = new Set(copied.map((one) => one.source))
  if (copies.size === 0) return []
  const selected = [...(yield* listReachableGroups(target)).groups.values()].filter(({ id }) => isSelected(id))
  const listPositions = (found: Effect.Success<ReturnType<typeof fetchOffsetsOfGroups>>, id: string) => {
    const positions = found.get(id)
    return positions === undefined || "_tag" in positions ? [] : [...positions.values()]
  }
  const onTarget = yield* fetchOffsetsOfGroups(target, selected, false)
  const readers = selected.map((group) => ({ ...group, positions: listPositions(onTarget, group.id) }))
    .filter(({ positions }) => positions.some(({ topic }) => copies.has(topic)))
  if (readers.length === 0) return []
  const { groups: onSource } = yield* listReachableGroups(source)
  const fetched = yield* fetchOffsetsOfGroups(source, readers.flatMap(({ id }) => onSource.get(id) ?? []), false)
  return readers.filter((group) =>
    !isOnlySynced(
      group,
      (topic) => copies.has(topic),
      listPositions(fetched, group.id).some(({ topic }) => originals.has(topic))
    )
  )
})

/** Commits at every pass, which keeps the offsets from expiring and shows how old they are. Returns the problems. */
const keepOffsets = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  opened: TranslatingFlow,
  prefix: string,
  opposite: ReadonlyArray<ResolvedFlow>
): Effect.fn.Return<ReadonlyArray<Finding>, WireError> {
  const { clusters: { source }, flow } = opened
  const filters = opposite.map(({ offsets }) => groupFilter(offsets.groups, offsets.groupsExclude, () => new Set()))
  const atMs = yield* Clock.currentTimeMillis
  const readers = yield* listReaders(config, opened, (id) => filters.some((isSelected) => isSelected(id)))
  const translated = readers.length === 0 ? [] : yield* translateOrigins(config, opened, readers)
  const keep = Effect.fnUntraced(function*([group, offsets]: readonly [string, ReadonlyArray<OriginOffset>]) {
    const commits = offsets.flatMap(({ copy, kind, offset, partition, reason, topic }) =>
      offset === null
        ? []
        : [{ topic, partition, offset, metadata: encodeMetadata({ kind, copy, atMs, isExact: reason === null }) }]
    )
    const outcomes = yield* commitGroup(source, { id: prefix + group, kind: "consumer" }, commits)
    const failedCommit = outcomes.values().find((failure) => failure !== null)
    const untranslated = offsets.find(({ offset }) => offset === null)
    const reason = (failedCommit ?? untranslated)?.reason
    if (reason === undefined) return []
    const message = `the offsets of group ${group} on "${flow.target}" are not kept on "${flow.source}": ${reason}`
    return [makeTaskFailure(flow.name, message)]
  })
  const byGroup = Map.groupBy(translated, ({ group }) => group)
  return (yield* Effect.forEach(byGroup, keep, { concurrency: GROUP_CONCURRENCY })).flat()
})

/** Empty unless the file has a flow that syncs the groups of this flow's target to its source. */
export const makeOriginTasks = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  open: () => TranslatingFlow
): ReadonlyArray<ControlTask> => {
  const opposite = listOppositeFlows(config, flow).filter(({ offsets }) => offsets.syncGroups)
  if (opposite.length === 0 || (flow.replicationPolicy === "identity" && flow.topicMapping.size === 0)) return []
  const pass = Effect.gen(function*() {
    const opened = open()
    // Another file may run a flow that this one has disabled.
    const inUse = yield* Effect.filter(opposite, ({ enabled, name }) =>
      enabled
        ? Effect.succeed(true)
        : Effect.map(findTopic(opened.clusters.source, controlTopicName(name)), (topic) => topic !== undefined))
    const problems = yield* Effect.forEach(
      Map.groupBy(inUse, toKeptPrefix),
      (flows) => keepOffsets(config, opened, ...flows)
    )
    return { changed: 0, findings: problems.flat() }
  }).pipe(skipAvoidedBrokers)
  return [{
    name: ORIGIN_TASK,
    intervalMs: Math.min(...opposite.map(({ offsets }) => offsets.syncGroupsIntervalMs)),
    pass
  }]
}
