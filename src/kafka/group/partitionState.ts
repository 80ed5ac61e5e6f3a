/**
 * The mutable state of one assigned partition. No multi-field update spans a fiber suspension.
 *
 * Stages: locate (find the start offset) -> validate (check for log truncation) -> ready (fetching). From ready it moves to
 * validate (leader change), range (offset out of range) or stopped (the operator must intervene). Any stage can move to
 * revoked. In every stage, `leader` -1 means that metadata must be refreshed.
 *
 * Invariants:
 * 1. `position` is the offset after the last queued chunk, and advances only when a chunk is queued.
 * 2. A response is used only if `token` has not changed since the request (pause, gap and revocation change it). With one
 *    request in flight per partition, queued chunks are therefore ordered and never overlap.
 */
import type { TopicPartition } from "../wire/partitionName.ts"
import { MIN_PARTITION_FETCH_BYTES } from "./fetch/partitionFetchSize.ts"
import type { PartitionProblem } from "./errors.ts"
import { backoffCeilingMs } from "../wire/retry.ts"
import { partitionKey } from "./position.ts"

export type PartitionStage = "locate" | "validate" | "ready" | "range" | "stopped" | "revoked"

export interface ConsumedPartition extends TopicPartition {
  readonly key: string
  /** Changes when reading restarts at a lower offset. Offsets read under an older generation must not be committed. */
  generation: number
  stage: PartitionStage
  paused: boolean
  /** base64url; "" until known; ZERO_UUID on brokers older than 2.8. */
  topicId: string
  /** The topic id differs from the one that the position belongs to. */
  recreated: boolean
  /** The next offset to fetch; -1 until the start offset is known. */
  position: number
  /** Leader epoch of the last record before the position, or of a later one after a rewind; -1: unknown. */
  positionEpoch: number
  /** The offset after the last record that poll has returned. No higher offset may be committed. */
  deliveredTo: number
  leader: number
  leaderEpoch: number
  /** The preferred read replica (KIP-392), or -1. */
  replica: number
  /** When the preferred read replica expires, in monotonic milliseconds. */
  replicaUntil: number
  inFlight: boolean
  token: number
  /** Bytes that were fetched and that no poll has returned yet. */
  buffered: number
  /** Byte limit for the next fetch, capped by max.partition.fetch.bytes (fetch/partitionFetchSize.ts). */
  fetchBytes: number
  highWatermark: number
  lastStableOffset: number
  logStart: number
  problem: PartitionProblem | null
  /** The retriable error that delays the partition, or null. */
  waiting: string | null
  /** The earliest time of the next attempt, in monotonic milliseconds. */
  notBefore: number
  failures: number
  /** Fetch order within its broker, lowest first. A partition that returned data moves to the back. */
  fetchOrder: number
}

export const newPartition = (at: TopicPartition, generation: number): ConsumedPartition => ({
  topic: at.topic,
  partition: at.partition,
  key: partitionKey(at),
  generation,
  stage: "locate",
  paused: false,
  topicId: "",
  recreated: false,
  position: -1,
  positionEpoch: -1,
  deliveredTo: -1,
  leader: -1,
  leaderEpoch: -1,
  replica: -1,
  replicaUntil: 0,
  inFlight: false,
  token: 0,
  buffered: 0,
  fetchBytes: MIN_PARTITION_FETCH_BYTES,
  highWatermark: -1,
  lastStableOffset: -1,
  logStart: -1,
  problem: null,
  waiting: null,
  notBefore: 0,
  failures: 0,
  fetchOrder: 0
})

/** Changes the stage and invalidates in-flight requests. */
export const moveTo = (state: ConsumedPartition, stage: PartitionStage): void => {
  state.stage = stage
  state.token++
}

export const stop = (state: ConsumedPartition, problem: PartitionProblem): void => {
  moveTo(state, "stopped")
  state.problem = problem
  state.waiting = null
}

/** Delays the next attempt (100 ms, doubling up to 5 s) and forces a metadata refresh. Without `why`, the wait is never reported. */
export const backOff = (state: ConsumedPartition, now: number, why: string | null): void => {
  state.waiting = why
  state.leader = -1
  state.replica = -1
  state.notBefore = now + backoffCeilingMs(state.failures, 100, 5_000)
  state.failures++
}

export const clearBackoff = (state: ConsumedPartition): void => {
  state.waiting = null
  state.failures = 0
  state.notBefore = 0
}

/** The broker to fetch from. */
export const fetchFrom = (state: ConsumedPartition): number => state.replica >= 0 ? state.replica : state.leader

/** Sets the leader. A new leader epoch requires the position to be validated again. */
export const adoptLeader = (state: ConsumedPartition, leader: number, epoch: number): void => {
  state.leader = leader
  state.replica = -1
  if (epoch !== state.leaderEpoch && state.stage === "ready") moveTo(state, "validate")
  state.leaderEpoch = epoch
}
