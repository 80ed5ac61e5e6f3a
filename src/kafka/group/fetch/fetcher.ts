/**
 * The fetch loop for one broker, with one request in flight. It fetches ahead of `poll`, up to the broker's share of the buffer.
 * Every request covers all of the broker's partitions (fetchSession.ts), so a long poll never delays one. Partitions that just
 * returned data move to the back, so none starves and an oversized batch is returned once its partition is first.
 */
import { Effect } from "effect"
import { ProtocolError } from "../../wire/protocol/bytes.ts"
import { splitBatches } from "../../wire/batch/recordBatch.ts"
import type { fetch } from "../../wire/messages/fetch.ts"
import { OFFSET_OUT_OF_RANGE } from "../../wire/protocol/errorCodes.ts"
import type { WireError } from "../../wire/errors.ts"
import { FetchSizeByLatency } from "../../wire/client/fetchSize.ts"
import { type Lease, leaseOf } from "../../../util/bufferPool.ts"
import { nowMs } from "../../wire/retry.ts"
import type { ResponseOf } from "../../wire/protocol/schema.ts"
import { sendFetch } from "../../wire/client/sendFetch.ts"
import { onPartitionCode } from "../positions/leaderRequests.ts"
import { SourceRecordError } from "../errors.ts"
import {
  adoptLeader,
  backOff,
  fetchFrom,
  moveTo,
  type ConsumedPartition,
  clearBackoff,
  stop
} from "../partitionState.ts"
import { type RequestedPartition, FetchSession } from "./fetchSession.ts"
import { enqueue, fail, isCurrent, type GroupConsumerState } from "../consumerState.ts"
import { nextPartitionFetchBytes } from "./partitionFetchSize.ts"
import { visibleBatches } from "./readCommitted.ts"
import { CurrentPace } from "../../../util/pace.ts"

type FetchResponse = ResponseOf<typeof fetch>
type PartitionResponse = FetchResponse["responses"][number]["partitions"][number]

/** A smaller response is followed by a pause, so that a trickle of records is fetched in batches. */
const SMALL_RESPONSE_BYTES = 32 * 1024
const SMALL_RESPONSE_PAUSE_MS = 3
const MIN_EXTRA_PAUSE_MS = 10
/** Buffer limit per broker, enough for two responses. More would use memory without adding throughput. */
const MAX_BUFFER_PER_BROKER = 8 * 1024 * 1024

interface FetchCandidates {
  /** The partitions that can be fetched from this broker now. */
  readonly requested: ReadonlyArray<RequestedPartition>
  /** Bytes fetched from this broker that no poll has returned yet. */
  readonly buffered: number
  /** How many brokers share the buffer limit. At least one. */
  readonly brokers: number
  /** How many of the fetchable partitions are known to have records. */
  readonly lagging: number
}

/**
 * Lists the partitions to fetch from a broker. It runs before every request, so it makes one pass and reuses unchanged
 * entries from `before`.
 */
const collectCandidates = (
  shared: GroupConsumerState,
  broker: number,
  now: number,
  before: ReadonlyArray<RequestedPartition>
): FetchCandidates => {
  const requested: Array<RequestedPartition> = []
  const others = new Set<number>()
  let buffered = 0
  let lagging = 0
  for (const state of shared.partitions.values()) {
    // Return to the leader periodically, because the follower may be lagging or no longer the closest.
    if (state.replica >= 0 && state.replicaUntil <= now) {
      state.replica = -1
      shared.fetchable.notify()
    }
    const from = fetchFrom(state)
    if (from !== broker) {
      if (from >= 0) others.add(from)
      continue
    }
    buffered += state.buffered
    if (state.stage !== "ready" || state.paused || state.inFlight || state.notBefore > now) continue
    if (state.position < (shared.settings.readCommitted ? state.lastStableOffset : state.highWatermark)) lagging++
    const known = before[requested.length]
    requested.push(known?.state === state && known.token === state.token ? known : { state, token: state.token })
  }
  return { requested, lagging, buffered, brokers: others.size + 1 }
}

/** Values shared by all partitions of a response. */
interface ResponseContext {
  readonly now: number
  readonly lease: Lease | null
  /** The response's byte limit divided by the number of lagging partitions. See `nextPartitionFetchBytes`. */
  readonly shareBytes: number
}

/** Queues a partition's visible batches and advances its position. */
const enqueueRecords = (
  shared: GroupConsumerState,
  state: ConsumedPartition,
  response: PartitionResponse,
  { lease, now, shareBytes }: ResponseContext
): void => {
  clearBackoff(state)
  state.highWatermark = response.highWatermark
  state.lastStableOffset = response.lastStableOffset
  state.logStart = response.logStartOffset
  if (response.preferredReadReplica >= 0 && response.preferredReadReplica !== state.replica) {
    state.replica = response.preferredReadReplica
    state.replicaUntil = now + shared.replicaMaxAgeMs
    shared.work.notify()
  }
  const records = response.records
  if (records === null || records.length === 0) return
  const batches = splitBatches(records)
  state.fetchBytes = nextPartitionFetchBytes(shareBytes, batches)
  const { readCommitted } = shared.settings
  const visible = visibleBatches(batches, response.abortedTransactions ?? [], state.position, readCommitted)
  if (visible.next === state.position) return
  const first = state.position
  const leaderEpoch = visible.leaderEpoch >= 0 ? visible.leaderEpoch : state.positionEpoch
  state.position = visible.next
  state.positionEpoch = leaderEpoch
  state.fetchOrder = ++shared.lastFetchOrder
  lease?.retain()
  enqueue(shared, state, {
    leases: lease === null ? [] : [lease],
    first,
    next: visible.next,
    leaderEpoch,
    batches: visible.batches,
    bytes: records.length,
    abortedRecords: visible.abortedRecords,
    gap: null
  })
}

const handlePartitionError = (
  shared: GroupConsumerState,
  state: ConsumedPartition,
  response: PartitionResponse,
  now: number
): void => {
  const { leaderEpoch, leaderId } = response.currentLeader
  if (response.errorCode === OFFSET_OUT_OF_RANGE) {
    // A follower may be lagging, so only the leader's OFFSET_OUT_OF_RANGE counts.
    if (state.replica >= 0) state.replica = -1
    else moveTo(state, "range")
  } else if (leaderId >= 0 && leaderEpoch > state.leaderEpoch) adoptLeader(state, leaderId, leaderEpoch)
  else onPartitionCode(shared, state, "Fetch", response.errorCode, now)
  shared.work.notify()
}

const apply = (
  shared: GroupConsumerState,
  { state, token }: RequestedPartition,
  response: PartitionResponse,
  context: ResponseContext
): void => {
  if (!isCurrent(shared, state)) return
  if (state.token !== token) {
    // The broker omits an idle partition from the session's later responses, so only this one shows that its error has ended.
    if (response.errorCode === 0 && state.stage === "ready" && state.leader >= 0) clearBackoff(state)
    return
  }
  if (response.errorCode !== 0) return handlePartitionError(shared, state, response, context.now)
  try {
    enqueueRecords(shared, state, response, context)
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    const { partition, position, topic } = state
    stop(state, new SourceRecordError({ topic, partition, offset: position, what: error.what }))
  }
}

/** Updates the metadata cache with the leaders and endpoints in the response (KIP-951). */
const learnLeaders = (
  shared: GroupConsumerState,
  response: FetchResponse,
  named: ReadonlyArray<readonly [ConsumedPartition, PartitionResponse]>
): Effect.Effect<void> =>
  Effect.forEach(named.filter(([, part]) => part.currentLeader.leaderId >= 0), ([state, { currentLeader }]) => {
    const { leaderEpoch: epoch, leaderId: id } = currentLeader
    const node = response.nodeEndpoints.find(({ nodeId }) => nodeId === id)
    const endpoint = node === undefined ? undefined : { id, host: node.host, port: node.port, rack: node.rack }
    return shared.cluster.learnLeader(state.topic, state.partition, { id, epoch }, endpoint)
  }, { discard: true })

/** Applies a response and returns the size of its records in bytes. */
const applyAll = Effect.fnUntraced(function*(
  shared: GroupConsumerState,
  session: FetchSession,
  requested: ReadonlyArray<RequestedPartition>,
  response: FetchResponse,
  shareBytes: number
): Effect.fn.Return<number> {
  if (!session.onResponse(response)) return 0
  const now = yield* nowMs
  const pairs: Array<readonly [RequestedPartition, PartitionResponse]> = []
  for (const { partitions, topic, topicId } of response.responses) {
    for (const part of partitions) {
      const one = session.findRequested(topic, topicId, part.partitionIndex)
      if (one !== null) pairs.push([one, part])
    }
  }
  yield* learnLeaders(shared, response, pairs.map(([{ state }, part]) => [state, part]))
  // All records of a response share one buffer.
  const lease = leaseOf(pairs.find(([, { records }]) => records !== null && records.length > 0)?.[1].records)
  const bytes = pairs.reduce((sum, [, { records }]) => sum + (records?.length ?? 0), 0)
  // Keep the pooled buffer during the loop. A consumer may finish the first partition, and so free it, before the next is
  // processed.
  lease?.retain()
  for (const [one, part] of pairs) apply(shared, one, part, { now, lease, shareBytes })
  lease?.release()
  if (response.errorCode !== 0) {
    for (const one of requested) onPartitionCode(shared, one.state, "Fetch", response.errorCode, now)
  }
  return bytes
})

/** True for errors that every later request would hit too. */
const isFatal = (error: WireError): boolean =>
  error._tag === "UnsupportedError" || error._tag === "ProtocolError" ||
  (error._tag === "ConnectionError" && (error.kind === "authentication" || error.kind === "tls"))

/** Sends one Fetch request, applies the response and returns the bytes received. */
const fetchOnce = (
  shared: GroupConsumerState,
  broker: number,
  session: FetchSession,
  onFailure: (error: WireError, atMs: number) => void,
  { requested, lagging }: FetchCandidates,
  maxBytes: number
): Effect.Effect<number> =>
  CurrentPace.use((pace) => {
    for (const { state } of requested) state.inFlight = true
    const { purpose, requestTimeoutMs, settings } = shared
    const request = {
      // With a higher fetch.min.bytes, the broker holds a lone record for the whole wait.
      maxWaitMs: settings.fetchMinBytes > 1 ? settings.fetchMaxWaitMs : pace.stretch(settings.fetchMaxWaitMs),
      minBytes: settings.fetchMinBytes,
      maxBytes,
      isolationLevel: settings.readCommitted ? 1 : 0,
      rackId: settings.rack,
      ...session.request(requested)
    }
    const options = { purpose, timeoutMs: requestTimeoutMs + request.maxWaitMs }
    return sendFetch(shared.cluster, { kind: "broker", id: broker }, request, options, session.hasIds).pipe(
      Effect.onError(() => Effect.sync(() => session.failed())),
      Effect.flatMap((response) => applyAll(shared, session, requested, response, maxBytes / Math.max(1, lagging))),
      Effect.map((bytes) => {
        // The next fetch leaves out the partitions that have just had records, so it must not be a long one.
        if (bytes > 0) pace.set("busy")
        return bytes
      }),
      Effect.catch(Effect.fnUntraced(function*(error) {
        if (isFatal(error)) {
          fail(shared, error)
          return 0
        }
        yield* Effect.logDebug(`group ${shared.groupId}: fetch from broker ${broker}: ${error.message}`)
        const failedAt = yield* nowMs
        onFailure(error, failedAt)
        for (const { state } of requested) if (isCurrent(shared, state)) backOff(state, failedAt, error.message)
        shared.work.notify()
        return 0
      })),
      Effect.ensuring(Effect.sync(() => {
        let hasMoved = false
        for (const { state } of requested) {
          state.inFlight = false
          hasMoved ||= fetchFrom(state) !== broker
        }
        // Wake the new broker's fetcher, which skipped the partition while this request was in flight.
        if (hasMoved) shared.fetchable.notify()
      }))
    )
  })

/**
 * Delays the next fetch while no poll needs its records, because a request costs as much as many records. `fillMs` is how long
 * a worthwhile response takes to accumulate at the current rate.
 */
const pause = Effect.fnUntraced(
  function*(shared: GroupConsumerState, fillMs: number, roundTripMs: number): Effect.fn.Return<void> {
    yield* Effect.sleep(SMALL_RESPONSE_PAUSE_MS)
    const taken = shared.fetchable.next
    // Leave time for the round trip, or the response would miss the next poll.
    const untilPollMs = shared.nextPollMs - (yield* nowMs) - 2 * roundTripMs - SMALL_RESPONSE_PAUSE_MS
    const moreMs = Math.max(
      shared.ready.length === 0 ? 0 : shared.gatherMs - SMALL_RESPONSE_PAUSE_MS,
      // A pause below MIN_EXTRA_PAUSE_MS saves no request, and its timer may fire after the next poll.
      untilPollMs < MIN_EXTRA_PAUSE_MS ? 0 : Math.min(untilPollMs, fillMs)
    )
    if (moreMs > 0) yield* Effect.timeoutOption(taken, moreMs)
  }
)

/** Fetches from one broker for as long as the consumer runs. */
export const runFetcher = (shared: GroupConsumerState, broker: number): Effect.Effect<never> =>
  Effect.suspend(() => {
    const session = new FetchSession(shared.settings.partitionMaxBytes)
    const fetchSize = new FetchSizeByLatency()
    const pace = shared.cluster.quotas.fetchPace(broker)
    let lastResponseMs = Number.NEGATIVE_INFINITY
    let roundTripMs = Infinity
    let before: ReadonlyArray<RequestedPartition> = []
    return Effect.gen(function*() {
      const changed = shared.fetchable.next
      const now = yield* nowMs
      const found = collectCandidates(shared, broker, now, before)
      const { requested, brokers, buffered } = found
      before = requested
      const share = Math.min(MAX_BUFFER_PER_BROKER, Math.floor(shared.maxBufferedBytes() / brokers))
      const { fetchMaxBytes } = shared.settings
      // Request half of this broker's buffer, so that one response can be queued while the next is in flight.
      const nearBytes = Math.max(1, Math.min(fetchMaxBytes, Math.floor(share / 2)))
      const maxBytes = Math.min(fetchMaxBytes, fetchSize.of(nearBytes))
      if (requested.length === 0 || buffered + maxBytes > Math.max(share, 2 * maxBytes)) return yield* changed
      const quotaWaitMs = pace.waitMs(maxBytes, now)
      if (quotaWaitMs > 0) return yield* Effect.sleep(quotaWaitMs)
      const onFailure = (error: WireError, atMs: number) => fetchSize.failed(error, atMs - now)
      const bytes = yield* fetchOnce(shared, broker, session, onFailure, found, maxBytes)
      const respondedAt = yield* nowMs
      fetchSize.succeeded(maxBytes, bytes, respondedAt - now)
      // Response times include long-poll waits, so estimate the round trip from the fastest recent one.
      roundTripMs = Math.min(respondedAt - now, roundTripMs + 1)
      const fillMs = (respondedAt - lastResponseMs) * SMALL_RESPONSE_BYTES / bytes
      lastResponseMs = respondedAt
      if (bytes > 0 && bytes < Math.min(SMALL_RESPONSE_BYTES, maxBytes / 2)) yield* pause(shared, fillMs, roundTripMs)
    }).pipe(Effect.forever)
  })
