/**
 * Helpers for the group protocols in which the coordinator assigns partitions through heartbeat responses: share groups
 * (KIP-932) and consumer groups (KIP-848).
 */
import { Effect, Random } from "effect"
import type { Signal } from "../../../util/signal.ts"
import { backoffCeilingMs } from "../retry.ts"

export interface HeartbeatOptions {
  /** Default: a new one. */
  readonly memberId?: string
  /** Notified when other members may have joined or left. Only a heartbeat brings the new assignment, so quick ones follow. */
  readonly groupChanged?: Signal
  /** Called when the group has removed the member. After false, the member stays out until it is closed. */
  readonly mayRejoin?: () => boolean
}

/** Partitions by topic id. */
export type Assignment = ReadonlyMap<string, ReadonlyArray<number>>

/** Compares assignments. The order of partitions matters. */
export const sameAssignment = (a: Assignment, b: Assignment): boolean =>
  a.size === b.size && [...a].every(([topicId, partitions]) => partitions.join() === b.get(topicId)?.join())

/** A random UUID (RFC 9562, version 4; KIP-1082) from Effect's Random, so that a simulation can seed it. */
export const newMemberId: Effect.Effect<string> = Effect.gen(function*() {
  let hex = ""
  for (let i = 0; i < 8; i++) {
    hex += (yield* Random.nextIntBetween(0, 0x10000, { halfOpen: true })).toString(16).padStart(4, "0")
  }
  const variant = "89ab"[Number.parseInt(hex[16] as string, 16) & 3]
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20)}`
})

/**
 * The delays between heartbeats after a change of the members or a subscription. The coordinator assigns asynchronously, so these
 * deliver the assignment in about 200 ms instead of two heartbeat intervals.
 */
const QUICK_MS: ReadonlyArray<number> = [50, 100, 100, 200, 200, 500, 500, 500, 500, 500, 500, 500, 500]

/** How many heartbeats go out in quick succession after a change. */
export const QUICK_HEARTBEATS = QUICK_MS.length

/** The delay until the next heartbeat, when `left` quick heartbeats remain. */
export const nextHeartbeatDelayMs = (left: number, intervalMs: number): number =>
  Math.min(QUICK_MS[QUICK_MS.length - left] ?? Infinity, intervalMs)

/**
 * How often a member sends a full heartbeat, with its unchanged subscription, so that the coordinator repeats the assignment.
 * The coordinator sends a new assignment only once. The member misses it if it is in the response to a delayed heartbeat whose
 * connection has closed.
 */
export const FULL_HEARTBEAT_INTERVAL_MS = 60_000

/**
 * How long to retry a join that fails authorization. A join names all topics, and a new ACL may reach the coordinator
 * later than the broker that listed the topic.
 */
export const ACL_PROPAGATION_MS = 30_000

/** The delay before subscribing again to topics that were denied `refusals` times in a row. */
export const resubscribeDelayMs = (refusals: number): number => backoffCeilingMs(refusals - 1, 1_000, 60_000)
