/** Computes lag from the source's end offsets and the group's offsets, so the work of other processes counts too. */
import { Clock, Effect } from "effect"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { type RangeSet, union } from "../../../util/offsetRanges.ts"
import { pollEndOffsets, readEndOffsets, type EndOffsets } from "../../../kafka/admin/endOffsets.ts"
import { listRequested, reachableEnds, reachableStarts, type TopicLogs } from "../../../kafka/admin/listOffsets.ts"
import { type ProgressMap, readGroupProgress } from "../../../kafka/admin/groupProgress.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { describeNotReplayed } from "../commandRecords/replays.ts"
import type { GapRules } from "./gapRules.ts"
import { isPurged } from "./purges.ts"
import { type FoundGap, type GapWatch, toFoundGap } from "./sourceGaps.ts"
import type { Log } from "../../../util/log.ts"
import { type FlowState, isLagStale } from "../../status/flowState.ts"
import { type EndOffsetSample, toTruncationGap, type Truncation, type TruncationWatch } from "./truncation.ts"
import {
  partitionName,
  partitionNameOf,
  partitionNames,
  type SourcePartition
} from "../../../kafka/wire/partitionName.ts"

/** What watches a flow's source for as long as the flow runs. */
export interface SourceMonitor {
  readonly cluster: Cluster
  readonly groupId: string
  readonly mode: "share" | "consumer"
  /** The flow reads with read_committed, so a partition ends at its last stable offset. */
  readonly committed: boolean
  readonly state: FlowState
  /** Used in share mode only. */
  readonly gaps: GapWatch
  /** Completes once the gaps are stored. */
  readonly onGaps: (gaps: ReadonlyArray<FoundGap>) => Effect.Effect<void, WireError>
  readonly gapRules?: GapRules
  /** The offsets that a replay mirrors again although the target has them. Their deletion loses nothing. */
  readonly mirroredBefore?: (at: SourcePartition) => RangeSet
  /** Null if the consumer detects truncation itself. */
  readonly truncations: TruncationWatch | null
  /** Receives the end offsets of each `observeLag`. */
  readonly onEnds?: (ends: EndOffsets) => Effect.Effect<void>
  readonly log: Log
}

export interface ProgressTracker extends SourceMonitor {
  readonly topics: () => ReadonlyArray<MirroredTopic>
  /** Called for each partition whose lag is known. */
  readonly onLag: (topic: string, partition: number, lag: number) => void
  /** The end of what the ledger has for a partition; 0 if it has nothing. */
  readonly doneEnd: (at: SourcePartition) => number
  /** Where the flow starts in a partition that it is mirroring; null if that is unknown. */
  readonly firstOffset?: (at: SourcePartition) => number | null
  /** Whether a lane finds a gap of this topic by fetching at the committed offset, and commits past it. */
  readonly fetchesGaps?: (topic: string) => boolean
  /** All offsets that the ledger has for a partition. */
  readonly doneIn: (at: SourcePartition) => Effect.Effect<RangeSet, WireError>
}

/** A share group's start offset can be stale on the broker, so this adds what this process has acknowledged since. */
export const addOwnAcknowledgements = (state: FlowState, found: ProgressMap): ProgressMap =>
  new Map([...found].map(([name, at]) => [name, { ...at, position: state.acknowledgedFrom(name, at.position) }]))

export const progressOf = (
  parts: ProgressTracker,
  topics: ReadonlyArray<MirroredTopic>
): Effect.Effect<ProgressMap, WireError> => readGroupProgress(parts.mode, parts.cluster, parts.groupId, topics)

export const endsOf = (parts: ProgressTracker): Effect.Effect<EndOffsets, WireError> =>
  readEndOffsets(parts.cluster, parts.topics(), parts.committed)

type Offsets = ReadonlyMap<string, number>
type PolledTopic = MirroredTopic & TopicLogs

const listPolled = (topic: PolledTopic): ReadonlyArray<SourcePartition> =>
  listRequested(topic).map((partition) => ({ topic: topic.source, topicId: topic.sourceId, partition }))

/** Share mode: reports offsets that the source deleted before the group had acknowledged them. */
const reportGaps = Effect.fnUntraced(function*(
  parts: ProgressTracker,
  topics: ReadonlyArray<PolledTopic>,
  found: ProgressMap,
  starts: Offsets
) {
  const passed = topics.filter(({ partitions, source }) =>
    partitionNames(source, partitions).some((name) =>
      (parts.gaps.position(name) ?? found.get(name)?.position ?? Infinity) < (starts.get(name) ?? 0)
    )
  )
  if (passed.length === 0) return
  // The end offsets are read after the group's offsets, or a log that grew in between would appear to have lost records.
  const high = (yield* reachableEnds(parts.cluster, passed, false)).found
  const gaps: Array<FoundGap> = []
  for (const at of passed.flatMap(listPolled)) {
    const name = partitionNameOf(at)
    const [logStart, highWatermark, progress] = [starts.get(name), high.get(name), found.get(name)]
    if (logStart === undefined || highWatermark === undefined) continue
    const done = union(yield* parts.doneIn(at), parts.gapRules?.listAccounted(at) ?? [])
    const acknowledged = union(parts.state.acknowledgedIn(name), done)
    const { lag: left = null, position: groupStart = null } = progress ?? {}
    const { rejectedOffsets } = parts.state.partitions.get(name) ?? {}
    const sample = { ...at, groupStart, left, logStart, highWatermark, rejectedOffsets }
    const gap = parts.gaps.check({ ...sample, acknowledged })
    if (gap === null || (yield* isPurged(parts.cluster, gap))) continue
    const lost = parts.gaps.check({ ...sample, acknowledged: union(acknowledged, parts.mirroredBefore?.(at) ?? []) })
    if (lost === null) parts.log("warn", describeNotReplayed(name, gap.from, gap.to))
    else gaps.push(toFoundGap({ ...at, ...lost }))
  }
  yield* parts.onGaps(gaps)
})

/** Reports logs that were truncated. */
const reportTruncations = Effect.fnUntraced(function*(
  { cluster, doneEnd, onGaps, truncations }: ProgressTracker,
  topics: ReadonlyArray<PolledTopic>,
  { epochs, high }: EndOffsets,
  found: ProgressMap
): Effect.fn.Return<void, WireError> {
  if (truncations === null) return
  const positionOf = (end: EndOffsetSample): number =>
    Math.max(found.get(partitionNameOf(end))?.position ?? 0, doneEnd(end))
  const ends = topics.flatMap(listPolled).map((at): EndOffsetSample => ({
    ...at,
    highWatermark: high.get(partitionNameOf(at)) ?? -1,
    leaderEpoch: epochs.get(partitionNameOf(at)) ?? -1
  })).filter(({ highWatermark }) => highWatermark >= 0)
  const toGap = (cut: Truncation): FoundGap =>
    toTruncationGap(cut, topics.find(({ source }) => source === cut.topic)?.sourceId ?? "")
  yield* onGaps((yield* truncations.check(ends)).map(toGap))
  const above = ends.filter((end) => positionOf(end) > end.highWatermark)
  if (above.length === 0) return
  // Read the end offsets again: the group may simply have advanced past the ones read earlier.
  const names = new Set(above.map(({ topic }) => topic))
  const again = yield* reachableEnds(cluster, topics.filter(({ source }) => names.has(source)), false)
  for (const end of above) {
    const highWatermark = again.found.get(partitionNameOf(end))
    const cut = highWatermark === undefined
      ? null
      : yield* truncations.above({ ...end, highWatermark }, positionOf(end))
    if (cut !== null) yield* onGaps([toGap(cut)])
  }
})

/**
 * A topic may have been recreated with fewer partitions since the last topic refresh. A broker takes almost half a minute to
 * describe a share group's offsets if the request names a partition that does not exist.
 */
const dropMissingPartitions = (topic: PolledTopic, ends: Offsets): PolledTopic => ({
  ...topic,
  partitions: partitionNames(topic.source, topic.partitions).findLastIndex((name) => ends.has(name)) + 1
})

const updateLag = Effect.fnUntraced(function*(
  parts: ProgressTracker,
  topics: ReadonlyArray<PolledTopic>,
  both: EndOffsets
): Effect.fn.Return<void, WireError> {
  const { high, stable: ends } = both
  const starts = (yield* reachableStarts(parts.cluster, topics)).found
  const found = yield* progressOf(parts, topics.map((topic) => dropMissingPartitions(topic, high)))
  const share = parts.mode === "share"
  const watched = new Set(topics.filter(({ source }) => parts.gapRules?.isWatched(source) ?? true))
  yield* reportTruncations(parts, [...watched], both, found)
  if (share) yield* reportGaps(parts, [...watched], found, starts)
  const progress = share ? addOwnAcknowledgements(parts.state, found) : found
  const polledAtMs = yield* Clock.currentTimeMillis
  // Skip topics that were removed during the requests, or their lag gauge would never be cleared.
  const now = new Map(parts.topics().map(({ source, sourceId }) => [source, sourceId]))
  for (const topic of topics) {
    if (now.get(topic.source) !== topic.sourceId) continue
    for (const partition of listRequested(topic)) {
      const name = partitionName(topic.source, partition)
      const end = ends.get(name)
      if (end === undefined) continue
      // Deleted offsets do not count as lag.
      const known = progress.get(name)
      const position = Math.max(known?.position ?? 0, starts.get(name) ?? 0)
      const state = parts.state.partition(topic.source, partition, topic.target)
      const unstable = Math.max(0, (high.get(name) ?? end) - end)
      const left = known === undefined || known.lag === null ? Infinity : Math.max(0, known.lag - unstable)
      const processed = state.end - (state.lag ?? Infinity)
      state.polledAtMs = polledAtMs
      state.end = end
      state.lag = Math.min(Math.max(0, end - position), left)
      state.position = state.lag === 0 ? Math.max(position, end) : position
      if (state.lag === 0 || end - state.lag !== processed) state.advancedAtMs = polledAtMs
      if (share && known !== undefined) {
        // An unwatched topic keeps its position, so that its gap is found if it is mirrored again.
        const isChecked = watched.has(topic) || known.lag === 0
        parts.gaps.advance(
          topic.source,
          partition,
          isChecked ? state.position : parts.gaps.position(name) ?? known.position
        )
        parts.state.forgetAcknowledged(name, found.get(name)?.position ?? 0)
      } else if (share && starts.has(name) && parts.gaps.position(name) === null) {
        // The group reports no position before its first acknowledgement, and may be past a gap by the next check.
        const at = { topic: topic.source, topicId: topic.sourceId, partition }
        const first = parts.doneEnd(at) > 0 ? null : parts.firstOffset?.(at) ?? null
        if (first !== null) parts.gaps.advance(topic.source, partition, Math.max(first, position))
      }
      parts.onLag(topic.source, partition, state.lag)
    }
  }
})

/** While its end offset stays, such a partition can get neither lag nor a gap. */
const isCaughtUp = ({ gaps, mode, state }: ProgressTracker, name: string, end: number): boolean => {
  const at = state.partitions.get(name)
  return at?.lag === 0 && at.position === end && (mode !== "share" || gaps.position(name) === end)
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
