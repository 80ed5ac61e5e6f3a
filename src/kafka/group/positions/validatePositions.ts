/** Validates positions after a leader change (KIP-320) or an OFFSET_OUT_OF_RANGE error. */
import { Effect } from "effect"
import { offsetForLeaderEpoch } from "../../wire/messages/offsetForLeaderEpoch.ts"
import { EARLIEST, LATEST } from "../../wire/messages/listOffsets.ts"
import { TOPIC_ACL_VERSION } from "../../admin/epochEnds.ts"
import { nowMs } from "../../wire/retry.ts"
import {
  withPartitionErrors,
  listLeaderOffsets,
  onPartitionCode,
  type States,
  forEachLeader
} from "./leaderRequests.ts"
import { GapError, type GapKind } from "../errors.ts"
import type { WireError } from "../../wire/errors.ts"
import { backOff, moveTo, type ConsumedPartition, clearBackoff, stop } from "../partitionState.ts"
import { isCurrent, skipGap, type GroupConsumerState } from "../consumerState.ts"
import { partitionName, type TopicPartition } from "../../wire/partitionName.ts"
import { wasRecreated } from "../../wire/topicId.ts"

// Diagnoses OFFSET_OUT_OF_RANGE from the log's start and end offsets. Pure.
//
// - Below the log start offset: the records were deleted ("expired"). Holes from compaction or markers never cause this error.
// - Past the log end offset: the log was truncated or the topic recreated. With on.source.gap: continue, reading resumes at the
//   log start offset, because none of the current records is known to be mirrored and duplicates lose nothing. If leader
//   epochs reveal the exact truncation point, validation finds it first.
// - Within the log: the log changed between the two responses, so fetch again.

export interface OffsetBounds {
  /** The log start offset. */
  readonly start: number
  /** The log end offset (exclusive). */
  readonly end: number
}

const makeGap = (at: TopicPartition, kind: GapKind, from: number, to: number): GapError =>
  new GapError({ kind, topic: at.topic, partition: at.partition, from, to, count: Math.abs(to - from) })

/** Returns null if the position is within the log. */
export const diagnoseOutOfRange = (at: TopicPartition, position: number, log: OffsetBounds): GapError | null => {
  if (position < log.start) return makeGap(at, "expired", position, log.start)
  if (position > log.end) return makeGap(at, "beyond", position, log.start)
  return null
}

/** Detects truncation from an OffsetForLeaderEpoch response. Returns null if the position is still valid. */
export const detectTruncation = (
  at: TopicPartition,
  position: number,
  response: { readonly leaderEpoch: number; readonly endOffset: number }
): GapError | null =>
  // Negative values mean that the epoch's records have expired. The next fetch shows whether the position is out of range.
  response.endOffset < 0 || response.leaderEpoch < 0 || response.endOffset >= position
    ? null
    : makeGap(at, "truncated", position, response.endOffset)

/**
 * Checks that a gap is not an artifact of old metadata. ListOffsets and OffsetForLeaderEpoch use topic names, so a response may
 * describe a recreated topic, and a deposed leader's log is shorter than its successor's. The partition then backs off, which
 * refreshes its metadata.
 */
const confirmGap = Effect.fnUntraced(function*(
  shared: GroupConsumerState,
  state: ConsumedPartition,
  gap: GapError
): Effect.fn.Return<boolean, WireError> {
  if (gap.kind !== "expired") yield* shared.cluster.confirmBrokers
  const found = (yield* shared.cluster.topics([state.topic])).get(state.topic)
  const epoch = found?.partitions.find(({ partition }) => partition === state.partition)?.leaderEpoch ?? -1
  const isSameTopic = found !== undefined && !wasRecreated(state.topicId, found.id)
  if (isSameTopic && epoch <= state.leaderEpoch) return true
  backOff(state, yield* nowMs, `${state.key} ${isSameTopic ? "has a new leader" : "is being recreated on the source"}`)
  return false
})

const handleGap = Effect.fnUntraced(
  function*(shared: GroupConsumerState, state: ConsumedPartition, gap: GapError, epoch: number) {
    const { stage } = state
    if (!(yield* confirmGap(shared, state, gap))) return
    const next = yield* shared.resolveGap(gap)
    if (state.stage !== stage || !isCurrent(shared, state)) return
    clearBackoff(state)
    if (next === null) stop(state, gap)
    else skipGap(shared, state, gap, { next, epoch })
  }
)

/** Checks that the last record before each position has not been truncated. */
export const validate = (shared: GroupConsumerState, states: States): Effect.Effect<void> => {
  const toValidate = states.filter((state) => state.positionEpoch >= 0 && state.leaderEpoch >= 0)
  for (const state of states) if (!toValidate.includes(state)) moveTo(state, "ready")
  return forEachLeader(
    shared,
    toValidate,
    Effect.fnUntraced(function*(leader, byTopic, group) {
      const topics = byTopic.map(([topic, led]) => ({
        topic,
        partitions: led.map((state) => ({
          partition: state.partition,
          currentLeaderEpoch: state.leaderEpoch,
          leaderEpoch: state.positionEpoch
        }))
      }))
      const response = yield* shared.cluster.request(
        leader,
        offsetForLeaderEpoch,
        { replicaId: -1, topics },
        { minVersion: TOPIC_ACL_VERSION }
      ).pipe(Effect.catchTag("UnsupportedError", () => Effect.succeed(null)))
      const now = yield* nowMs
      if (response === null) {
        for (const state of group) if (state.stage === "validate") moveTo(state, "ready")
        return
      }
      for (const topic of response.topics) {
        for (const part of topic.partitions) {
          const state = shared.partitions.get(partitionName(topic.topic, part.partition))
          if (state === undefined || state.stage !== "validate") continue
          if (part.errorCode !== 0) {
            onPartitionCode(shared, state, "OffsetForLeaderEpoch", part.errorCode, now)
            continue
          }
          const gap = detectTruncation(state, state.position, part)
          if (gap === null) moveTo(state, "ready")
          else yield* handleGap(shared, state, gap, part.leaderEpoch)
        }
      }
    })
  )
}

/** Resolves positions that are out of range or belong to a deleted topic. */
export const resolveOutOfRange = (shared: GroupConsumerState, states: States): Effect.Effect<void> =>
  Effect.gen(function*() {
    const starts = yield* listLeaderOffsets(shared, states, EARLIEST, false)
    const ends = yield* listLeaderOffsets(shared, states, LATEST, false)
    for (const state of states) {
      const first = starts.get(state.key)
      const last = ends.get(state.key)
      if (first === undefined || last === undefined || state.stage !== "range" || !isCurrent(shared, state)) continue
      state.logStart = first
      const gap = state.recreated
        ? makeGap(state, "recreated", state.position, first)
        : diagnoseOutOfRange(state, state.position, { start: first, end: last })
      if (gap !== null) yield* handleGap(shared, state, gap, -1)
      else {
        clearBackoff(state)
        moveTo(state, "ready")
      }
    }
  }).pipe((effect) => withPartitionErrors(shared, states, effect))
