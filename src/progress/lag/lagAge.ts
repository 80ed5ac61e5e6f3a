/**
 * Computes lag in seconds: the age of each topic's oldest record that is not mirrored yet.
 *
 * A flow that keeps up sends no request for this. Nor does one that works through a backlog, because the last mirrored batch
 * dates the next record. Only a partition that this process has not advanced since the previous poll is fetched, once per position.
 */
import { Clock, Effect } from "effect"
import { fetchAt } from "../../kafka/group/fetch/fetchPartition.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { FlowState, PartitionState } from "../../flow/status/flowState.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"

/** Limits for the fetches of one poll. With more stalled partitions, the polls take them in turn. */
const MAX_FETCHES = 64
const MAX_FETCHED_BYTES = 2 * 1024 * 1024
const FETCHES_TIMEOUT_MS = 2_000
/** A larger batch is still returned whole. */
const FETCH_BYTES = 4 * 1024
/** Most transactions end sooner, and their first record is not worth a fetch. */
const OPEN_TRANSACTION_MS = 30_000

interface LagSource {
  readonly cluster: Cluster
  readonly committed: boolean
  readonly state: FlowState
  readonly topics: () => ReadonlyArray<MirroredTopic>
}

/** A partition with lag or an open transaction, as of the last poll. */
interface Backlog {
  /** The end offset, including what an open transaction holds back. */
  end: number
  /** How many records this process had mirrored. */
  mirrored: number
  /** The first offset that is not known to be mirrored or empty. */
  offset: number
  /** The timestamp of the oldest waiting record, or an estimate. Null if the remaining offsets hold no record. */
  timestampMs: number | null
  /** When `offset` began to wait, at the latest. It bounds the age of a record whose timestamp is in the future. */
  waitingSinceMs: number
  /** The offset to which `timestampMs` belongs; null for an estimate. */
  datedOffset: number | null
  fetchedAtMs: number
}

type WaitingRange = Pick<Backlog, "end" | "offset">

export class LagAges {
  readonly #source: LagSource
  readonly #intervalMs: number
  #backlogs = new Map<PartitionState, Backlog>()

  constructor(source: LagSource, intervalMs: number) {
    this.#source = source
    this.#intervalMs = intervalMs
  }

  /** Call after each poll of the lag. Returns seconds by target topic, for the topics whose lag is known. */
  readonly update = Effect.fnUntraced({ self: this }, function*(this: LagAges) {
    const { cluster, state } = this.#source
    const now = yield* Clock.currentTimeMillis
    const undated = this.#trackBacklogs(now)
    // Under a quota, these fetches would take bytes from the lanes.
    if (undated.length > 0 && now > cluster.quotas.period.untilMs) {
      yield* Effect.timeoutOption(this.#fetchTimestamps(undated, now), FETCHES_TIMEOUT_MS)
    }
    const ages = new Map<string, number>()
    for (const at of state.partitions.values()) {
      if (at.lag === null) continue
      const { timestampMs = null, waitingSinceMs = now } = this.#backlogs.get(at) ?? {}
      const ageMs = timestampMs === null ? 0 : now - Math.min(timestampMs, waitingSinceMs)
      at.lagSeconds = Math.max(0, Math.round(ageMs)) / 1000
      ages.set(at.targetTopic, Math.max(at.lagSeconds, ages.get(at.targetTopic) ?? 0))
    }
    return ages
  })

  /** Returns the partitions whose oldest waiting record has to be fetched. */
  #trackBacklogs(now: number): ReadonlyArray<readonly [PartitionState, Backlog]> {
    const backlogs = new Map<PartitionState, Backlog>()
    const undated: Array<readonly [PartitionState, Backlog]> = []
    const { state } = this.#source
    for (const [name, at] of state.partitions) {
      const { held, lag, position } = at
      if (lag === null || lag + held === 0 || position === null) continue
      const end = at.end + held
      // A share group's reported start offset can be stale while its lag is current.
      const offset = state.findBlock(at) === undefined ? at.end - lag : position
      const known = this.#backlogs.get(at)
      // The previous backlog is over once all of it is mirrored, or the log has become shorter.
      if (known === undefined || offset >= known.end || end < known.end) {
        backlogs.set(at, this.#beginBacklog(at, { end, offset }, now))
        continue
      }
      backlogs.set(at, known)
      if (this.#advanceBacklog(known, at, { end, offset }, now) === "dated") continue
      const isInOpenTransaction = known.offset >= at.end
      const mayBeOld = now - known.waitingSinceMs > OPEN_TRANSACTION_MS || state.isTransactionUntimed(name)
      if (!isInOpenTransaction || mayBeOld) undated.push([at, known])
    }
    this.#backlogs = backlogs
    return undated
  }

  /** The records arrived since the previous poll, unless this is the first one. The next poll corrects that. */
  #beginBacklog({ latencySeconds, mirrored }: PartitionState, waiting: WaitingRange, now: number): Backlog {
    const timestampMs = now - Math.min(this.#intervalMs, 1000 * (latencySeconds ?? Infinity))
    return { ...waiting, mirrored, timestampMs, waitingSinceMs: timestampMs, datedOffset: null, fetchedAtMs: 0 }
  }

  /** Updates a backlog that has outlasted a poll. It is "undated" if only a fetch can show the age of its first record. */
  #advanceBacklog(
    backlog: Backlog,
    at: PartitionState,
    { end, offset }: WaitingRange,
    now: number
  ): "dated" | "undated" {
    const previousPollMs = now - this.#intervalMs
    const hasMirroredSince = at.mirrored > backlog.mirrored
    if (offset > backlog.offset || backlog.timestampMs === null) backlog.waitingSinceMs = previousPollMs
    backlog.offset = Math.max(backlog.offset, offset)
    backlog.end = end
    backlog.mirrored = at.mirrored
    if (hasMirroredSince && at.mirroredTimestampMs > 0) {
      backlog.timestampMs = at.mirroredTimestampMs
      backlog.datedOffset = null
      return "dated"
    }
    if (backlog.offset >= end || backlog.datedOffset === backlog.offset) return "dated"
    backlog.timestampMs ??= previousPollMs
    return "undated"
  }

  readonly #fetchTimestamps = Effect.fnUntraced(
    { self: this },
    function*(this: LagAges, undated: ReadonlyArray<readonly [PartitionState, Backlog]>, now: number) {
      const topicIds = new Map(this.#source.topics().map(({ source, sourceId }) => [source, sourceId]))
      // Ordering by partition dates every topic before the second partition of any.
      const longestWaiting = undated.toSorted(([a, x], [b, y]) =>
        x.fetchedAtMs - y.fetchedAtMs || a.partition - b.partition
      )
      let bytes = 0
      for (const [at, backlog] of longestWaiting.slice(0, MAX_FETCHES)) {
        const topicId = topicIds.get(at.topic)
        if (topicId === undefined || bytes >= MAX_FETCHED_BYTES) continue
        backlog.fetchedAtMs = now
        // After an error the estimate stays, and keeps growing.
        bytes += yield* Effect.orElseSucceed(this.#fetchTimestamp(at, topicId, backlog), () => 0)
      }
    }
  )

  /** Returns the bytes fetched. */
  readonly #fetchTimestamp = Effect.fnUntraced(
    { self: this },
    function*(this: LagAges, { end, partition, topic }: PartitionState, topicId: string, backlog: Backlog) {
      const { cluster, committed } = this.#source
      const readCommitted = committed && backlog.offset < end
      const leader = (yield* cluster.leaders([topic])).get(topic)?.partitions[partition]?.leader ?? -1
      if (leader < 0) return 0
      const options = { cluster, purpose: "lag", readCommitted, maxBytes: FETCH_BYTES, maxWaitMs: 0 }
      const at = { topic, topicId, partition }
      const { batches: [first], bytes, next } = yield* fetchAt(options, leader, at, backlog.offset)
      if (first === undefined) {
        // Only transaction markers or aborted records so far.
        backlog.offset = next
        if (next >= backlog.end) backlog.timestampMs = null
        return bytes
      }
      const timestampMs = Number(first.firstTimestamp)
      // -1 means that the record has no timestamp.
      if (timestampMs >= 0) backlog.timestampMs = timestampMs
      backlog.datedOffset = backlog.offset
      return bytes
    }
  )
}
