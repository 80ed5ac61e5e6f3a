/**
 * Computes lag from the source's end offsets and the group's offsets, so the work of other processes counts too.
 *
 * The same poll finds the source gaps that no lane would notice: all those of a share group, and those of a consumer's blocked
 * partitions. `observeLag` is the entry point. It reads the end offsets, and `updateLag` then reads the log start offsets and the
 * group, reports the gaps, and stores each partition's position and lag in the flow's state.
 */
import { Clock, Effect } from "effect"
import { nameBeforeRouting } from "../../mirror/transforms/routed.ts"
import type { ListArchived } from "../repair/repairs.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { between, type RangeSet, size, subtract, union } from "../../util/offsetRanges.ts"
import { pollEndOffsets, type EndOffsets } from "../../kafka/admin/endOffsets.ts"
import {
  listReachableHighWatermarks,
  listReachableStartOffsets,
  listRequested,
  type TopicLogs
} from "../../kafka/admin/listOffsets.ts"
import { type ProgressMap, readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { accountFor, type PartitionFacts } from "../../flow/account.ts"
import type { Cut } from "../../flow/state/cuts.ts"
import type { ListDone } from "../gaps/doneOffsets.ts"
import type { SourceMonitor } from "../gaps/sourceMonitor.ts"
import { findGap, type FoundGap, suggestsGap, toFoundGap } from "../gaps/sourceGaps.ts"
import { type FlowState, isLagStale, type PartitionState } from "../../flow/status/flowState.ts"
import { partitionName, partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"

export interface ProgressTracker extends SourceMonitor {
  readonly topics: () => ReadonlyArray<MirroredTopic>
  /** Called for each partition whose lag is known. */
  readonly onLag: (topic: string, partition: number, lag: number) => void
  /** The end of what the ledger has for a partition; 0 if it has nothing. */
  readonly doneEnd: (at: SourcePartition) => number
  /** Where the flow starts in a partition that it is mirroring; null if that is unknown. */
  readonly firstOffset?: (at: SourcePartition) => number | null
  /** Those of the promoted topics. The group never learns of the copies that were committed just as the source failed. */
  readonly listCuts?: () => ReadonlyArray<Cut>
  /** Whether a lane finds a gap of this topic by fetching at the committed offset, and commits past it. */
  readonly fetchesGaps?: (topic: string) => boolean
  /** How often a consumer commits. */
  readonly commitIntervalMs?: number
  /** All offsets that the ledger has for a partition. */
  readonly doneIn: (at: SourcePartition) => Effect.Effect<RangeSet, WireError>
  /** Replaces the ledger for a share group. It is read only if a gap is suspected, and is null if the flow has a ledger. */
  readonly readDone?: Effect.Effect<ListDone | null, WireError> | undefined
  /** Null if there is no reason to doubt a share group's progress. */
  readonly readArchived?: Effect.Effect<ListArchived | null, WireError> | undefined
}

type Offsets = ReadonlyMap<string, number>
type PolledTopic = MirroredTopic & TopicLogs

const listPolled = (topic: PolledTopic): ReadonlyArray<SourcePartition> =>
  listRequested(topic).map((partition) => ({ topic: topic.source, topicId: topic.sourceId, partition }))

/**
 * A consumer finds a gap when it fetches, but it does not fetch a blocked partition. The wait lets it commit what it has mirrored
 * before the block.
 */
const selectBlocked = (
  { commitIntervalMs = 0, fetchesGaps, state }: ProgressTracker,
  topics: ReadonlyArray<PolledTopic>,
  wallMs: number
): ReadonlyArray<PolledTopic> =>
  topics.filter(({ source }) => fetchesGaps?.(source) === true).map((topic) => ({
    ...topic,
    only: listPolled(topic).filter((at) => wallMs - (state.findBlock(at)?.sinceMs ?? wallMs) > 2 * commitIntervalMs)
      .map(({ partition }) => partition)
  }))

/** Reports offsets that the source deleted before the group had acknowledged or committed them. */
const reportGaps = Effect.fnUntraced(function*(
  parts: ProgressTracker,
  topics: ReadonlyArray<PolledTopic>,
  found: ProgressMap,
  starts: Offsets
) {
  const passed = topics.flatMap((topic) => {
    const only = listRequested(topic).filter((partition) => {
      const name = partitionName(topic.source, partition)
      const position = parts.checkedPositions.get(topic.source)?.[partition] ?? found.get(name)?.position
      return (position ?? Infinity) < (starts.get(name) ?? 0)
    })
    return only.length === 0 ? [] : [{ ...topic, only }]
  })
  if (passed.length === 0) return
  // The end offsets are read after the group's offsets, or a log that grew in between would appear to have lost records.
  const high = (yield* listReachableHighWatermarks(parts.cluster, passed)).found
  const readDone = yield* Effect.cached(parts.readDone ?? Effect.succeed(null))
  const gaps: Array<FoundGap> = []
  for (const at of passed.flatMap(listPolled)) {
    const name = partitionNameOf(at)
    const logStart = starts.get(name) ?? 0
    const highWatermark = high.get(name)
    const group = found.get(name)
    if (highWatermark === undefined) continue
    const checked = parts.checkedPositions.get(at.topic)?.[at.partition]
    const evidence = {
      position: checked ?? group?.position ?? logStart,
      logStart,
      done: union(yield* parts.doneIn(at), parts.state.acknowledgedIn(name)),
      rejected: parts.state.partitions.get(name)?.rejectedOffsets,
      shareGroup: parts.mode === "share" && checked === undefined
        ? { lag: group?.lag ?? null, highWatermark }
        : undefined
    }
    const listDone = parts.mode === "share" && suggestsGap(evidence) ? yield* readDone : null
    const gap = yield* findGap(parts, at, { ...evidence, done: union(evidence.done, listDone?.(at) ?? []) })
    if (gap !== null) gaps.push(toFoundGap(gap))
  }
  yield* parts.onGaps(gaps)
})

/** The group has passed the `archived` offsets, which are below its position `passed`, but they still wait. */
const withArchived = (facts: PartitionFacts, passed: number, archived: RangeSet): PartitionFacts =>
  archived[0] === undefined ? facts : {
    ...facts,
    position: archived[0].first,
    done: subtract(union(facts.done ?? [], between(0, passed)), archived),
    shareLag: (facts.shareLag ?? Infinity) + size(archived)
  }

/** Whether the group has moved since the previous poll, in either direction. The first poll counts as a move. */
const hasMoved = (before: PartitionState, facts: PartitionFacts, mirrored: RangeSet, lag: number): boolean => {
  if (before.lag === null) return true
  const processed = facts.end - lag - (before.end - before.lag)
  // The lag also shrinks when the source deletes waiting records. Kafka Streams deletes processed ones just as fast.
  const deleted = between(before.position ?? facts.logStart, facts.logStart)
  return processed < 0 || processed > size(subtract(deleted, union(mirrored, facts.done ?? [])))
}

/**
 * `mirrored` is the ledger's offsets. A share group's start offset is stale, and a process knows only its own acknowledgements, so
 * only the ledger gives every process the same position. It lists records before they are acknowledged, so the lag limits it.
 */
const storeAccount = (state: PartitionState, facts: PartitionFacts, mirrored: RangeSet, polledAtMs: number): void => {
  const { held, lag, position, waiting } = accountFor(facts)
  if (lag === 0 || hasMoved(state, facts, mirrored, lag)) {
    state.advancedAtMs = polledAtMs
    // The first poll cannot know for how long these records have waited.
    state.isLagUntimed = lag > 0 && state.lag === null
  }
  state.polledAtMs = polledAtMs
  state.end = facts.end
  state.lag = lag
  state.held = size(held)
  state.position = lag === 0 ? position : Math.min(subtract(waiting, mirrored)[0]?.first ?? Infinity, facts.end - lag)
}

/** What one poll has found in a partition. An offset is undefined if its request has failed. */
export interface PolledPartition {
  readonly at: SourcePartition
  readonly end: number
  readonly highWatermark: number | undefined
  readonly logStart: number | undefined
  /** Undefined until the group has an offset. */
  readonly group: ReturnType<ProgressMap["get"]>
}

const toFacts = (
  parts: ProgressTracker,
  { at, end, group, highWatermark, logStart = 0 }: PolledPartition,
  cut: Cut | undefined
): PartitionFacts => ({
  position: Math.max(
    group?.position ?? (end > logStart ? parts.firstOffset?.(at) : null) ?? 0,
    cut?.topicId === at.topicId ? cut.sourceOffsets[at.partition] ?? 0 : 0
  ),
  logStart,
  end,
  highWatermark,
  done: group && parts.state.acknowledgedIn(partitionNameOf(at)),
  shareLag: group?.lag
})

export interface GapWatch {
  /** The group's position now, including this process's acknowledgements. */
  readonly position: number
  /** The partition's entry in `checkedPositions`. */
  readonly previous: number | undefined
  /** Whether this poll has reported the topic's gaps. */
  readonly isWatched: boolean
}

/** Chooses the offset from which the next poll searches a share group's partition for a gap. Undefined: it is not known yet. */
export const chooseCheckedPosition = (
  parts: Pick<ProgressTracker, "doneEnd" | "firstOffset"> & { readonly state: Pick<FlowState, "acknowledgedFrom"> },
  { at, group, logStart }: PolledPartition,
  { isWatched, position, previous }: GapWatch
): number | undefined => {
  if (group !== undefined) {
    if (isWatched || group.lag === 0) return position
    // An unwatched topic keeps its position, so that its gap is found if it is mirrored again.
    return previous ?? parts.state.acknowledgedFrom(partitionNameOf(at), group.position)
  }
  if (previous !== undefined || logStart === undefined || parts.doneEnd(at) !== 0) return previous
  // The group reports no position before its first acknowledgement, and may be past a gap by the next check.
  const first = parts.firstOffset?.(at) ?? null
  return first === null ? undefined : Math.max(first, logStart)
}

const updateLag = Effect.fnUntraced(function*(
  parts: ProgressTracker,
  topics: ReadonlyArray<PolledTopic>,
  ends: EndOffsets
): Effect.fn.Return<void, WireError> {
  const { checkedPositions, cluster, groupId, mode } = parts
  const starts = (yield* listReachableStartOffsets(cluster, topics)).found
  const found = yield* readGroupProgress(mode, cluster, groupId, topics)
  const watched = new Set(topics.filter(({ source }) => parts.gapRules?.isWatched(source) ?? true))
  const unfetched = mode === "share" ? [...watched] : selectBlocked(parts, [...watched], yield* Clock.currentTimeMillis)
  yield* reportGaps(parts, unfetched, found, starts)
  const listArchived = yield* parts.readArchived ?? Effect.succeed(null)
  const polledAtMs = yield* Clock.currentTimeMillis
  const cuts = new Map(parts.listCuts?.().map((cut) => [cut.topic, cut]))
  // Skip topics that were removed during the requests, or their lag gauge would never be cleared.
  const now = new Map(parts.topics().map(({ source, sourceId }) => [source, sourceId]))
  for (const topic of topics.filter(({ source, sourceId }) => now.get(source) === sourceId)) {
    const checked = checkedPositions.getOrInsert(topic.source, [])
    for (const at of listPolled(topic)) {
      const name = partitionNameOf(at)
      const end = ends.stable.get(name)
      if (end === undefined) continue
      const polled = { at, end, highWatermark: ends.high.get(name), logStart: starts.get(name), group: found.get(name) }
      const state = parts.state.partition(at.topic, at.partition, nameBeforeRouting(topic))
      const facts = toFacts(parts, polled, cuts.get(at.topic))
      const { position } = accountFor(facts)
      const archived = polled.group === undefined
        ? []
        : listArchived?.(at, { position, logStart: facts.logStart }) ?? []
      storeAccount(state, withArchived(facts, position, archived), yield* parts.doneIn(at), polledAtMs)
      parts.onLag(at.topic, at.partition, (state.lag ?? 0) + state.held)
      if (mode !== "share") continue
      const next = chooseCheckedPosition(parts, polled, {
        position,
        previous: checked[at.partition],
        isWatched: watched.has(topic)
      })
      if (next !== undefined) checked[at.partition] = next
      if (polled.group !== undefined) parts.state.forgetAcknowledged(name, polled.group.position)
    }
  }
})

/** While its end offset stays, such a partition can get neither lag nor a gap. */
const isCaughtUp = ({ checkedPositions, mode, state }: ProgressTracker, name: string, end: number): boolean => {
  const at = state.partitions.get(name)
  return at?.lag === 0 && at.position === end &&
    (mode !== "share" || checkedPositions.get(at.topic)?.[at.partition] === end)
}

/**
 * Updates position and lag in the flow's state and metrics, for every partition that has a leader. Returns the end offsets. With
 * those of the previous call as `before`, it leaves the partitions that are still caught up out of all requests but one.
 */
export const observeLag = Effect.fnUntraced(function*(
  parts: ProgressTracker,
  before: EndOffsets | null = null
): Effect.fn.Return<EndOffsets | null, WireError> {
  const { cluster, committed, state } = parts
  const topics = parts.topics()
  if (topics.length === 0) return null
  const maySkip = (name: string, end: number) => isCaughtUp(parts, name, end)
  const { active, ends, quiet } = yield* pollEndOffsets(cluster, topics, { before, committed }, maySkip)
  const polledAtMs = yield* Clock.currentTimeMillis
  for (const name of quiet) {
    const at = state.partitions.get(name)
    if (at?.lag !== 0) continue
    // Only a stale partition has lost its gauge.
    if (isLagStale(at, polledAtMs)) parts.onLag(at.topic, at.partition, 0)
    at.polledAtMs = polledAtMs
    at.advancedAtMs = polledAtMs
  }
  if (parts.onEnds !== undefined) yield* parts.onEnds(ends)
  if (active.length > 0) yield* updateLag(parts, active, ends)
  return ends
})
