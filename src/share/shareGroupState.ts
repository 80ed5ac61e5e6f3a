/**
 * Determines which offsets a share group has passed (acknowledged, rejected or archived), including those past the start
 * offset. The flow's ledger imports them when it is created, or after the flow has run without it.
 *
 * The result is exact if the principal may call ReadShareGroupState (CLUSTER_ACTION). Otherwise it is derived from the start
 * offset and the lag: exact if the lag is zero or nothing past the start offset is passed, else a lower bound.
 */
import { Effect } from "effect"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { brokerError, type WireError } from "../kafka/wire/errors.ts"
import { findCoordinator } from "../kafka/wire/messages/findCoordinator.ts"
import { readShareGroupState } from "../kafka/wire/messages/readShareGroupState.ts"
import { partitionName, type SourcePartition } from "../kafka/wire/partitionName.ts"
import { type RangeSet, rangeSet } from "../util/offsetRanges.ts"
import { isRetriable } from "../kafka/wire/retry.ts"
import { type ShareStartOffset, shareStartOffsets } from "../kafka/admin/groupOffsets.ts"
import { poll } from "../kafka/wire/poll.ts"

export interface PassedOffsets extends SourcePartition {
  /** Never includes an offset that the group may still deliver. */
  readonly ranges: RangeSet
  /** How many more offsets are passed than `ranges` lists; which ones is unknown. null: the broker reports no lag. */
  readonly beyond: number | null
}

const SHARE_KEY = 2
/**
 * Kafka's delivery states acknowledged, archiving and archived. Any other state may still lead to a delivery, such as that of
 * KIP-1289 for an acknowledgement in an open transaction.
 */
const PASSED_STATES: ReadonlySet<number> = new Set([2, 3, 4])

/** Reads the share coordinator's state. Returns null if the request is denied or not supported. */
const readCoordinatorState = (
  cluster: Cluster,
  groupId: string,
  at: ShareStartOffset
): Effect.Effect<RangeSet | null, WireError> =>
  cluster.retrying(Effect.gen(function*() {
    const { leaderEpoch, partition, topicId } = at
    const failed = (api: string, code: number, detail: string | null) => {
      const error = brokerError(api, code, `group ${groupId}, ${partitionName(at.topic, partition)}`, detail)
      return isRetriable(error) ? Effect.fail(error) : Effect.succeed(null)
    }
    const key = `${groupId}:${topicId}:${partition}`
    const { coordinators } = yield* cluster.request(
      { kind: "any" },
      findCoordinator,
      { keyType: SHARE_KEY, coordinatorKeys: [key] },
      { minVersion: 6 }
    )
    const found = coordinators.find((one) => one.key === key)
    if (found === undefined) return null
    if (found.errorCode !== 0) return yield* failed("FindCoordinator", found.errorCode, found.errorMessage)
    const response = yield* cluster.request({ kind: "broker", id: found.nodeId }, readShareGroupState, {
      groupId,
      topics: [{ topicId, partitions: [{ partition, leaderEpoch }] }]
    })
    const state = response.results[0]?.partitions[0]
    if (state === undefined) return null
    if (state.errorCode !== 0) return yield* failed("ReadShareGroupState", state.errorCode, state.errorMessage)
    const passed = state.stateBatches.filter(({ deliveryState }) => PASSED_STATES.has(deliveryState))
    return rangeSet([
      { first: 0, last: state.startOffset - 1 },
      ...passed.map(({ firstOffset, lastOffset }) => ({ first: firstOffset, last: lastOffset }))
    ])
  })).pipe(Effect.catchTag("UnsupportedError", () => Effect.succeed(null)))

/**
 * Derives the passed offsets from the start offset and lag. The high watermark `end` must have been read first. Otherwise
 * records appended in between would count as passed.
 */
const estimateFromLag = (
  { lag, partition, startOffset, topic, topicId }: ShareStartOffset,
  end: number
): PassedOffsets => {
  const at = { topic, topicId, partition }
  if (lag === 0) return { ...at, ranges: rangeSet([{ first: 0, last: Math.max(end, startOffset) - 1 }]), beyond: 0 }
  const ranges = rangeSet([{ first: 0, last: startOffset - 1 }])
  // Records appended after `end` was read count as lag, so the estimate can only be too low.
  return { ...at, ranges, beyond: lag < 0 ? null : Math.max(0, end - startOffset - lag) }
}

/**
 * The passed offsets of one partition. `end` is its high watermark, read before `at` so that newer records do not count as
 * passed.
 */
export const readPartitionProgress = Effect.fnUntraced(function*(
  cluster: Cluster,
  groupId: string,
  at: ShareStartOffset,
  end: number
): Effect.fn.Return<PassedOffsets, WireError> {
  const known = estimateFromLag(at, end)
  if (at.lag === 0) return known
  const exact = yield* readCoordinatorState(cluster, groupId, at)
  return exact === null ? known : { ...known, ranges: exact, beyond: 0 }
})

/** Longer than a share coordinator failover takes. */
const FAILOVER_MS = 30_000
const POLL_INTERVAL_MS = 500
const CONCURRENCY = 8

/**
 * True if a start offset of -1 may not mean "share partition not initialized". A broker also reports -1, with epoch 0 and no
 * error, while the share coordinator is unavailable.
 */
export const mayBeUnavailable = ({ leaderEpoch, startOffset }: ShareStartOffset): boolean =>
  startOffset < 0 && leaderEpoch <= 0

/**
 * Repeats a request until every start offset of -1 among those that `of` selects can be trusted: either the share coordinator
 * confirms it, or it has been reported for longer than a coordinator failover takes.
 */
export const retryUntilConfirmed = Effect.fnUntraced(function*<A>(
  cluster: Cluster,
  groupId: string,
  request: Effect.Effect<A, WireError>,
  of: (found: A) => ReadonlyArray<ShareStartOffset>
): Effect.fn.Return<A, WireError> {
  const confirm = (found: A) =>
    Effect.forEach(
      of(found).filter(mayBeUnavailable),
      (at) => readCoordinatorState(cluster, groupId, at),
      { concurrency: CONCURRENCY }
    ).pipe(Effect.map((states) => ({ found, states })))
  const last = yield* poll(Effect.flatMap(request, confirm), {
    intervalMs: POLL_INTERVAL_MS,
    timeoutMs: FAILOVER_MS,
    until: ({ states }) => states.every((ranges) => ranges?.length === 0)
  })
  return last.found
})

/**
 * The passed offsets of every initialized partition of `topics`. `ends` holds high watermarks by "topic-partition". Read
 * them before this call, or records appended in between would count as passed.
 */
export const readPassedOffsets = Effect.fnUntraced(function*(
  cluster: Cluster,
  groupId: string,
  topics: ReadonlySet<string>,
  ends: ReadonlyMap<string, number>
): Effect.fn.Return<ReadonlyArray<PassedOffsets>, WireError> {
  const endOf = ({ partition, topic }: ShareStartOffset) => ends.get(partitionName(topic, partition))
  // A partition that never had a record has no passed offsets.
  const selectRelevant = (starts: ReadonlyArray<ShareStartOffset>) =>
    starts.filter((at) => topics.has(at.topic) && endOf(at) !== 0)
  const starts = yield* retryUntilConfirmed(
    cluster,
    groupId,
    shareStartOffsets(cluster, groupId, topics),
    selectRelevant
  )
  return yield* Effect.forEach(
    selectRelevant(starts).filter(({ startOffset }) => startOffset >= 0),
    (at) => readPartitionProgress(cluster, groupId, at, endOf(at) ?? 0),
    { concurrency: CONCURRENCY }
  )
})
