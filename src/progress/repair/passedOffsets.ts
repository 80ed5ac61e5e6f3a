/**
 * Reads, for each check of repair, which offsets the share group has passed. The result may lack some, which a later check finds.
 *
 * The group's start offset is the cheap source, but it lags, and stays before a record that a member has locked. The lag and the
 * share coordinator's state show more.
 */
import { Effect } from "effect"
import { findReplay } from "../../flow/state/replays.ts"
import { type EndOffsets, hasReachedLso, readEndOffsets } from "../../kafka/admin/endOffsets.ts"
import { type ShareStartOffset, shareStartOffsets } from "../../kafka/admin/groupOffsets.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { RepairPartitionState } from "./repairs.ts"
import { readPartitionProgress } from "../../share/shareGroupState.ts"
import { rangeSet, union } from "../../util/offsetRanges.ts"
import type { FlowGroup } from "./groupState.ts"

export interface PassedOffsetsReader extends Omit<FlowGroup, "mode"> {
  /** False if a record must not be fetched by offset while the group may still deliver it. */
  readonly mayOvertakeGroup: boolean
  /** By partition: what the previous check saw of the group and the log. */
  readonly lastPositions: Map<string, string>
  /** By partition: when a check first found that the group has acknowledged nothing of a replay. */
  readonly idleSince: Map<string, number>
}

/** `before` and `after` are the end offsets from before and after `start` was read. */
const readPassedInPartition = Effect.fnUntraced(function*(
  { groupId, lastPositions, source }: PassedOffsetsReader,
  start: ShareStartOffset,
  before: EndOffsets,
  after: EndOffsets
) {
  const name = partitionName(start.topic, start.partition)
  // A group without lag below the last stable offset has passed everything before that.
  const isCaughtUp = hasReachedLso(name, start.lag, before, after)
  const below = Math.max(start.startOffset, isCaughtUp ? before.stable.get(name) ?? 0 : 0)
  const passed = rangeSet([{ first: 0, last: below - 1 }])
  const high = before.high.get(name) ?? 0
  const position = `${start.topicId} ${start.startOffset} ${start.lag} ${high}`
  const isStalled = lastPositions.get(name) === position
  lastPositions.set(name, position)
  const passedAfterStart = high - start.startOffset - start.lag
  if (isCaughtUp || !isStalled || passedAfterStart <= 0) return passed
  // The log ends in offsets without records, or a member keeps records locked. Only the coordinator knows the offsets past those.
  return union(passed, (yield* readPartitionProgress(source, groupId, start, high)).ranges)
})

/** How long a replayed partition may go without any acknowledgement before its records are fetched by offset. */
const UNDELIVERED_MS = 10_000

/**
 * Returns the offsets of a replay that the group does not deliver, which count as passed. While a frozen process keeps its share session
 * open, the partition leader keeps the state from before the group was moved, until the partition's next record is acknowledged.
 */
const readUndeliveredReplay = Effect.fnUntraced(function*(
  { controlLog, idleSince }: PassedOffsetsReader,
  start: ShareStartOffset,
  { high, stable }: EndOffsets
) {
  const name = partitionName(start.topic, start.partition)
  const replay = findReplay(controlLog.cached(), start)
  const hasAcknowledged = start.lag >= 0 && start.lag < (high.get(name) ?? 0) - start.startOffset
  if (replay === null || replay.start === null || start.startOffset > replay.from || hasAcknowledged) return []
  const now = yield* nowMs
  if (!idleSince.has(name)) idleSince.set(name, now)
  return now - (idleSince.get(name) ?? now) < UNDELIVERED_MS
    ? []
    : rangeSet([{ first: 0, last: (stable.get(name) ?? 0) - 1 }])
})

/** Leaves out the partitions in which the group has passed nothing. */
export const readPartitionStates = Effect.fnUntraced(function*(
  reader: PassedOffsetsReader
): Effect.fn.Return<ReadonlyArray<RepairPartitionState>, WireError> {
  const { groupId, mayOvertakeGroup, readCommitted, source } = reader
  const topics = reader.topics()
  const selected = new Set(topics.map((topic) => topic.source))
  const readEnds = readEndOffsets(source, topics, { readCommitted })
  const before = yield* readEnds
  const starts = (yield* shareStartOffsets(source, groupId)).filter((at) =>
    selected.has(at.topic) && at.startOffset >= 0
  )
  if (starts.length === 0) return []
  const after = yield* readEnds
  const started = new Set(starts.map((at) => at.topic))
  const logStarts = yield* listReachableStartOffsets(source, topics.filter((topic) => started.has(topic.source)))
  const states: Array<RepairPartitionState> = []
  for (const start of starts) {
    const { partition, topic, topicId } = start
    const passed = union(
      yield* readPassedInPartition(reader, start, before, after),
      mayOvertakeGroup ? yield* readUndeliveredReplay(reader, start, before) : []
    )
    const logStart = logStarts.found.get(partitionName(topic, partition)) ?? null
    if (passed.length > 0) states.push({ topic, topicId, partition, passed, logStart })
  }
  return states
})
