/** Translates groups' offsets from the target back to the source, for a failback without `reverse`. */
import { Effect } from "effect"
import { offsetModeOf } from "../../../config/offsetMode.ts"
import { NOT_STARTED, readGroupOffsets } from "../../../kafka/admin/groupOffsets.ts"
import { reachableEnds, reachableStarts, toPartitionCounts, toTopicLogs } from "../../../kafka/admin/listOffsets.ts"
import type { ResolvedConfig } from "../../../config/types.ts"
import { FlowStopped } from "../../errors.ts"
import { type ResumePoint, toUnknownPoint } from "../../guarantees/offsets/resume.ts"
import { resumeBack, type SourceResumePoint } from "../../guarantees/offsets/resumeBack.ts"
import { translateMetadata } from "../../tasks/sync/applicationMetadata.ts"
import { commitGroup, planCommit } from "../../tasks/sync/groupCommit.ts"
import type { OpenFlow } from "../../tasks/sync/groupPass.ts"
import type { OffsetRow } from "../../tasks/sync/offsetRow.ts"
import { groupFilter, listConsumingGroups, makeGroupRefresh } from "../../tasks/sync/selectGroups.ts"
import {
  confirmPositions,
  fetchExactPositions,
  fetchResetPolicies,
  maxPosition,
  resolveStartOffset
} from "../../tasks/sync/sharePositions.ts"
import { partitionName, partitionNameOf } from "../../../kafka/wire/partitionName.ts"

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
    const snapshot = yield* translator.readWithProgress
    const positions = [...onTarget].map(([name, at]) => {
      const firstOffset = at.offset === NOT_STARTED
      const position = firstOffset
        ? resolveStartOffset(reset, starts.get(name), listing.since.get(group)?.get(name))
        : at.offset
      return { ...at, firstOffset, position }
    })
    const current = yield* confirmPositions(source, group, yield* readGroupOffsets(source, group, kind))
    const ends = kind === "share" ? (yield* reachableEnds(source, topics, false)).found : new Map()
    const findCurrent = (name: string) => {
      const at = current.get(name)
      return at === undefined || at.offset === NOT_STARTED
        ? null
        : { offset: maxPosition(at, ends.get(name)), metadata: at.metadata }
    }
    return { group, kind, positions, snapshot, findCurrent }
  })

/** The reverse translation of a group's offset in one target partition. */
interface ReverseOffset {
  readonly at: { readonly topic: string; readonly partition: number; readonly metadata: string }
  readonly firstOffset: boolean
  /** The group's target offset, or null if unknown. */
  readonly targetOffset: number | null
  readonly back: SourceResumePoint
  readonly result: ResumePoint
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

type FetchedGroup = Effect.Success<ReturnType<typeof fetchGroupOffsets>>

/** Plans the commit in one source partition, with a row for each of its target partitions. Pure. */
const planPartition = (
  { flow }: OpenFlow,
  { findCurrent, group, kind, snapshot }: FetchedGroup,
  all: ReadonlyArray<ReverseOffset>,
  rewind: boolean
) => {
  const lowest = findLowest(all)
  const { began, partition, topic } = lowest.back
  const name = partitionName(topic, partition)
  const current = findCurrent(name)
  // Records before the flow's first offset exist only on the source.
  const keepsOffset = current !== null && lowest.result.offset !== null && current.offset < began
  const offset = keepsOffset ? Math.max(current.offset, snapshot.sourceStarts?.get(name) ?? 0) : lowest.result.offset
  const hasSameOffsets = offsetModeOf(flow).keepsOffsets && offset === lowest.targetOffset
  const { metadata } = keepsOffset && offset === current.offset
    ? current
    : translateMetadata(lowest.at.metadata, hasSameOffsets)
  const isUnbegun = all.every(({ firstOffset }) => firstOffset)
  // A later offset on the source is the group's own, from before the failover.
  const distance = current === null || offset === null ? 0 : current.offset - offset
  const ahead = rewind && distance > 0 ? { records: distance, writer: "unknown" as const } : null
  const { commit, state } = offset === null
    ? { commit: null, state: isUnbegun && current !== null ? "synced" : "unmapped" }
    : planCommit(rewind ? "rewind" : "forward", {
      kind,
      translated: { offset, metadata },
      current,
      ahead,
      firstOffset: isUnbegun
    })
  const rows = all.map(({ at, back, firstOffset, result, targetOffset }): OffsetRow => ({
    flow: flow.name,
    group,
    kind,
    sourceTopic: topic,
    sourcePartition: partition,
    sourceOffset: offset,
    targetTopic: at.topic,
    targetPartition: at.partition,
    targetOffset,
    exact: lowest.result.exact,
    readAgain: targetOffset !== null && !firstOffset && offset !== null
      ? back.countRereads(Math.max(offset, current?.offset ?? 0))
      : 0,
    committed: current?.offset ?? null,
    state: state !== "synced" && targetOffset === null ? "unbegun" : state,
    reason: keepsOffset ? KEEPS_OFFSET : result.offset === offset ? result.reason : describeLowest(lowest)
  }))
  return { rows, commits: commit === null ? [] : [{ topic, partition, ...commit }] }
}

/** `rewind`: the group has not consumed on the source since it left, so a reset on the target is carried back. */
export const translateGroupBack = Effect.fnUntraced(
  function*(opened: OpenFlow, group: string, commit: boolean, { rewind = false } = {}) {
    const { source } = opened.clusters
    const fetched = yield* fetchGroupOffsets(opened, group)
    const found = yield* Effect.forEach(fetched.positions, (at) => {
      const targetOffset = typeof at.position === "number" ? at.position : null
      return Effect.map(
        resumeBack(source, fetched.snapshot, at, targetOffset ?? 0),
        (back): ReadonlyArray<ReverseOffset> => {
          if (back === null) return []
          const result = typeof at.position === "number" ? back : toUnknownPoint(at.position)
          return [{ at, firstOffset: at.firstOffset, targetOffset, back, result }]
        }
      )
    }, { concurrency: CONCURRENCY })
    const bySource = Map.groupBy(found.flat(), ({ back }) => partitionNameOf(back))
    const plans = [...bySource.values()].map((all) => planPartition(opened, fetched, all, rewind))
    const offsets = commit ? plans.flatMap(({ commits }) => commits) : []
    const outcomes = yield* commitGroup(source, { id: group, kind: fetched.kind }, offsets)
    return plans.flatMap(({ rows }) => rows).map((row): OffsetRow => {
      const failure = outcomes.get(partitionName(row.sourceTopic, row.sourcePartition))
      if (failure === undefined || (failure?.state === "active" && row.state === "synced")) return row
      if (failure === null) return { ...row, committed: row.sourceOffset, state: "synced" }
      return { ...row, ...failure, readAgain: failure.state === "active" ? 0 : row.readAgain }
    })
  }
)

export const translateAllGroupsBack = Effect.fnUntraced(
  function*(config: ResolvedConfig, opened: OpenFlow, commit: boolean) {
    const { clusters: { target }, flow, own, translator } = opened
    const mirrors = own.union(new Set(config.flows.map(({ groupId }) => groupId)))
    const matches = groupFilter(flow.offsets.groups, flow.offsets.groupsExclude, () => mirrors)
    const groups = yield* listConsumingGroups({ source: target, matches }, new Set((yield* translator.targets).keys()))
    return (yield* Effect.forEach(groups, ({ id }) => translateGroupBack(opened, id, commit))).flat()
  }
)
