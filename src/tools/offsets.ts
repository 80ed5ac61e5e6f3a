/**
 * `onceover offsets`: translates an offset, or a group's committed offsets, from source to target or back. It reads the
 * offset map, so the flow need not be running. It writes only if the request asks for a commit.
 */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { type GroupPosition, NOT_STARTED, readGroupOffsets } from "../admin/groupOffsets.ts"
import { isGroupActiveError, alterGroupOffsets } from "../admin/groups.ts"
import { groupFilter, listConsumingGroups, makeGroupRefresh } from "../mirror/sync/selectGroups.ts"
import { type GroupOffset, syncGroups } from "../mirror/sync/groupSync.ts"
import { toPartitionCounts, toTopicLogs, reachableEnds, reachableStarts } from "../admin/listOffsets.ts"
import {
  maxPosition,
  resolveStartOffset,
  fetchResetPolicies,
  confirmPositions,
  fetchExactPositions
} from "../mirror/sync/sharePositions.ts"
import { findTopic } from "../admin/internalTopic.ts"
import type { MirroredTopic } from "../mirror/topics/selectTopics.ts"
import { FlowStopped } from "../mirror/errors.ts"
import { chooseGuarantee, refusalOf, noopHooks } from "../mirror/flow/bindings.ts"
import { connectFlow, type FlowClusters } from "../mirror/connect.ts"
import { floorRule } from "../mirror/flow/offsetTasks.ts"
import { HELD } from "../mirror/offsets/cutHolds.ts"
import type { Translation } from "../mirror/offsets/offsetMap.ts"
import { offsetsTopicName, openOffsetsTopic } from "../mirror/offsets/offsetsTopic.ts"
import { type TranslatedBack, Translator } from "../mirror/offsets/translator.ts"
import { groupsOfMirrors, ownGroups } from "../mirror/sync/internalGroups.ts"
import { readTopicMapping } from "../mirror/topics/readMapping.ts"
import { findTwoWayTopics } from "../mirror/topics/twoWayTopics.ts"
import { watchOtherWriters } from "../mirror/topics/sharedTargets.ts"
import { partitionName, partitionNameOf } from "../wire/partitionName.ts"
import { OtherDirection } from "../mirror/offsets/otherDirection.ts"
import type { OffsetRow } from "../mirror/sync/offsetRow.ts"
import { findFlow } from "../config/reverseFlow.ts"
import { selectDirections, selectFlows } from "./operate/selection.ts"
import { readTargetOnly, type TargetOnly } from "./targetOnly.ts"
import { openIdentityMap } from "../mirror/equal/equalFlow.ts"

export type { OffsetRow }

export interface Position {
  /** A source topic or, with `reverse`, a target topic. */
  readonly topic: string
  readonly partition: number
  /** The next offset to consume. Spark's -1 (latest) and -2 (earliest) translate to themselves. */
  readonly offset: number
}

export type OffsetsQuestion =
  | { readonly kind: "list"; readonly group: string | null }
  | Position & { readonly kind: "position"; readonly reverse: boolean }
  | { readonly kind: "checkpoint"; readonly positions: ReadonlyArray<Position>; readonly reverse: boolean }
  /** `reverse` translates the group's target offsets to the source. `commit` commits them if the group has no members. */
  | { readonly kind: "group"; readonly group: string; readonly reverse: boolean; readonly commit: boolean }
  /** The same for every group that `groups` selects. */
  | { readonly kind: "all-groups"; readonly reverse: boolean; readonly commit: boolean }

type PositionQuestion = Extract<OffsetsQuestion, { readonly kind: "position" | "checkpoint" }>

export interface OffsetsRequest {
  /** The flow's name, or null for the only enabled flow. For "all-groups", null means every enabled flow. */
  readonly flow: string | null
  readonly question: OffsetsQuestion
}

export interface OpenFlow {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly topics: ReadonlyArray<MirroredTopic>
  readonly translator: Translator
  /** The source groups that belong to onceover itself. */
  readonly own: ReadonlySet<string>
  readonly targetOnly: TargetOnly | null
}

/** Without a name, selects the only flow or the only enabled flow. */
const selectFlow = (config: ResolvedConfig, name: string | null): Effect.Effect<ResolvedFlow, FlowStopped> => {
  const names = config.flows.map((flow) => flow.name)
  const [only, another] = selectFlows(config, null)
  const found = name === null ? (another === undefined ? only : undefined) : findFlow(config, name)
  if (found !== undefined) return Effect.succeed(found)
  const what = name === null
    ? `the configuration has ${names.length} flows; name one with --flow: ${names.join(", ")}`
    : `there is no flow "${name}"; allowed: ${names.join(", ")}`
  return Effect.fail(new FlowStopped({ what }))
}

/** Reads the flow's guarantee, its control records, its topic mapping and onceover's own groups. */
const readFlowState = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const clusters = yield* connectFlow(config, flow)
  const choice = yield* chooseGuarantee(config, flow, clusters, { ...noopHooks, instance: "offsets" })
  if (choice.effective === null) return yield* new FlowStopped({ what: refusalOf(choice) })
  const { controlLog, topics } = yield* readTopicMapping(config, flow, clusters)
  const own = ownGroups(config, flow, controlLog.cached()).union(yield* groupsOfMirrors(clusters.target, topics))
  return { clusters, controlLog, guarantee: choice.effective, own, topics }
})

export const openFlow = (config: ResolvedConfig, name: string | null, mayLackSource = false) =>
  Effect.gen(function*() {
    const flow = yield* selectFlow(config, name)
    const targetOnly = mayLackSource ? yield* readTargetOnly(config, flow) : null
    const { clusters, controlLog, guarantee, own, topics } = targetOnly ?? (yield* readFlowState(config, flow))
    const topicName = offsetsTopicName(flow.name)
    const isStored = flow.equalOffsets === undefined
    if (isStored && (yield* findTopic(clusters.target, topicName)) === undefined) {
      return yield* new FlowStopped({
        what:
          `flow ${flow.name} has no offset map: "${flow.target}" has no topic ${topicName}. It is created when the flow runs, unless offset.map.enabled is false`
      })
    }
    const translator = new Translator({
      ...clusters,
      isSourceDown: targetOnly !== null,
      offsets: isStored
        ? yield* openOffsetsTopic(clusters.target, flow.name, clusters.sourceId)
        : openIdentityMap(clusters.target, clusters.sourceId, controlLog.read),
      other: new OtherDirection(targetOnly === null ? clusters.source : null, yield* Effect.scope),
      controlLog,
      rule: floorRule(flow.groupProtocol.value, guarantee),
      transactional: guarantee === "exactly-once",
      groupId: flow.groupId,
      topics: () => topics,
      findTwoWay: (mirrored) => findTwoWayTopics(config, flow, clusters, targetOnly === null ? mirrored : []),
      findSharedTargets: yield* watchOtherWriters(config, flow, clusters.target)
    })
    return { flow, clusters, own, topics, translator, targetOnly } satisfies OpenFlow
  })

const describeTranslation = (translation: Translation, position = 0) =>
  position < 0
    ? { offset: position, exact: true, reason: null }
    : translation.kind === "unknown"
    ? { offset: null, exact: false, reason: translation.reason }
    : { offset: translation.offset, exact: translation.kind === "at", reason: translation.kind === "at" ? null : EARLY }

/** The error for an unknown topic. If the name belongs to the other cluster, it suggests the right one. */
const unknownTopicError = ({ flow, topics }: OpenFlow, at: Position, reverse: boolean) => {
  const [name, topic] = [partitionNameOf(at), at.topic]
  const other = topics.find((one) => (reverse ? one.source : one.target) === topic && one.source !== one.target)
  if (reverse) {
    const hint = other === undefined ? "" : `; --reverse takes the topic on "${flow.target}": ${other.target}`
    return new FlowStopped({ what: `flow ${flow.name} has mirrored nothing into ${name}${hint}` })
  }
  const hint = other === undefined
    ? ""
    : `; the topic on "${flow.source}" is ${other.source}, and --reverse translates from ${topic} to it`
  return new FlowStopped({ what: `flow ${flow.name} does not mirror ${name}${hint}` })
}

const POSITION = { group: null, kind: null, committed: null, state: "" } as const
const EARLY = "the offset may be early: the offset map has no exact entry for some records"
const BEFORE_UNMAPPED = "the offset may be early: it is held before a target record that the offset map does not list"
const MISSES_RECORDS = "the target lacks some unread records: they precede the flow's start, or it has deleted them"

const translateOffsetBack = Effect.fnUntraced(function*(opened: OpenFlow, at: Position) {
  const { flow, translator } = opened
  const { offset, partition, topic } = at
  const back = yield* translator.translateBack(topic, partition, Math.max(0, offset))
  if (back === null) return yield* unknownTopicError(opened, at, true)
  const { exact, offset: sourceOffset, reason } = describeTranslation(back.translation, offset)
  const row: OffsetRow = {
    ...POSITION,
    flow: flow.name,
    sourceTopic: back.topic,
    sourcePartition: back.partition,
    sourceOffset,
    targetTopic: topic,
    targetPartition: partition,
    targetOffset: offset,
    exact,
    readAgain: sourceOffset === null ? 0 : translator.countRereadsBack(topic, partition, offset, sourceOffset),
    reason
  }
  return [row]
})

const translateOffset = Effect.fnUntraced(function*(opened: OpenFlow, at: Position) {
  const { flow, topics, translator } = opened
  const { offset, partition, topic } = at
  const found = topics.find((one) => one.source === topic && partition < one.partitions)
  if (found === undefined) return yield* unknownTopicError(opened, at, false)
  const misses = offset >= 0 && (yield* translator.missesRecords(found, partition, offset))
  return yield* Effect.forEach(
    translator.translate(found, partition, Math.max(0, offset)),
    Effect.fnUntraced(function*(to) {
      let result = describeTranslation(to.translation, offset)
      if (result.offset !== null && offset >= 0) {
        const held = yield* translator.holds.limit(to, 0, result.offset)
        const limit = yield* opened.targetOnly?.findUnmapped(found, at, to, held) ??
          Effect.succeed(held)
        if (limit < result.offset) {
          result = { exact: false, offset: limit, reason: limit < held ? BEFORE_UNMAPPED : HELD }
        }
      }
      const { exact, offset: targetOffset, reason } = result
      const row: OffsetRow = {
        ...POSITION,
        flow: flow.name,
        sourceTopic: topic,
        sourcePartition: partition,
        sourceOffset: offset,
        targetTopic: to.topic,
        targetPartition: to.partition,
        targetOffset,
        exact,
        readAgain: targetOffset === null
          ? 0
          : translator.countRereads(found, partition, offset, { ...to, offset: targetOffset }),
        reason
      }
      return markInexact(row, misses ? MISSES_RECORDS : null)
    })
  )
})

const markInexact = (row: OffsetRow, why: string | null): OffsetRow =>
  why === null ? row : { ...row, exact: false, reason: row.reason === null ? why : `${why}; ${row.reason}` }

const translatePositions = Effect.fnUntraced(function*(opened: OpenFlow, question: PositionQuestion) {
  const { clusters, targetOnly, topics, translator } = opened
  const { kind, reverse } = question
  yield* reverse ? translator.refreshBack : translator.refresh
  const cluster = reverse ? clusters.target : clusters.source
  if (opened.flow.reverses !== undefined) {
    yield* Effect.logWarning(`the topics were reversed, so the offsets are read as those of "${cluster.name}"`)
  }
  const logs = reverse ? toTopicLogs(toPartitionCounts(yield* translator.targets)) : topics
  const ends = targetOnly === null ? (yield* reachableEnds(cluster, logs, false)).found : null
  const translateOne = Effect.fnUntraced(function*(at: Position) {
    const end = ends?.get(partitionNameOf(at)) ?? Infinity
    const pastEnd = `${partitionNameOf(at)} on "${cluster.name}" ends at offset ${end}, before the requested offset`
    // Such a checkpoint is probably another cluster's, and its other offsets would skip records.
    if (at.offset > end && kind === "checkpoint") return yield* new FlowStopped({ what: pastEnd })
    const rows = yield* (reverse ? translateOffsetBack : translateOffset)(opened, at)
    return rows.map((row) => markInexact(row, at.offset > end ? pastEnd : null))
  })
  return (yield* Effect.forEach(listPositions(question), translateOne, { concurrency: CONCURRENCY })).flat()
})

const listPositions = (question: OffsetsQuestion): ReadonlyArray<Position> =>
  question.kind === "position" ? [question] : question.kind === "checkpoint" ? question.positions : []

const countRereads = ({ topics, translator }: OpenFlow, row: GroupOffset): number => {
  const topic = topics.find(({ source }) => source === row.topic)
  const { partition, position, targetCurrent, targetPartition, targetPosition, targetTopic } = row
  // A group with members on the target keeps its offsets. Records before a group's initial offset were never consumed.
  const moves = row.state !== "active" && !row.firstOffset
  if (topic === undefined || position === null || targetPosition === null || !moves) return 0
  // A group is never rewound.
  const offset = Math.max(targetPosition, targetCurrent ?? 0)
  return translator.countRereads(topic, partition, position, { topic: targetTopic, partition: targetPartition, offset })
}

/** `row.targetCurrent` was fetched before the commit. A commit only sets a missing offset or moves one forward. */
const committedAfter = ({ firstOffset, state, targetCurrent, targetPosition }: GroupOffset): number | null => {
  if (state !== "synced" || targetPosition === null) return targetCurrent
  return targetCurrent === null ? targetPosition : firstOffset ? targetCurrent : Math.max(targetCurrent, targetPosition)
}

export const toRow = (opened: OpenFlow, row: GroupOffset): OffsetRow => ({
  flow: opened.flow.name,
  group: row.group,
  kind: row.kind,
  sourceTopic: row.topic,
  sourcePartition: row.partition,
  sourceOffset: row.position,
  targetTopic: row.targetTopic,
  targetPartition: row.targetPartition,
  targetOffset: row.targetPosition,
  exact: row.exact,
  readAgain: countRereads(opened, row),
  committed: committedAfter(row),
  state: row.state,
  reason: row.reason
})

/** One pass of group sync, for one group or for all that the flow selects. */
export const syncSelectedGroups = Effect.fnUntraced(function*(opened: OpenFlow, only: string | null, write: boolean) {
  const { clusters, flow, own, topics, translator } = opened
  const matches = groupFilter(flow.offsets.groups, flow.offsets.groupsExclude, () => own)
  const sync = {
    ...clusters,
    translator,
    topics: () => topics,
    matches: (id: string) => only === null ? matches(id) : id === only,
    shown: true
  }
  const found = yield* makeGroupRefresh(sync)
  if (only !== null && found.groups.length === 0) {
    return yield* new FlowStopped({ what: `"${flow.source}" has no group ${only} that consumes topics` })
  }
  return { groups: found.groups, offsets: yield* syncGroups(sync, found, write) }
})

const translateGroups = (opened: OpenFlow, only: string | null, write: boolean) =>
  Effect.map(syncSelectedGroups(opened, only, write), ({ offsets }) => offsets.map((row) => toRow(opened, row)))

/** Fetches a group's offsets on the target, and its committed offsets on the source. */
const fetchGroupOffsets = ({ clusters: { source, target }, flow, topics, translator }: OpenFlow, group: string) =>
  Effect.gen(function*() {
    const logs = toTopicLogs(toPartitionCounts(yield* translator.targets))
    const listing = yield* makeGroupRefresh({ source: target, topics: () => logs, matches: (id) => id === group })
    const [found] = listing.groups
    if (found === undefined) {
      return yield* new FlowStopped({ what: `"${flow.target}" has no group ${group} that consumes topics` })
    }
    const { kind } = found
    const stored = yield* readGroupOffsets(target, group, kind, { requireStable: false })
    const onTarget = yield* fetchExactPositions(target, group, stored, listing.ends)
    const reset = (yield* fetchResetPolicies(target, kind === "share" ? [group] : [])).get(group)
    const starts = (yield* reachableStarts(target, logs)).found
    // The offset map is read after the offsets, so that it covers them.
    yield* translator.refreshBack
    const positions = [...onTarget].map(([name, at]) => {
      const firstOffset = at.offset === NOT_STARTED
      const position = firstOffset
        ? resolveStartOffset(reset, starts.get(name), listing.since.get(group)?.get(name))
        : at.offset
      return { ...at, firstOffset, position }
    })
    const current = yield* confirmPositions(source, group, yield* readGroupOffsets(source, group, kind))
    const ends = kind === "share" ? (yield* reachableEnds(source, topics, false)).found : new Map()
    const committed = (name: string): number | null => {
      const at = current.get(name)
      return at === undefined || at.offset === NOT_STARTED ? null : maxPosition(at, ends.get(name))
    }
    return { kind, positions, committed }
  })

/** The reverse translation of a group's offset in one target partition. */
interface ReverseOffset {
  readonly at: { readonly topic: string; readonly partition: number; readonly metadata: string }
  readonly firstOffset: boolean
  /** The group's target offset, or null if unknown. */
  readonly targetOffset: number | null
  readonly back: TranslatedBack
  readonly result: ReturnType<typeof describeTranslation>
}

/**
 * A source partition can map to several target topics, after a rename or through a routing transform. The group resumes
 * at the lowest of their source offsets. If one of them is unknown, so is the result.
 */
const findLowest = (candidates: ReadonlyArray<ReverseOffset>): ReverseOffset =>
  candidates.reduce((lowest, candidate) =>
    lowest.result.offset !== null &&
      (candidate.result.offset === null || candidate.result.offset < lowest.result.offset)
      ? candidate
      : lowest
  )

/** The reason for a row whose source offset comes from another target partition. */
const describeLowest = ({ at, result: { reason } }: ReverseOffset): string =>
  `determined by the group's offset in ${partitionName(at.topic, at.partition)}${reason === null ? "" : `: ${reason}`}`

/** Partitions that are translated at the same time. */
const CONCURRENCY = 8

const KEEPS_OFFSET =
  "the group keeps its source offset: it has not consumed all records before the flow's first offset, and those were not mirrored"

/** Failback: translates a group's target offsets to the source. */
const translateGroupBack = Effect.fnUntraced(function*(opened: OpenFlow, group: string, commit: boolean) {
  const { clusters: { source }, flow, translator } = opened
  const { committed: committedIn, kind, positions } = yield* fetchGroupOffsets(opened, group)
  const found = yield* Effect.forEach(positions, (at) => {
    const targetOffset = typeof at.position === "number" ? at.position : null
    return Effect.map(
      translator.translateBack(at.topic, at.partition, targetOffset ?? 0),
      (back): ReadonlyArray<ReverseOffset> => {
        if (back === null) return []
        const result = typeof at.position === "number"
          ? describeTranslation(back.translation)
          : { exact: false, offset: null, reason: at.position }
        return [{ at, firstOffset: at.firstOffset, targetOffset, back, result }]
      }
    )
  }, { concurrency: CONCURRENCY })
  const bySource = [...Map.groupBy(found.flat(), ({ back }) => partitionName(back.topic, back.partition))]
  const moves: Array<GroupPosition> = []
  const rows = bySource.flatMap(([name, all]) => {
    const lowest = findLowest(all)
    const { exact } = lowest.result
    const committed = committedIn(name)
    // Records before the flow's first offset exist only on the source.
    const keepsOffset = committed !== null && lowest.result.offset !== null && committed < lowest.back.began
    const offset = keepsOffset ? Math.max(committed, translator.starts.get(name) ?? 0) : lowest.result.offset
    const reached = committed !== null &&
      (all.every(({ firstOffset }) => firstOffset) || (offset !== null && committed >= offset))
    const { partition, topic } = lowest.back
    if (!reached && offset !== null) moves.push({ topic, partition, offset, metadata: lowest.at.metadata })
    const state = offset === null ? "unmapped" : "behind"
    return all.map(({ at, firstOffset, result, targetOffset }): OffsetRow => ({
      flow: flow.name,
      group,
      kind,
      sourceTopic: topic,
      sourcePartition: partition,
      sourceOffset: offset,
      targetTopic: at.topic,
      targetPartition: at.partition,
      targetOffset,
      exact,
      readAgain: targetOffset !== null && !firstOffset && offset !== null
        ? translator.countRereadsBack(at.topic, at.partition, targetOffset, Math.max(offset, committed ?? 0))
        : 0,
      committed,
      state: reached ? "synced" : targetOffset === null ? "unbegun" : state,
      reason: keepsOffset ? KEEPS_OFFSET : result.offset === offset ? result.reason : describeLowest(lowest)
    }))
  })
  const moved = commit ? yield* alterGroupOffsets(source, group, kind, moves) : new Map<string, never>()
  return rows.map((row): OffsetRow => {
    const error = moved.get(partitionName(row.sourceTopic, row.sourcePartition))
    if (error === undefined) return row
    if (error === null) return { ...row, committed: row.sourceOffset, state: "synced" }
    return isGroupActiveError(error)
      ? { ...row, readAgain: 0, state: "active", reason: `the group has members on "${flow.source}"` }
      : { ...row, state: "failed", reason: error.message }
  })
})

const translateAllGroupsBack = Effect.fnUntraced(function*(config: ResolvedConfig, opened: OpenFlow, commit: boolean) {
  const { clusters: { target }, flow, own, translator } = opened
  const mirrors = own.union(new Set(config.flows.map(({ groupId }) => groupId)))
  const matches = groupFilter(flow.offsets.groups, flow.offsets.groupsExclude, () => mirrors)
  const groups = yield* listConsumingGroups({ source: target, matches }, new Set((yield* translator.targets).keys()))
  return (yield* Effect.forEach(groups, ({ id }) => translateGroupBack(opened, id, commit))).flat()
})

const answer = (config: ResolvedConfig, flow: string, question: OffsetsQuestion) =>
  Effect.scoped(Effect.gen(function*() {
    const mayLackSource = listPositions(question).length > 0 && "reverse" in question && !question.reverse
    const opened = yield* openFlow(config, flow, mayLackSource)
    switch (question.kind) {
      case "list":
        return yield* translateGroups(opened, question.group, false)
      case "group":
        return question.reverse
          ? yield* translateGroupBack(opened, question.group, question.commit)
          : yield* translateGroups(opened, question.group, question.commit)
      case "all-groups":
        return question.reverse
          ? yield* translateAllGroupsBack(config, opened, question.commit)
          : yield* translateGroups(opened, null, question.commit)
      default:
        return yield* translatePositions(opened, question)
    }
  }))

/** Runs one request. Fails with a message for the operator. */
export const offsetsOf = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  { flow, question }: OffsetsRequest
): Effect.fn.Return<ReadonlyArray<OffsetRow>, { readonly message: string }> {
  const enabled = config.flows.filter((one) => one.enabled).map(({ name }) => name)
  const names = question.kind === "all-groups" && flow === null && enabled.length > 0
    ? enabled
    : [(yield* selectFlow(config, flow)).name]
  const positions = listPositions(question)
  const topics = positions.length === 0 ? undefined : positions.map(({ topic }) => topic)
  const directions = (yield* Effect.forEach(names, (name) => selectDirections(config, name, topics))).flat()
  const rows = (yield* Effect.forEach(directions, ({ name }) => answer(config, name, question))).flat()
  const [first] = directions
  if (rows.length === 0 && question.kind === "group" && first !== undefined) {
    // An empty result would let a failover continue as if the group had been moved.
    return yield* new FlowStopped({
      what: `group ${question.group} has no offsets on "${
        question.reverse ? first.target : first.source
      }" in the topics of flow ${first.name}: there is nothing to translate`
    })
  }
  if (question.kind !== "all-groups" || rows.length > 0) return rows
  return yield* new FlowStopped({
    what: `no group has offsets in the mirrored topics on the ${
      question.reverse ? "target" : "source"
    }: there is nothing to translate (check groups and groups.exclude)`
  })
})
